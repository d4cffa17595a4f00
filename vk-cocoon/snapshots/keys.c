#include "snapshots/keys.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "obs/log.h"

/* The client's own message may quote a key. */
static int explain(const char *verb, const struct cc_kube_ref *ref, const struct cc_err *cause, struct cc_err *err) {
    return cc_err_set(
        err, cause->code == CC_CANCELED ? CC_CANCELED : CC_UNAVAILABLE,
        "snapshot key: %s %s %s/%s: %s (HTTP status %d); check that namespace and the node's access to it", verb,
        ref->resource->kind, ref->namespace, ref->name, cc_code_name(cause->code), cause->status);
}

CC_YIELDS static int read_key(const struct vk_keys *keys, const char *name, bool must_stay, struct cc_snapshot_key *ret,
                              struct cc_err *err) {
    const struct cc_kube_ref ref = {&cc_key_resource, keys->namespace, name, NULL};
    json_t *secret cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_err cause = {0};
    const char *problem = NULL;
    int rc = cc_kube_get(keys->kube, &ref, &secret, &cause);

    if (rc == CC_NOT_FOUND)
        problem = "is missing";
    else if (rc != 0)
        return explain("get", &ref, &cause, err);
    else if (must_stay && cc_json_path(secret, "metadata", "deletionTimestamp", NULL))
        problem = "is being deleted";
    else if (!cc_snapshot_key_decode(name, cc_json_text(cc_json_member(secret, "data"), "key"), ret))
        problem = "holds the wrong key";
    return problem ? cc_err_set(err, CC_PROTOCOL, "snapshot key: Secret %s/%s %s; restore it from a backup",
                                keys->namespace, name, problem)
                   : 0;
}

int vk_keys_get(void *keys, const char *name, struct cc_snapshot_key *ret, struct cc_err *err) {
    return read_key(keys, name, false, ret, err);
}

int vk_keys_get_durable(const struct vk_keys *keys, const char *name, struct cc_snapshot_key *ret, struct cc_err *err) {
    return read_key(keys, name, true, ret, err);
}

CC_YIELDS static int store_key(const struct vk_keys *keys, const char *namespace, const struct cc_snapshot_key *key,
                               struct cc_err *err) {
    const struct cc_kube_ref ref = {&cc_key_resource, keys->namespace, key->name, NULL};
    char *text cc_cleanup(cc_free_p) = cc_base64_encode(key->secret.bytes, sizeof key->secret.bytes);
    json_t *secret cc_cleanup(cc_json_decref_p) = json_pack(
        "{s:s, s:s, s:{s:s, s:{s:s}}, s:b, s:{s:s}}", "apiVersion", "v1", "kind", "Secret", "metadata", "name",
        key->name, "labels", CC_KEY_SNAPSHOT_KEY_OF, namespace, "immutable", true, "data", "key", text);
    struct cc_err cause = {0};

    if (cc_kube_create(keys->kube, &ref, secret, NULL, &cause) != 0)
        return explain("create", &ref, &cause, err);
    cc_log_info("snapshot key created, back it up", CC_KV("namespace", keys->namespace), CC_KV("secret", key->name));
    return 0;
}

/* The Secret comes first, so a crash or a lost race leaves only an unused key. Without the dry run, each retry of a
 * ConfigMap that is refused would leave one. */
CC_YIELDS static int create_current(const struct vk_keys *keys, const struct cc_kube_ref *ref, struct cc_err *err) {
    struct cc_snapshot_key key = cc_snapshot_key_make(ref->name, cc_cipher_key_random());
    json_t *current cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s, s:{s:s}, s:{s:s}}", "apiVersion", "v1", "kind", "ConfigMap", "metadata", "name",
                  ref->name, "data", "current", key.name);
    struct cc_err cause = {0};
    int rc = cc_kube_create_dry_run(keys->kube, ref, current, &cause);

    if (rc == 0) {
        rc = store_key(keys, ref->name, &key, err);
        if (rc != 0)
            return rc;
        rc = cc_kube_create(keys->kube, ref, current, NULL, &cause);
    }
    return rc == 0 || rc == CC_EXISTS ? 0 : explain("create", ref, &cause, err);
}

int vk_keys_current(const struct vk_keys *keys, const char *namespace, struct cc_snapshot_key *ret,
                    struct cc_err *err) {
    const struct cc_kube_ref ref = {&cc_current_key_resource, keys->namespace, namespace, NULL};
    json_t *current cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_err cause = {0};

    if (cc_text_is_empty(namespace))
        return cc_err_set(err, CC_PROTOCOL, "snapshot key: the snapshot belongs to no namespace");
    int rc = cc_kube_get(keys->kube, &ref, &current, &cause);

    if (rc == CC_NOT_FOUND) {
        rc = create_current(keys, &ref, err);
        if (rc != 0)
            return rc;
        rc = cc_kube_get(keys->kube, &ref, &current, &cause);
    }
    if (rc != 0)
        return explain("get", &ref, &cause, err);
    const char *name = cc_text_or(cc_json_text(cc_json_member(current, "data"), "current"), "");

    if (!cc_snapshot_key_belongs_to(name, namespace))
        return cc_err_set(err, CC_PROTOCOL,
                          "snapshot key: ConfigMap %s/%s names no key of its namespace; delete it to get a new key",
                          keys->namespace, namespace);
    return vk_keys_get_durable(keys, name, ret, err);
}
