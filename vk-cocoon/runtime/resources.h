/* Pod resources to CLI values (decision 43). CPU and memory each come
 * from the VM's container or, if that does not state them, from spec.resources. Pure. */
#ifndef VK_RUNTIME_RESOURCES_H
#define VK_RUNTIME_RESOURCES_H

#include "api/pod.h"
#include "runtime/runtime.h"

/* All zero for a pod without containers. */
void vk_cpu_policy_of(const struct cc_pod *pod, struct vk_cpu_policy *ret);
int64_t vk_cpus_of(const struct cc_pod *pod);                                    /* 0 = flag absent */
const char *vk_memory_flag_of(const struct cc_pod *pod, struct cc_arena *arena); /* "" = absent */
/* The free space that a push requires: the pod's memory, or that of its VM if that is less. 0 if the pod states none.
 * vm may be NULL. */
int64_t vk_spool_bytes_of(const struct cc_pod *pod, const struct vk_vm *vm);
/* INVALID, with the remedy, if cc_pod_is_too_small for a new clone of `source`, which may be NULL. */
CC_MUST_USE int vk_clone_size_check(const struct cc_pod *pod, const struct vk_snapshot_record *source,
                                    struct cc_err *err);
/* Size text to flag text: trimmed; "" = absent; a quantity > 0 becomes plain bytes (rounded up), anything else
 * unchanged. */
const char *vk_size_flag(const char *text, struct cc_arena *arena);
/* INVALID, with the remedy, for memory below 512Mi or storage below 10Gi, which cocoon refuses. */
CC_MUST_USE int vk_run_sizes_check(const struct vk_run_options *options, struct cc_err *err);

#endif
