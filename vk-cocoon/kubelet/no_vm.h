/* What a user is told who asks for the guest of a pod that has no VM. */
#ifndef VK_KUBELET_NO_VM_H
#define VK_KUBELET_NO_VM_H

#include "http/server.h"
#include "kubelet/host.h"

/* The command that resumes the pod, as a clause in the arena; NULL unless the pod is to stay hibernated. */
const char *vk_no_vm_wake_hint(const struct cc_pod *pod, struct cc_arena *arena);
/* Sets err, with the cause and the remedy. CONFLICT: the pod is to stay hibernated. Otherwise NOT_FOUND. */
int vk_no_vm_error(const struct vk_kubelet_host *host, const char *namespace, const char *name, struct cc_err *err);
/* For an exec or attach over SPDY into a pod that is to stay hibernated: fills the response with a Status, and returns
 * true. kubectl's WebSocket ends at the API server, which relays this Status, but calls any error after the upgrade
 * internal. Clients whose WebSocket reaches the node get the same message in the session. */
bool vk_no_vm_refuse_upgrade(const struct vk_kubelet_host *host, const char *namespace, const char *name,
                             const struct cc_http_server_request *request, struct cc_http_server_response *response);

#endif
