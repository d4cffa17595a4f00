#include "network/netlink.h"

#include <errno.h>
#include <sys/socket.h>
#include <sys/uio.h>

/* The kernel sizes the datagrams of a dump by the reader's buffer, up to this size. */
#define RESPONSE_BYTES (32 << 10)

int cg_netlink_open(int protocol) {
    return socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, protocol);
}

static bool send_request(int fd, uint16_t type, int flags, const void *payload, size_t bytes) {
    struct nlmsghdr header = {.nlmsg_len = (uint32_t)NLMSG_LENGTH(bytes),
                              .nlmsg_type = type,
                              .nlmsg_flags = (uint16_t)(NLM_F_REQUEST | flags)};

    return writev(fd, (struct iovec[]){{&header, sizeof header}, {(void *)payload, bytes}}, 2) > 0;
}

/* Both an acknowledgement and the end of a dump begin with 0 or a negative errno. */
static bool receive(int fd, cg_netlink_visitor *visit, void *context) {
    static struct nlmsghdr response[RESPONSE_BYTES / sizeof(struct nlmsghdr)];

    for (ssize_t left; (left = recv(fd, response, sizeof response, 0)) > 0;) {
        for (struct nlmsghdr *message = response; NLMSG_OK(message, left); message = NLMSG_NEXT(message, left)) {
            if (message->nlmsg_type == NLMSG_ERROR || message->nlmsg_type == NLMSG_DONE) {
                errno = -*(const int *)NLMSG_DATA(message);
                return errno == 0;
            }
            if (visit)
                visit(NLMSG_DATA(message), NLMSG_PAYLOAD(message, 0), context);
        }
    }
    return false;
}

bool cg_netlink_call(int fd, uint16_t type, uint16_t flags, const void *payload, size_t bytes) {
    return send_request(fd, type, NLM_F_ACK | flags, payload, bytes) && receive(fd, NULL, NULL);
}

bool cg_netlink_dump(int fd, uint16_t type, const void *payload, size_t bytes, cg_netlink_visitor *visit,
                     void *context) {
    return send_request(fd, type, NLM_F_DUMP, payload, bytes) && receive(fd, visit, context);
}
