/* What a pod may name on its host. Only a pod's namespace, name and status count as evidence: without admission
 * policies its user can write every label and annotation. Pure. docs/reference/security.md#what-a-pod-may-name states
 * the rules.
 *
 * `vm.cocoonstack.io/name` and `fork-from` take a VM name of the pod's namespace, or one in `vmNames`, and never an
 * id. Except on a static toolbox, `vm.cocoonstack.io/id` counts only if that VM has the pod's VM name, and `ip` is
 * never used. `staticVMID` gives exec, attach and logs only if `vmNames` lists it. A resume or a clone still
 * downloads the URL that its snapshot was booted from. A pod whose name is refused after an upgrade keeps its VM
 * running, and its deletion waits until the name is listed. */
#ifndef VK_PROVIDER_STATE_ACCESS_H
#define VK_PROVIDER_STATE_ACCESS_H

#include "api/pod.h"
#include "provider/state/options.h"
#include "snapshots/local_store.h"

#define VK_VM_PREFIX "vk-"

enum vk_access {
    VK_ACCESS_DENIED,
    VK_ACCESS_UNLESS_CLAIMED, /* a name without a hash: a/b-c and a-b/c both give vk-a-b-c */
    VK_ACCESS_ALLOWED,        /* unless a pod of another namespace on this node has it: short hashes can collide */
};
/* To the name in the pod's own annotation, and so to the VM, local snapshots and repository of that name. */
enum vk_access vk_access_to_own_name(const struct vk_grants *grants, const struct cc_pod *pod);
/* To the guest of that VM name, as the source of a fork or a clone. */
enum vk_access vk_access_to_source(const struct vk_grants *grants, const struct cc_pod *pod, const char *vm_name);

bool vk_access_grants_name(const struct vk_grants *grants, const char *namespace, const char *name);
/* directory: absolute, without "." or "..". */
bool vk_access_grants_directory(const struct vk_grants *grants, const char *namespace, const char *directory);
/* For an image that is to be booted. DENIED, with the remedy, for a URL that is not listed: cocoon follows the backing
 * file that a downloaded image names, so its author can read any file of the host. */
CC_MUST_USE int vk_access_check_image(const struct vk_grants *grants, const char *namespace, const char *image,
                                      struct cc_err *err);
/* cocoon-macos imports an image of a registry in the same way, so its reference counts as the URL oci://REFERENCE. A
 * name without a slash leads to no registry. */
CC_MUST_USE int vk_access_check_macos_image(const struct vk_grants *grants, const char *namespace, const char *image,
                                            struct cc_err *err);
bool vk_access_grants_network(const struct vk_grants *grants, const char *namespace, const char *network);
/* False also for a malformed address, and for one that is special on every host, such as loopback or link-local. */
bool vk_access_grants_address(const struct vk_grants *grants, const char *namespace, const char *ip);

/* The VM name in the name of a local copy, a fork baseline, an import or a capture, also as the CLI stores it. In the
 * arena. */
const char *vk_name_of_snapshot(const char *snapshot, struct cc_arena *arena);
/* Other names are those of templates and of VMs that an administrator made. */
bool vk_name_is_of_guest(const struct vk_grants *grants, const char *vm_name);
bool vk_name_is_hashed(const char *name);
bool vk_name_is_pulled(const char *name);
/* It has the form that cc_local_snapshot_name gives to a long reference. */
bool vk_name_is_abbreviated(const char *name);
/* The cocoon CLI would also try it as the beginning of an id. */
bool vk_name_may_be_id(const char *name);

#endif
