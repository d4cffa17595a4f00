/* Uploads a local capture to the tag of its CocoonSnapshot. It needs neither the source's pod nor its VM. */
#ifndef VK_PROVIDER_RECOVERY_FORK_CAPTURE_UPLOAD_H
#define VK_PROVIDER_RECOVERY_FORK_CAPTURE_UPLOAD_H

#include "provider/host/fork_captures.h"

/* 0: the tag is complete; one that was is not written again. CONFLICT: the snapshot no longer asks for it. The capture
 * must stay until this returns. *ret_may_arrive: a write of the manifest has failed, and may still take effect. */
CC_YIELDS CC_MUST_USE int vk_fork_capture_upload(struct vk_fork_capture *capture, bool *ret_may_arrive,
                                                 struct cc_err *err);

#endif
