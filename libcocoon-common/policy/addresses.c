#include "policy/addresses.h"

#include <arpa/inet.h>

#include "base/alloc.h"
#include "base/text.h"

static int compare_ranges(const void *left, const void *right) {
    const struct cc_address_range *a = left, *b = right;
    if (a->first != b->first)
        return a->first < b->first ? -1 : 1;
    return (a->last > b->last) - (a->last < b->last);
}

static void merge(struct cc_address_builder *builder) {
    size_t kept = 0;

    if (builder->count == 0)
        return;
    qsort(builder->ranges, builder->count, sizeof *builder->ranges, compare_ranges);
    for (size_t i = 1; i < builder->count; i++) {
        struct cc_address_range next = builder->ranges[i];
        if (next.first > (uint64_t)builder->ranges[kept].last + 1)
            builder->ranges[++kept] = next;
        else if (next.last > builder->ranges[kept].last)
            builder->ranges[kept].last = next.last;
    }
    builder->count = kept + 1;
}

void cc_addresses_add(struct cc_address_builder *builder, uint32_t first, uint32_t last) {
    if (builder->count == builder->capacity) {
        merge(builder); /* so that repeated addresses take no memory */
        builder->capacity = builder->count * 4 + 16;
        builder->ranges = cc_xrealloc(builder->ranges, builder->capacity * sizeof *builder->ranges);
    }
    builder->ranges[builder->count++] = (struct cc_address_range){first, last};
}

const struct cc_addresses *cc_addresses_finish(struct cc_address_builder *builder) {
    merge(builder);
    struct cc_addresses *set = cc_xcalloc(1, sizeof *set + builder->count * sizeof *set->ranges);

    set->references = 1;
    set->count = builder->count;
    for (size_t i = 0; i < set->count; i++) {
        struct cc_address_range range = set->ranges[i] = builder->ranges[i];
        set->hash = (set->hash + ((uint64_t)range.first << 32 | range.last) + 1) * UINT64_C(0x9e3779b97f4a7c15);
        set->hash ^= set->hash >> 32;
    }
    free(builder->ranges);
    *builder = (struct cc_address_builder){0};
    return set;
}

const struct cc_addresses *cc_addresses_ref(const struct cc_addresses *set) {
    if (set)
        ((struct cc_addresses *)set)->references++;
    return set;
}

void cc_addresses_unref(const struct cc_addresses *set) {
    struct cc_addresses *counted = (struct cc_addresses *)set;
    if (counted && --counted->references == 0)
        free(counted);
}

static int locate(const void *key, const void *item) {
    const uint32_t *address = key;
    const struct cc_address_range *range = item;
    return (*address > range->last) - (*address < range->first);
}

bool cc_addresses_contain(const struct cc_addresses *set, uint32_t address) {
    return set && bsearch(&address, set->ranges, set->count, sizeof *set->ranges, locate);
}

int cc_addresses_compare(const struct cc_addresses *a, const struct cc_addresses *b) {
    size_t count_a = a ? a->count : 0, count_b = b ? b->count : 0;
    int order = (count_a > count_b) - (count_a < count_b);

    for (size_t i = 0; a != b && order == 0 && i < count_a && i < count_b; i++)
        order = compare_ranges(&a->ranges[i], &b->ranges[i]);
    return order;
}

void cc_addresses_add_except(struct cc_address_builder *builder, struct cc_address_range range,
                             const struct cc_addresses *set) {
    for (size_t i = 0; set && i < set->count && set->ranges[i].first <= range.last; i++) {
        struct cc_address_range hole = set->ranges[i];
        if (hole.last < range.first)
            continue;
        if (hole.first > range.first)
            cc_addresses_add(builder, range.first, hole.first - 1);
        if (hole.last >= range.last)
            return;
        range.first = hole.last + 1;
    }
    cc_addresses_add(builder, range.first, range.last);
}

void cc_addresses_add_all(struct cc_address_builder *builder, const struct cc_addresses *set) {
    for (size_t i = 0; set && i < set->count; i++)
        cc_addresses_add(builder, set->ranges[i].first, set->ranges[i].last);
}

uint32_t cc_address_parse(const char *text) {
    struct in_addr address;
    return text && inet_pton(AF_INET, text, &address) == 1 ? ntohl(address.s_addr) : 0;
}

enum cc_cidr_kind cc_cidr_parse(const char *text, struct cc_address_range *ret) {
    const char *slash = text ? strchr(text, '/') : NULL;
    struct in6_addr ipv6;
    struct in_addr ipv4;
    int32_t bits = 0;

    if (!slash || slash[1] < '0' || slash[1] > '9' || !cc_parse_int32(slash + 1, 0, 128, &bits))
        return CC_CIDR_MALFORMED;
    char *address cc_cleanup(cc_free_p) = cc_xstrndup(text, (size_t)(slash - text));
    /* Programs disagree on the family of a mapped address. */
    if (inet_pton(AF_INET6, address, &ipv6) == 1)
        return IN6_IS_ADDR_V4MAPPED(&ipv6) ? CC_CIDR_MALFORMED : CC_CIDR_IPV6;
    if (bits > 32 || inet_pton(AF_INET, address, &ipv4) != 1)
        return CC_CIDR_MALFORMED;
    uint32_t host_mask = (uint32_t)((uint64_t)UINT32_MAX >> bits);
    *ret = (struct cc_address_range){ntohl(ipv4.s_addr) & ~host_mask, ntohl(ipv4.s_addr) | host_mask};
    return CC_CIDR_IPV4;
}
