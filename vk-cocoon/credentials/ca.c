#include "credentials/ca.h"

#include "aio/loop.h"
#include "base/alloc.h"
#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"
#include "credentials/ca_pem.h"
#include "meta/credentials.h"
#include "obs/log.h"

#define FILL_ATTEMPTS_MAX 3

static const struct cc_kube_resource secrets = {
    .api_version = "v1", .kind = "Secret", .plural = "secrets", .namespaced = true};

struct stored {
    struct vk_ca_pem pem;
    const char *resource_version;
};

/* The client's own message may quote the key. */
static int explain(const char *verb, const struct cc_err *cause, struct cc_err *err) {
    if (cause->code == CC_NOT_FOUND)
        return cc_err_set(err, CC_NOT_FOUND,
                          "it does not exist; restore it from a backup, or run `helm upgrade` to create it");
    if (cause->code == CC_DENIED)
        return cc_err_set(err, CC_DENIED,
                          "the node may not %s it; set the chart's node.environmentNamespaces, which grants that",
                          verb);
    return cc_err_set(err, cause->code, "%s: %s (HTTP status %d)%s", verb, cc_code_name(cause->code), cause->status,
                      cause->code == CC_INVALID ? "; check that it is not immutable" : "");
}

static bool read_key(const json_t *secret, const char *key, struct cc_arena *arena, const char **ret) {
    uint8_t *bytes cc_cleanup(cc_free_p) = NULL;
    size_t count = 0;

    if (!cc_base64_decode(cc_text_or(cc_json_text(cc_json_member(secret, "data"), key), ""), &bytes, &count) ||
        memchr(bytes, 0, count))
        return false;
    *ret = cc_arena_strdup(arena, (const char *)bytes);
    return true;
}

CC_YIELDS static int read_secret(const struct cc_kube *kube, const struct cc_kube_ref *ref, struct cc_arena *arena,
                                 struct stored *ret, struct cc_err *err) {
    json_t *secret cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_err cause = {0};

    *ret = (struct stored){{"", "", ""}, ""};
    if (cc_kube_get(kube, ref, &secret, &cause) != 0)
        return explain("get", &cause, err);
    /* A Secret of another type could be delivered to a guest as variables. */
    if (!cc_text_equal(cc_json_text(secret, "type"), CC_SECRET_TYPE_EGRESS_CA))
        return cc_err_set(err, CC_INVALID, "it has the wrong type; recreate it as " CC_SECRET_TYPE_EGRESS_CA);
    if (!read_key(secret, "tls.crt", arena, &ret->pem.certificate) ||
        !read_key(secret, "tls.key", arena, &ret->pem.key) || !read_key(secret, "ca.crt", arena, &ret->pem.other_roots))
        return cc_err_set(err, CC_INVALID, "it has binary data; store tls.crt, tls.key and ca.crt as PEM");
    ret->resource_version = cc_json_text_dup(cc_json_member(secret, "metadata"), "resourceVersion", arena);
    return *ret->resource_version ? 0 : cc_err_set(err, CC_PROTOCOL, "the response has no resourceVersion");
}

/* The resourceVersion lets at most one patch succeed, however late it arrives. 0: the next read shows which. */
CC_YIELDS static int fill_secret(const struct cc_kube *kube, const struct cc_kube_ref *ref,
                                 const char *resource_version, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_err cause = {0};
    struct vk_ca_pem pem;
    int rc = vk_ca_generate(cc_now_wall(), &arena, &pem, err);

    if (rc != 0)
        return rc;
    char *certificate cc_cleanup(cc_free_p) = cc_base64_encode(pem.certificate, strlen(pem.certificate));
    char *key cc_cleanup(cc_free_p) = cc_base64_encode(pem.key, strlen(pem.key));
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s}, s:{s:s, s:s}}", "metadata", "resourceVersion", resource_version, "data", "tls.crt",
                  certificate, "tls.key", key);

    rc = cc_kube_patch(kube, ref, CC_PATCH_MERGE, patch, NULL, &cause);
    if (rc == 0)
        cc_log_info("egress CA created, back it up", CC_KV("namespace", ref->namespace), CC_KV("secret", ref->name));
    return rc == 0 || rc == CC_CONFLICT || rc == CC_OUTCOME_UNKNOWN ? 0 : explain("patch", &cause, err);
}

CC_YIELDS static int load(const struct cc_kube *kube, const struct cc_kube_ref *ref, struct vk_ca **ret,
                          struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_err cause = {0};
    struct stored stored;
    int rc = read_secret(kube, ref, &arena, &stored, err);

    for (int attempt = 0; rc == 0 && !*stored.pem.certificate && !*stored.pem.key; attempt++) {
        if (attempt == FILL_ATTEMPTS_MAX)
            return cc_err_set(err, CC_UNAVAILABLE, "it is still empty after %d patches", attempt);
        rc = fill_secret(kube, ref, stored.resource_version, err);
        if (rc == 0)
            rc = read_secret(kube, ref, &arena, &stored, err);
    }
    if (rc == 0 && vk_ca_parse(&stored.pem, cc_now_wall(), ret, &cause) != 0)
        return cc_err_set(err, CC_INVALID, "%s; correct it, or remove the Secret's data to get a new CA", cause.msg);
    return rc;
}

int vk_ca_load(const struct cc_kube *kube, const char *namespace, const char *name, struct vk_ca **ret,
               struct cc_err *err) {
    *ret = NULL;
    int rc = load(kube, &(struct cc_kube_ref){&secrets, namespace, name, NULL}, ret, err);

    if (rc != 0)
        cc_err_wrap(err, "egress CA: Secret %s/%s", namespace, name);
    return rc;
}
