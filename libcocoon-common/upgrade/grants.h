/* The part of the check before an upgrade that finds the ranges and approvals which the new values drop. Pure. */
#ifndef CC_UPGRADE_GRANTS_H
#define CC_UPGRADE_GRANTS_H

#include "upgrade/decide.h"

/* Appends a finding of upgrade/confirm.h for each value that loses an item. An item stays if a new one includes it. A
 * fleet without virtual Nodes gets none. The values of agents under systemd are not in the chart, and are not checked.
 */
void cc_upgrade_check_grants(const struct cc_upgrade *upgrade, json_t *findings);

#endif
