#include "provider/publish/patch.h"

#include "base/json.h"
#include "meta/write_fence.h"
#include "obs/log.h"

/* A 409 that does not name the uid may be a patch that lost its races. */
bool vk_is_pod_gone(const struct cc_err *err) {
    return cc_kube_is_superseded(err) && (err->code != CC_CONFLICT || err->uid_mismatch);
}

int vk_patch_pod(struct vk_entry *entry, const char *subresource, const json_t *body, json_t **ret_pod,
                 struct cc_err *err) {
    struct cc_kube_ref ref = {
        .resource = &cc_pod_resource, .namespace = entry->namespace, .name = entry->name, .subresource = subresource};
    struct cc_ordered_patch patch = {ref, subresource ? CC_PATCH_STRATEGIC : CC_PATCH_MERGE, body, CC_KEY_WRITE_FENCE};
    CC_DEADLINE_MS(VK_API_CALL_MS);

    return cc_kube_patch_in_order(entry->provider->options.kube, &entry->published.order, &patch, ret_pod, err);
}

int vk_publish(struct vk_entry *entry, const char *what, int attempts, vk_write_fn write, const void *arg) {
    for (int attempt = 1;; attempt++) {
        struct cc_err err = {0};
        int rc = cc_mutex_lock(&entry->published.lock, &err);

        if (rc != 0)
            return rc;
        rc = write(entry, arg, &err);
        cc_mutex_unlock(&entry->published.lock);
        entry->published.may_be_overwritten |= rc != 0;
        if (rc == 0 || rc == CC_CANCELED || vk_is_pod_gone(&err))
            return rc;
        if (attempt == attempts && what)
            cc_log_warn("pod could not be written, trying again later", CC_KV("pod", entry->key), CC_KV("what", what),
                        CC_KV("error", err.msg));
        if (attempt == attempts || cc_sleep_ms(VK_WRITE_PAUSE_MS, NULL) != 0)
            return rc;
    }
}
