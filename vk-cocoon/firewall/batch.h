/* One nftables transaction, from a script in nft's syntax. The messages follow the kernel's nf_tables.h.
 *
 * libnftables is not used: it reads all tables of the host first, and crashes on sets that a newer release has written.
 * Nor is libnftnl, which would put the program under the GPL.
 * Only the words of our renderers and of kernel/probe.c are known here. A unit test compares the result with that of
 * nft. */
#ifndef VK_FIREWALL_BATCH_H
#define VK_FIREWALL_BATCH_H

#include <libmnl/libmnl.h>

#include "base/arena.h"
#include "base/buf.h"
#include "base/strmap.h"
#include "firewall/syntax.h"

/* Blocks while the kernel computes, and may run on any thread. fd: a NETLINK_NETFILTER socket that nothing else uses
 * meanwhile. A set of ranges is filled once, by the script that declares it. err is required.
 * After an error nothing is applied. INVALID: an unknown word. IO: the kernel has refused the transaction. */
CC_MUST_USE int vk_batch_apply(int fd, const char *script, struct cc_err *err);
/* Appends the messages that vk_batch_apply sends. Pure. INVALID: an unknown word. LIMIT: that of `into`. */
CC_MUST_USE int vk_batch_encode(const char *script, struct cc_buf *into, struct cc_err *err);

/* The rest is for the batch_*.c files. Each function reads its part of the script from `syntax`. */
struct vk_batch {
    struct vk_syntax syntax;
    struct cc_buf *bytes;
    /* Buffers for one message each. A rule has its own, because its anonymous sets are sent before it. */
    struct nlmsghdr *message, *rule;
    uint32_t line, sets;
    struct cc_arena arena;
    struct cc_strlist sets_of_ranges;
    /* Of the present command. */
    uint8_t family;
    struct vk_word table, name;
};
struct vk_key_type {
    enum vk_value_type type;
    uint32_t bytes;
};
#define VK_KEY_PARTS_MAX 4 /* of a concatenation */
#define VK_ANONYMOUS_SET "__set%d"

/* Starts a message of the present command in one of the two buffers. It is sent only if it is appended. */
void vk_batch_begin(const struct vk_batch *batch, struct nlmsghdr *message, uint16_t type, uint16_t flags);
void vk_batch_append(struct vk_batch *batch, const struct nlmsghdr *message);
/* type: NFNL_MSG_BATCH_BEGIN or NFNL_MSG_BATCH_END. */
void vk_batch_mark(struct vk_batch *batch, uint16_t type);
void vk_batch_put_number(struct nlmsghdr *message, uint16_t attribute, uint32_t number);
void vk_batch_put_value(struct nlmsghdr *message, uint16_t attribute, struct vk_value value);
/* For a jump or goto, it reads the chain's name. */
void vk_batch_put_verdict(struct nlmsghdr *message, uint16_t attribute, int code, struct vk_syntax *syntax);
/* Reads what follows `limit rate`, and puts the attributes of that expression. */
void vk_batch_put_limit(struct nlmsghdr *limit, struct vk_syntax *syntax);

/* type: the NFT_MSG_ that adds or deletes the object. */
CC_NO_YIELD void vk_batch_rule(struct vk_batch *batch, uint16_t type);
CC_NO_YIELD void vk_batch_set(struct vk_batch *batch, uint16_t type);
CC_NO_YIELD void vk_batch_elements(struct vk_batch *batch, uint16_t type);
/* From after the opening brace. Returns the set's id. */
uint32_t vk_batch_anonymous_set(struct vk_batch *batch, struct vk_key_type key);
/* Of a field such as `ip daddr`. */
struct vk_key_type vk_batch_key_type(struct vk_batch *batch);

#endif
