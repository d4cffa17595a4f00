#include "provider/ops/live_pod.h"

#include "base/json.h"
#include "base/text.h"
#include "provider/publish/patch.h"
#include "provider/state/binding.h"

static int read_by_name(struct vk_op *op, struct cc_object **ret, struct cc_err *err) {
    const struct cc_object_meta *meta = &op->pod->base.meta;
    struct cc_kube_ref ref = {.resource = &cc_pod_resource, .namespace = meta->namespace, .name = meta->name};
    json_t *response cc_cleanup(cc_json_decref_p) = NULL;
    CC_DEADLINE_MS(VK_API_CALL_MS);
    int rc = cc_kube_get(op->provider->options.kube, &ref, &response, err);

    return rc != 0 ? rc : cc_pod_decode(response, ret, err);
}

int vk_pod_read_presence(struct vk_op *op, enum vk_pod_presence *ret, struct cc_err *err) {
    struct cc_object *live = NULL;
    int rc = read_by_name(op, &live, err);

    *ret = VK_POD_IS_GONE;
    if (rc != 0)
        return rc == CC_NOT_FOUND ? 0 : cc_err_wrap(err, "look for a successor of pod %s", op->entry->key);
    const struct cc_pod *pod = cc_pod_of(live);

    if (cc_text_equal(live->meta.uid, op->pod->base.meta.uid))
        *ret = VK_POD_EXISTS;
    else if (cc_object_is_deleting(&live->meta) && vk_pod_has_id(pod) &&
             cc_should_snapshot(cc_pod_annotation(pod, CC_KEY_SNAPSHOT_POLICY), cc_role_of_pod(pod, op->spec.vm_name)))
        *ret = VK_POD_SUCCESSOR_IS_BEING_SAVED;
    cc_object_unref(live);
    return 0;
}

int vk_pod_successor_keeps_snapshot(struct vk_op *op, bool *ret, struct cc_err *err) {
    struct cc_object *live = NULL;
    int rc = read_by_name(op, &live, err);

    if (rc != 0 && rc != CC_NOT_FOUND)
        return cc_err_wrap(err, "look for a successor of pod %s", op->entry->key);
    *ret = rc == 0 && cc_text_equal(cc_pod_of(live)->node_name, op->pod->node_name) &&
           cc_flag_is_set(&live->meta.annotations, CC_KEY_KEEP_SNAPSHOT);
    cc_object_unref(live);
    return 0;
}

int vk_pod_read(struct vk_op *op, const struct cc_pod **ret, struct cc_err *err) {
    const struct cc_object_meta *meta = &op->pod->base.meta;
    struct cc_object *live = NULL;
    int rc = read_by_name(op, &live, err);

    if (rc != 0 && rc != CC_NOT_FOUND)
        return cc_err_wrap(err, "confirm that pod %s is still there", op->entry->key);
    bool is_same = rc == 0 && cc_text_equal(live->meta.uid, meta->uid);

    if (is_same)
        vk_entry_observe_unless_older(op->entry, cc_pod_of(live));
    if (is_same && ret)
        *ret = vk_binding_apply(cc_pod_of(live), op->pod);
    cc_object_unref(live);
    return is_same ? 0
                   : cc_err_set(err, CC_CONFLICT, "pod %s (%s) is gone, and the tag may be that of its successor",
                                op->entry->key, meta->uid);
}

int vk_pod_confirm(struct vk_op *op, int attempts, struct cc_err *err) {
    for (int attempt = 1;; attempt++) {
        int rc = vk_pod_read(op, NULL, err);

        if (rc == 0 || rc == CC_CONFLICT || attempt == attempts)
            return rc;
        rc = cc_sleep_ms(VK_WRITE_PAUSE_MS, err);
        if (rc != 0)
            return rc;
    }
}
