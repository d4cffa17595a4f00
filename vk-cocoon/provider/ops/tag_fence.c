/* The only two ways in which a node changes a :hibernate tag: contract/07 13.2, decision 41.
 *
 * A tag belongs to the pod that has the name now. While a node is cut off its pods can be deleted by force, or with its
 * Node; the guest goes on elsewhere and may sleep there. What the old node still owes must not land on that sleep. A
 * registry has no conditional write, so the API server is asked in the last moment, and no answer is no consent. */
#include "provider/provider_internal.h"

#include "base/json.h"
#include "base/text.h"
#include "oci/reference.h"
#include "provider/push_queue.h"

int vk_pod_confirm(struct vk_provider *provider, struct vk_entry *entry, const struct cc_pod *pod, struct cc_err *err) {
    const struct cc_object_meta *meta = &pod->base.meta;
    struct cc_kube_ref ref = {.resource = &cc_pod_resource, .namespace = meta->namespace, .name = meta->name};
    json_t *answer cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *live = NULL;
    CC_DEADLINE_MS(VK_ANNOTATION_CALL_MS);
    int rc = cc_kube_get(provider->options.kube, &ref, &answer, err);

    if (rc == 0)
        rc = cc_pod_decode(answer, &live, err);
    if (rc != 0 && rc != CC_NOT_FOUND)
        return cc_err_wrap(err, "confirm that pod %s is still there", entry->key);
    bool is_same = rc == 0 && cc_text_equal(live->meta.uid, meta->uid);

    if (is_same)
        vk_entry_observe(entry, cc_pod_of(live));
    cc_object_unref(live);
    return is_same ? 0
                   : cc_err_set(err, CC_CONFLICT, "pod %s (%s) is gone, and the tag may be that of its successor",
                                entry->key, meta->uid);
}

struct owner {
    struct vk_provider *provider;
    struct vk_entry *entry;
    const struct cc_pod *pod;
};

int vk_pod_confirm_persistently(struct vk_provider *provider, struct vk_entry *entry, const struct cc_pod *pod,
                                struct cc_err *err) {
    for (int attempt = 1;; attempt++) {
        int rc = vk_pod_confirm(provider, entry, pod, err);

        if (rc == 0 || rc == CC_CONFLICT || attempt == VK_WRITE_ATTEMPTS)
            return rc;
        rc = cc_sleep_ms(VK_WRITE_PAUSE_MS, err);
        if (rc != 0)
            return rc;
    }
}

/* More than once: a push of many gigabytes hangs on it. */
CC_YIELDS static int confirm_owner(void *ctx, struct cc_err *err) {
    const struct owner *owner = ctx;

    return vk_pod_confirm_persistently(owner->provider, owner->entry, owner->pod, err);
}

int vk_tag_push(struct vk_provider *provider, struct vk_entry *entry, const struct cc_pod *pod, struct cc_err *err) {
    struct owner owner = {provider, entry, pod};
    struct cc_push_fence fence = {confirm_owner, &owner};
    struct cc_vm_spec spec;
    int rc = vk_push_slot_wait(provider, entry, err);

    cc_vm_spec_parse(&pod->base.meta.annotations, &spec);
    if (rc == 0)
        rc = vk_snapshots_push_in_slot(provider->options.snapshots, spec.vm_name, CC_TAG_HIBERNATE, spec.image, &fence,
                                       err);
    vk_push_slot_release(provider, entry);
    return rc;
}

int vk_tag_drop(struct vk_provider *provider, struct vk_entry *entry, const struct cc_pod *pod, struct cc_err *err) {
    const struct cc_registry *registry = vk_snapshots_registry(provider->options.snapshots);

    if (!registry)
        return 0;
    int rc = confirm_owner(&(struct owner){provider, entry, pod}, err);

    return rc != 0 ? rc
                   : cc_registry_delete_tag(registry, cc_pod_annotation(pod, CC_KEY_VM_NAME), CC_TAG_HIBERNATE, err);
}
