/* The time of a save, for the manifest of its push, which may end much later. */
#ifndef VK_PROVIDER_OPS_SAVE_TIME_H
#define VK_PROVIDER_OPS_SAVE_TIME_H

#include "provider/ops/op.h"

/* Takes the time of the running VM's last save from the annotations of its base, which outlasts this process. */
void vk_save_time_note_base(struct vk_entry *entry, const struct cc_strmap *annotations);
/* A process that ended between a capture's tag and its base has left a local snapshot of that time, whose name does not
 * tell its VM. */
void vk_save_time_note_leftover(struct vk_provider *provider, int64_t created_unix_s);
/* Sets CC_ANNOTATION_SAVED, in the operation's arena. The host is asked about a local snapshot that an earlier
 * operation saved; if that fails, nothing is set. A failover sorts a guest's states by this time, so a new save gets a
 * later one than the pod's last, even if the clock has been set back. */
CC_YIELDS void vk_save_time_annotate(struct vk_op *op, const char *snapshot, struct cc_strmap *annotations);

#endif
