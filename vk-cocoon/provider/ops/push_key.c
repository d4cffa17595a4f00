#include "provider/ops/push_key.h"

static const struct vk_keys *keys_of(const struct vk_op *op) {
    return vk_snapshots_keys(op->provider->options.snapshots);
}

bool vk_push_is_encrypted(const struct vk_op *op) {
    return keys_of(op)->mode == CC_ENCRYPTION_ENCRYPT;
}

int vk_push_check_mode(const struct vk_op *op, struct cc_err *err) {
    if (keys_of(op)->mode != CC_ENCRYPTION_OFF || !cc_strmap_has(&op->pod->node_selector, CC_KEY_SNAPSHOT_ENCRYPTION))
        return 0;
    return cc_err_set(err, CC_UNAVAILABLE,
                      "pod %s expects encrypted snapshots, but encryption is off on its node; set the chart value "
                      "encryption.mode to Encrypt, or to DecryptOnly to save it in plain text",
                      op->entry->key);
}

int vk_push_check_key(const struct vk_op *op, struct cc_err *err) {
    struct cc_snapshot_key key;

    return vk_push_is_encrypted(op) ? vk_keys_current(keys_of(op), op->entry->namespace, &key, err)
                                    : vk_push_check_mode(op, err);
}
