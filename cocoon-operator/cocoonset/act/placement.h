/* Keeps a guest off the hosts that cannot resume its snapshot (docs/reference/hosts.md#placement). The manifest names
 * the platform. For one that does not, the first node that refuses the snapshot does, and the set records that. A pod
 * that a host refuses for lack of memory tries the other hosts in turn (docs/reference/capacity.md#memory-pressure).
 *
 * If a host has every trait but its QEMU does not load the snapshot, the node retries. Once a host of another kind is
 * available for that platform, the operator moves the pod there, or lets it wait if that host is full. The set's record
 * has at most 16 KiB, and stays until the guest runs. A Node without `platform.cocoonstack.io/runtime` is eligible for
 * every snapshot, though Nodes that are known to fit are preferred. Each fork of a snapshot that names no platform may
 * be refused before it is placed. A host states its own traits, so they are no security boundary. */
#ifndef OP_COCOONSET_ACT_PLACEMENT_H
#define OP_COCOONSET_ACT_PLACEMENT_H

#include "cocoonset/pass/pass.h"
#include "guest/source.h"

/* Of a set: a JSON object with a struct cc_refusal for each pod name. Untrusted; it can only restrict the set's pods.
 */
#define OP_KEY_PLATFORM_REFUSALS "cocoonset.cocoonstack.io/platform-refusals"
#define OP_REFUSALS_BYTES_MAX 16384 /* further pods stay on their nodes until there is space */

#define OP_FULL_NODE_MS 300000 /* how long a pod avoids a node that lacked the memory for it */
#define OP_FULL_NODES_MAX 8    /* the most nodes that a pod leaves within that time */

/* Makes a new pod avoid the nodes that lacked the memory for it. This is a preference, which replaces any other. Call
 * it before op_place_by_platform. */
void op_avoid_full_nodes(struct op_pass *pass, const struct op_tag *snapshot, json_t *pod);
/* For a pod that is about to be created and is otherwise placed. snapshot: that it resumes, or NULL. */
void op_place_by_platform(struct op_pass *pass, const struct op_tag *snapshot, json_t *pod);
/* Records each refusal and then deletes its pod. Forgets the refusals that have served their purpose. */
CC_YIELDS CC_MUST_USE int op_step_refusals(struct op_pass *pass, struct cc_err *err);
/* Whether the cache has a ready, schedulable Node with that platform and the labels that the pod selects. */
bool op_has_candidate_node(const struct op_pass *pass, const struct cc_pod *pod, const char *platform);

#endif
