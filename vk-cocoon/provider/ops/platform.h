/* Refuses a snapshot that needs another kind of host, and tells the operator which kind (meta/platform.h). On a
 * refusal, the first two functions fail with CC_UNSUPPORTED, and set op->pod_reason once the refusal is written to the
 * pod. */
#ifndef VK_PROVIDER_OPS_PLATFORM_H
#define VK_PROVIDER_OPS_PLATFORM_H

#include "provider/host/wake_source.h"
#include "provider/ops/op.h"

/* reference: of the source's manifest; NULL = the local copy is newer than the registry's. */
CC_YIELDS CC_MUST_USE int vk_platform_admit_resume(struct vk_op *op, const struct vk_wake_source *source,
                                                   const char *reference, struct cc_err *err);
/* For the local snapshot that the pod's image names. record may be NULL. */
CC_YIELDS CC_MUST_USE int vk_platform_admit_image(struct vk_op *op, const struct vk_snapshot_record *record,
                                                  const char *snapshot, struct cc_err *err);
/* Call these after the clone of an admitted snapshot has failed. If the hypervisor did not load the snapshot, another
 * kind of host may be able to, so they write a refusal to the pod too. They ignore other failures. */
CC_YIELDS void vk_platform_report_resume(struct vk_op *op, const struct vk_wake_source *source, const char *reference,
                                         const struct cc_err *failure);
CC_YIELDS void vk_platform_report_image(struct vk_op *op, const struct vk_snapshot_record *record, const char *snapshot,
                                        const struct cc_err *failure);
/* Writes a refusal for lack of memory to the pod. The operator may then move the pod to another host, if the registry
 * has the snapshot. */
CC_YIELDS void vk_platform_report_lack_of_memory(struct vk_op *op, const struct vk_wake_source *source,
                                                 const char *reference);

#endif
