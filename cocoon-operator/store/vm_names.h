/* Whether a VM name, which is also a repository of the registry, belongs to a namespace. Users can write every
 * annotation that holds one, and the manifests of Go and 0.1.0 nodes name no owner. Nothing here yields.
 *
 * A name must derive from the namespace and a pod's name. That is not enough for the older forms without a hash:
 * vk-a-b-c-0 derives from a/b-c-0 and from a-b/c-0. If both use it, it belongs to the one whose pod's node reports it,
 * or else to neither. */
#ifndef OP_STORE_VM_NAMES_H
#define OP_STORE_VM_NAMES_H

#include "api/cocoonset.h"
#include "api/pod.h"
#include "kube/watch_cache.h"

/* All borrowed. The caches have all namespaces. */
struct op_tenant {
    const struct cc_cache *sets, *pods;
    const char *namespace;
};

/* pod: the one of that name, or NULL. With it, any name counts that its node has accepted and reports in its status. */
bool op_is_vm_of_pod(const struct op_tenant *tenant, const char *pod_name, const struct cc_pod *pod,
                     const char *vm_name);
/* Of an agent or toolbox that the set has or had. */
bool op_is_vm_of_set(const struct op_tenant *tenant, const struct cc_cocoonset *set, const char *vm_name);
/* An older form that a set of another namespace could derive too. Pure. */
bool op_vm_name_is_ambiguous(const char *namespace, const char *vm_name);
/* A valid name that no namespace derives. Pure. */
bool op_vm_name_is_custom(const char *vm_name);
/* Returns DENIED, with a message that does not tell whether such a VM exists. */
int op_refuse_vm_name(const char *namespace, const char *vm_name, struct cc_err *err);

#endif
