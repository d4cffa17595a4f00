/* Moves the pods of the operator, the activator and the E2B server off VM hosts, where root can take their tokens.
 *
 * An eviction would stop a pod before its replacement is known to run, and the scheduler could put that on a VM host
 * again. So the operator first starts a successor on another Node. Once that is Ready, the ReplicaSet adopts it, has
 * one pod too many, and deletes the old one. A successor that does not get Ready is deleted, and the old pod stays.
 * Each step is read from the pods, so a new leader continues a move. */
#ifndef OP_FLEET_RELOCATION_H
#define OP_FLEET_RELOCATION_H

#include "kube/watch_cache.h"

#define OP_RELOCATION_POLL_MS 30000
#define OP_RELOCATION_STEP_MS 2000    /* the poll during a move */
#define OP_RELOCATION_READY_MS 300000 /* for a successor, including the pull of its image */
#define OP_RELOCATION_RETRY_MS 60000  /* between two searches for one pod; it doubles with each successor */
#define OP_RELOCATION_DOUBLINGS_MAX 6
#define OP_RELOCATION_CANDIDATES_MAX 500 /* of one search; further Nodes are ignored */
#define OP_RELOCATION_NODES_WEIGHED 20   /* the most Nodes whose pods one search lists */

/* All is borrowed. */
struct op_relocation_options {
    const struct cc_kube *kube;
    const struct cc_cache *virtual_nodes, *hosts; /* synced */
    const char *namespace;                        /* of the three Deployments */
    const char *host_labels;                      /* KEY=VALUE,... of Nodes that will become hosts; NULL or "" = none */
};

/* Runs until the calling fiber is cancelled. Errors of the API server are logged and retried. */
CC_YIELDS int op_relocation_run(const struct op_relocation_options *options, struct cc_err *err);

#endif
