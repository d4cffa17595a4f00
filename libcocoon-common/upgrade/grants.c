#include "upgrade/grants.h"

#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "policy/allowance.h"
#include "upgrade/confirm.h"

#define FORMAT(...) cc_arena_printf(upgrade->arena, __VA_ARGS__)
#define ENVIRONMENTS "node.environmentNamespaces"
#define NO_NEW_GUEST "no guest that needs that could start"

static const struct grant {
    const char *name;
    const char *variable, *flag; /* of the agents, and of the operator where there are none; NULL = none */
    const char *harm;
    bool has_ranges;
    const char *remedy; /* of a setting that is only present or absent; NULL for a list */
} grants[] = {
    {"node.guestNetwork.allow", "VK_GUEST_ALLOW", .harm = "guests could not reach that", .has_ranges = true},
    {"node.guestNetwork.metadataCIDRs", "VK_GUEST_METADATA_CIDRS", .harm = "guests may reach that", .has_ranges = true},
    {"hosts.nodeCIDRs", "VK_GUEST_NODE_CIDRS", "--node-cidrs=", "guests may reach nodes there", .has_ranges = true},
    {"hosts.podCIDRs", "VK_GUEST_POD_CIDRS", .harm = "guests may reach pods there", .has_ranges = true},
    {"node.allowed.vmNames", "VK_ALLOWED_VM_NAMES", .harm = NO_NEW_GUEST},
    {"node.allowed.directories", "VK_ALLOWED_DIRECTORIES", .harm = NO_NEW_GUEST},
    {"node.allowed.imageURLs", "VK_ALLOWED_IMAGE_URLS", .harm = NO_NEW_GUEST},
    {"node.allowed.imageRegistries", "VK_ALLOWED_IMAGE_REGISTRIES", .harm = NO_NEW_GUEST},
    {"node.allowed.networks", "VK_ALLOWED_NETWORKS", .harm = NO_NEW_GUEST},
    {"node.allowed.staticIPs", "VK_ALLOWED_STATIC_IPS", .harm = NO_NEW_GUEST},
    {"node.approveCertificates", .flag = "--approve-certificates=",
     .harm = "exec would fail once the agents' certificates expire", .remedy = "set node.approveCertificates=true"},
};

static const struct grant environments = {ENVIRONMENTS,
                                          .harm = "guests there would get no Secrets, ConfigMaps or credentials"};
/* The chart of 0.8.0 shows only whether that list is empty. */
static const struct grant any_environment = {ENVIRONMENTS, "VK_EGRESS_CA_SECRET",
                                             .harm = "guests would get no Secrets, ConfigMaps or credentials",
                                             .remedy = "set " ENVIRONMENTS " as before"};

static struct cc_strlist items_of(const char *list, struct cc_arena *arena) {
    struct cc_strlist items = {0};
    char *rest = cc_arena_strdup(arena, list);

    for (const char *item; (item = strsep(&rest, ","));)
        if (*item)
            cc_strlist_add(&items, arena, item);
    return items;
}

static bool includes(const struct cc_allowance *wide, const struct cc_allowance *narrow) {
    if (wide->kind != narrow->kind || (wide->from && !cc_text_equal(wide->from, narrow->from)) ||
        (wide->port && wide->port != narrow->port))
        return false;
    if (wide->kind == CC_ALLOW_RANGE)
        return wide->range.first <= narrow->range.first && wide->range.last >= narrow->range.last;
    return wide->kind == CC_ALLOW_HOSTS || cc_text_equal(wide->namespace, narrow->namespace);
}

/* A CIDR is an allowance too. Any other item is VALUE for all namespaces, or NAMESPACE=VALUE. */
static bool is_kept(const struct grant *grant, const char *item, const struct cc_strlist *wanted) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *equals = strchr(item, '=');
    struct cc_allowances before, after;

    if (cc_strlist_has(wanted, item) || (equals && cc_strlist_has(wanted, equals + 1)))
        return true;
    if (!grant->has_ranges || cc_allowances_parse(item, &arena, &before, NULL) != 0)
        return false;
    for (size_t i = 0; before.count > 0 && i < wanted->count; i++)
        if (cc_allowances_parse(wanted->items[i], &arena, &after, NULL) == 0 && after.count > 0 &&
            includes(after.items, before.items))
            return true;
    return before.count == 0;
}

static void check_list(const struct cc_upgrade *upgrade, const struct grant *grant, const char *installed,
                       const char *wanted, json_t *findings) {
    const struct cc_strlist before = items_of(installed, upgrade->arena), after = items_of(wanted, upgrade->arena);
    const char *dropped = "";

    for (size_t i = 0; i < before.count; i++)
        if (!is_kept(grant, before.items[i], &after))
            dropped = FORMAT("%s%s%s", dropped, *dropped ? "," : "", before.items[i]);
    if (!*dropped)
        return;
    const char *message = FORMAT("%s no longer has %s, so %s", grant->name, dropped, grant->harm);

    cc_upgrade_add_loss(findings, message, FORMAT("set %s={%s%s%s}", grant->name, wanted, *wanted ? "," : "", dropped),
                        message);
}

static void check_grant(const struct cc_upgrade *upgrade, const struct grant *grant, json_t *findings) {
    bool is_of_agents = grant->variable && upgrade->installed.agent && upgrade->wanted.agent;
    const char *setting = is_of_agents ? grant->variable : grant->flag;

    if (!setting)
        return;
    const char *installed =
        cc_upgrade_setting(is_of_agents ? upgrade->installed.agent : upgrade->installed.manager, setting);
    const char *wanted = cc_upgrade_setting(is_of_agents ? upgrade->wanted.agent : upgrade->wanted.manager, setting);

    if (!grant->remedy)
        check_list(upgrade, grant, installed, wanted, findings);
    else if (*installed && !*wanted)
        cc_upgrade_add_loss(findings, FORMAT("the values no longer have %s, so %s", grant->name, grant->harm),
                            grant->remedy, grant->name);
}

void cc_upgrade_check_grants(const struct cc_upgrade *upgrade, json_t *findings) {
    if (upgrade->nodes.all.count == 0)
        return;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(grants); i++)
        check_grant(upgrade, &grants[i], findings);
    if (upgrade->installed_environments)
        check_list(upgrade, &environments, upgrade->installed_environments,
                   cc_text_or(cc_json_text(upgrade->values, ENVIRONMENTS), ""), findings);
    else
        check_grant(upgrade, &any_environment, findings);
}
