/* Keeps autoscalers from removing a host that has guests, and cloud controllers from deleting its virtual Nodes.
 *
 * For the latter, a virtual Node gets the label `kubernetes.azure.com/managed=false` on Azure, and usually its
 * host's providerID on Google Cloud. */
#ifndef OP_HOSTS_CLOUD_H
#define OP_HOSTS_CLOUD_H

#include "hosts/host.h"

/* An annotation of the host's Node: the autoscalers' annotations that the operator added, and will remove again. */
#define OP_KEY_ADDED_ANNOTATIONS "cocoonstack.io/added-annotations"
/* An annotation of a virtual Node: its host, while that has guests and is Ready or autoscaled. The chart's admission
 * policy then refuses to delete the virtual Node during an outage of its agent. A finalizer would outlast an uninstall.
 */
#define OP_KEY_KEPT_FOR "cocoonstack.io/kept-for-host"

/* Writes the host's annotations, and OP_KEY_WATCHED_HOST while it has a virtual Node. */
CC_YIELDS CC_MUST_USE int op_cloud_mark_host(struct op_host *host, struct cc_err *err);
/* host->node may be NULL. */
CC_YIELDS CC_MUST_USE int op_cloud_mark_virtual_nodes(struct op_host *host, struct cc_err *err);

#endif
