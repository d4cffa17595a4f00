#include "cocoonset/requests/copy.h"

#include "base/json.h"
#include "base/text.h"
#include "cocoonset/pass/set_writes.h"
#include "guest/copy_spec.h"

CC_YIELDS static int get(struct op_pass *pass, const struct cc_kube_resource *resource, const char *name, json_t **ret,
                         struct cc_err *err) {
    struct cc_kube_ref ref = op_pass_ref(pass, resource, name);

    return cc_kube_get(pass->controller->options.kube, &ref, ret, err);
}

int op_copy_complete(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot, struct cc_err *err) {
    json_t *set cc_cleanup(cc_json_decref_p) = NULL;
    json_t *stored cc_cleanup(cc_json_decref_p) = NULL;
    json_t *source cc_cleanup(cc_json_decref_p) = NULL;
    json_t *patch cc_cleanup(cc_json_decref_p) = NULL;
    int rc = get(pass, &cc_cocoonset_resource, op_pass_set_name(pass), &set, err);

    if (rc == 0)
        rc = get(pass, &cc_cocoonsnapshot_resource, snapshot->base.meta.name, &stored, err);
    if (rc != 0)
        return rc;
    if (cc_name_is_dns1123_subdomain(snapshot->status.set_name))
        rc = get(pass, &cc_cocoonset_resource, snapshot->status.set_name, &source, err);
    if (rc == 0 || rc == CC_NOT_FOUND)
        rc = op_copy_spec_patch(set, stored, source, &patch, err);
    if (rc != 0)
        return rc;
    /* If `set` is newer than the cache, the API server refuses this. */
    cc_json_set_text(cc_json_member(patch, "metadata"), "resourceVersion", pass->set->base.meta.resource_version);
    return op_pass_patch_set(pass, NULL, patch, err);
}
