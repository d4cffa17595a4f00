#include "firewall/conntrack.h"

#include <arpa/inet.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <string.h>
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

/* The kernel leaves out labels that are all zero. */
static struct vk_label label_in(struct vk_bytes attributes) {
    struct vk_bytes bytes = vk_netlink_find(attributes, CTA_LABELS);
    struct vk_label label = {0};

    if (bytes.count == sizeof label)
        memcpy(&label, bytes.data, sizeof label);
    return label;
}

static bool is_listed(const struct vk_connection_filter *filter, uint32_t client, struct vk_label label) {
    for (size_t i = 0; label.entry != VK_NO_ENTRY && i < filter->listed_count; i++) {
        if (filter->listed[i].client == client && filter->listed[i].entry == label.entry)
            return true;
    }
    return false;
}

/* The sources of the two directions are the real ends, whatever NAT lies between them. */
static bool matches(const struct vk_connection_filter *filter, struct vk_bytes original, struct vk_bytes reply,
                    struct vk_label label) {
    uint32_t client = field(original, CTA_TUPLE_IP, CTA_IP_V4_SRC), server = field(reply, CTA_TUPLE_IP, CTA_IP_V4_SRC);

    if (cc_addresses_contain(filter->either_end, client) || cc_addresses_contain(filter->either_end, server))
        return true;
    return cc_addresses_contain(filter->clients, client) && !is_listed(filter, client, label) &&
           (!cc_addresses_contain(filter->private, server) ||
            field(reply, CTA_TUPLE_PROTO, CTA_PROTO_SRC_PORT) == DNS_PORT);
}

CC_NO_YIELD static void delete_if_matching(void *ctx, struct vk_bytes message) {
    struct scan *scan = ctx;
    struct vk_bytes attributes = vk_netlink_attributes(message, sizeof(struct nfgenmsg));
    struct vk_bytes original = vk_netlink_find(attributes, CTA_TUPLE_ORIG),
                    reply = vk_netlink_find(attributes, CTA_TUPLE_REPLY), zone = vk_netlink_find(attributes, CTA_ZONE);

    if (!original.data || !matches(&scan->filter, original, reply, label_in(attributes))) {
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

static void init_request_for(struct vk_netlink_request *request, uint8_t type, struct vk_ends ends) {
    struct nlmsghdr *message = &request->header;

    init_request(request, type, NLM_F_ACK);
    struct nlattr *tuple = mnl_attr_nest_start(message, CTA_TUPLE_ORIG);
    struct nlattr *part = mnl_attr_nest_start(message, CTA_TUPLE_IP);

    mnl_attr_put_u32(message, CTA_IP_V4_SRC, htonl(ends.source));
    mnl_attr_put_u32(message, CTA_IP_V4_DST, htonl(ends.destination));
    mnl_attr_nest_end(message, part);
    part = mnl_attr_nest_start(message, CTA_TUPLE_PROTO);
    mnl_attr_put_u8(message, CTA_PROTO_NUM, IPPROTO_TCP);
    mnl_attr_put_u16(message, CTA_PROTO_SRC_PORT, htons(ends.source_port));
    mnl_attr_put_u16(message, CTA_PROTO_DST_PORT, htons(ends.destination_port));
    mnl_attr_nest_end(message, part);
    mnl_attr_nest_end(message, tuple);
}

CC_NO_YIELD static void note_label(void *label, struct vk_bytes message) {
    *(struct vk_label *)label = label_in(vk_netlink_attributes(message, sizeof(struct nfgenmsg)));
}

int vk_conntrack_read_label(int fd, struct vk_ends ends, struct vk_label *ret) {
    struct vk_netlink_request request;

    init_request_for(&request, IPCTNL_MSG_CT_GET, ends);
    return vk_netlink_call(fd, &request, note_label, ret, NULL);
}

int vk_conntrack_write_label(int fd, struct vk_ends ends, struct vk_label label) {
    static const struct vk_label mask = {.boundary = UINT32_MAX, .entry = UINT32_MAX, .flags = UINT32_MAX};
    struct vk_netlink_request request;

    /* Without NLM_F_CREATE, it only changes an entry. */
    init_request_for(&request, IPCTNL_MSG_CT_NEW, ends);
    vk_netlink_put(&request, CTA_LABELS, &label, sizeof label);
    vk_netlink_put(&request, CTA_LABELS_MASK, &mask, sizeof mask);
    return vk_netlink_call(fd, &request, NULL, NULL, NULL);
}
