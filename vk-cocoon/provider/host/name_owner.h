/* Whether a VM name belongs to a pod's namespace: the rules of state/access.h, and the other namespaces' claims where
 * those leave it open. Nothing here calls the cocoon CLI or the registry.
 *
 * `vk-<namespace>-<pod>` or `vk-<namespace>.<pod>` without a hash belongs to that pod. It is refused if it could also
 * be another pod's name with a hash, or if a started pod or an earlier set of another namespace has it. Only old names
 * without a hash can collide, as those of `a/b-c` and `a-b/c` do. The operator then opens the repository only to the
 * namespace whose pod has the condition `Managed`. A guest without such a pod cannot resume until an administrator
 * removes the other claim. */
#ifndef VK_PROVIDER_HOST_NAME_OWNER_H
#define VK_PROVIDER_HOST_NAME_OWNER_H

#include "provider/state/entry.h"

/* Every pod passes here before its worker sees it. *ret: a new reference to the version that the worker may act on
 * (state/binding.h). DENIED, with the remedy, or UNAVAILABLE when the API server cannot tell; *ret is NULL then. */
CC_YIELDS CC_MUST_USE int vk_pod_accept(struct vk_provider *provider, const struct cc_pod *pod,
                                        const struct cc_pod **ret, struct cc_err *err);
/* For the delete of a pod that is not accepted. DENIED, with the remedy, while the host has the VM that an earlier
 * release started for it: the guest could not be saved, and would become an orphan. */
CC_MUST_USE int vk_refused_pod_check_delete(struct vk_provider *provider, const struct cc_pod *pod, struct cc_err *err);
/* For the source of a fork or a clone. UNAVAILABLE as above. */
CC_YIELDS CC_MUST_USE int vk_name_is_own(struct vk_provider *provider, const struct cc_pod *pod, const char *vm_name,
                                         bool *ret, struct cc_err *err);
/* The entry of the managed pod with that VM name, also while it is hibernated. Borrowed; NULL when there is none. */
struct vk_entry *vk_name_holder(const struct vk_provider *provider, const char *vm_name);

#endif
