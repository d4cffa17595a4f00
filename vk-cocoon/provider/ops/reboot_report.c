#include "provider/ops/reboot_report.h"

#include "base/json.h"
#include "kube/patch.h"
#include "provider/publish/patch.h"

struct report {
    const json_t *patch;
    bool *ret_is_terminating;
};

CC_YIELDS static int write_patch(struct vk_entry *entry, const void *argument, struct cc_err *err) {
    const struct report *report = argument;
    json_t *pod cc_cleanup(cc_json_decref_p) = NULL;
    int rc = vk_patch_pod(entry, NULL, report->patch, report->ret_is_terminating ? &pod : NULL, err);

    if (rc == 0 && report->ret_is_terminating)
        *report->ret_is_terminating = cc_json_path(pod, "metadata", "deletionTimestamp", NULL) != NULL;
    return rc;
}

int vk_reboot_report(struct vk_op *op, const struct cc_pair *annotations, size_t count, bool *ret_is_terminating,
                     struct cc_err *err) {
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(op->pod->base.meta.uid);
    const char *key = annotations[0].key;

    for (size_t i = 0; i < count; i++)
        cc_patch_annotation(patch, annotations[i].key, annotations[i].value);
    int rc = vk_publish(op->entry, key, VK_WRITE_ATTEMPTS, write_patch, &(struct report){patch, ret_is_terminating});

    return rc == 0
               ? 0
               : cc_err_set(err, rc == CC_CANCELED ? CC_CANCELED : CC_UNAVAILABLE,
                            "write %s to pod %s: the API server did not accept it; it is retried", key, op->entry->key);
}
