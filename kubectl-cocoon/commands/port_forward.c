/* `kubectl cocoon port-forward`: listens on local ports. A connection that fails does not affect the others. */
#include "commands/commands.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "aio/io.h"
#include "aio/sync.h"
#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"
#include "cluster/guest_port.h"
#include "commands/main_pod.h"
#include "http/url.h"
#include "view/output.h"

/* Further ones wait. Each is a session of the node, which gives a namespace at least 224, also for its commands. */
#define CONNECTIONS_MAX 128
#define ADDRESSES_MAX 16
#define ACCEPT_RETRY_MS 100

struct listener {
    struct forward *forward;
    int fd;
    const char *address;
    int32_t local_port, port;
};

struct forward {
    struct kc_app *app;
    struct kc_main_pod sandbox;
    struct listener *listeners;
    size_t listener_count;
    struct cc_group accepting, connections;
};

struct connection {
    const struct listener *listener;
    int fd;
};

/* --- listening ---------------------------------------------------------------------------------------------------- */

/* Replaces a local port of 0 by the one that it got. err->status is the errno. */
static int open_listener(struct listener *listener, struct cc_arena *arena, struct cc_err *err) {
    const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found = nullptr;
    struct sockaddr_in6 bound = {0}; /* IPv4 has its port in the same place */

    if (getaddrinfo(listener->address, cc_arena_printf(arena, "%d", listener->local_port), &hints, &found) != 0)
        return cc_err_set(err, CC_INVALID, "--address: \"%s\" is neither an IP address nor localhost",
                          listener->address);
    int fd = socket(found->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    bool is_open =
        fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) == 0 &&
        (found->ai_family != AF_INET6 || setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &(int){1}, sizeof(int)) == 0) &&
        bind(fd, found->ai_addr, found->ai_addrlen) == 0 && listen(fd, SOMAXCONN) == 0 &&
        getsockname(fd, (struct sockaddr *)&bound, &(socklen_t){sizeof bound}) == 0;
    int cause = errno;

    freeaddrinfo(found);
    if (!is_open) {
        cc_fd_close(fd);
        return cc_err_errno(err, cause, "listen on %s",
                            cc_url_host_port(listener->address, listener->local_port, arena));
    }
    listener->fd = fd;
    listener->local_port = ntohs(bound.sin6_port);
    return 0;
}

static int add_listener(struct forward *forward, struct listener *wanted, const char *address, struct cc_err *err) {
    wanted->address = address;
    int rc = open_listener(wanted, &forward->app->arena, err);

    if (rc == 0)
        forward->listeners[forward->listener_count++] = *wanted;
    return rc;
}

/* A machine may have no IPv6. */
static int add_localhost(struct forward *forward, struct listener *wanted, struct cc_err *err) {
    int rc = add_listener(forward, wanted, "127.0.0.1", err);

    if (rc != 0)
        return rc;
    rc = add_listener(forward, wanted, "::1", err);
    return rc != 0 && (err->status == EADDRNOTAVAIL || err->status == EAFNOSUPPORT) ? 0 : rc;
}

/* The parser has checked the mapping. */
static int add_mapping(struct forward *forward, const char *mapping, struct cc_err *err) {
    struct kc_app *app = forward->app;
    char *addresses = cc_arena_strdup(&app->arena, cc_text_or(app->arguments.session.address, "localhost"));
    char *remote = cc_arena_strdup(&app->arena, mapping);
    const char *local = strsep(&remote, ":");
    struct listener wanted = {.forward = forward};
    int rc = 0;

    cc_ignore(cc_parse_int32(local, 0, UINT16_MAX, &wanted.local_port), "an empty one is 0");
    cc_ignore(cc_parse_int32(remote ? remote : local, 1, UINT16_MAX, &wanted.port), "it was checked");
    for (int count = 0; rc == 0 && addresses; count++) {
        const char *address = strsep(&addresses, ",");

        if (count == ADDRESSES_MAX)
            return cc_err_set(err, CC_LIMIT, "--address takes at most %d addresses", ADDRESSES_MAX);
        rc = cc_text_equal(address, "localhost") ? add_localhost(forward, &wanted, err)
                                                 : add_listener(forward, &wanted, address, err);
    }
    return rc;
}

/* --- connections -------------------------------------------------------------------------------------------------- */

static void warn(const struct listener *listener, const struct cc_err *failure) {
    FILE *progress = listener->forward->app->progress;

    fprintf(progress, "warning: a connection to port %d has failed: ", listener->port);
    kc_print_inline(progress, failure->msg);
    fputc('\n', progress);
}

/* Only the end of the sandbox is an error, which ends the command. */
CC_YIELDS static int serve(void *arg, struct cc_err *err) {
    struct connection *connection cc_cleanup(cc_free_p) = arg;
    const struct listener *listener = connection->listener;
    struct forward *forward = listener->forward;
    int rc = kc_main_pod_await_again(forward->app, &forward->sandbox, err);
    bool has_ended = rc == CC_NOT_FOUND;

    (void)setsockopt(connection->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    if (rc == 0)
        rc = kc_guest_port_relay(forward->app, forward->sandbox.pod, listener->port, connection->fd, err);
    /* A reset, so that a truncated response does not look complete. */
    if (rc != 0)
        (void)setsockopt(connection->fd, SOL_SOCKET, SO_LINGER, &(struct linger){.l_onoff = 1}, sizeof(struct linger));
    cc_fd_close(connection->fd);
    if (rc != 0 && rc != CC_GONE && rc != CC_CANCELED && !has_ended)
        warn(listener, err);
    if (has_ended)
        cc_group_cancel(&forward->accepting);
    return has_ended ? rc : 0;
}

CC_YIELDS static int accept_one(struct listener *listener, struct cc_err *err) {
    int fd = accept4(listener->fd, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC);

    if (fd < 0)
        return errno == EAGAIN ? cc_io_wait(listener->fd, CC_IO_READ, err) : cc_sleep_ms(ACCEPT_RETRY_MS, err);
    struct connection *connection = CC_NEW(struct connection);

    *connection = (struct connection){.listener = listener, .fd = fd};
    int rc = cc_group_go(&listener->forward->connections, "connection", serve, connection, err);

    if (rc != 0) {
        cc_fd_close(fd);
        free(connection);
    }
    return rc;
}

CC_YIELDS static int accept_all(void *listener, struct cc_err *err) {
    int rc = 0;

    while (rc == 0)
        rc = accept_one(listener, err);
    return rc;
}

/* Each connection takes several descriptors. */
static void raise_descriptor_limit(void) {
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) == 0)
        (void)setrlimit(RLIMIT_NOFILE, &(struct rlimit){.rlim_cur = limit.rlim_max, .rlim_max = limit.rlim_max});
}

CC_YIELDS static int run(struct forward *forward, struct cc_err *err) {
    struct kc_app *app = forward->app;

    raise_descriptor_limit();
    cc_group_init(&forward->connections, CONNECTIONS_MAX);
    cc_group_init(&forward->accepting, 0);
    for (size_t i = 0; i < forward->listener_count; i++) {
        struct listener *listener = &forward->listeners[i];

        fprintf(app->out, "Forwarding from %s -> %d\n",
                cc_url_host_port(listener->address, listener->local_port, &app->arena), listener->port);
        cc_ignore(cc_group_go(&forward->accepting, "listener", accept_all, listener, nullptr),
                  "the error comes with cc_group_wait");
    }
    fflush(app->out);
    int rc = cc_group_wait(&forward->accepting, err);

    cc_group_cancel(&forward->connections);
    int cause = cc_group_wait(&forward->connections, err);

    return cause != 0 ? cause : rc;
}

int kc_port_forward(struct kc_app *app, struct cc_err *err) {
    const struct kc_values *ports = &app->arguments.session.ports;
    struct forward forward = {
        .app = app,
        .listeners = CC_ARENA_ARRAY(&app->arena, struct listener, (size_t)ports->count * ADDRESSES_MAX * 2)};
    int rc = kc_main_pod_await_first(app, app->arguments.names[0], &forward.sandbox, err);

    if (rc == 0)
        rc = kc_main_pod_check_forward(app, forward.sandbox.pod, err);
    for (int i = 0; rc == 0 && i < ports->count; i++)
        rc = add_mapping(&forward, ports->items[i], err);
    if (rc == 0)
        rc = run(&forward, err);
    for (size_t i = 0; i < forward.listener_count; i++)
        cc_fd_close(forward.listeners[i].fd);
    return rc;
}
