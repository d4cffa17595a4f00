#include "firewall/conntrack.h"

#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <sys/socket.h>

#include "aio/io.h"
#include "firewall/netlink.h"

#define DNS_PORT 53

struct scan {
    struct vk_connection_filter filter;
    vk_address_fn on_kept;
    void *ctx;
    int list_fd, delete_fd;
    struct cc_err failure;
};

static void init_request(struct vk_netlink_request *request, uint8_t type, uint16_t flags) {
    vk_netlink_init(request, NFNL_SUBSYS_CTNETLINK << 8 | type, flags, &(struct nfgenmsg){.nfgen_family = AF_INET},
                    sizeof(struct nfgenmsg));
}

static uint32_t field(struct vk_bytes tuple, uint16_t group, uint16_t type) {
    return (uint32_t)vk_bytes_big_endian(vk_netlink_find(vk_netlink_find(tuple, group), type));
}

/* The sources of the two directions are the real ends, whatever NAT lies between them. */
static bool matches(const struct vk_connection_filter *filter, struct vk_bytes original, struct vk_bytes reply) {
    uint32_t client = field(original, CTA_TUPLE_IP, CTA_IP_V4_SRC), server = field(reply, CTA_TUPLE_IP, CTA_IP_V4_SRC);

    if (cc_addresses_contain(filter->either_end, client) || cc_addresses_contain(filter->either_end, server))
        return true;
    return cc_addresses_contain(filter->clients, client) &&
           (!cc_addresses_contain(filter->private, server) ||
            field(reply, CTA_TUPLE_PROTO, CTA_PROTO_SRC_PORT) == DNS_PORT);
}

CC_NO_YIELD static void delete_if_matching(void *ctx, struct vk_bytes message) {
    struct scan *scan = ctx;
    struct vk_bytes attributes = vk_netlink_attributes(message, sizeof(struct nfgenmsg));
    struct vk_bytes original = vk_netlink_find(attributes, CTA_TUPLE_ORIG),
                    reply = vk_netlink_find(attributes, CTA_TUPLE_REPLY), zone = vk_netlink_find(attributes, CTA_ZONE);

    if (!original.data || !matches(&scan->filter, original, reply)) {
        scan->on_kept(scan->ctx, field(original, CTA_TUPLE_IP, CTA_IP_V4_SRC));
        scan->on_kept(scan->ctx, field(reply, CTA_TUPLE_IP, CTA_IP_V4_SRC));
        return;
    }
    struct vk_netlink_request request;
    struct cc_err err = {0};

    init_request(&request, IPCTNL_MSG_CT_DELETE, NLM_F_ACK);
    vk_netlink_put(&request, CTA_TUPLE_ORIG | NLA_F_NESTED, original.data, original.count);
    if (zone.data)
        vk_netlink_put(&request, CTA_ZONE, zone.data, zone.count);
    if (vk_netlink_call(scan->delete_fd, &request, NULL, NULL, &err) != 0 && err.code != CC_NOT_FOUND)
        scan->failure = err;
}

static int run_scan(void *ctx, struct cc_err *err) {
    struct scan *scan = ctx;
    struct vk_netlink_request request;

    init_request(&request, IPCTNL_MSG_CT_GET, NLM_F_DUMP);
    int rc = vk_netlink_call(scan->list_fd, &request, delete_if_matching, scan, err);

    return rc != 0 || scan->failure.code == 0 ? rc : cc_err_set(err, CC_IO, "%s", scan->failure.msg);
}

int vk_conntrack_delete(const int fds[2], struct vk_connection_filter filter, vk_address_fn on_kept, void *ctx,
                        struct cc_err *err) {
    struct scan scan = {.filter = filter, .on_kept = on_kept, .ctx = ctx, .list_fd = fds[0], .delete_fd = fds[1]};

    return cc_work(run_scan, &scan, err) == 0 ? 0 : cc_err_wrap(err, "delete tracked connections");
}
