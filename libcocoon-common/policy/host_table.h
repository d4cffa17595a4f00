/* The nodes between which guests' traffic is tunnelled, and the subnet of each VM host. The operator writes the table
 * into a Secret, and cocoon-host reads it on every node. Pure.
 *
 * data.nodes has a line "NAME ADDRESS SUBNET" for each node, with "-" for an absent field. data.key is random.
 * data.mtu is the guests' MTU in decimal. */
#ifndef CC_POLICY_HOST_TABLE_H
#define CC_POLICY_HOST_TABLE_H

#include "kube/object.h"
#include "policy/addresses.h"

#define CC_HOST_TABLE_NAME "cocoon-host-network"
#define CC_HOST_TABLE_BYTES_MAX ((size_t)1000000) /* of data.nodes; a Secret holds 1 MiB */
#define CC_HOST_KEY_BYTES 9
#define CC_HOST_MTU_MIN 576
#define CC_HOST_MTU_MAX 9000
#define CC_HOST_RANGES_MAX 64
#define CC_HOST_SUBNET_PREFIX 22 /* a Linux bridge has at most 1,023 ports */
#define CC_HOST_SUBNET_SIZE (1U << (32 - CC_HOST_SUBNET_PREFIX))

/* Addresses are in host byte order. */
struct cc_host_entry {
    const char *name;
    uint32_t address; /* 0 = its Node is gone, or has no permitted IPv4 address */
    uint32_t subnet;  /* the first address; 0 = none */
};

struct cc_host_table {
    struct cc_object base;
    bool has_key;
    uint8_t key[CC_HOST_KEY_BYTES];
    int32_t mtu;      /* bytes; 0 = absent or malformed */
    const char *text; /* data.nodes */
    struct cc_host_entry *entries;
    size_t count;
};

/* Secrets as struct cc_host_table. A malformed line is left out, and so is a subnet that an earlier line has. */
extern const struct cc_kube_resource cc_host_table_resource;

/* Borrowed; NULL when absent. */
struct cc_host_entry *cc_host_find(struct cc_host_entry *entries, size_t count, const char *name);
/* data.nodes, in the arena; NULL beyond CC_HOST_TABLE_BYTES_MAX. */
const char *cc_host_table_format(const struct cc_host_entry *entries, size_t count, struct cc_arena *arena);
/* Dotted, in the arena. */
const char *cc_host_address_text(uint32_t address, struct cc_arena *arena);
/* The guests' range. INVALID, with what is accepted, unless it has room for a subnet. */
CC_MUST_USE int cc_host_range_parse(const char *text, struct cc_address_range *ret, struct cc_err *err);

/* Where the administrator says that nodes, or pods, have their addresses. Zeroed storage permits every address. */
struct cc_host_ranges {
    struct cc_address_range items[CC_HOST_RANGES_MAX];
    size_t count;
};
/* list: CIDR,... It may be NULL or empty. INVALID says what is accepted. */
CC_MUST_USE int cc_host_ranges_parse(const char *list, struct cc_host_ranges *ret, struct cc_err *err);
bool cc_host_ranges_permit(const struct cc_host_ranges *ranges, uint32_t address);

#endif
