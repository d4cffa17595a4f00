#include "firewall/domains.h"

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"

#define RENEWAL_MS 120000 /* an address with more time left is not worth a transaction */
/* Bounds the work for a list with thousands of ports. */
#define REOPENINGS_MAX (8 * (size_t)VK_RESOLVED_MAX)

void vk_object_name(const char *prefix, const void *content, size_t count, char ret[VK_OBJECT_NAME_BYTES]) {
    char hash[CC_SHA256_HEX_BYTES];

    cc_sha256_hex_of(content, count, hash);
    snprintf(ret, VK_OBJECT_NAME_BYTES, "%.14s_%.32s", prefix, hash);
}

static bool has_entry(const struct cc_egress *list, const char *name, uint16_t port) {
    for (size_t i = 0; i < list->count; i++) {
        if (!cc_text_equal(list->domains[i].name, name))
            continue;
        for (size_t k = 0; k < list->domains[i].port_count; k++) {
            if (list->domains[i].ports[k] == port)
                return true;
        }
    }
    return false;
}

static bool keeps_all_entries(struct cc_egress before, struct cc_egress after) {
    for (size_t i = 0; i < before.count; i++) {
        for (size_t k = 0; k < before.domains[i].port_count; k++) {
            if (!has_entry(&after, before.domains[i].name, before.domains[i].ports[k]))
                return false;
        }
    }
    return true;
}

static void drop_unlisted_names(struct vk_domains *domains) {
    size_t kept = 0;

    for (size_t i = 0; i < domains->name_count; i++) {
        if (cc_egress_allows(&domains->parsed, domains->names[i].name))
            domains->names[kept++] = domains->names[i];
        else
            free(domains->names[i].name);
    }
    domains->name_count = kept;
}

/* Opens what the names' responses would have opened with the present list, newest first. */
static void reopen_names(struct vk_domains *domains) {
    const struct cc_egress *list = &domains->parsed;
    size_t work = 0;

    domains->count = 0;
    for (size_t i = domains->name_count; i-- > 0;) {
        const struct vk_domain_name *known = &domains->names[i];

        for (const struct cc_egress_domain *domain = list->domains; domain < list->domains + list->count; domain++) {
            size_t port_count = cc_egress_domain_matches(domain, known->name) ? domain->port_count : 0;

            for (size_t k = 0; k < port_count; k++) {
                if (work++ == REOPENINGS_MAX ||
                    !vk_domains_add(domains, (struct vk_resolved){known->address, domain->ports[k]}, known->resolved,
                                    VK_RESOLVED_TIMEOUT_MS))
                    return;
            }
        }
    }
}

enum vk_domains_change vk_domains_set_list(struct vk_domains *domains, const char *vm_name, const char *list) {
    if (!list == !domains->list && cc_text_equal(list, domains->list))
        return VK_DOMAINS_SAME;
    if (!list) {
        vk_domains_done(domains);
        return VK_DOMAINS_WIDER;
    }
    char *identity cc_cleanup(cc_free_p) = cc_xasprintf("%s %s", vm_name, list);
    struct cc_arena old_arena = domains->arena;
    struct cc_egress before = domains->parsed;

    domains->arena = (struct cc_arena){0};
    cc_ignore(cc_egress_parse(list, &domains->arena, &domains->parsed, NULL), "an invalid entry allows nothing");
    bool is_wider = domains->list && keeps_all_entries(before, domains->parsed);

    cc_arena_done(&old_arena);
    free(domains->list);
    domains->list = cc_xstrdup(list);
    if (!is_wider) {
        drop_unlisted_names(domains);
        reopen_names(domains);
    }
    domains->version++;
    vk_object_name("resolved", identity, strlen(identity), domains->set);
    vk_object_name("unswept", identity, strlen(identity), domains->unswept);
    return is_wider ? VK_DOMAINS_WIDER : VK_DOMAINS_NARROWER;
}

bool vk_domains_add(struct vk_domains *domains, struct vk_resolved target, struct cc_mono now, int64_t lifetime_ms) {
    size_t slot = domains->count, oldest = 0;

    for (size_t i = 0; i < domains->count; i++) {
        struct vk_domain_address *known = &domains->addresses[i];
        int64_t remaining_ms = cc_mono_diff_ms(known->expires, now);
        bool is_same = known->target.address == target.address && known->target.port == target.port;

        if (is_same)
            known->resolved = now;
        if (cc_mono_is_before(known->resolved, domains->addresses[oldest].resolved))
            oldest = i;
        if (is_same && (remaining_ms > RENEWAL_MS || remaining_ms >= lifetime_ms))
            return true;
        if (is_same || remaining_ms <= 0)
            slot = i;
        if (is_same)
            break;
    }
    if (slot == VK_RESOLVED_MAX && !cc_mono_is_before(domains->addresses[oldest].resolved, now))
        return false;
    if (slot == VK_RESOLVED_MAX)
        slot = oldest;
    if (slot == domains->count)
        domains->addresses = cc_xrealloc(domains->addresses, ++domains->count * sizeof *domains->addresses);
    domains->addresses[slot] = (struct vk_domain_address){target, cc_mono_add_ms(now, lifetime_ms), now};
    domains->version++;
    return true;
}

void vk_domains_add_name(struct vk_domains *domains, const char *name, uint32_t address, struct cc_mono resolved) {
    size_t replaced = domains->name_count == VK_RESOLVED_MAX ? 0 : domains->name_count;

    for (size_t i = 0; i < domains->name_count; i++) {
        if (domains->names[i].address == address && cc_text_equal(domains->names[i].name, name))
            replaced = i;
    }
    if (replaced == domains->name_count)
        domains->names = cc_xrealloc(domains->names, ++domains->name_count * sizeof *domains->names);
    else
        free(domains->names[replaced].name);
    size_t last = domains->name_count - 1;

    memmove(&domains->names[replaced], &domains->names[replaced + 1], (last - replaced) * sizeof *domains->names);
    domains->names[last] = (struct vk_domain_name){cc_xstrdup(name), address, resolved};
}

int vk_domains_add_response(struct vk_domains *domains, struct vk_resolution resolution, struct cc_mono now,
                            struct cc_err *err) {
    const struct vk_resolved *items = resolution.items;

    for (size_t i = 0; i < resolution.count; i++) {
        if (!vk_domains_add(domains, items[i], now, VK_RESOLVED_TIMEOUT_MS))
            return cc_err_set(err, CC_LIMIT, "one response has more than %d addresses and ports", VK_RESOLVED_MAX);
        if (i == 0 || items[i].address != items[i - 1].address)
            vk_domains_add_name(domains, resolution.name, items[i].address, now);
    }
    return 0;
}

void vk_domains_done(struct vk_domains *domains) {
    for (size_t i = 0; i < domains->name_count; i++)
        free(domains->names[i].name);
    free(domains->names);
    free(domains->list);
    free(domains->addresses);
    cc_arena_done(&domains->arena);
    *domains = (struct vk_domains){.version = domains->version + 1};
}
