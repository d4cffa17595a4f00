/* Whether an upgrade would harm the fleet (docs/reference/upgrade.md#during-the-upgrade). It judges programs and
 * values. Pure.
 *
 * A host can write its own virtual Node. What a Node says is therefore used only where no workload can say it, and a
 * refusal quotes nothing of a Node but its name.
 *
 * A rollback is judged here only if it returns to a revision that Helm has not deployed, such as a refused upgrade. An
 * uninstall leaves no record of `clusterId`, the keys' namespace, the nodes' namespace, the root directory or the
 * CLI's path, so a new installation is not checked for those. */
#ifndef CC_UPGRADE_DECIDE_H
#define CC_UPGRADE_DECIDE_H

#include "api/node.h"
#include "meta/node_support.h"
#include "policy/host_table.h"

#define CC_UPGRADE_NAMES_MAX 20 /* of Nodes or snapshots in one refusal; the rest are counted */
#define CC_UPGRADE_OLD_AGENT_REMEDY "first finish the upgrade to " CC_OLDEST_AGENT " there, or stop the Go agent"

/* The first containers of the Deployment cocoon-operator and the DaemonSet vk-cocoon; NULL for an absent workload. */
struct cc_upgrade_workloads {
    const json_t *manager, *agent;
};

/* Everything is borrowed. The arena gets the Nodes' names and the texts of refusals. */
struct cc_upgrade {
    struct cc_arena *arena;
    struct cc_upgrade_workloads installed, wanted;
    const char *installed_release;      /* of the chart, by a label of the operator's Deployment; NULL = unknown */
    const char *installed_environments; /* node.environmentNamespaces, by an annotation there; NULL = unknown */
    const json_t *values; /* those of the chart that no workload shows, as strings; "" = the user has not set it */
    const struct cc_host_table *network; /* the Secret cocoon-host-network; NULL if it is absent */
    const char *recorded_runtime;        /* by that Secret */
    struct cc_strlist may_emulate;       /* the Nodes with CC_KEY_ALLOW_EMULATION; filled before cc_upgrade_add_node */
    struct cc_upgrade_nodes {
        struct cc_strlist all, unsupported, with_old_qemu, with_old_cli, emulating, without_firewall, with_keys;
        bool any_enforces;
    } nodes;
};

/* runtime_version: the Node's containerRuntimeVersion; may be NULL. */
void cc_upgrade_add_node(struct cc_upgrade *upgrade, const struct cc_node *node, const char *runtime_version);
/* A container's variable, or its flag if name is "--FLAG="; "" if it has none. Borrowed. */
const char *cc_upgrade_setting(const json_t *container, const char *name);
/* Returns a new reference to [{message, remedy}], which is empty if the upgrade may proceed. */
json_t *cc_upgrade_decide(const struct cc_upgrade *upgrade);

#endif
