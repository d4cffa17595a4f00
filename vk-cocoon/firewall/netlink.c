#include "firewall/netlink.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/file.h"

#define RESPONSE_BYTES 32768 /* the most that the kernel puts into one datagram of a dump */

void vk_netlink_init(struct vk_netlink_request *request, uint16_t type, uint16_t flags, const void *head,
                     size_t count) {
    *request = (struct vk_netlink_request){
        .header = {.nlmsg_len = sizeof request->header, .nlmsg_type = type, .nlmsg_flags = NLM_F_REQUEST | flags}};
    memcpy(mnl_nlmsg_put_extra_header(&request->header, count), head, count);
}

void vk_netlink_put(struct vk_netlink_request *request, uint16_t type, const void *data, size_t count) {
    cc_assert(mnl_attr_put_check(&request->header, sizeof *request, type, count, data));
}

int vk_netlink_open(int protocol, uint32_t groups, int *ret, struct cc_err *err) {
    struct sockaddr_nl address = {.nl_family = AF_NETLINK, .nl_groups = groups};

    *ret = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC | (groups ? SOCK_NONBLOCK : 0), protocol);
    if (*ret >= 0 && bind(*ret, (const struct sockaddr *)&address, sizeof address) == 0)
        return 0;
    cc_fd_close_p(ret);
    return cc_err_errno(err, errno, "open a netlink socket");
}

struct vk_bytes vk_netlink_attributes(struct vk_bytes message, size_t head_bytes) {
    size_t skipped = NLMSG_ALIGN(head_bytes);

    return skipped < message.count ? (struct vk_bytes){message.data + skipped, message.count - skipped}
                                   : (struct vk_bytes){0};
}

static int result_of(struct vk_bytes last, bool is_interrupted, struct cc_err *err) {
    int error = -vk_bytes_int(last, 0);

    if (error > 0)
        return cc_err_errno(err, error == ENODEV ? ENOENT : error, "netlink");
    return is_interrupted ? cc_err_set(err, CC_CONFLICT, "netlink: the list changed while it was read") : 0;
}

int vk_netlink_call(int fd, const struct vk_netlink_request *request, vk_netlink_fn fn, void *ctx, struct cc_err *err) {
    uint8_t *buffer cc_cleanup(cc_free_p) = cc_xmalloc(RESPONSE_BYTES);
    bool is_interrupted = false;
    struct nlmsghdr header;

    if (send(fd, request, request->header.nlmsg_len, 0) < 0)
        return cc_err_errno(err, errno, "send to netlink");
    for (;;) {
        ssize_t count = recv(fd, buffer, RESPONSE_BYTES, MSG_DONTWAIT);

        if (count < 0)
            return cc_err_errno(err, errno, "receive from netlink");
        for (struct vk_bytes rest = {buffer, (size_t)count}; rest.count >= sizeof header;
             rest = vk_netlink_attributes(rest, header.nlmsg_len)) {
            memcpy(&header, rest.data, sizeof header);
            if (header.nlmsg_len < sizeof header || header.nlmsg_len > rest.count)
                return cc_err_set(err, CC_PROTOCOL, "netlink: truncated message");
            struct vk_bytes message = {rest.data + sizeof header, header.nlmsg_len - sizeof header};

            is_interrupted |= (header.nlmsg_flags & NLM_F_DUMP_INTR) != 0;
            if (header.nlmsg_type == NLMSG_DONE || header.nlmsg_type == NLMSG_ERROR)
                return result_of(message, is_interrupted, err);
            if (fn)
                fn(ctx, message);
        }
    }
}

struct vk_bytes vk_netlink_next(struct vk_bytes *rest, uint16_t type) {
    while (mnl_attr_ok((const void *)rest->data, (int)rest->count)) {
        const struct nlattr *attribute = (const void *)rest->data;

        *rest = vk_netlink_attributes(*rest, mnl_attr_get_len(attribute));
        if (mnl_attr_get_type(attribute) == type)
            return (struct vk_bytes){mnl_attr_get_payload(attribute), mnl_attr_get_payload_len(attribute)};
    }
    return (struct vk_bytes){0};
}

struct vk_bytes vk_netlink_find(struct vk_bytes attributes, uint16_t type) {
    return vk_netlink_next(&attributes, type);
}

int32_t vk_bytes_int(struct vk_bytes bytes, int32_t fallback) {
    if (bytes.count >= sizeof fallback)
        memcpy(&fallback, bytes.data, sizeof fallback);
    return fallback;
}

uint64_t vk_bytes_big_endian(struct vk_bytes bytes) {
    uint64_t value = 0;

    for (size_t i = 0; i < bytes.count && i < sizeof value; i++)
        value = value << 8 | bytes.data[i];
    return value;
}

bool vk_bytes_equal(struct vk_bytes bytes, const char *text) {
    return bytes.data && bytes.count == strlen(text) + 1 && memcmp(bytes.data, text, bytes.count) == 0;
}
