/* A guest's domain list, and the addresses that its names have resolved to. Pure. */
#ifndef VK_FIREWALL_DOMAINS_H
#define VK_FIREWALL_DOMAINS_H

#include "base/codec.h"
#include "base/time.h"
#include "firewall/resolved.h"
#include "meta/egress.h"

#define VK_OBJECT_NAME_BYTES 48
#define VK_RESOLVED_TIMEOUT_MS (VK_RESOLVED_TIMEOUT_S * INT64_C(1000))

/* Zeroed storage has no list. */
struct vk_domains {
    char *list;                         /* the annotation; NULL = none */
    char set[VK_OBJECT_NAME_BYTES];     /* depends on the VM's name and the list, so that the next process finds it */
    char unswept[VK_OBJECT_NAME_BYTES]; /* likewise: a set that exists while connections that the list denies may */
    struct cc_egress parsed;            /* its valid entries */
    struct cc_arena arena;
    struct vk_domain_address {
        struct vk_resolved target;
        struct cc_mono expires, resolved;
    } *addresses;
    size_t count;
    uint64_t version; /* of the addresses */
    /* The last VK_RESOLVED_MAX, oldest first. An address that the kernel has kept from another process has none. */
    struct vk_domain_name {
        char *name;
        uint32_t address;
        struct cc_mono resolved;
    } *names;
    size_t name_count;
};

enum vk_domains_change {
    VK_DOMAINS_SAME,
    VK_DOMAINS_WIDER,
    VK_DOMAINS_NARROWER, /* only the addresses of allowed names stay, and open connections may be denied now */
};
/* list: copied; NULL = none. */
enum vk_domains_change vk_domains_set_list(struct vk_domains *domains, const char *vm_name, const char *list);
/* With VK_RESOLVED_MAX others, it replaces the one that was resolved longest ago. False if all were resolved `now`. */
bool vk_domains_add(struct vk_domains *domains, struct vk_resolved target, struct cc_mono now, int64_t lifetime_ms);
/* Notes which name has given the address, and opens nothing. name: copied. */
void vk_domains_add_name(struct vk_domains *domains, const char *name, uint32_t address, struct cc_mono resolved);
/* Adds them for VK_RESOLVED_TIMEOUT_S. LIMIT: count is above VK_RESOLVED_MAX. */
CC_MUST_USE int vk_domains_add_response(struct vk_domains *domains, struct vk_resolution resolution, struct cc_mono now,
                                        struct cc_err *err);
void vk_domains_done(struct vk_domains *domains);

/* A name for nft that stands for the content. Users cannot make two of them collide. */
void vk_object_name(const char *prefix, const void *content, size_t count, char ret[VK_OBJECT_NAME_BYTES]);

#endif
