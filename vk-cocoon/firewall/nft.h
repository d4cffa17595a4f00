/* Writes and reads our tables in the kernel. fd is a NETLINK_NETFILTER socket. */
#ifndef VK_FIREWALL_NFT_H
#define VK_FIREWALL_NFT_H

#include "firewall/netlink.h"
#include "firewall/script.h"

/* One transaction, by vk_batch_apply on a worker thread. */
CC_YIELDS CC_MUST_USE int vk_nft_apply(int fd, const char *script, struct cc_err *err);

/* *ret is false also when the chain or its table is missing. */
CC_MUST_USE int vk_nft_has_rules(int fd, enum vk_table table, const char *chain, bool *ret, struct cc_err *err);

struct vk_nft_element {
    struct vk_bytes key;
    bool has_counter;
    uint64_t packets;
    int64_t remaining_ms;
};
typedef CC_NO_YIELD void (*vk_nft_element_fn)(void *ctx, const struct vk_nft_element *element);
/* fn may see an element twice. NOT_FOUND: the set or its table is missing. */
CC_MUST_USE int vk_nft_read_set(int fd, enum vk_table table, const char *set, vk_nft_element_fn fn, void *ctx,
                                struct cc_err *err);
/* True only if that set of an inet table has the address, in host byte order, and has counted no packet for it. */
bool vk_nft_is_uncounted(int fd, const char *table, const char *set, uint32_t address);

/* Newer kernels refuse rules that change a packet's bytes in a user namespace. Blocks like vk_batch_apply. */
bool vk_nft_can_write_packets(int fd);
/* Finds the statement that puts a packet into a queue, and loads its module. That is nftables' own `queue to N`, or, if
 * the kernel lacks that, the iptables target `xt NFQUEUE to N`. IO: it has neither. Blocks likewise. err is required.
 */
CC_MUST_USE int vk_nft_probe_queue(int fd, bool *ret_needs_target, struct cc_err *err);
/* The same, and whether the kernel has all else that render_names.c needs. */
CC_MUST_USE int vk_nft_probe_name_rules(int fd, bool *ret_needs_queue_target, struct cc_err *err);

#endif
