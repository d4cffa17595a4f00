/* What a pod's own fields say. Pure. */
#ifndef VK_PROVIDER_STATE_PODS_H
#define VK_PROVIDER_STATE_PODS_H

#include "api/pod.h"
#include "meta/keys.h"
#include "meta/vm_spec.h"
#include "provider/state/machine.h"

/* The end of the error of a lookup that cannot tell whether a guest has a snapshot. */
#define VK_MESSAGE_NO_EVIDENCE "is unknown, refusing fresh boot"

/* The value of the lifecycle-state annotation; "" for NONE. */
const char *vk_phase_name(enum vk_phase phase);
/* The value of the post-clone-state annotation; NULL when there is none. */
const char *vk_setup_mark(enum vk_setup setup);
/* The phase that the pod's annotations show. */
enum vk_phase vk_pod_phase(const struct cc_pod *pod);
bool vk_pod_has_id(const struct cc_pod *pod);
/* This very pod has had a VM: its clone source is used up, and a hibernate tag is its own. */
bool vk_pod_has_run(const struct cc_pod *pod);
/* No node agent has written anything to this pod, apart from the final status that its deletion gives it. */
bool vk_pod_is_untouched(const struct cc_pod *pod);
/* Its status is Succeeded or Failed. NULL gives false. */
bool vk_pod_is_over(const struct cc_pod *pod);
/* Its delete is to hibernate the guest (decision 83), which nobody has given up. */
bool vk_pod_is_evicted(const struct cc_pod *pod);
/* It names a VM to fork or a directory to clone. */
bool vk_pod_has_source(const struct cc_pod *pod);
/* INVALID when the pod needs another snapshot CPU class than the node has. */
CC_MUST_USE int vk_cpu_class_check(const struct cc_pod *pod, const char *own_class, const char *node_name,
                                   struct cc_err *err);

#endif
