/* One TLS connection of a server: its handshake and its bytes. */
#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

#include "aio/fiber.h"
#include "aio/io.h"
#include "base/alloc.h"
#include "http/tls_internal.h"
#include "http/tls_turns.h"

#define HELLO_BYTES 512 /* enough for a hello's list of suites */
/* mbedTLS reads a record in two parts, and sends an alert for each request to renegotiate. */
#define RECORD_PART_COST 1
#define ALERT_COST 2
#define COST_MAX (2 * CC_TLS_ITEMS_WITHOUT_DATA_MAX)

struct tls_stream {
    struct cc_tls_context *context;
    mbedtls_ssl_context ssl;
    struct cc_tls_peer *peer;
    int fd;
    int result;        /* of the handshake's last step */
    int cost;          /* of what the client has sent since its last data */
    bool is_reading;   /* so what is sent is an alert */
    bool writer_waits; /* with a part of its record in mbedTLS's only output buffer */
    bool has_more;     /* another record of the same write follows, and may share a packet with this one */
    bool can_write;    /* false after an error, or after a record that was sent in part */
};

static int socket_result(ssize_t count, int would_block) {
    if (count >= 0)
        return (int)count;
    return errno == EAGAIN ? would_block : MBEDTLS_ERR_SSL_CONN_EOF;
}

/* mbedTLS skips warnings and refuses renegotiations without returning, so only the callbacks can end a flood of them.
 * An alert that shared the output buffer with a write would drop or repeat the writer's record. */
static int socket_send(void *ctx, const unsigned char *bytes, size_t count) {
    struct tls_stream *stream = ctx;
    int flags = MSG_NOSIGNAL | MSG_DONTWAIT | (stream->has_more ? MSG_MORE : 0);

    if (stream->is_reading) {
        stream->cost += ALERT_COST;
        if (stream->cost > COST_MAX || stream->writer_waits || !stream->can_write)
            return MBEDTLS_ERR_SSL_UNEXPECTED_MESSAGE;
    }
    return socket_result(TEMP_FAILURE_RETRY(send(stream->fd, bytes, count, flags)),
                         stream->is_reading ? MBEDTLS_ERR_SSL_UNEXPECTED_MESSAGE : MBEDTLS_ERR_SSL_WANT_WRITE);
}

static int socket_receive(void *ctx, unsigned char *bytes, size_t count) {
    struct tls_stream *stream = ctx;

    if (stream->cost > COST_MAX)
        return MBEDTLS_ERR_SSL_UNEXPECTED_MESSAGE;
    ssize_t got = TEMP_FAILURE_RETRY(recv(stream->fd, bytes, count, MSG_DONTWAIT));
    if (got == (ssize_t)count)
        stream->cost += RECORD_PART_COST;
    return socket_result(got, MBEDTLS_ERR_SSL_WANT_READ);
}

static bool is_end(int result) {
    return result == MBEDTLS_ERR_SSL_CONN_EOF || result == MBEDTLS_ERR_SSL_PEER_CLOSE_NOTIFY;
}

/* After a call of mbedTLS that did not succeed: 0 when it can be repeated. */
static int await_socket(struct tls_stream *stream, int result, const char *what, struct cc_err *err) {
    if (result == MBEDTLS_ERR_SSL_WANT_READ || result == MBEDTLS_ERR_SSL_WANT_WRITE)
        return cc_io_wait(stream->fd, result == MBEDTLS_ERR_SSL_WANT_READ ? CC_IO_READ : CC_IO_WRITE, err);
    stream->can_write = false;
    if (stream->cost > COST_MAX)
        return cc_err_set(err, CC_PROTOCOL, "%s: more than %d records and messages in a row have no data", what,
                          CC_TLS_ITEMS_WITHOUT_DATA_MAX);
    if (is_end(result))
        return cc_err_set(err, CC_UNAVAILABLE, "%s: the connection was closed", what);
    return cc_tls_error(err, CC_PROTOCOL, result, what);
}

static int advance(void *arg, struct cc_err *err CC_UNUSED) {
    struct tls_stream *stream = arg;

    stream->result = mbedtls_ssl_handshake(&stream->ssl);
    return 0;
}

/* A silent client gets no buffers. */
static int await_hello(struct tls_stream *stream, struct cc_err *err) {
    uint8_t hello[HELLO_BYTES];
    int count = MBEDTLS_ERR_SSL_WANT_READ, rc = 0;

    while (rc == 0 && count <= 0) {
        count =
            socket_result(recv(stream->fd, hello, sizeof hello, MSG_PEEK | MSG_DONTWAIT), MBEDTLS_ERR_SSL_WANT_READ);
        if (count <= 0)
            rc = await_socket(stream, count == 0 ? MBEDTLS_ERR_SSL_CONN_EOF : count, "TLS handshake", err);
    }
    if (rc != 0)
        return rc;
    int result = mbedtls_ssl_setup(&stream->ssl, cc_tls_context_config(stream->context, hello, (size_t)count));
    mbedtls_ssl_set_bio(&stream->ssl, stream, socket_send, socket_receive, nullptr);
    return result == 0 ? 0 : cc_tls_error(err, CC_LIMIT, result, "TLS handshake");
}

/* An unfinished handshake may hold a key in PSA, which must not be dropped while a worker computes. */
CC_NO_YIELD static void abandon_handshake(void *ssl) {
    mbedtls_ssl_free(ssl);
    mbedtls_ssl_init(ssl);
}

static int handshake(struct tls_stream *stream, struct in6_addr address, struct cc_err *err) {
    CC_DEADLINE_MS(CC_TLS_HANDSHAKE_MS);
    int rc = await_hello(stream, err);

    while (rc == 0) {
        rc = cc_tls_turns_work(address, advance, stream, err);
        if (rc != 0 || stream->result == 0)
            break;
        rc = await_socket(stream, stream->result, "TLS handshake", err);
    }
    if (rc != 0 && stream->result != 0)
        cc_tls_turns_between(abandon_handshake, &stream->ssl);
    return rc;
}

int cc_tls_stream_open(struct cc_tls_context *context, int fd, void **ret_stream, const struct cc_tls_peer **ret_peer,
                       struct cc_err *err) {
    struct tls_stream *stream = CC_NEW(struct tls_stream);
    const struct in6_addr address = cc_tls_turns_address(fd);

    context->references++;
    stream->context = context;
    stream->fd = fd;
    mbedtls_ssl_init(&stream->ssl);
    int rc = handshake(stream, address, err);
    if (rc != 0) {
        cc_tls_stream_close(stream);
        return rc;
    }
    stream->cost = 0;
    stream->can_write = true;
    stream->peer = cc_tls_peer_new(&stream->ssl);
    if (stream->peer && stream->peer->is_trusted)
        cc_tls_turns_trust(address);
    *ret_stream = stream;
    *ret_peer = stream->peer;
    return 0;
}

/* A close without an alert is an ordinary end, since HTTP and the sessions mark their own. */
int cc_tls_stream_read(void *ctx, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err) {
    struct tls_stream *stream = ctx;
    int rc = cc_yield_if_due(err);

    *ret_count = 0;
    while (rc == 0) {
        stream->is_reading = true;
        int result = mbedtls_ssl_read(&stream->ssl, bytes, capacity);
        stream->is_reading = false;
        if (result > 0) {
            stream->cost = 0;
            *ret_count = (size_t)result;
        }
        if (result >= 0 || is_end(result))
            break;
        rc = await_socket(stream, result, "TLS read", err);
    }
    return rc;
}

int cc_tls_stream_write(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct tls_stream *stream = ctx;
    int rc = 0;

    for (size_t at = 0; rc == 0 && at < count;) {
        if (!stream->can_write)
            return cc_err_set(err, CC_UNAVAILABLE, "the TLS connection is closed");
        stream->has_more = count - at > MBEDTLS_SSL_OUT_CONTENT_LEN;
        int result = mbedtls_ssl_write(&stream->ssl, (const unsigned char *)bytes + at, count - at);
        stream->has_more = false;
        if (result >= 0) {
            at += (size_t)result;
            rc = at < count ? cc_yield_if_due(err) : 0;
        } else {
            stream->writer_waits = true;
            rc = await_socket(stream, result, "TLS write", err);
            stream->writer_waits = false;
        }
    }
    if (rc != 0)
        stream->can_write = false;
    return rc;
}

const char *cc_tls_stream_version(const void *ctx) {
    const struct tls_stream *stream = ctx;

    return mbedtls_ssl_get_version(&stream->ssl);
}

void cc_tls_stream_finish(void *ctx) {
    struct tls_stream *stream = ctx;

    if (stream->can_write)
        cc_ignore(mbedtls_ssl_close_notify(&stream->ssl), "the socket is closed next");
    stream->can_write = false;
}

void cc_tls_stream_close(void *ctx) {
    struct tls_stream *stream = ctx;

    cc_tls_stream_finish(stream);
    mbedtls_ssl_free(&stream->ssl);
    cc_tls_peer_free(stream->peer);
    cc_tls_context_unref(stream->context);
    free(stream);
}
