#include "activator/sockets.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include "aio/io.h"
#include "policy/holding_ports.h"

/* A guest that is hibernated, or a client that is gone, sends no FIN. */
#define KEEPALIVE_IDLE_S 30
#define KEEPALIVE_INTERVAL_S 10
#define KEEPALIVE_PROBES 3
#define SYN_BYTES_MAX 120 /* the IPv4 and TCP headers, with all options */

static bool set_option(int fd, int level, int name, int value) {
    return setsockopt(fd, level, name, &value, sizeof value) == 0;
}

/* Accepted connections inherit the options. Returns -1 and sets errno on failure. */
static int new_socket(void) {
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0 || (set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1) && set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1) &&
                   set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, KEEPALIVE_IDLE_S) &&
                   set_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, KEEPALIVE_INTERVAL_S) &&
                   set_option(fd, IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_PROBES)))
        return fd;
    close(fd);
    return -1;
}

static int open_for(const char *address, int32_t port, struct sockaddr_in *ret_address, int *ret, struct cc_err *err) {
    *ret_address = (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    if (inet_pton(AF_INET, address, &ret_address->sin_addr) != 1)
        return cc_err_set(err, CC_INVALID, "\"%s\" is not an IPv4 address", address);
    *ret = new_socket();
    return *ret >= 0 ? 0 : cc_err_errno(err, errno, "open a socket for %s:%d", address, (int)port);
}

int op_socket_listen(const char *address, int32_t port, int32_t receive_bytes, int *ret, struct cc_err *err) {
    struct sockaddr_in local;
    int fd = -1, rc = open_for(address, port, &local, &fd, err);
    if (rc != 0)
        return rc;
    /* Where this fails, every connection counts as marked. */
    set_option(fd, IPPROTO_TCP, TCP_SAVE_SYN, 1);
    /* The kernel doubles the size. */
    if (!set_option(fd, SOL_SOCKET, SO_REUSEADDR, 1) || !set_option(fd, SOL_SOCKET, SO_RCVBUF, receive_bytes / 2) ||
        bind(fd, (const struct sockaddr *)&local, sizeof local) != 0 || listen(fd, SOMAXCONN) != 0) {
        rc = cc_err_errno(err, errno, "listen on %s:%d", address, (int)port);
        close(fd);
        return rc;
    }
    *ret = fd;
    return 0;
}

int op_socket_connect(const char *address, int32_t port, int *ret, struct cc_err *err) {
    struct sockaddr_in remote;
    int fd = -1, rc = open_for(address, port, &remote, &fd, err);
    if (rc != 0)
        return rc;
    int failure = connect(fd, (const struct sockaddr *)&remote, sizeof remote) == 0 ? 0 : errno;
    if (failure == EINPROGRESS) {
        socklen_t bytes = sizeof failure;
        rc = cc_io_wait(fd, CC_IO_WRITE, err);
        if (rc == 0 && getsockopt(fd, SOL_SOCKET, SO_ERROR, &failure, &bytes) != 0)
            failure = errno;
    }
    if (rc != 0)
        cc_err_wrap(err, "connect to %s:%d", address, (int)port);
    else if (failure != 0)
        rc = cc_err_errno(err, failure, "connect to %s:%d", address, (int)port);
    if (rc == 0)
        *ret = fd;
    else
        close(fd);
    return rc;
}

bool op_socket_is_unanswered(int fd, int64_t ms) {
    struct tcp_info info;
    socklen_t bytes = sizeof info;
    return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &bytes) == 0 &&
           (info.tcpi_retransmits > 0 || info.tcpi_probes > 1) && info.tcpi_last_ack_recv >= ms;
}

uint32_t op_socket_peer_address(int fd) {
    struct sockaddr_in address = {0};
    socklen_t bytes = sizeof address;
    return getpeername(fd, (struct sockaddr *)&address, &bytes) == 0 ? ntohl(address.sin_addr.s_addr) : 0;
}

uint32_t op_socket_local_address(int fd) {
    struct sockaddr_in address = {0};
    socklen_t bytes = sizeof address;
    return getsockname(fd, (struct sockaddr *)&address, &bytes) == 0 ? ntohl(address.sin_addr.s_addr) : 0;
}

bool op_socket_is_unmarked(int fd) {
    uint8_t syn[SYN_BYTES_MAX] = {0};
    socklen_t bytes = sizeof syn;

    if (getsockopt(fd, IPPROTO_TCP, TCP_SAVED_SYN, syn, &bytes) != 0)
        return false;
    size_t window = (size_t)(syn[0] & 15) * 4 + offsetof(struct tcphdr, window);

    return window + 2 <= bytes && (syn[window] << 8 | syn[window + 1]) != CC_GUEST_SYN_WINDOW;
}

void op_socket_reset(int fd) {
    struct linger none = {.l_onoff = 1, .l_linger = 0};
    setsockopt(fd, SOL_SOCKET, SO_LINGER, &none, sizeof none);
    close(fd);
}
