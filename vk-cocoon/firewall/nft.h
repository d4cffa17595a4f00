/* Our tables in the kernel. They are written by the program nft, and read over netlink, which needs no process.
 * fd is a NETLINK_NETFILTER socket. */
#ifndef VK_FIREWALL_NFT_H
#define VK_FIREWALL_NFT_H

#include "firewall/netlink.h"
#include "firewall/script.h"

#define VK_NFT_MS 20000

/* One transaction. NOT_FOUND: the program is missing. IO: it failed. TIMEOUT: after VK_NFT_MS. */
CC_YIELDS CC_MUST_USE int vk_nft_apply(const char *program, const char *script, struct cc_err *err);

/* *ret is false also when the chain or its table is missing. */
CC_MUST_USE int vk_nft_has_rules(int fd, enum vk_table table, const char *chain, bool *ret, struct cc_err *err);

struct vk_nft_element {
    struct vk_bytes key;
    uint64_t packets;
    int64_t remaining_ms;
};
typedef CC_NO_YIELD void (*vk_nft_element_fn)(void *ctx, const struct vk_nft_element *element);
/* fn may see an element twice. NOT_FOUND: the set or its table is missing. */
CC_MUST_USE int vk_nft_read_set(int fd, enum vk_table table, const char *set, vk_nft_element_fn fn, void *ctx,
                                struct cc_err *err);

#endif
