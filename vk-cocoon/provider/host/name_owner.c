#include "provider/host/name_owner.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/vm_name.h"
#include "provider/state/access.h"
#include "provider/state/binding.h"
#include "provider/state/names.h"

#define CLAIMS_MS 10000
#define MAIN_SUFFIX "-0"

struct vk_entry *vk_name_holder(const struct vk_provider *provider, const char *vm_name) {
    for (struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next) {
        if (entry->pod && cc_pod_is_managed(entry->pod) &&
            cc_text_equal(vk_entry_annotation(entry, CC_KEY_VM_NAME), vm_name))
            return entry;
    }
    return NULL;
}

/* --- claims of other namespaces ----------------------------------------------------------------------------------- */

struct search {
    const struct cc_kube *kube;
    const struct cc_pod *pod;
    const char *vm_name;
    bool is_claimed;
};

/* *ret stays NULL when there is no such object. */
static int read_object(const struct search *search, struct cc_kube_ref ref, json_t **ret, struct cc_err *err) {
    if (!cc_name_is_dns1123_subdomain(ref.namespace) || !cc_name_is_dns1123_subdomain(ref.name))
        return 0;
    int rc = cc_kube_get(search->kube, &ref, ret, err);

    return rc == CC_NOT_FOUND ? 0 : rc;
}

/* A pod that no node has started claims nothing, or it could keep the owner's next pod from starting. */
static int find_pod(struct search *search, const char *namespace, const char *name, struct cc_err *err) {
    struct cc_kube_ref ref = {.resource = &cc_pod_resource, .namespace = namespace, .name = name};
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *object = NULL;
    int rc = read_object(search, ref, &json, err);

    if (json)
        rc = cc_pod_decode(json, &object, err);
    if (!object)
        return rc;
    const struct cc_pod *rival = vk_binding_apply(cc_pod_of(object), NULL);

    search->is_claimed |= cc_wall_is_set(rival->start_time) && cc_pod_is_managed(rival) &&
                          cc_text_equal(cc_pod_annotation(rival, CC_KEY_VM_NAME), search->vm_name);
    cc_pod_unref(rival);
    cc_object_unref(object);
    return 0;
}

/* Of the set whose main agent has that pod name. *ret stays as it is when there is none. */
static int read_set_creation(const struct search *search, const char *namespace, const char *pod_name,
                             struct cc_wall *ret, struct cc_err *err) {
    if (!cc_text_ends_with(pod_name, MAIN_SUFFIX))
        return 0;
    char *name cc_cleanup(cc_free_p) = cc_xstrndup(pod_name, strlen(pod_name) - strlen(MAIN_SUFFIX));
    struct cc_kube_ref ref = {.resource = &cc_cocoonset_resource, .namespace = namespace, .name = name};
    json_t *set cc_cleanup(cc_json_decref_p) = NULL;
    int rc = read_object(search, ref, &set, err);

    if (set && !cc_rfc3339_parse(cc_json_text(cc_json_member(set, "metadata"), "creationTimestamp"), ret))
        return cc_err_set(err, CC_PROTOCOL, "a CocoonSet has no creationTimestamp");
    return rc;
}

/* A released set has no pod. It yields only to an older set whose main agent has the same name. */
static int find_set(struct search *search, const char *namespace, const char *pod_name, struct cc_err *err) {
    const struct cc_object_meta *meta = &search->pod->base.meta;
    struct cc_wall theirs = {0}, ours = {0};
    int rc = read_set_creation(search, namespace, pod_name, &theirs, err);

    if (rc != 0 || !cc_wall_is_set(theirs))
        return rc;
    if (cc_is_older_vm_name(meta->namespace, meta->name, search->vm_name))
        rc = read_set_creation(search, meta->namespace, meta->name, &ours, err);
    search->is_claimed |= !cc_wall_is_set(ours) || theirs.ns <= ours.ns;
    return rc;
}

/* Each dash, and the first dot, may be where a namespace ends and a pod's name begins. */
static int find_claims(struct search *search, const char *vm_name, struct cc_err *err) {
    if (!cc_text_starts_with(vm_name, VK_VM_PREFIX))
        return 0;
    const char *start = vm_name + strlen(VK_VM_PREFIX);

    search->vm_name = vm_name;
    for (const char *end = strpbrk(start, "-."); end; end = *end == '.' ? NULL : strpbrk(end + 1, "-.")) {
        char *namespace cc_cleanup(cc_free_p) = cc_xstrndup(start, (size_t)(end - start));

        if (!cc_text_equal(namespace, search->pod->base.meta.namespace) &&
            (find_pod(search, namespace, end + 1, err) != 0 || find_set(search, namespace, end + 1, err) != 0))
            return err->code;
    }
    return 0;
}

static int resolve(struct vk_provider *provider, const struct cc_pod *pod, const char *vm_name, enum vk_access access,
                   bool *ret, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct search search = {.kube = provider->options.kube, .pod = pod};
    const char *stem = vk_name_of_snapshot(vm_name, &arena); /* a pod x-capture would share a snapshot with pod x */
    struct cc_err cause = {0};
    CC_DEADLINE_MS(CLAIMS_MS);

    *ret = false;
    if (access == VK_ACCESS_DENIED)
        return 0;
    if (access == VK_ACCESS_UNLESS_CLAIMED &&
        (find_claims(&search, vm_name, &cause) != 0 ||
         (!cc_text_equal(stem, vm_name) && find_claims(&search, stem, &cause) != 0)))
        return cc_err_set(err, cause.code == CC_CANCELED ? CC_CANCELED : CC_UNAVAILABLE,
                          "find the owner of VM name %s: %s", vm_name, cause.msg);
    const struct vk_entry *holder = vk_name_holder(provider, vm_name);

    *ret = !search.is_claimed && (!holder || cc_text_equal(holder->namespace, pod->base.meta.namespace));
    return 0;
}

/* --- the checks --------------------------------------------------------------------------------------------------- */

int vk_name_is_own(struct vk_provider *provider, const struct cc_pod *pod, const char *vm_name, bool *ret,
                   struct cc_err *err) {
    const struct vk_entry *holder = vk_name_holder(provider, vm_name);
    enum vk_access access = holder ? VK_ACCESS_ALLOWED : vk_access_to_source(&provider->options.grants, pod, vm_name);

    return resolve(provider, pod, vm_name, access, ret, err);
}

static int check_own_name(struct vk_provider *provider, const struct cc_pod *pod, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_object_meta *meta = &pod->base.meta;
    const char *name = cc_pod_annotation(pod, CC_KEY_VM_NAME);
    bool is_own = false;

    /* Neither leads to a VM, a snapshot or a tag. */
    if (!cc_pod_is_managed(pod) || cc_text_is_empty(name))
        return 0;
    int rc = resolve(provider, pod, name, vk_access_to_own_name(&provider->options.grants, pod), &is_own, err);

    if (rc != 0 || is_own)
        return rc;
    return cc_err_set(err, CC_DENIED,
                      "annotation " CC_KEY_VM_NAME ": %.63s is not a VM name of namespace %s; use %s, as the operator "
                      "does, or ask an administrator to list the name in VK_ALLOWED_VM_NAMES",
                      name, meta->namespace, cc_vm_name(meta->namespace, meta->name, &arena));
}

int vk_pod_accept(struct vk_provider *provider, const struct cc_pod *pod, const struct cc_pod **ret,
                  struct cc_err *err) {
    const struct vk_entry *entry = vk_entry_find(provider, pod->base.meta.namespace, pod->base.meta.name);
    bool is_tracked = entry && vk_entry_is(entry, pod->base.meta.uid);

    *ret = vk_binding_apply(pod, is_tracked ? entry->pod : NULL);
    int rc = is_tracked ? 0 : check_own_name(provider, *ret, err);

    if (rc != 0)
        cc_pod_unref(cc_take(*ret));
    return rc;
}

int vk_refused_pod_check_delete(struct vk_provider *provider, const struct cc_pod *pod, struct cc_err *err) {
    const char *name = cc_pod_annotation(pod, CC_KEY_VM_NAME);
    const struct vk_vm *vm = vk_named_get(provider, name);

    if (!cc_wall_is_set(pod->start_time) || !vm || !cc_text_equal(vm->id, cc_pod_annotation(pod, CC_KEY_VM_ID)) ||
        vk_name_holder(provider, name))
        return 0;
    return cc_err_set(err, CC_DENIED,
                      "vm %.63s is neither saved nor removed, because that is not a VM name of namespace %s; ask an "
                      "administrator to list it in VK_ALLOWED_VM_NAMES",
                      name, pod->base.meta.namespace);
}
