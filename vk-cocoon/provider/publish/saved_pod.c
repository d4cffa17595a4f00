#include "provider/publish/saved_pod.h"

#include "api/node.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/saved_pods.h"
#include "obs/log.h"
#include "provider/publish/patch.h"
#include "provider/state/pods.h"

#define ATTEMPTS 5 /* others write the Node too */

CC_YIELDS static int add(const struct cc_kube *kube, const char *node_name, const struct cc_object_meta *pod,
                         struct cc_err *err) {
    const struct cc_kube_ref ref = {.resource = &cc_node_resource, .name = node_name};
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *node cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_kube_get(kube, &ref, &node, err);
    const json_t *metadata = cc_json_member(node, "metadata");
    const char *list = cc_text_or(cc_json_text(cc_json_member(metadata, "annotations"), CC_KEY_SAVED_PODS), "");

    if (rc != 0 || cc_saved_pods_have(list, pod->uid))
        return rc;
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s*, s:{s:s}}}", "metadata", "resourceVersion", cc_json_text(metadata, "resourceVersion"),
                  "annotations", CC_KEY_SAVED_PODS, cc_saved_pods_add(list, pod->uid, pod->namespace, &arena));
    return cc_kube_patch(kube, &ref, CC_PATCH_MERGE, patch, NULL, err);
}

bool vk_saved_pod_needs_listing(const struct vk_entry *entry) {
    return !vk_registry(entry->provider) && !cc_text_is_empty(cc_owner_set(&entry->pod->base.meta)) &&
           (entry->is_evicted || vk_pod_is_evicted(vk_entry_newest(entry, entry->pod)));
}

/* The pods of a drain take turns, or most of their writes would conflict. */
CC_YIELDS static int add_in_turn(struct vk_provider *provider, const struct cc_object_meta *pod, struct cc_err *err) {
    CC_DEADLINE_MS(VK_WRITE_MS);
    int rc = cc_mutex_lock(&provider->saved_pods_lock, err);

    if (rc != 0)
        return rc;
    rc = CC_CONFLICT;
    for (int i = 0; i < ATTEMPTS && rc == CC_CONFLICT; i++)
        rc = add(provider->options.kube, provider->options.node_name, pod, err);
    cc_mutex_unlock(&provider->saved_pods_lock);
    return rc;
}

bool vk_saved_pod_publish(struct vk_entry *entry) {
    struct cc_err err = {0};

    if (entry->is_listed_as_saved || !vk_saved_pod_needs_listing(entry))
        return true;
    const struct cc_pod *pod = cc_pod_ref(entry->pod);
    int rc = add_in_turn(entry->provider, &pod->base.meta, &err);

    if (rc != 0)
        cc_log_warn("saved guest not listed on the Node", CC_KV("uid", pod->base.meta.uid), CC_KV("error", err.msg));
    cc_pod_unref(pod);
    entry->is_listed_as_saved = rc == 0;
    return rc == 0 || rc == CC_NOT_FOUND;
}
