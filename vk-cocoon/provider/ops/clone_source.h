/* The local snapshot that a pod of mode `clone` is cloned from, and whether it may be (decision 85).
 */
#ifndef VK_PROVIDER_OPS_CLONE_SOURCE_H
#define VK_PROVIDER_OPS_CLONE_SOURCE_H

#include "provider/ops/op.h"

/* Pulls the pod's image unless the host has it. With forcePull, and for a guest's tag, the host must have what the tag
 * names now. *ret_name is in op->arena. *ret_record is the caller's, also after an error, and stays NULL when it is
 * unknown and there is no registry to ask. DENIED, with the remedy: a guest's snapshot is absent, or of another
 * namespace or cluster. UNAVAILABLE: only the registry knows whose the host's copy is, and it fails. */
CC_YIELDS CC_MUST_USE int vk_clone_source_ensure(struct vk_op *op, const char **ret_name,
                                                 struct vk_snapshot_record **ret_record, struct cc_err *err);
/* Adds to err that a container image needs mode run, and returns its code. clone is the default mode, so that is the
 * usual reason why no snapshot has the image's name. */
int vk_clone_source_suggest_run(struct cc_err *err);

#endif
