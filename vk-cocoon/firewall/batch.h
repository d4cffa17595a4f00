/* One nftables transaction as netlink messages, for tables that belong to the sending socket and so are closed to the
 * program nft. Names are borrowed until vk_batch_finish. Nothing yields. */
#ifndef VK_FIREWALL_BATCH_H
#define VK_FIREWALL_BATCH_H

#include "base/buf.h"
#include "firewall/netlink.h"

#include <linux/netfilter/nf_tables.h>

struct vk_batch {
    struct cc_buf bytes;
    struct vk_netlink_request message; /* the one that is being written */
    size_t expressions;                /* their offset in it */
    uint8_t family;
    const char *table, *chain;
};
/* The numbers by which nft knows these types. */
enum vk_key_type { VK_KEY_IPV4 = 7, VK_KEY_INTERFACE = 20 };

void vk_batch_begin(struct vk_batch *batch);
/* The caller calls cc_buf_done. */
struct cc_buf vk_batch_finish(struct vk_batch *batch);
/* fd: a NETLINK_NETFILTER socket. After an error nothing is applied; close the socket, which may hold more errors. */
CC_MUST_USE int vk_batch_send(int fd, const struct cc_buf *bytes, struct cc_err *err);

/* Each creates its object if it is missing. Sets and chains belong to the last table, and are emptied. */
void vk_batch_table(struct vk_batch *batch, uint8_t family, const char *name);
void vk_batch_set(struct vk_batch *batch, const char *name, enum vk_key_type type);
void vk_batch_chain(struct vk_batch *batch, const char *name, uint32_t hook, int32_t priority);
/* key: an address in network byte order, or an interface's index in the host's. */
void vk_batch_element(struct vk_batch *batch, const char *set, uint32_t key);

/* A rule of the last chain: begin, pairs of a load and a test of the loaded value, and drop. */
void vk_batch_begin_rule(struct vk_batch *batch);
void vk_batch_load_meta(struct vk_batch *batch, enum nft_meta_keys key);
void vk_batch_load_payload(struct vk_batch *batch, enum nft_payload_bases base, uint32_t offset, uint32_t bytes);
void vk_batch_compare(struct vk_batch *batch, enum nft_cmp_ops op, const void *value, size_t bytes);
void vk_batch_look_up(struct vk_batch *batch, const char *set, bool is_member);
void vk_batch_drop(struct vk_batch *batch);

#endif
