#include "retention/record.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "store/copies.h"

const struct cc_kube_resource op_retention_record_resource = {
    .api_version = "v1", .kind = "ConfigMap", .plural = "configmaps", .namespaced = true};

static bool is_saved_by(const struct op_stored *latest, const struct cc_object_meta *set, const char *cluster_id) {
    return cc_text_equal(op_stored_annotation(latest, CC_ANNOTATION_OWNER_CLUSTER), cluster_id) &&
           cc_text_equal(op_stored_annotation(latest, CC_ANNOTATION_OWNER_NAMESPACE), set->namespace) &&
           cc_text_equal(op_stored_annotation(latest, CC_ANNOTATION_OWNER_SET), set->name);
}

int op_retention_record(const struct op_retention_policy *policy, const struct cc_kube *kube,
                        const struct cc_registry *registry, const struct cc_cocoonset *set, const char *vm_name,
                        struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct op_stored latest cc_cleanup(op_stored_done) = {0};
    char now[CC_RFC3339_BYTES];

    if (policy->seconds == 0 || cc_text_is_empty(policy->cluster_id))
        return 0;
    int rc = op_stored_read(registry, vm_name, CC_TAG_LATEST, &latest, err);
    if (rc != 0 || !is_saved_by(&latest, &set->base.meta, policy->cluster_id))
        return cc_snapshot_is_unusable(rc, err) ? 0 : rc;

    const char *name = cc_arena_printf(&arena, "latest-%.32s", latest.digest + strlen("sha256:"));
    json_t *data = json_pack("{s:s,s:s,s:s,s:s}", "set", cc_object_key(&set->base.meta, &arena), "vmName", vm_name,
                             "digest", latest.digest, "deleted", cc_rfc3339_micros(cc_now_wall(), now));
    json_t *object cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s,s:s,s:{s:s,s:{s:s}},s:o}", "apiVersion", "v1", "kind", "ConfigMap", "metadata", "name", name,
                  "labels", OP_KEY_RETAINED, set->base.meta.namespace, "data", data);
    rc = cc_kube_create(kube, &(struct cc_kube_ref){&op_retention_record_resource, policy->namespace, name, NULL},
                        object, NULL, err);
    if (rc == CC_DENIED || rc == CC_NOT_FOUND) {
        cc_log_warn("the :latest of a deleted set will not expire", CC_KV("vm", vm_name), CC_KV("error", err->msg));
        return 0;
    }
    return rc == CC_EXISTS ? 0 : rc;
}

bool op_retention_record_read(const json_t *json, struct op_retention_record *ret) {
    const json_t *metadata = cc_json_member(json, "metadata"), *data = cc_json_member(json, "data");

    *ret = (struct op_retention_record){.name = cc_json_text(metadata, "name"),
                                        .uid = cc_json_text(metadata, "uid"),
                                        .set = cc_json_text(data, "set"),
                                        .vm_name = cc_json_text(data, "vmName"),
                                        .digest = cc_json_text(data, "digest")};
    return ret->name && ret->set && ret->vm_name && cc_repository_is_valid(ret->vm_name) && ret->digest &&
           cc_digest_is_valid(ret->digest) &&
           cc_rfc3339_parse(cc_text_or(cc_json_text(data, "deleted"), ""), &ret->deleted);
}
