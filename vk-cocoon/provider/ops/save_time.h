/* The time of a save, for the manifest of its push, which may end much later. */
#ifndef VK_PROVIDER_OPS_SAVE_TIME_H
#define VK_PROVIDER_OPS_SAVE_TIME_H

#include "provider/ops/op.h"

/* Sets CC_ANNOTATION_SAVED, in the operation's arena. The host is asked about a local snapshot that an earlier
 * operation saved; if that fails, nothing is set. */
CC_YIELDS void vk_save_time_annotate(struct vk_op *op, const char *snapshot, struct cc_strmap *annotations);

#endif
