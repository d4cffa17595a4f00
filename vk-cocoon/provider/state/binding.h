/* A pod keeps its VM name, and stays managed or unmanaged, for life. A user can edit the annotations that say so, so
 * the node records both in a condition of the pod's status, which outlasts this process. Pure. */
#ifndef VK_PROVIDER_STATE_BINDING_H
#define VK_PROVIDER_STATE_BINDING_H

#include "api/conditions.h"

struct vk_binding {
    bool is_recorded;
    const char *vm_name; /* borrowed from the pod; NULL unless it is recorded as managed */
};
struct vk_binding vk_binding_of(const struct cc_pod *pod);

/* The pod with those two annotations as they are bound; a new reference, to `pod` itself if they were not edited.
 * accepted: a version that this process has accepted; it is ignored if it is NULL or has another UID. */
const struct cc_pod *vk_binding_apply(const struct cc_pod *pod, const struct cc_pod *accepted);

#endif
