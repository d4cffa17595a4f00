/* Immutable, reference-counted sets of IPv4 addresses, in host byte order. Pure. */
#ifndef CC_POLICY_ADDRESSES_H
#define CC_POLICY_ADDRESSES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct cc_address_range {
    uint32_t first, last; /* inclusive */
};

struct cc_addresses {
    unsigned references;
    uint64_t hash; /* for hash tables: users can make two sets collide */
    size_t count;
    struct cc_address_range ranges[]; /* ascending; they neither overlap nor touch */
};

/* Zeroed storage is an empty builder. */
struct cc_address_builder {
    struct cc_address_range *ranges;
    size_t count, capacity;
};
/* In any order; ranges may overlap. */
void cc_addresses_add(struct cc_address_builder *builder, uint32_t first, uint32_t last);
/* A new reference. The builder is empty afterwards, and owns no memory. */
const struct cc_addresses *cc_addresses_finish(struct cc_address_builder *builder);

/* All of these take NULL as the empty set. */
const struct cc_addresses *cc_addresses_ref(const struct cc_addresses *set);
void cc_addresses_unref(const struct cc_addresses *set);
static inline void cc_addresses_unref_p(const struct cc_addresses **set) {
    cc_addresses_unref(*set);
}
bool cc_addresses_contain(const struct cc_addresses *set, uint32_t address);
/* A total order; 0 = the same addresses. */
int cc_addresses_compare(const struct cc_addresses *a, const struct cc_addresses *b);
void cc_addresses_add_all(struct cc_address_builder *builder, const struct cc_addresses *set);
/* Adds what `set` leaves of the range. */
void cc_addresses_add_except(struct cc_address_builder *builder, struct cc_address_range range,
                             const struct cc_addresses *set);

/* 0 unless the text (may be NULL) is an IPv4 address. */
uint32_t cc_address_parse(const char *text);

enum cc_cidr_kind { CC_CIDR_MALFORMED, CC_CIDR_IPV4, CC_CIDR_IPV6 };
/* ADDRESS/PREFIX; host bits are ignored. Fills ret only for IPv4. NULL is malformed. */
enum cc_cidr_kind cc_cidr_parse(const char *text, struct cc_address_range *ret);

#endif
