#include "policy/allowance.h"

#include <arpa/inet.h>

#include "base/alloc.h"
#include "base/text.h"

#define NAMESPACE_PREFIX "namespace/"

/* Cuts "<separator>NUMBER" off the text, if it is there. */
static bool cut_number(char *text, char separator, int64_t min, int64_t max, int64_t *number) {
    char *at = strchr(text, separator);

    if (!at)
        return true;
    *at = '\0';
    return cc_parse_int64(at + 1, min, max, number);
}

static bool parse_range(char *text, struct cc_address_range *ret) {
    int64_t prefix = 32;
    struct in_addr address;

    if (!cut_number(text, '/', 0, 32, &prefix) || inet_pton(AF_INET, text, &address) != 1)
        return false;
    uint32_t host_bits = (uint32_t)((UINT64_C(1) << (32 - prefix)) - 1);

    *ret = (struct cc_address_range){ntohl(address.s_addr) & ~host_bits, ntohl(address.s_addr) | host_bits};
    return true;
}

static bool parse_entry(const char *entry, struct cc_arena *arena, struct cc_allowance *ret) {
    char *trimmed cc_cleanup(cc_free_p) = cc_text_trim(entry);
    char *target = cc_arena_strdup(arena, trimmed);
    int64_t port = 0;

    *ret = (struct cc_allowance){.from = strchr(target, '=') ? strsep(&target, "=") : NULL};
    if ((ret->from && !cc_name_is_dns1123_subdomain(ret->from)) || !cut_number(target, ':', 1, UINT16_MAX, &port))
        return false;
    ret->port = (uint16_t)port;
    if (cc_text_equal(target, "hosts")) {
        ret->kind = CC_ALLOW_HOSTS;
        return true;
    }
    if (!cc_text_starts_with(target, NAMESPACE_PREFIX))
        return parse_range(target, &ret->range);
    ret->kind = CC_ALLOW_NAMESPACE;
    ret->namespace = target + strlen(NAMESPACE_PREFIX);
    return cc_name_is_dns1123_subdomain(ret->namespace);
}

int cc_allowances_parse(const char *list, struct cc_arena *arena, struct cc_allowances *ret, struct cc_err *err) {
    char *rest = !*list || cc_text_equal(list, "none") ? NULL : cc_arena_strdup(arena, list);
    struct cc_allowances found = {CC_ARENA_ARRAY(arena, struct cc_allowance, CC_ALLOWANCES_MAX), 0};

    while (rest) {
        const char *entry = strsep(&rest, ",");

        if (found.count == CC_ALLOWANCES_MAX)
            return cc_err_set(err, CC_INVALID, "must have at most %d entries", CC_ALLOWANCES_MAX);
        if (!parse_entry(entry, arena, &found.items[found.count++]))
            return cc_err_set(err, CC_INVALID,
                              "entry \"%.80s\" must be [NAMESPACE=]TARGET[:PORT], where TARGET is an IPv4 "
                              "ADDRESS[/PREFIX], " NAMESPACE_PREFIX "NAME or hosts",
                              entry);
    }
    *ret = found;
    return 0;
}

void cc_allowances_add(struct cc_allowances *list, struct cc_arena *arena, struct cc_allowance allowance) {
    struct cc_allowance *items = CC_ARENA_ARRAY(arena, struct cc_allowance, list->count + 1);

    for (size_t i = 0; i < list->count; i++)
        items[i] = list->items[i];
    items[list->count++] = allowance;
    list->items = items;
}

bool cc_allowance_is_for(const struct cc_allowance *allowance, const char *from) {
    return !allowance->from || cc_text_equal(allowance->from, from);
}

bool cc_allowances_open_namespace(const struct cc_allowances *list, const char *from, const char *to, uint16_t port) {
    for (size_t i = 0; i < list->count; i++) {
        const struct cc_allowance *entry = &list->items[i];

        if (entry->kind == CC_ALLOW_NAMESPACE && cc_allowance_is_for(entry, from) &&
            cc_text_equal(entry->namespace, to) && (port == 0 || entry->port == 0 || entry->port == port))
            return true;
    }
    return false;
}

bool cc_allowances_name(const struct cc_allowances *list, const char *namespace) {
    for (size_t i = 0; i < list->count; i++) {
        const struct cc_allowance *entry = &list->items[i];

        if (entry->kind == CC_ALLOW_NAMESPACE &&
            (cc_text_equal(entry->namespace, namespace) || (entry->from && cc_text_equal(entry->from, namespace))))
            return true;
    }
    return false;
}
