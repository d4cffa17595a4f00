#include "kube/cached_patch.h"

#include "base/json.h"

int cc_kube_patch_cached(const struct cc_kube *kube, struct cc_cache *cache, const struct cc_kube_ref *ref,
                         const json_t *patch, struct cc_object **ret, struct cc_err *err) {
    json_t *response cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *patched = NULL;
    int rc = cc_kube_patch(kube, ref, CC_PATCH_MERGE, patch, &response, err);

    if (rc == 0)
        rc = ref->resource->decode(response, &patched, err);
    if (rc != 0)
        return rc;
    cc_cache_observe(cache, patched);
    if (ret)
        *ret = patched;
    else
        cc_object_unref(patched);
    return 0;
}
