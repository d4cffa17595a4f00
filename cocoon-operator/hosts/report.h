/* Reports the hosts that need an administrator: those that lack a protection, and those that have guests and do not
 * respond.
 *
 * The reason `HostGuardNotRunning` means that the guard, the sensor or their PodDisruptionBudget is refused, that
 * their PodTemplate is missing, or that the guard has ended or been Pending for 2 minutes. The operator retries
 * every 15 seconds, and recreates a deleted guard, sensor or PodDisruptionBudget. Doctor reads only the condition,
 * so it misses a host whose `nodes/status` the operator may not patch. */
#ifndef OP_HOSTS_REPORT_H
#define OP_HOSTS_REPORT_H

#include "hosts/host.h"

/* Publishes host->problem as a Warning, the condition CC_NODE_CONDITION_UNPROTECTED and a series of the gauge, which
 * may be NULL. The API server may refuse any one of these, so none depends on another. Without a problem, the condition
 * and the series are removed, unless host->is_undecided. host->node may be NULL. The error is that of the condition. */
CC_YIELDS CC_MUST_USE int op_report_protection(struct op_host *host, struct cc_metric *gauge, struct cc_err *err);
/* Sets the virtual Node's series of the gauge, or removes it if the Node responds or has only hibernated guests. */
void op_report_silence(const struct cc_node *virtual_node, const struct cc_object_list *guests,
                       struct cc_metric *gauge);

#endif
