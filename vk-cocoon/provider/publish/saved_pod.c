#include "provider/publish/saved_pod.h"

#include "api/node.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/saved_pods.h"
#include "obs/log.h"

#define ATTEMPTS 5 /* the other pods of a drain write the same annotation */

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

bool vk_saved_pod_publish(const struct cc_kube *kube, const char *node_name, const struct cc_object_meta *pod) {
    struct cc_err err = {0};
    int rc = CC_CONFLICT;

    for (int i = 0; i < ATTEMPTS && rc == CC_CONFLICT; i++)
        rc = add(kube, node_name, pod, &err);
    if (rc != 0)
        cc_log_warn("saved guest not listed on the Node", CC_KV("uid", pod->uid), CC_KV("error", err.msg));
    return rc == 0;
}
