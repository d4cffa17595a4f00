#include "kube/ordered_patch.h"

#include <stdio.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "kube/patch.h"

static const char *metadata_text(const json_t *object, const char *key) {
    return cc_text_or(cc_json_text(cc_json_member(object, "metadata"), key), "");
}

static void set_version(struct cc_patch_order *order, const char *version) {
    snprintf(order->version, sizeof order->version, "%s", version);
}

void cc_patch_order_observe(struct cc_patch_order *order, const char *version) {
    if (!cc_text_is_empty(version) && (!*order->version || cc_resource_version_is_newer(version, order->version)))
        set_version(order, version);
}

static struct cc_kube_ref without_subresource(struct cc_kube_ref ref) {
    ref.subresource = NULL;
    return ref;
}

/* This alone may lower the version, as it has to after a restore of etcd. */
CC_YIELDS static int read_version(const struct cc_kube *kube, struct cc_patch_order *order,
                                  const struct cc_ordered_patch *patch, struct cc_err *err) {
    struct cc_kube_ref ref = without_subresource(patch->ref);
    json_t *live cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_kube_get(kube, &ref, &live, err);

    if (rc == 0)
        set_version(order, metadata_text(live, "resourceVersion"));
    return rc;
}

CC_YIELDS static int send_at(const struct cc_kube *kube, const struct cc_ordered_patch *patch, const char *version,
                             json_t **ret, struct cc_err *err) {
    json_t *body cc_cleanup(cc_json_decref_p) = json_copy((json_t *)patch->body);
    json_t *metadata = json_copy(json_object_get(body, "metadata"));

    cc_json_set_text_nonempty(metadata, "resourceVersion", version);
    cc_json_set_new(body, "metadata", metadata);
    return cc_kube_patch(kube, &patch->ref, patch->type, body, ret, err);
}

CC_YIELDS static int send_fence(const struct cc_kube *kube, const struct cc_ordered_patch *patch, const char *version,
                                json_t **ret, struct cc_err *err) {
    json_t *body cc_cleanup(cc_json_decref_p) = cc_patch_annotations(metadata_text(patch->body, "uid"));
    struct cc_ordered_patch fence = {without_subresource(patch->ref), CC_PATCH_MERGE, body, NULL};

    cc_patch_annotation(body, patch->fence_key, version);
    return send_at(kube, &fence, version, ret, err);
}

CC_YIELDS static int attempt(const struct cc_kube *kube, struct cc_patch_order *order,
                             const struct cc_ordered_patch *patch, const char *version, json_t **ret,
                             struct cc_err *err) {
    json_t *object cc_cleanup(cc_json_decref_p) = NULL;
    int rc = send_at(kube, patch, version, &object, err);

    if (rc == 0 && !order->is_fenced && patch->fence_key &&
        cc_text_equal(metadata_text(object, "resourceVersion"), version)) {
        json_decref(cc_take(object));
        rc = send_fence(kube, patch, version, &object, err);
    }
    if (rc != 0) {
        /* With such a status the server has refused the request. */
        order->is_fenced &= err->status >= 400 && err->status < 500;
        return rc;
    }
    order->is_fenced = true;
    cc_patch_order_observe(order, metadata_text(object, "resourceVersion"));
    if (ret)
        *ret = cc_take(object);
    return 0;
}

int cc_kube_patch_in_order(const struct cc_kube *kube, struct cc_patch_order *order,
                           const struct cc_ordered_patch *patch, json_t **ret, struct cc_err *err) {
    struct cc_err failure = {0};
    int rc = *order->version ? 0 : read_version(kube, order, patch, &failure);

    for (int conflicts = 1; rc == 0; conflicts++) {
        struct cc_patch_order sent = *order;

        rc = attempt(kube, order, patch, sent.version, ret, &failure);
        if (rc != CC_CONFLICT || failure.uid_mismatch)
            break;
        rc = read_version(kube, order, patch, &failure);
        /* The conflict has another cause. */
        if (rc == 0 && cc_text_equal(order->version, sent.version))
            rc = CC_CONFLICT;
        if (rc == 0 && conflicts == CC_ORDERED_PATCH_CONFLICTS)
            return cc_err_set(err, CC_UNAVAILABLE, "patch %s: another client has changed it %d times in a row",
                              patch->ref.name, conflicts);
    }
    if (rc != 0 && err)
        *err = failure;
    return rc;
}
