/* Without a registry, the set names the pods whose guests no status has listed yet. A guest may start, be evicted and
 * lose its pod while the operator is down or its watch is behind; only the pod's UID then leads to the Node that has
 * saved it. The annotation is a JSON object: by pod name, "uid" and, for a pod that is bound, "node". */
#ifndef OP_COCOONSET_PASS_STARTING_PODS_H
#define OP_COCOONSET_PASS_STARTING_PODS_H

#include "cocoonset/pass/pass.h"

#define OP_KEY_STARTING_PODS "cocoonset.cocoonstack.io/starting-pods"
#define OP_STARTING_PODS_MAX 256 /* as many as a Node lists; further pods get an entry when there is room */

/* A new reference, never NULL. It has only well-formed entries, and none with a registry. */
json_t *op_starting_pods_load(const struct op_pass *pass);
/* Does nothing if the name has an entry or a listed guest. */
void op_starting_pods_add(const struct op_pass *pass, json_t *pods, const struct cc_pod *pod);
/* Sends no request if nothing has changed. A set whose annotations are full gets a Warning and no new entries. */
CC_YIELDS CC_MUST_USE int op_starting_pods_store(struct op_pass *pass, const json_t *pods, struct cc_err *err);

#endif
