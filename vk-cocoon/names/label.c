#include "names/label.h"

#include <endian.h>
#include <stdio.h>
#include <string.h>

#include "base/codec.h"

static_assert(BYTE_ORDER == LITTLE_ENDIAN, "struct vk_label has the kernel's layout only in this order");

uint32_t vk_label_entry(const struct cc_egress_domain *domain, uint16_t port) {
    char text[CC_EGRESS_NAME_BYTES_MAX + sizeof "*.:65535"];
    uint8_t digest[CC_SHA256_BYTES];
    uint32_t entry;

    snprintf(text, sizeof text, "%s:%u", domain->name, port);
    cc_sha256_of(text, strlen(text), digest);
    memcpy(&entry, digest, sizeof entry);
    return entry > VK_SEVERAL_ENTRIES ? entry : entry + VK_SEVERAL_ENTRIES + 1;
}

static size_t specificity(const struct cc_egress_domain *domain) {
    return domain->name[0] == '*' ? strlen(domain->name) : SIZE_MAX;
}

uint32_t vk_label_entry_for(const struct cc_egress *list, const char *name, uint16_t port) {
    const struct cc_egress_domain *best = NULL;

    for (size_t i = 0; i < list->count; i++) {
        const struct cc_egress_domain *domain = &list->domains[i];

        for (size_t k = 0; k < domain->port_count; k++) {
            if (domain->ports[k] == port && cc_egress_domain_matches(domain, name) &&
                (!best || specificity(domain) > specificity(best)))
                best = domain;
        }
    }
    return best ? vk_label_entry(best, port) : VK_NO_ENTRY;
}
