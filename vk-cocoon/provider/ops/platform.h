/* Refuses a snapshot that needs another kind of host, and tells the operator which (meta/platform.h). The first two
 * functions fail with CC_UNSUPPORTED then, and set op->pod_reason once the pod has the refusal. */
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
/* After a failed clone of what those have admitted. If the hypervisor did not load the snapshot, another kind of host
 * may, so these tell the operator in the same way. They ignore other failures. */
CC_YIELDS void vk_platform_report_resume(struct vk_op *op, const struct vk_wake_source *source, const char *reference,
                                         const struct cc_err *failure);
CC_YIELDS void vk_platform_report_image(struct vk_op *op, const struct vk_snapshot_record *record, const char *snapshot,
                                        const struct cc_err *failure);
/* After a refusal for lack of memory. The operator may then move the pod, if the registry has that snapshot. */
CC_YIELDS void vk_platform_report_lack_of_memory(struct vk_op *op, const struct vk_wake_source *source,
                                                 const char *reference);

#endif
