/* A pod that is deleted by force does not wait for its node's write of :latest, which can then arrive after that of its
 * successor on another node. So a node reads the tag again when no such write can arrive any more. If one has, it
 * gets a tag of its own, and :latest is written again. */
#ifndef VK_PROVIDER_HOST_LATEST_GUARD_H
#define VK_PROVIDER_HOST_LATEST_GUARD_H

#include "meta/position.h"
#include "provider/state/context.h"

/* After the manifest `digest` has replaced one at that position on :latest. Starts a task; the arguments are copied. */
CC_YIELDS void vk_latest_guard_start(struct vk_provider *provider, const struct cc_object_meta *pod,
                                     const char *vm_name, const char *digest, const struct cc_position *replaced);
/* Starts the tasks that the last process has left in the journal of tag writes. */
void vk_latest_guards_resume(struct vk_provider *provider);

#endif
