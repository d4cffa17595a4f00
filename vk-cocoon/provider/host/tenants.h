/* Keeps a pod from using the VMs and snapshots that an earlier namespace of the same name has left, and removes those
 * snapshots from the host. A namespace's UID comes from the API server, since without admission policies a user can
 * write a pod's annotations. */
#ifndef VK_PROVIDER_HOST_TENANTS_H
#define VK_PROVIDER_HOST_TENANTS_H

#include "meta/snapshot_owner.h"
#include "provider/state/entry.h"

/* Fills *ret with the pod's identity, for a comparison with a snapshot's `owner`. It reads the Namespace from the API
 * server unless the token or the names decide. *ret borrows from the arena and from `pod`, which the caller holds. */
CC_YIELDS CC_MUST_USE int vk_tenant_of_pod(const struct vk_provider *provider, const struct cc_pod *pod,
                                           const struct cc_snapshot_owner *owner, struct cc_arena *arena,
                                           struct cc_snapshot_owner *ret, struct cc_err *err);
/* As vk_name_is_own, but *ret is also false if the host's VM or snapshots of that name are an earlier namespace's. */
CC_YIELDS CC_MUST_USE int vk_tenant_has_source(struct vk_provider *provider, const struct cc_pod *pod,
                                               const char *vm_name, bool *ret, struct cc_err *err);
/* As vk_pod_accept. It first removes what an earlier namespace has left under the pod's VM name, and fails with DENIED
 * and the remedy if that may be the only copy of a guest. */
CC_YIELDS CC_MUST_USE int vk_tenant_accept(struct vk_provider *provider, const struct cc_pod *pod,
                                           const struct cc_pod **ret, struct cc_err *err);
/* Whether the host's snapshots of that name belong to a set of this cluster that was deleted, and whose policy keeps
 * nothing. False if any of that is unknown. */
CC_YIELDS bool vk_tenant_has_disposed_of(const struct vk_provider *provider, const char *vm_name);
/* Removes the local copies of deleted namespaces, and forgets the owners of names that have nothing left on the host.
 * Failures are logged. */
CC_YIELDS void vk_tenants_collect(struct vk_provider *provider);

#endif
