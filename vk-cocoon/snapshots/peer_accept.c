/* A handshake may take 5 s, and 250 may begin each second. */
#include "snapshots/peer_accept.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "aio/fiber.h"
#include "aio/io.h"
#include "aio/sync.h"
#include "base/alloc.h"
#include "obs/log.h"

#define TLS_HANDSHAKE_RECORD 0x16
#define HANDSHAKE_INTERVAL_MS (INT64_C(1000) / VK_PEER_HANDSHAKES_PER_S)
#define LOG_INTERVAL_MS 10000

struct connection {
    int fd;
    char address[INET6_ADDRSTRLEN];
    const struct cc_http_security *tls;
    void *tls_stream; /* NULL for plaintext */
    /* While it is pending: */
    struct cc_fiber *fiber;
    size_t siblings; /* other pending connections from its address */
};

struct vk_peer_accept {
    struct vk_peer_accept_options options;
    struct connection *pending[VK_PEER_PENDING_MAX]; /* oldest first */
    size_t pending_count;
    struct cc_mutex pacing;
    struct cc_mono next_handshake, next_log;
};

struct vk_peer_accept *vk_peer_accept_new(const struct vk_peer_accept_options *options) {
    struct vk_peer_accept *acceptor = CC_NEW(struct vk_peer_accept);

    acceptor->options = *options;
    return acceptor;
}

void vk_peer_accept_free(struct vk_peer_accept *acceptor) {
    free(acceptor);
}

/* Does nothing for a connection that was evicted. */
static void remove_pending(struct vk_peer_accept *acceptor, struct connection *connection) {
    size_t kept = 0;

    if (!connection->fiber)
        return;
    connection->fiber = NULL;
    for (size_t i = 0; i < acceptor->pending_count; i++) {
        struct connection *other = acceptor->pending[i];

        if (other == connection)
            continue;
        other->siblings -= strcmp(other->address, connection->address) == 0;
        acceptor->pending[kept++] = other;
    }
    acceptor->pending_count = kept;
}

/* Refusing the newest connection instead would let one guest's idle connections lock out every node. */
static void evict_one(struct vk_peer_accept *acceptor) {
    struct connection *evicted = acceptor->pending[0];

    for (size_t i = 1; i < acceptor->pending_count; i++)
        if (acceptor->pending[i]->siblings > evicted->siblings)
            evicted = acceptor->pending[i];
    cc_fiber_cancel(evicted->fiber);
    remove_pending(acceptor, evicted);
}

static void add_pending(struct vk_peer_accept *acceptor, struct connection *connection) {
    if (acceptor->pending_count == VK_PEER_PENDING_MAX)
        evict_one(acceptor);
    for (size_t i = 0; i < acceptor->pending_count; i++) {
        if (strcmp(acceptor->pending[i]->address, connection->address) == 0) {
            acceptor->pending[i]->siblings++;
            connection->siblings++;
        }
    }
    connection->fiber = cc_fiber_current();
    acceptor->pending[acceptor->pending_count++] = connection;
}

/* A handshake costs the event loop a signature before the client has proved anything. */
static int await_turn(struct vk_peer_accept *acceptor, struct cc_err *err) {
    int rc = cc_mutex_lock(&acceptor->pacing, err);

    if (rc != 0)
        return rc;
    struct cc_mono earliest = cc_mono_add_ms(cc_now_mono(), -HANDSHAKE_INTERVAL_MS * VK_PEER_PENDING_MAX);
    if (acceptor->next_handshake.ns < earliest.ns)
        acceptor->next_handshake = earliest;
    rc = cc_sleep_until(acceptor->next_handshake, err);
    if (rc == 0)
        acceptor->next_handshake = cc_mono_add_ms(acceptor->next_handshake, HANDSHAKE_INTERVAL_MS);
    cc_mutex_unlock(&acceptor->pacing);
    return rc;
}

static int peek_byte(int fd, unsigned char *ret, struct cc_err *err) {
    int rc = 0;

    while (rc == 0) {
        ssize_t count = recv(fd, ret, 1, MSG_PEEK | MSG_DONTWAIT);

        if (count == 1)
            break;
        if (count == 0 || (errno != EAGAIN && errno != EINTR))
            return cc_err_set(err, CC_UNAVAILABLE, "the client closed the connection");
        rc = cc_io_wait(fd, CC_IO_READ, err);
    }
    return rc;
}

static int authenticate(struct vk_peer_accept *acceptor, struct connection *connection,
                        const struct cc_tls_peer **ret_peer, struct cc_err *err) {
    const struct vk_peer_accept_options *options = &acceptor->options;
    unsigned char first = 0;
    CC_DEADLINE_MS(VK_PEER_HANDSHAKE_MS);
    int rc = peek_byte(connection->fd, &first, err);

    *ret_peer = NULL;
    if (rc != 0)
        return rc;
    if (first != TLS_HANDSHAKE_RECORD)
        return cc_err_set(err, CC_DENIED, "the client does not use TLS");
    rc = await_turn(acceptor, err);
    return rc != 0 ? rc : options->tls.open(options->tls.ctx, connection->fd, &connection->tls_stream, ret_peer, err);
}

static int check_address(const struct vk_peer_accept *acceptor, struct connection *connection, struct cc_err *err) {
    struct sockaddr_storage storage;
    struct sockaddr *address = (struct sockaddr *)&storage;
    socklen_t length = sizeof storage;

    if (getpeername(connection->fd, address, &length) != 0 ||
        getnameinfo(address, length, connection->address, sizeof connection->address, NULL, 0, NI_NUMERICHOST) != 0 ||
        !acceptor->options.is_node(acceptor->options.ctx, connection->address))
        return cc_err_set(err, CC_DENIED, "its address is not the InternalIP of a cocoon Node");
    return 0;
}

static void log_refusal(struct vk_peer_accept *acceptor, const char *address, const struct cc_err *cause) {
    if (cause->code == CC_CANCELED || cc_now_mono().ns < acceptor->next_log.ns)
        return;
    acceptor->next_log = cc_mono_add_ms(cc_now_mono(), LOG_INTERVAL_MS);
    cc_log_warn("refused a connection to the peer port", CC_KV("peer", address), CC_KV("error", cause->msg));
}

static int connection_open(void *ctx, int fd, void **ret_stream, const struct cc_tls_peer **ret_peer,
                           struct cc_err *err) {
    struct vk_peer_accept *acceptor = ctx;
    struct connection *connection = CC_NEW(struct connection);
    struct cc_err cause = {0};

    connection->fd = fd;
    connection->tls = &acceptor->options.tls;
    int rc = check_address(acceptor, connection, &cause);
    if (rc == 0) {
        add_pending(acceptor, connection);
        rc = authenticate(acceptor, connection, ret_peer, &cause);
        remove_pending(acceptor, connection);
    }
    if (rc == 0) {
        *ret_stream = connection;
        return 0;
    }
    log_refusal(acceptor, connection->address, &cause);
    free(connection);
    if (err)
        *err = cause;
    return rc;
}

static int connection_read(void *arg, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err) {
    const struct connection *connection = arg;

    return connection->tls_stream ? connection->tls->read(connection->tls_stream, bytes, capacity, ret_count, err)
                                  : cc_io_read(connection->fd, bytes, capacity, ret_count, err);
}

static int connection_write(void *arg, const void *bytes, size_t count, struct cc_err *err) {
    const struct connection *connection = arg;

    return connection->tls_stream ? connection->tls->write(connection->tls_stream, bytes, count, err)
                                  : cc_io_write_all(connection->fd, bytes, count, err);
}

static void connection_finish(void *arg) {
    const struct connection *connection = arg;

    if (connection->tls_stream)
        connection->tls->finish(connection->tls_stream);
}

static void connection_close(void *arg) {
    struct connection *connection = arg;

    if (connection->tls_stream)
        connection->tls->close(connection->tls_stream);
    free(connection);
}

struct cc_http_security vk_peer_accept_port(struct vk_peer_accept *acceptor) {
    return (struct cc_http_security){.open = connection_open,
                                     .read = connection_read,
                                     .write = connection_write,
                                     .finish = connection_finish,
                                     .close = connection_close,
                                     .ctx = acceptor,
                                     .admits = true};
}
