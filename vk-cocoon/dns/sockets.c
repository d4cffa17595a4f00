#include "dns/sockets.h"

#include <errno.h>
#include <netinet/in.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "aio/io.h"
#include "base/file.h"

#define ACCEPT_RETRY_MS 100
#define FLAGS (SOCK_NONBLOCK | SOCK_CLOEXEC)

/* The next release receives this message too, so its form and the socket's name must stay. */
struct handover {
    char byte;
    struct iovec data;
    alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(struct vk_dns_sockets))];
    struct msghdr message;
};

static void handover_init(struct handover *handover) {
    *handover = (struct handover){.data = {&handover->byte, 1},
                                  .message = {.msg_iov = &handover->data,
                                              .msg_iovlen = 1,
                                              .msg_control = handover->control,
                                              .msg_controllen = sizeof handover->control}};
}

static socklen_t handover_address(uint16_t port, struct sockaddr_un *ret) {
    *ret = (struct sockaddr_un){.sun_family = AF_UNIX};
    int length = snprintf(ret->sun_path + 1, sizeof ret->sun_path - 1, "cocoon-dns-%u", port);

    return (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)length);
}

static bool is_own_user(int connection) {
    struct ucred peer;

    return getsockopt(connection, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof peer}) == 0 &&
           peer.uid == geteuid();
}

/* The caller closes the socket, also after an error. */
static int listen_on(uint16_t port, int kind, int *ret, struct cc_err *err) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
    bool is_tcp = kind == SOCK_STREAM;
    int on = 1;

    *ret = socket(AF_INET, kind | FLAGS, 0);
    if (*ret < 0 ||
        setsockopt(*ret, is_tcp ? SOL_SOCKET : IPPROTO_IP, is_tcp ? SO_REUSEADDR : IP_PKTINFO, &on, sizeof on) != 0 ||
        bind(*ret, (struct sockaddr *)&address, sizeof address) != 0 || (is_tcp && listen(*ret, SOMAXCONN) != 0))
        return cc_err_errno(err, errno, "listen for guests' DNS queries on %s port %d (VK_GUEST_DNS_PORT)",
                            is_tcp ? "TCP" : "UDP", port);
    return 0;
}

static int bind_all(uint16_t port, struct vk_dns_sockets *sockets, struct cc_err *err) {
    struct sockaddr_un address;
    socklen_t bytes = handover_address(port, &address);
    int rc = listen_on(port, SOCK_DGRAM, &sockets->udp, err);

    if (rc == 0)
        rc = listen_on(port, SOCK_STREAM, &sockets->tcp, err);
    if (rc != 0)
        return rc;
    sockets->handover = socket(AF_UNIX, SOCK_STREAM | FLAGS, 0);
    if (sockets->handover < 0 || bind(sockets->handover, (struct sockaddr *)&address, bytes) != 0 ||
        listen(sockets->handover, SOMAXCONN) != 0)
        return cc_err_errno(err, errno, "listen on the Unix socket @%s", address.sun_path + 1);
    return 0;
}

/* NOT_FOUND: there is no standby, or it has exited meanwhile. The caller closes the connection. */
CC_YIELDS static int take_over(uint16_t port, struct vk_dns_sockets *ret, int *ret_connection, struct cc_err *err) {
    CC_DEADLINE_MS(VK_DNS_HANDOVER_MS);
    struct sockaddr_un address;
    socklen_t bytes = handover_address(port, &address);
    struct handover handover;
    int connection = *ret_connection = socket(AF_UNIX, SOCK_STREAM | FLAGS, 0);

    if (connection < 0 || connect(connection, (struct sockaddr *)&address, bytes) != 0 || !is_own_user(connection))
        return CC_NOT_FOUND;
    int rc = cc_io_wait(connection, CC_IO_READ, err);

    if (rc != 0)
        return cc_err_wrap(err, "take port %d for guests' DNS queries over from the process cocoon-dns", port);
    handover_init(&handover);
    const struct cmsghdr *header =
        recvmsg(connection, &handover.message, MSG_CMSG_CLOEXEC) == 1 ? CMSG_FIRSTHDR(&handover.message) : NULL;

    if (!header || header->cmsg_len != CMSG_LEN(sizeof *ret))
        return CC_NOT_FOUND;
    memcpy(ret, handover.control + CMSG_LEN(0), sizeof *ret);
    return 0;
}

int vk_dns_sockets_open(uint16_t port, struct vk_dns_sockets *ret, int *ret_standby, struct cc_err *err) {
    struct vk_dns_sockets sockets = VK_DNS_SOCKETS_CLOSED;
    int standby = -1;
    int rc = take_over(port, &sockets, &standby, err);

    if (rc != 0) {
        cc_fd_close(standby);
        standby = -1;
    }
    if (rc == CC_NOT_FOUND)
        rc = bind_all(port, &sockets, err);
    if (rc != 0) {
        vk_dns_sockets_close(&sockets);
        return rc;
    }
    *ret = sockets;
    *ret_standby = standby;
    return 0;
}

void vk_dns_sockets_dismiss(int *standby) {
    if (*standby >= 0)
        (void)send(*standby, "", 1, MSG_NOSIGNAL); /* it fails only if the standby has already exited */
    cc_fd_close(*standby);
    *standby = -1;
}

CC_YIELDS static bool is_dismissed_by(int connection, const struct vk_dns_sockets *sockets) {
    struct cmsghdr header = {.cmsg_len = CMSG_LEN(sizeof *sockets), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    struct handover handover;
    size_t count = 0;

    handover_init(&handover);
    memcpy(handover.control, &header, sizeof header);
    memcpy(handover.control + CMSG_LEN(0), sockets, sizeof *sockets);
    return is_own_user(connection) && sendmsg(connection, &handover.message, MSG_NOSIGNAL) == 1 &&
           cc_io_read(connection, &handover.byte, 1, &count, NULL) == 0 && count == 1;
}

int vk_dns_sockets_offer(const struct vk_dns_sockets *sockets, struct cc_err *err) {
    int rc;

    while ((rc = cc_io_wait(sockets->handover, CC_IO_READ, err)) == 0) {
        int connection cc_cleanup(cc_fd_close_p) = accept4(sockets->handover, NULL, NULL, FLAGS);

        if (connection < 0)
            cc_ignore(cc_sleep_ms(ACCEPT_RETRY_MS, NULL), "the next wait sees a cancellation too");
        else if (is_dismissed_by(connection, sockets))
            break;
    }
    return rc;
}

/* The handover socket goes last: an agent that finds it closed can bind the others. */
void vk_dns_sockets_close(struct vk_dns_sockets *sockets) {
    cc_fd_close(sockets->udp);
    cc_fd_close(sockets->tcp);
    cc_fd_close(sockets->handover);
    *sockets = VK_DNS_SOCKETS_CLOSED;
}
