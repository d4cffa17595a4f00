#include "upgrade/decide.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/encryption_mode.h"
#include "meta/guest_network.h"
#include "meta/host_fitness.h"
#include "meta/host_loss.h"
#include "meta/platform.h"
#include "upgrade/grants.h"

#define FORMAT(...) cc_arena_printf(upgrade->arena, __VA_ARGS__)
#define RUNTIME_SCHEME "cocoon://"
#define EMPTY_THE_HOSTS "first empty the hosts, stop their agents and delete the virtual Nodes"
#define CIDRS "node.guestNetwork.cidrs"

struct refusal {
    const char *message, *remedy; /* NULL = none */
};

/* All strings are NULL if the Node lacks it. */
static struct cc_condition condition_of(const struct cc_node *node, const char *type) {
    for (size_t i = 0; i < node->condition_count; i++)
        if (cc_text_equal(node->conditions[i].type, type))
            return node->conditions[i];
    return (struct cc_condition){0};
}

void cc_upgrade_add_node(struct cc_upgrade *upgrade, const struct cc_node *node, const char *runtime_version) {
    struct cc_upgrade_nodes *nodes = &upgrade->nodes;
    const char *name = cc_arena_strdup(upgrade->arena, node->base.meta.name);
    const char *runtime = cc_strmap_text(&node->base.meta.labels, CC_RUNTIME_LABEL);
    struct cc_condition firewall = condition_of(node, CC_NODE_CONDITION_GUEST_FIREWALL);
    bool has_qemu = cc_text_equal(runtime, CC_TRAIT_KVM) || cc_text_equal(runtime, CC_TRAIT_EMULATION);

    cc_strlist_add(&nodes->all, upgrade->arena, name);
    nodes->any_enforces |= cc_text_equal(firewall.reason, CC_GUEST_NETWORK_ENFORCE);
    if (cc_node_is_supported(node) && !cc_text_equal(firewall.status, "True"))
        cc_strlist_add(&nodes->without_firewall, upgrade->arena, name);
    if (cc_strmap_has(&node->base.meta.labels, CC_KEY_SNAPSHOT_ENCRYPTION))
        cc_strlist_add(&nodes->with_keys, upgrade->arena, name);
    if (!cc_node_is_ready(node))
        return;
    if (!cc_node_is_supported(node))
        cc_strlist_add(&nodes->unsupported, upgrade->arena, name);
    if (has_qemu && cc_text_starts_with(runtime_version, RUNTIME_SCHEME) &&
        cc_release_is_before(runtime_version + strlen(RUNTIME_SCHEME), CC_OLDEST_QEMU_RUNTIME))
        cc_strlist_add(&nodes->with_old_qemu, upgrade->arena, name);
    if (cc_text_equal(condition_of(node, "VMHibernateAvailable").reason, "CocoonLacksHibernate"))
        cc_strlist_add(&nodes->with_old_cli, upgrade->arena, name);
    if (cc_text_equal(condition_of(node, CC_NODE_CONDITION_HOST_READY).reason, CC_HOST_REASON_EMULATED) &&
        !cc_strlist_has(&upgrade->may_emulate, cc_text_or(cc_node_host(node), name)))
        cc_strlist_add(&nodes->emulating, upgrade->arena, name);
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

/* A refusal that names the Nodes, if there are any. */
static struct refusal refuse_nodes(const struct cc_upgrade *upgrade, const struct cc_strlist *list, const char *message,
                                   const char *remedy) {
    for (size_t i = 0; i < list->count && i < CC_UPGRADE_NAMES_MAX; i++)
        message = FORMAT("%s%s %s", message, i ? "," : ":", list->items[i]);
    if (list->count > CC_UPGRADE_NAMES_MAX)
        message = FORMAT("%s and %zu more", message, list->count - CC_UPGRADE_NAMES_MAX);
    return (struct refusal){list->count ? message : NULL, remedy};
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

/* The chart replaces the hosts' agents, but not their runtime. */
static bool replaces_only_agents(const struct cc_upgrade *upgrade) {
    return upgrade->wanted.agent && !was_prepared(upgrade);
}

/* "" for Off. */
static const char *encryption_of(const struct cc_upgrade_workloads *workloads) {
    const char *mode = cc_upgrade_setting(workloads->agent, "SNAPSHOT_ENCRYPTION");

    return is_on(workloads, "REQUIRE_ENCRYPTION") ? "Encrypt" : cc_text_equal(mode, "Off") ? "" : mode;
}

/* --- rows --------------------------------------------------------------------------------------------------------- */

static struct refusal old_operator(const struct cc_upgrade *upgrade) {
    if (!cc_release_is_before(cc_text_or(upgrade->installed_release, ""), CC_OLDEST_AGENT))
        return (struct refusal){0};
    return (struct refusal){"the installed operator is of a release before " CC_OLDEST_AGENT,
                            "first upgrade to " CC_OLDEST_AGENT
                            ", as \"From an earlier release\" in docs/reference/upgrade.md describes"};
}

static struct refusal old_agents(const struct cc_upgrade *upgrade) {
    return refuse_nodes(upgrade, &upgrade->nodes.unsupported,
                        "these virtual Nodes have the Go agent or one before " CC_OLDEST_AGENT,
                        CC_UPGRADE_OLD_AGENT_REMEDY);
}

static struct refusal old_qemu(const struct cc_upgrade *upgrade) {
    if (!replaces_only_agents(upgrade))
        return (struct refusal){0};
    return refuse_nodes(upgrade, &upgrade->nodes.with_old_qemu,
                        "the new agent starts no guest with a cocoon-qemu before " CC_OLDEST_QEMU_RUNTIME
                        ", which these virtual Nodes have",
                        "first install this release's cocoon-qemu on their hosts; an agent notices it within 5 "
                        "minutes, or at a restart");
}

static struct refusal old_cli(const struct cc_upgrade *upgrade) {
    if (!replaces_only_agents(upgrade) ||
        cc_text_equal(cc_upgrade_setting(upgrade->wanted.agent, "VK_HIBERNATE_METHOD"), "save"))
        return (struct refusal){0};
    return refuse_nodes(upgrade, &upgrade->nodes.with_old_cli,
                        "no guest could hibernate on these virtual Nodes, whose cocoon CLI lacks `vm hibernate`",
                        "first upgrade that CLI. Or set node.hibernateMethod=save, with which every host loses what a "
                        "guest does during its hibernate");
}

static struct refusal emulation(const struct cc_upgrade *upgrade) {
    bool requires_kvm;

    if (!replaces_only_agents(upgrade) ||
        (cc_parse_bool(cc_upgrade_setting(upgrade->wanted.agent, "VK_REQUIRE_KVM"), &requires_kvm) && !requires_kvm))
        return (struct refusal){0};
    return refuse_nodes(upgrade, &upgrade->nodes.emulating,
                        "the new agent requires KVM, so no guest would start on these virtual Nodes",
                        "give their hosts KVM. To keep emulating, which is no security boundary, run `kubectl label "
                        "node HOST " CC_KEY_ALLOW_EMULATION "=true`");
}

static struct refusal preparation(const struct cc_upgrade *upgrade) {
    bool is_wanted = *range_of(&upgrade->wanted) != '\0';

    if (upgrade->nodes.all.count == 0 || is_wanted == was_prepared(upgrade))
        return (struct refusal){0};
    return (struct refusal){
        is_wanted ? "the hosts were prepared by hand, and hosts.prepare=true would leave their guests without an agent"
                  : "the chart has prepared the hosts, and would now take their runtime and network from the agents",
        FORMAT("set %s. To change that, " EMPTY_THE_HOSTS, is_wanted ? "hosts.prepare=false, and " CIDRS
                                                                       " to the guests' subnets"
                                                                     : "hosts.prepare=true and node.enabled=true")};
}

static struct refusal runtime(const struct cc_upgrade *upgrade) {
    const char *wanted = cc_text_or(cc_json_text(upgrade->values, "hosts.runtime"), "");

    if (!upgrade->network || !*wanted || cc_text_equal(upgrade->recorded_runtime, wanted))
        return (struct refusal){0};
    return (struct refusal){
        FORMAT("the hosts have the runtime %s, and no guest or snapshot can move to %s", upgrade->recorded_runtime,
               wanted),
        FORMAT("set hosts.runtime=%s, or follow \"Changing the runtime\" in docs/reference/cocoon-cli.md",
               upgrade->recorded_runtime)};
}

static struct refusal guest_range(const struct cc_upgrade *upgrade) {
    const char *installed = cc_upgrade_setting(upgrade->installed.agent, "VK_GUEST_CIDRS");
    struct cc_address_range range;

    if (upgrade->nodes.all.count == 0 || !upgrade->wanted.agent)
        return (struct refusal){0};
    if (*installed && cc_text_is_empty(cc_json_text(upgrade->values, CIDRS)) &&
        !cc_text_equal(installed, cc_upgrade_setting(upgrade->wanted.agent, "VK_GUEST_CIDRS")))
        return (struct refusal){"the values no longer have the guests' range", FORMAT("set " CIDRS "={%s}", installed)};
    /* A host with guests keeps its subnet, and the rules between namespaces would no longer cover it. */
    if (!upgrade->network || cc_host_range_parse(range_of(&upgrade->wanted), &range, NULL) != 0)
        return (struct refusal){0};
    for (size_t i = 0; i < upgrade->network->count; i++) {
        uint32_t subnet = upgrade->network->entries[i].subnet;

        if (subnet && (subnet < range.first || subnet > range.last))
            return (struct refusal){FORMAT("a host has the subnet %s/%d, which is outside the guests' range %s",
                                           cc_host_address_text(subnet, upgrade->arena), CC_HOST_SUBNET_PREFIX,
                                           range_of(&upgrade->wanted)),
                                    "set " CIDRS " to the earlier range or a wider one. To move it, " EMPTY_THE_HOSTS};
    }
    return (struct refusal){0};
}

/* The operator takes a node outside those ranges out of the tunnel. */
static struct refusal node_ranges(const struct cc_upgrade *upgrade) {
    struct cc_strlist outside = {0};
    struct cc_host_ranges ranges;

    if (!upgrade->network ||
        cc_host_ranges_parse(cc_upgrade_setting(upgrade->wanted.manager, "--node-cidrs="), &ranges, NULL) != 0)
        return (struct refusal){0};
    for (size_t i = 0; i < upgrade->network->count; i++) {
        const struct cc_host_entry *host = &upgrade->network->entries[i];

        if (host->subnet && host->address && !cc_host_ranges_permit(&ranges, host->address))
            cc_strlist_add(&outside, upgrade->arena, cc_host_address_text(host->address, upgrade->arena));
    }
    return refuse_nodes(upgrade, &outside, "hosts.nodeCIDRs would cut off the guests of the hosts with these addresses",
                        "set hosts.nodeCIDRs to the ranges of all nodes, which `kubectl get nodes -o wide` shows");
}

static struct refusal enforcement(const struct cc_upgrade *upgrade) {
    bool was_enforced =
        upgrade->installed.manager ? is_on(&upgrade->installed, "REQUIRE_GUEST_FIREWALL") : upgrade->nodes.any_enforces;

    if (was_enforced || !is_on(&upgrade->wanted, "REQUIRE_GUEST_FIREWALL"))
        return (struct refusal){0};
    return refuse_nodes(
        upgrade, &upgrade->nodes.without_firewall,
        "node.guestNetwork.mode=Enforce is new, but these virtual Nodes lack " CC_NODE_CONDITION_GUEST_FIREWALL,
        "correct the cause that `kubectl cocoon doctor` shows, or delete the Node of a host that is gone. If the mode "
        "is Off, first upgrade with node.guestNetwork.mode=Audit");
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
                                       "docs/reference/snapshots.md#encryption describes",
                                       installed)};
    if (is_stated || upgrade->installed.agent)
        return (struct refusal){0};
    return refuse_nodes(upgrade, &upgrade->nodes.with_keys,
                        "the values have no encryption.mode, but these virtual Nodes use snapshot keys",
                        "set encryption.mode as before: Encrypt, DecryptOnly or Off");
}

struct row {
    struct refusal (*decide)(const struct cc_upgrade *upgrade);
};

static const struct row rows[] = {{old_operator}, {old_agents},  {old_qemu},  {old_cli},
                                  {emulation},    {preparation}, {runtime},   {guest_range},
                                  {node_ranges},  {enforcement}, {encryption}};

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
        add(refusals, rows[i].decide(upgrade));
    for (size_t i = 0; i < CC_ARRAY_LENGTH(kept_values); i++)
        add(refusals, dropped(upgrade, &kept_values[i]));
    cc_upgrade_check_grants(upgrade, refusals);
    return refusals;
}
