/* The nodes between which guests' traffic is tunnelled, and the subnet of each VM host. The operator writes the table
 * into a Secret, and cocoon-host reads it on every node. Pure.
 *
 * data.nodes has a line "NAME ADDRESS SUBNET" for each node, with "-" for an absent field. data.key is random. */
#ifndef CC_POLICY_HOST_TABLE_H
#define CC_POLICY_HOST_TABLE_H

#include "kube/object.h"
#include "policy/addresses.h"

#define CC_HOST_TABLE_NAME "cocoon-host-network"
#define CC_HOST_TABLE_BYTES_MAX ((size_t)1000000) /* of data.nodes; a Secret holds 1 MiB */
#define CC_HOST_KEY_BYTES 9
#define CC_HOST_SUBNET_PREFIX 22 /* a Linux bridge has at most 1,023 ports */
#define CC_HOST_SUBNET_SIZE (1U << (32 - CC_HOST_SUBNET_PREFIX))

/* Addresses are in host byte order. */
struct cc_host_entry {
    const char *name;
    uint32_t address; /* 0 = its Node is gone, or has no IPv4 address */
    uint32_t subnet;  /* the first address; 0 = none */
};

struct cc_host_table {
    struct cc_object base;
    bool has_key;
    uint8_t key[CC_HOST_KEY_BYTES];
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

#endif
