/* One connection of a server with pinned keys: its handshake and its bytes. */
#include <errno.h>
#include <openssl/err.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "aio/fiber.h"
#include "aio/io.h"
#include "base/alloc.h"
#include "base/text.h"
#include "http/tls_pinned_internal.h"

struct pinned_stream {
    SSL *ssl;
    struct cc_tls_peer peer;
    int fd;
    int items_without_data; /* received records, and handshake messages within them */
    bool has_more;          /* another record of the same write follows, and may share a packet with this one */
    bool can_write;         /* false after an error, or after a record that was sent in part */
};

static int take_error(struct cc_err *err, enum cc_code code, const char *what) {
    const char *reason = ERR_reason_error_string(ERR_peek_error());

    ERR_clear_error();
    return cc_err_set(err, code, "%s: %s", what, cc_text_or(reason, "the connection was closed"));
}

/* OpenSSL's own socket writer would raise SIGPIPE, and send each record in a packet that wakes the client. */
static int socket_send(BIO *writer, const char *bytes, int count) {
    const struct pinned_stream *stream = BIO_get_data(writer);
    int flags = MSG_NOSIGNAL | MSG_DONTWAIT | (stream->has_more ? MSG_MORE : 0);
    ssize_t sent = TEMP_FAILURE_RETRY(send(stream->fd, bytes, (size_t)count, flags));

    BIO_clear_retry_flags(writer);
    if (sent < 0 && errno == EAGAIN)
        BIO_set_retry_write(writer);
    return (int)sent;
}

static long socket_control(BIO *writer CC_UNUSED, int command, long number CC_UNUSED, void *pointer CC_UNUSED) {
    return command == BIO_CTRL_FLUSH;
}

static bool attach_socket(struct pinned_stream *stream) {
    static BIO_METHOD *method;

    if (!method && (method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "socket writer"))) {
        BIO_meth_set_write(method, socket_send);
        BIO_meth_set_ctrl(method, socket_control);
    }
    BIO *writer = method ? BIO_new(method) : nullptr;

    if (!writer)
        return false;
    BIO_set_data(writer, stream);
    BIO_set_init(writer, 1);
    SSL_set0_wbio(stream->ssl, writer);
    return SSL_set_rfd(stream->ssl, stream->fd) == 1;
}

/* After an OpenSSL call that did not succeed: 0 when it can be repeated. */
static int await_socket(struct pinned_stream *stream, int result, const char *what, struct cc_err *err) {
    int reason = SSL_get_error(stream->ssl, result);

    if (reason == SSL_ERROR_WANT_READ || reason == SSL_ERROR_WANT_WRITE)
        return cc_io_wait(stream->fd, reason == SSL_ERROR_WANT_READ ? CC_IO_READ : CC_IO_WRITE, err);
    stream->can_write = false;
    return take_error(err, reason == SSL_ERROR_SSL ? CC_PROTOCOL : CC_UNAVAILABLE, what);
}

static int handshake(struct pinned_stream *stream, struct cc_err *err) {
    CC_DEADLINE_MS(CC_TLS_HANDSHAKE_MS);
    int rc = stream->ssl && attach_socket(stream) ? 0 : take_error(err, CC_LIMIT, "TLS handshake");

    while (rc == 0) {
        ERR_clear_error();
        int result = SSL_accept(stream->ssl);
        if (result == 1)
            break;
        rc = await_socket(stream, result, "TLS handshake", err);
    }
    ERR_clear_error();
    return rc;
}

/* OpenSSL answers key updates without returning, so a stream of them would stop all fibers. */
static void count_item(int is_sent, int version CC_UNUSED, int type, const void *bytes CC_UNUSED,
                       size_t count CC_UNUSED, SSL *ssl, void *ctx) {
    struct pinned_stream *stream = ctx;

    if (!is_sent && (type == SSL3_RT_HEADER || type == SSL3_RT_HANDSHAKE) &&
        ++stream->items_without_data > CC_TLS_ITEMS_WITHOUT_DATA_MAX)
        SSL_set_shutdown(ssl, SSL_RECEIVED_SHUTDOWN);
}

int cc_tls_pinned_stream_open(SSL_CTX *context, cc_tls_identify identify, int fd, void **ret_stream,
                              const struct cc_tls_peer **ret_peer, struct cc_err *err) {
    struct pinned_stream *stream = CC_NEW(struct pinned_stream);

    stream->ssl = SSL_new(context);
    stream->fd = fd;
    int rc = handshake(stream, err);
    if (rc != 0) {
        cc_tls_pinned_stream_close(stream);
        return rc;
    }
    SSL_set_msg_callback(stream->ssl, count_item);
    SSL_set_msg_callback_arg(stream->ssl, stream);
    stream->can_write = true;
    *ret_stream = stream;
    *ret_peer = nullptr;
    if (SSL_get0_peer_certificate(stream->ssl)) {
        identify(stream->ssl, &stream->peer);
        *ret_peer = &stream->peer;
    }
    return 0;
}

int cc_tls_pinned_stream_read(void *ctx, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err) {
    struct pinned_stream *stream = ctx;
    int rc = cc_yield_if_due(err);

    *ret_count = 0;
    while (rc == 0) {
        ERR_clear_error();
        int result = SSL_read_ex(stream->ssl, bytes, capacity, ret_count);
        if (stream->items_without_data > CC_TLS_ITEMS_WITHOUT_DATA_MAX) {
            ERR_clear_error();
            stream->can_write = false;
            return cc_err_set(err, CC_PROTOCOL, "TLS read: more than %d records and messages in a row have no data",
                              CC_TLS_ITEMS_WITHOUT_DATA_MAX);
        }
        if (result == 1)
            stream->items_without_data = 0;
        if (result == 1 || SSL_get_error(stream->ssl, result) == SSL_ERROR_ZERO_RETURN)
            break;
        rc = await_socket(stream, result, "TLS read", err);
    }
    return rc;
}

static int write_record(struct pinned_stream *stream, const char *bytes, size_t count, bool has_more,
                        struct cc_err *err) {
    int rc = 0;

    while (rc == 0) {
        size_t written;

        if (!stream->can_write)
            return cc_err_set(err, CC_UNAVAILABLE, "the TLS connection is closed");
        ERR_clear_error();
        stream->has_more = has_more;
        int result = SSL_write_ex(stream->ssl, bytes, count, &written);
        stream->has_more = false;
        if (result == 1)
            break;
        rc = await_socket(stream, result, "TLS write", err);
    }
    return rc;
}

int cc_tls_pinned_stream_write(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct pinned_stream *stream = ctx;
    int rc = 0;

    for (size_t at = 0; rc == 0 && at < count; at += SSL3_RT_MAX_PLAIN_LENGTH) {
        size_t part = MIN(count - at, SSL3_RT_MAX_PLAIN_LENGTH);

        rc = at > 0 ? cc_yield_if_due(err) : 0;
        if (rc == 0)
            rc = write_record(stream, (const char *)bytes + at, part, at + part < count, err);
    }
    if (rc != 0)
        stream->can_write = false;
    return rc;
}

void cc_tls_pinned_stream_finish(void *ctx) {
    struct pinned_stream *stream = ctx;

    if (stream->can_write && SSL_shutdown(stream->ssl) < 0)
        ERR_clear_error();
    stream->can_write = false;
}

void cc_tls_pinned_stream_close(void *ctx) {
    struct pinned_stream *stream = ctx;

    cc_tls_pinned_stream_finish(stream);
    SSL_free(stream->ssl);
    free(stream->peer.common_name);
    free(stream);
}
