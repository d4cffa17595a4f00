#include "provider/ops/tag.h"

#include "base/json.h"
#include "base/text.h"
#include "oci/reference.h"
#include "provider/monitor/push_queue.h"
#include "provider/publish/patch.h"

static int confirm_once(struct vk_op *op, struct cc_err *err) {
    const struct cc_object_meta *meta = &op->pod->base.meta;
    struct cc_kube_ref ref = {.resource = &cc_pod_resource, .namespace = meta->namespace, .name = meta->name};
    json_t *response cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *live = NULL;
    CC_DEADLINE_MS(VK_API_CALL_MS);
    int rc = cc_kube_get(op->provider->options.kube, &ref, &response, err);

    if (rc == 0)
        rc = cc_pod_decode(response, &live, err);
    if (rc != 0 && rc != CC_NOT_FOUND)
        return cc_err_wrap(err, "confirm that pod %s is still there", op->entry->key);
    bool is_same = rc == 0 && cc_text_equal(live->meta.uid, meta->uid);

    if (is_same)
        vk_entry_observe(op->entry, cc_pod_of(live));
    cc_object_unref(live);
    return is_same ? 0
                   : cc_err_set(err, CC_CONFLICT, "pod %s (%s) is gone, and the tag may be that of its successor",
                                op->entry->key, meta->uid);
}

int vk_pod_confirm(struct vk_op *op, int attempts, struct cc_err *err) {
    for (int attempt = 1;; attempt++) {
        int rc = confirm_once(op, err);

        if (rc == 0 || rc == CC_CONFLICT || attempt == attempts)
            return rc;
        rc = cc_sleep_ms(VK_WRITE_PAUSE_MS, err);
        if (rc != 0)
            return rc;
    }
}

int vk_tag_check_registry(struct vk_op *op, const char *tag, struct cc_err *err) {
    bool is_present;

    if (cc_registry_has_tag(vk_registry(op->provider), op->spec.vm_name, tag, &is_present, err) != 0)
        return cc_err_wrap(err, "reach the registry before vm %s is stopped", op->spec.vm_name);
    return 0;
}

/* The write of the manifest follows. If that were interrupted, it could still arrive after the tag's deletion. */
static int confirm_owner(void *ctx, struct cc_err *err) {
    struct vk_op *op = ctx;

    vk_interrupts_allow(op->entry, VK_INTERRUPT_NEVER);
    return vk_pod_confirm(op, VK_WRITE_ATTEMPTS, err);
}

int vk_tag_push(struct vk_op *op, struct cc_err *err) {
    struct cc_push_fence fence = {confirm_owner, op};

    if (!vk_registry(op->provider))
        return 0;
    int rc = vk_push_slot_wait(op->entry, err);

    if (rc == 0)
        rc = vk_snapshots_push_in_slot(op->provider->options.snapshots, op->spec.vm_name, CC_TAG_HIBERNATE,
                                       op->spec.image, &fence, err);
    vk_push_slot_release(op->entry);
    return rc;
}

int vk_tag_drop(struct vk_op *op, struct cc_err *err) {
    const struct cc_registry *registry = vk_registry(op->provider);

    if (!registry)
        return 0;
    int rc = confirm_owner(op, err);

    return rc != 0 ? rc : cc_registry_delete_tag(registry, op->spec.vm_name, CC_TAG_HIBERNATE, err);
}
