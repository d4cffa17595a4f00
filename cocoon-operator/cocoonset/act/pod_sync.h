/* What a pod takes from its set in place: the generation, the settings that do not concern its VM, the
 * owner of its snapshots (decision 85), and spec.podMetadata. */
#ifndef OP_COCOONSET_ACT_POD_SYNC_H
#define OP_COCOONSET_ACT_POD_SYNC_H

#include "cocoonset/pass/pass.h"

/* Event PodMetadataRefused (Warning, CocoonSet): The API server refused `spec.podMetadata` on a pod. Everything else
 * continues. */
#define OP_EVENT_POD_METADATA_REFUSED "PodMetadataRefused"

/* Patches the pods that differ. It precedes every other patch that the spec causes, so that the generation which a node
 * echoes names the spec that caused it. A pod that is about to be hibernated or resumed gets its generation with that
 * request. A refused spec.podMetadata gives a Warning and stops nothing. */
CC_YIELDS CC_MUST_USE int op_sync_pods(struct op_pass *pass, struct cc_err *err);
/* At the end of a reconcile, for such a pod that got no request after all. */
CC_YIELDS CC_MUST_USE int op_sync_remaining_generations(struct op_pass *pass, struct cc_err *err);
/* Only the settings of one pod, before it is deleted with its set: snapshotPolicy may have just been edited. */
CC_YIELDS CC_MUST_USE int op_sync_settings(struct op_pass *pass, struct op_owned_pod *owned, struct cc_err *err);
/* Adds the owner's annotations to `metadata`, as the functions of meta/pod_metadata.h do. */
void op_owner_metadata(struct op_pass *pass, const struct cc_object_meta *present, json_t *metadata);

#endif
