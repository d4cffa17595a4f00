/* What a user is told who asks for the guest of a pod that has no VM. */
#ifndef VK_KUBELET_NO_VM_H
#define VK_KUBELET_NO_VM_H

#include "kubelet/host.h"

/* The command that resumes the pod, as a clause in the arena; NULL unless the pod is to stay hibernated. */
const char *vk_no_vm_wake_hint(const struct cc_pod *pod, struct cc_arena *arena);
/* Sets err, with the cause and the remedy. CONFLICT: the pod is to stay hibernated. Otherwise NOT_FOUND. */
int vk_no_vm_error(const struct vk_kubelet_host *host, const char *namespace, const char *name, struct cc_err *err);

#endif
