#include "upgrade/decide.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/encryption_mode.h"
#include "meta/guest_network.h"
#include "meta/host_loss.h"
#include "meta/platform.h"

#define FORMAT(...) cc_arena_printf(upgrade->arena, __VA_ARGS__)
#define RUNTIME_SCHEME "cocoon://"
#define CIDRS "node.guestNetwork.cidrs"

struct refusal {
    const char *message, *remedy; /* NULL = none */
};

void cc_upgrade_add_node(struct cc_upgrade *upgrade, const struct cc_node *node, const char *runtime_version) {
    struct cc_upgrade_nodes *nodes = &upgrade->nodes;
    const char *name = cc_arena_strdup(upgrade->arena, node->base.meta.name);
    const char *runtime = cc_strmap_text(&node->base.meta.labels, CC_RUNTIME_LABEL);
    bool has_qemu = cc_text_equal(runtime, CC_TRAIT_KVM) || cc_text_equal(runtime, CC_TRAIT_EMULATION);
    bool is_supported = cc_node_is_supported(node), has_firewall = false;

    for (size_t i = 0; i < node->condition_count; i++) {
        const struct cc_condition *condition = &node->conditions[i];

        if (cc_text_equal(condition->type, CC_NODE_CONDITION_GUEST_FIREWALL)) {
            has_firewall = cc_text_equal(condition->status, "True");
            nodes->any_enforces |= cc_text_equal(condition->reason, CC_GUEST_NETWORK_ENFORCE);
        }
    }
    cc_strlist_add(&nodes->all, upgrade->arena, name);
    if (!is_supported && cc_node_is_ready(node))
        cc_strlist_add(&nodes->unsupported, upgrade->arena, name);
    if (has_qemu && cc_node_is_ready(node) && cc_text_starts_with(runtime_version, RUNTIME_SCHEME) &&
        cc_release_is_before(runtime_version + strlen(RUNTIME_SCHEME), CC_OLDEST_QEMU_RUNTIME))
        cc_strlist_add(&nodes->with_old_qemu, upgrade->arena, name);
    if (is_supported && !has_firewall)
        cc_strlist_add(&nodes->without_firewall, upgrade->arena, name);
    if (cc_strmap_has(&node->base.meta.labels, CC_KEY_SNAPSHOT_ENCRYPTION))
        cc_strlist_add(&nodes->with_keys, upgrade->arena, name);
}

const char *cc_upgrade_setting(const json_t *container, const char *name) {
    const char *found = NULL;
    const json_t *item;
    size_t i;

    json_array_foreach (cc_json_member(container, "env"), i, item)
        if (cc_text_equal(cc_json_text(item, "name"), name))
            found = cc_json_text(item, "value");
    json_array_foreach (cc_json_member(container, "args"), i, item)
        if (cc_text_starts_with(json_string_value(item), name))
            found = json_string_value(item) + strlen(name);
    return cc_text_or(found, "");
}

static const char *names(const struct cc_upgrade *upgrade, const struct cc_strlist *list) {
    const char *text = list->items[0];

    for (size_t i = 1; i < list->count && i < CC_UPGRADE_NAMES_MAX; i++)
        text = FORMAT("%s, %s", text, list->items[i]);
    return list->count > CC_UPGRADE_NAMES_MAX ? FORMAT("%s and %zu more", text, list->count - CC_UPGRADE_NAMES_MAX)
                                              : text;
}

static const char *range_of(const struct cc_upgrade_workloads *workloads) {
    return cc_upgrade_setting(workloads->manager, "--guest-range=");
}

static bool is_on(const struct cc_upgrade_workloads *workloads, const char *variable) {
    return cc_text_equal(cc_upgrade_setting(workloads->manager, variable), "true");
}

/* The Secret outlasts an uninstall, but also the rollback of an upgrade that had prepared no host. */
static bool was_prepared(const struct cc_upgrade *upgrade) {
    return upgrade->installed.manager ? *range_of(&upgrade->installed) != '\0' : upgrade->network != NULL;
}

/* "" for Off. */
static const char *encryption_of(const struct cc_upgrade_workloads *workloads) {
    const char *mode = cc_upgrade_setting(workloads->agent, "SNAPSHOT_ENCRYPTION");

    return is_on(workloads, "REQUIRE_ENCRYPTION") ? "Encrypt" : cc_text_equal(mode, "Off") ? "" : mode;
}

/* --- rows --------------------------------------------------------------------------------------------------------- */

static struct refusal old_agents(const struct cc_upgrade *upgrade) {
    if (upgrade->nodes.unsupported.count == 0)
        return (struct refusal){0};
    return (struct refusal){FORMAT("these virtual Nodes have the Go agent or one before " CC_OLDEST_AGENT ": %s",
                                   names(upgrade, &upgrade->nodes.unsupported)),
                            CC_UPGRADE_OLD_AGENT_REMEDY};
}

/* The chart would replace these hosts' agents, but not their runtime. */
static struct refusal old_qemu(const struct cc_upgrade *upgrade) {
    if (was_prepared(upgrade) || !upgrade->wanted.agent || upgrade->nodes.with_old_qemu.count == 0)
        return (struct refusal){0};
    return (struct refusal){FORMAT("the new agent starts no guest with a cocoon-qemu before " CC_OLDEST_QEMU_RUNTIME
                                   ", which these virtual Nodes have: %s",
                                   names(upgrade, &upgrade->nodes.with_old_qemu)),
                            "first install this release's cocoon-qemu on their hosts; an agent notices it within 5 "
                            "minutes, or at a restart"};
}

static struct refusal preparation(const struct cc_upgrade *upgrade) {
    bool is_wanted = *range_of(&upgrade->wanted) != '\0';

    if (upgrade->nodes.all.count == 0 || is_wanted == was_prepared(upgrade))
        return (struct refusal){0};
    return (struct refusal){
        is_wanted ? "the hosts were prepared by hand, and hosts.prepare=true would leave their guests without an agent"
                  : "the chart has prepared the hosts, and would now take their runtime and network from the agents",
        FORMAT("set %s. To change that, first empty the hosts, stop their agents and delete the virtual Nodes",
               is_wanted ? "hosts.prepare=false, and " CIDRS " to the guests' subnets"
                         : "hosts.prepare=true and node.enabled=true")};
}

static struct refusal runtime(const struct cc_upgrade *upgrade) {
    const char *wanted = cc_text_or(cc_json_text(upgrade->values, "hosts.runtime"), "");

    if (!upgrade->network || !*wanted || cc_text_equal(upgrade->recorded_runtime, wanted))
        return (struct refusal){0};
    return (struct refusal){
        FORMAT("the hosts have the runtime %s, and no guest or snapshot can move to %s", upgrade->recorded_runtime,
               wanted),
        FORMAT("set hosts.runtime=%s, or follow \"Changing the runtime\" in docs/reference/hosts.md",
               upgrade->recorded_runtime)};
}

static struct refusal guest_range(const struct cc_upgrade *upgrade) {
    const char *installed = cc_upgrade_setting(upgrade->installed.agent, "VK_GUEST_CIDRS");
    struct cc_address_range range;

    if (upgrade->nodes.all.count == 0 || !upgrade->wanted.agent ||
        !cc_text_is_empty(cc_json_text(upgrade->values, CIDRS)))
        return (struct refusal){0};
    if (*installed && !cc_text_equal(installed, cc_upgrade_setting(upgrade->wanted.agent, "VK_GUEST_CIDRS")))
        return (struct refusal){"the values no longer have the guests' range", FORMAT("set " CIDRS "={%s}", installed)};
    /* After an uninstall, only the hosts' subnets are known. */
    if (upgrade->installed.manager || !upgrade->network ||
        cc_host_range_parse(range_of(&upgrade->wanted), &range, NULL) != 0)
        return (struct refusal){0};
    for (size_t i = 0; i < upgrade->network->count; i++) {
        uint32_t subnet = upgrade->network->entries[i].subnet;

        if (subnet && (subnet < range.first || subnet > range.last))
            return (struct refusal){FORMAT("a host has the subnet %s/%d, which is outside the default range",
                                           cc_host_address_text(subnet, upgrade->arena), CC_HOST_SUBNET_PREFIX),
                                    "set " CIDRS " as in the earlier installation"};
    }
    return (struct refusal){0};
}

static struct refusal enforcement(const struct cc_upgrade *upgrade) {
    bool was_enforced =
        upgrade->installed.manager ? is_on(&upgrade->installed, "REQUIRE_GUEST_FIREWALL") : upgrade->nodes.any_enforces;

    if (was_enforced || !is_on(&upgrade->wanted, "REQUIRE_GUEST_FIREWALL") ||
        upgrade->nodes.without_firewall.count == 0)
        return (struct refusal){0};
    return (struct refusal){
        FORMAT("node.guestNetwork.mode=Enforce is new, but these virtual Nodes lack " CC_NODE_CONDITION_GUEST_FIREWALL
               ": %s",
               names(upgrade, &upgrade->nodes.without_firewall)),
        "correct the cause that `kubectl cocoon doctor` shows, or delete the Node of a host that is gone. If the mode "
        "is Off, first upgrade with node.guestNetwork.mode=Audit"};
}

static struct refusal encryption(const struct cc_upgrade *upgrade) {
    const char *installed = encryption_of(&upgrade->installed);
    const char *stated = cc_json_text(upgrade->values, "encryption.mode");
    bool is_stated = !cc_text_is_empty(stated);

    if (*encryption_of(&upgrade->wanted) || cc_text_equal(stated, "DecryptOnly"))
        return (struct refusal){0};
    if (cc_text_equal(installed, "Encrypt") || (*installed && !is_stated))
        return (struct refusal){"encryption would be off, so that no encrypted snapshot could resume",
                                FORMAT("set encryption.mode=%s. To turn it off, set DecryptOnly and later Off, as "
                                       "docs/reference/encryption.md describes",
                                       installed)};
    if (is_stated || upgrade->installed.agent || upgrade->nodes.with_keys.count == 0)
        return (struct refusal){0};
    return (struct refusal){FORMAT("the values have no encryption.mode, but these virtual Nodes use snapshot keys: %s",
                                   names(upgrade, &upgrade->nodes.with_keys)),
                            "set encryption.mode as before: Encrypt, DecryptOnly or Off"};
}

static struct refusal (*const rows[])(const struct cc_upgrade *) = {old_agents,  old_qemu,    preparation, runtime,
                                                                    guest_range, enforcement, encryption};

/* Values that count as dropped when they return to their default. */
static const struct kept_value {
    const char *name, *setting, *fallback, *harm;
    bool is_of_operator;
    enum { ALWAYS, WITH_HOSTS, WITH_HOSTS_BY_HAND } applies;
} kept_values[] = {
    {"clusterId", "CLUSTER_ID", "", "the snapshots would belong to another cluster", true, ALWAYS},
    {"encryption.keyNamespace", "SNAPSHOT_KEY_NAMESPACE", "cocoon-keys", "the agents would lose the keys", false,
     ALWAYS},
    {"node.namespace", "--node-namespace=", "cocoon-node", "the agents would lose their Secrets", true, WITH_HOSTS},
    {"node.rootDirectory", "COCOON_ROOT_DIR", "/var/lib/cocoon", "the agents would not find their VMs", false,
     WITH_HOSTS},
    {"node.cocoonBinary", "VK_COCOON_BIN", "/usr/local/bin/cocoon", "the agents would lose their runtime", false,
     WITH_HOSTS_BY_HAND},
};

static struct refusal dropped(const struct cc_upgrade *upgrade, const struct kept_value *value) {
    const struct cc_upgrade_workloads *from = &upgrade->installed, *to = &upgrade->wanted;
    const char *installed = cc_upgrade_setting(value->is_of_operator ? from->manager : from->agent, value->setting);
    const char *wanted = cc_upgrade_setting(value->is_of_operator ? to->manager : to->agent, value->setting);

    if (!*installed || cc_text_equal(installed, wanted) || !cc_text_equal(wanted, value->fallback) ||
        (value->applies != ALWAYS && upgrade->nodes.all.count == 0) ||
        (value->applies == WITH_HOSTS_BY_HAND && was_prepared(upgrade)))
        return (struct refusal){0};
    return (struct refusal){FORMAT("the values no longer have %s, so %s", value->name, value->harm),
                            FORMAT("set %s=%s", value->name, installed)};
}

static void add(json_t *refusals, struct refusal refusal) {
    if (refusal.message)
        cc_json_append_new(refusals, json_pack("{s:s, s:s}", "message", refusal.message, "remedy", refusal.remedy));
}

json_t *cc_upgrade_decide(const struct cc_upgrade *upgrade) {
    json_t *refusals = json_array();

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++)
        add(refusals, rows[i](upgrade));
    for (size_t i = 0; i < CC_ARRAY_LENGTH(kept_values); i++)
        add(refusals, dropped(upgrade, &kept_values[i]));
    return refusals;
}
