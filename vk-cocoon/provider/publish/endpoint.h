/* The annotations that describe the pod's VM: id, address, post-clone mark and VNC port. The
 * worker decides by annotating the tracked copy; while that has no id, nothing about the VM is published. Failed writes
 * are logged, and repeated by publish/refresh.h. */
#ifndef VK_PROVIDER_PUBLISH_ENDPOINT_H
#define VK_PROVIDER_PUBLISH_ENDPOINT_H

#include "provider/state/entry.h"

/* Writes what differs from the last write, a lease that has moved for example. */
CC_YIELDS void vk_endpoint_sync(struct vk_entry *entry);
/* As vk_patch_pod for the status. A deferred endpoint is added to the body. */
CC_YIELDS CC_MUST_USE int vk_endpoint_patch_status(struct vk_entry *entry, json_t *body, json_t **ret_pod,
                                                   struct cc_err *err);
/* Writes an endpoint that is still deferred. */
CC_YIELDS void vk_endpoint_end_deferral(struct vk_entry *entry);

/* The rest is for the worker. */
CC_YIELDS void vk_endpoint_show(struct vk_entry *entry);
/* As vk_endpoint_show, after vk_refresh_defer_status, for a managed pod that shows no VM: the write becomes part of the
 * next status. Until then the pod looks as it does during the CLI's call, so no other phase or operation may begin. */
void vk_endpoint_defer(struct vk_entry *entry);
/* Removes id, address and mark. False when that is not known to have been written. */
CC_YIELDS bool vk_endpoint_clear(struct vk_entry *entry);
/* Notes whether the response to a lifecycle write has any of the three. pod NULL = it was not read. */
void vk_endpoint_note_response(struct vk_entry *entry, const json_t *pod);
/* Neither that response nor the tracked pod has any. Patches are ordered, so no earlier one can bring them back. */
bool vk_endpoint_is_clear(const struct vk_entry *entry);
/* Sets state.setup and writes its mark. hint, errors: NULL = unchanged; DONE removes both. */
CC_YIELDS void vk_setup_publish(struct vk_entry *entry, enum vk_setup setup, const char *hint, const char *errors);
/* Takes the tracked pod's annotations for what the API server has. */
void vk_endpoint_inherit(struct vk_entry *entry);
/* True if entry->observed has another endpoint than was written; the next sync then writes it again. */
bool vk_endpoint_mark_overwritten(struct vk_entry *entry);

#endif
