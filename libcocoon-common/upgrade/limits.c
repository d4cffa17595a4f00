#include "upgrade/limits.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "policy/allowance.h"

#define FORMAT(...) cc_arena_printf(upgrade->arena, __VA_ARGS__)
#define OR_ACCEPT "To proceed without that, set " CC_UPGRADE_ACCEPT_VALUE "=true"
#define AT_EACH_AGENT "when you upgrade each agent, and not before, since one of 0.7.0 may not start with such items"
#define CLIENTS_HARM                                                                                                   \
    "a guest would admit only its own namespace, the ports of spec.service and what a NetworkPolicy names"
#define CLIENTS_REMEDY "write a NetworkPolicy for the guests' other clients, such as an ingress controller"

static void add(json_t *findings, const char *message, const char *remedy, bool is_warning) {
    cc_json_append_new(findings,
                       json_pack("{s:s, s:s, s:b}", "message", message, "remedy", remedy, "warning", is_warning));
}

void cc_upgrade_warn(json_t *findings, const char *message) {
    add(findings, message, "compare the sets and pools with node.allowed yourself, as the changelog describes", true);
}

void cc_upgrade_refuse(const struct cc_upgrade *upgrade, json_t *findings, const char *message, const char *remedy) {
    if (upgrade->wanted.agent)
        add(findings, message, FORMAT("%s. " OR_ACCEPT, remedy), false);
    else
        add(findings, message, FORMAT("%s. Do that " AT_EACH_AGENT, remedy), true);
}

void cc_upgrade_report_list(const struct cc_upgrade *upgrade, const struct cc_upgrade_list *list, json_t *findings) {
    const char *items = cc_upgrade_setting(upgrade->wanted.agent, list->variable), *rest = "";
    size_t count = list->missing.count;

    if (count == 0)
        return;
    for (size_t i = 0; i < count && i < CC_UPGRADE_ITEMS_MAX; i++)
        items = FORMAT("%s%s%s", items, *items ? "," : "", list->missing.items[i]);
    if (count > CC_UPGRADE_ITEMS_MAX)
        rest = FORMAT(", and check again for %zu more", count - CC_UPGRADE_ITEMS_MAX);
    const char *step = upgrade->wanted.agent ? FORMAT("set %s={%s}", list->value, items)
                                             : FORMAT("add to the agents' %s: %s", list->variable, items);

    cc_upgrade_refuse(upgrade, findings, list->harm,
                      FORMAT("tenants chose these names, so leave out what they must not have, and %s%s", step, rest));
}

static struct cc_strlist items_of(const struct cc_upgrade *upgrade, const json_t *agent, const char *variable) {
    char *text = cc_arena_strdup(upgrade->arena, cc_upgrade_setting(agent, variable)), *rest = NULL;
    struct cc_strlist items = {0};

    for (char *item = strtok_r(text, ", ", &rest); item; item = strtok_r(NULL, ", ", &rest))
        cc_strlist_add(&items, upgrade->arena, item);
    return items;
}

typedef bool (*covers_fn)(const char *item, const char *value);

static bool is_listed(const struct cc_strlist *items, const char *namespace, covers_fn covers, const char *value) {
    size_t length = strlen(namespace);

    for (size_t i = 0; i < items->count; i++) {
        const char *item = items->items[i];

        if (cc_text_starts_with(item, namespace) && item[length] == '=')
            item += length + 1;
        if (!strchr(item, '=') && covers(item, value))
            return true;
    }
    return false;
}

/* An IPv6 range is taken to cover the address, so that a doubt refuses nothing. */
static bool covers_address(const char *item, const char *value) {
    struct cc_address_range range;
    enum cc_cidr_kind kind = cc_cidr_parse(item, &range);
    uint32_t address = cc_address_parse(value);

    if (kind == CC_CIDR_IPV4)
        return address && address >= range.first && address <= range.last;
    return kind == CC_CIDR_IPV6 || cc_text_equal(item, value);
}

/* exempt: a value that needs no item; NULL = none. */
static void check_list(const struct cc_upgrade *upgrade, struct cc_upgrade_list list, json_t *uses, covers_fn covers,
                       const char *exempt, json_t *findings) {
    const struct cc_strlist items = items_of(upgrade, upgrade->wanted.agent, list.variable);
    const char *namespace, *value;
    json_t *values, *unused;

    /* Only the meaning of an empty list has changed. */
    if (*cc_upgrade_setting(upgrade->installed.agent, list.variable))
        return;
    json_object_foreach (uses, namespace, values)
        json_object_foreach (values, value, unused)
            if (!cc_text_equal(value, exempt) && !is_listed(&items, namespace, covers, value))
                cc_strlist_add(&list.missing, upgrade->arena, FORMAT("%s=%s", namespace, value));
    cc_upgrade_report_list(upgrade, &list, findings);
}

static bool is_wide_range(const char *item) {
    return strchr(item, '/') && !cc_text_contains(item, "/32") && !cc_text_contains(item, "namespace/");
}

/* In 0.7.0, the list had no other use than to open hosts and metadata addresses. */
static void check_hosts(const struct cc_upgrade *upgrade, json_t *findings) {
    const struct cc_strlist before = items_of(upgrade, upgrade->installed.agent, "VK_GUEST_ALLOW");
    const struct cc_strlist after = items_of(upgrade, upgrade->wanted.agent, "VK_GUEST_ALLOW");
    const char *range = NULL;

    for (size_t i = 0; i < before.count; i++)
        range = is_wide_range(before.items[i]) ? before.items[i] : range;
    for (size_t i = 0; i < after.count; i++) {
        const char *item = after.items[i];

        if (!cc_strlist_has(&before, item) && !is_wide_range(item) && !cc_text_contains(item, "namespace/"))
            return;
    }
    if (range && upgrade->wanted.agent)
        add(findings,
            FORMAT("the range %s in node.guestNetwork.allow would no longer open a VM host or a metadata address",
                   range),
            "add `hosts[:PORT]`, or each such address, to node.guestNetwork.allow. " OR_ACCEPT, false);
}

void cc_upgrade_check_networks(const struct cc_upgrade *upgrade, const struct cc_upgrade_uses *uses, json_t *findings) {
    const char *network = cc_text_or(cc_upgrade_setting(upgrade->wanted.agent, "VK_DEFAULT_NETWORK"), "auto");
    const struct cc_upgrade_list addresses = {.value = "node.allowed.staticIPs",
                                              .variable = "VK_ALLOWED_STATIC_IPS",
                                              .harm = "static toolboxes would lose addresses that are not listed"};
    const struct cc_upgrade_list networks = {.value = "node.allowed.networks",
                                             .variable = "VK_ALLOWED_NETWORKS",
                                             .harm =
                                                 "no new guest would start on networks that are in use and not listed"};

    check_list(upgrade, addresses, uses->of[CC_USE_ADDRESS], covers_address, NULL, findings);
    check_list(upgrade, networks, uses->of[CC_USE_NETWORK], cc_text_equal,
               cc_text_equal(network, "auto") ? "cocoon-dhcp" : network, findings);
    check_hosts(upgrade, findings);
}

static bool opens_for_all(const struct cc_allowances *allowed, struct cc_address_range range) {
    for (size_t i = 0; i < allowed->count; i++) {
        const struct cc_allowance *item = &allowed->items[i];

        if (item->kind == CC_ALLOW_RANGE && !item->from && item->port == 0 && item->range.first <= range.first &&
            item->range.last >= range.last)
            return true;
    }
    return false;
}

/* Adds the ranges that the baseline closes and `allowed` does not open to `missing`, each after a comma. */
static const char *add_closed(const struct cc_upgrade *upgrade, struct cc_allowances allowed, const char *missing) {
    static const char *const private_ranges[] = {"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10"};
    const struct cc_strlist nodes = items_of(upgrade, upgrade->wanted.agent, "VK_GUEST_NODE_CIDRS");
    const struct cc_strlist pods = items_of(upgrade, upgrade->wanted.agent, "VK_GUEST_POD_CIDRS");
    struct cc_strlist closed = {0};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(private_ranges); i++)
        cc_strlist_add(&closed, upgrade->arena, private_ranges[i]);
    for (size_t i = 0; i < nodes.count + pods.count; i++)
        cc_strlist_add(&closed, upgrade->arena, i < nodes.count ? nodes.items[i] : pods.items[i - nodes.count]);
    for (size_t i = 0; i < closed.count; i++) {
        struct cc_allowance item = {.kind = CC_ALLOW_RANGE};

        if (cc_cidr_parse(closed.items[i], &item.range) != CC_CIDR_IPV4 || opens_for_all(&allowed, item.range))
            continue;
        missing = FORMAT("%s,%s", missing, closed.items[i]);
        cc_allowances_add(&allowed, upgrade->arena, item);
    }
    return missing;
}

void cc_upgrade_check_baseline(const struct cc_upgrade *upgrade, json_t *findings) {
    const struct cc_strlist before = items_of(upgrade, upgrade->installed.agent, "VK_GUEST_ALLOW");
    const struct cc_strlist after = items_of(upgrade, upgrade->wanted.agent, "VK_GUEST_ALLOW");
    const char *wanted = cc_upgrade_setting(upgrade->wanted.agent, "VK_GUEST_ALLOW"), *missing = "";
    struct cc_allowances allowed = {0};
    struct cc_err err = {0};

    if (!cc_text_equal(cc_upgrade_setting(upgrade->wanted.manager, "REQUIRE_GUEST_FIREWALL"), "true"))
        return;
    if (cc_allowances_parse(wanted, upgrade->arena, &allowed, &err) != 0) {
        add(findings, FORMAT("no node agent would start, because node.guestNetwork.allow is wrong: %s", err.msg),
            "correct it", false);
        return;
    }
    /* A `--set` of the ranges replaces the stored list. check_hosts judges its wide entries. */
    for (size_t i = 0; i < before.count; i++)
        if (!is_wide_range(before.items[i]) && !cc_strlist_has(&after, before.items[i]))
            missing = FORMAT("%s,%s", missing, before.items[i]);
    missing = add_closed(upgrade, allowed, missing);
    if (!*missing) {
        add(findings, CLIENTS_HARM, CLIENTS_REMEDY, true);
        return;
    }
    const char *step = upgrade->wanted.agent
                           ? FORMAT("set node.guestNetwork.allow={%s%s}", wanted, *wanted ? missing : missing + 1)
                           : FORMAT("add %s to the agents' VK_GUEST_ALLOW", missing + 1);

    cc_upgrade_refuse(upgrade, findings,
                      FORMAT("guests would lose what they reach in %s, such as databases and other namespaces' pods, "
                             "and " CLIENTS_HARM,
                             missing + 1),
                      FORMAT(CLIENTS_REMEDY ", and %s, which you can narrow later as the changelog describes", step));
}
