/* Whether the sets and pools of a fleet meet the limits that release 0.8.0 puts on what a namespace may name. Pure.
 *
 * Tenants write those objects. So only the upgrade that brings the limits is checked, the administrator can accept the
 * refusals, and a remedy quotes only well-formed names. */
#ifndef CC_UPGRADE_LIMITS_H
#define CC_UPGRADE_LIMITS_H

#include "upgrade/decide.h"
#include "upgrade/uses.h"

#define CC_UPGRADE_ACCEPT_VALUE "upgrade.acceptNewLimits"

/* A list of node.allowed, and the items that it lacks. */
struct cc_upgrade_list {
    const char *value, *variable; /* its names in the chart, and on the agent */
    const char *harm;
    struct cc_strlist missing;
};
/* Appends a refusal to the findings unless no item is missing. Without the chart's agents, whose lists are then
 * unknown, it is a warning. */
void cc_upgrade_report_list(const struct cc_upgrade *upgrade, const struct cc_upgrade_list *list, json_t *findings);
/* Appends a refusal that CC_UPGRADE_ACCEPT_VALUE overrides, or without the chart's agents a warning. */
void cc_upgrade_refuse(const struct cc_upgrade *upgrade, json_t *findings, const char *message, const char *remedy);
/* Appends a warning that something was not checked. */
void cc_upgrade_warn(json_t *findings, const char *message);

/* Appends the findings about static toolboxes, networks and the ranges that open hosts. */
void cc_upgrade_check_networks(const struct cc_upgrade *upgrade, const struct cc_upgrade_uses *uses, json_t *findings);
/* Appends the findings about the baseline of `Enforce`. No object shows what guests connect to, or who their clients
 * are. So it refuses until the guests keep all private ranges and the earlier entries, and then warns of the clients.
 */
void cc_upgrade_check_baseline(const struct cc_upgrade *upgrade, json_t *findings);

#endif
