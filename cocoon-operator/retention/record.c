#include "retention/record.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "obs/log.h"
#include "oci/kept_tags.h"
#include "oci/reference.h"
#include "pods/failures.h"

const struct cc_kube_resource op_retention_record_resource = {
    .api_version = "v1", .kind = "ConfigMap", .plural = "configmaps", .namespaced = true};

static bool is_saved_by(const struct op_stored *stored, const char *set, const char *cluster_id,
                        struct cc_arena *arena) {
    return cc_text_equal(op_stored_annotation(stored, CC_ANNOTATION_OWNER_CLUSTER), cluster_id) &&
           cc_text_equal(set,
                         cc_arena_printf(arena, "%s/%s", op_stored_annotation(stored, CC_ANNOTATION_OWNER_NAMESPACE),
                                         op_stored_annotation(stored, CC_ANNOTATION_OWNER_SET)));
}

static bool is_on(const struct op_retention_policy *policy, int32_t ttl_s) {
    return (ttl_s != 0 || policy->seconds != 0) && !cc_text_is_empty(policy->namespace) &&
           !cc_text_is_empty(policy->cluster_id);
}

bool op_is_refusal(int rc, const struct cc_err *err) {
    return rc == CC_INVALID || rc == CC_NOT_FOUND || (rc != 0 && err->status == 403);
}

const char *op_readers_of(const struct op_stored *stored, struct cc_arena *arena) {
    return cc_arena_printf(arena, "%s,%s", cc_text_or(op_stored_annotation(stored, CC_ANNOTATION_OWNER_NAMESPACE), "*"),
                           op_stored_annotation(stored, CC_ANNOTATION_SHARED_WITH));
}

int op_retention_record(const struct op_retention_policy *policy, const struct cc_kube *kube,
                        const struct cc_registry *registry, const char *set, const char *vm_name, const char *tag,
                        int32_t ttl_s, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    char time[CC_RFC3339_BYTES];

    if (!is_on(policy, ttl_s))
        return 0;
    int rc = op_stored_read(registry, vm_name, tag, &stored, err);
    if (rc != 0 || !is_saved_by(&stored, set, policy->cluster_id, &arena))
        return cc_snapshot_is_unusable(rc, err) ? 0 : rc;

    const char *name = cc_arena_printf(&arena, "%s-%.32s", tag, stored.digest + strlen("sha256:"));
    json_t *data = json_pack("{s:s,s:s,s:s,s:s,s:s,s:s}", "set", set, "vmName", vm_name, "tag", tag, "digest",
                             stored.digest, "readers", op_readers_of(&stored, &arena), ttl_s ? "expires" : "deleted",
                             cc_rfc3339_micros((struct cc_wall){cc_now_wall().ns + (ttl_s * CC_NS_PER_S)}, time));
    json_t *object cc_cleanup(cc_json_decref_p) = json_pack(
        "{s:s,s:s,s:{s:s,s:{s:s}},s:o}", "apiVersion", "v1", "kind", "ConfigMap", "metadata", "name", name, "labels",
        OP_KEY_RETAINED, op_stored_annotation(&stored, CC_ANNOTATION_OWNER_NAMESPACE), "data", data);
    rc = cc_kube_create(kube, &(struct cc_kube_ref){&op_retention_record_resource, policy->namespace, name, NULL},
                        object, NULL, err);
    if (op_is_refusal(rc, err)) {
        cc_log_warn("a tag will not expire", CC_KV("vm", vm_name), CC_KV("tag", tag), CC_KV("error", err->msg));
        cc_err_wrap(err, "tag %s:%s will not expire", vm_name, tag);
        op_failure_warn(policy->events, &op_retention_record_resource,
                        &(struct cc_object_meta){.namespace = policy->namespace, .name = name, .uid = ""}, err);
        return 0;
    }
    return rc == CC_EXISTS ? 0 : rc;
}

int op_retention_record_kept(const struct op_retention_policy *policy, const struct cc_kube *kube,
                             const struct cc_registry *registry, const char *set, const char *vm_name,
                             struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};
    int rc = is_on(policy, 0) ? registry->ops->list_tags(registry->ctx, vm_name, &arena, &tags, err) : 0;

    if (rc != 0 && rc != CC_CANCELED && !cc_code_is_transient(rc))
        return 0;
    for (size_t i = 0; rc == 0 && i < tags.count; i++)
        if (cc_is_kept_tag(tags.items[i]))
            rc = op_retention_record(policy, kube, registry, set, vm_name, tags.items[i], 0, err);
    return rc;
}

bool op_retention_record_read(const json_t *json, struct op_retention_record *ret) {
    const json_t *metadata = cc_json_member(json, "metadata"), *data = cc_json_member(json, "data");

    *ret = (struct op_retention_record){.name = cc_json_text(metadata, "name"),
                                        .uid = cc_json_text(metadata, "uid"),
                                        .set = cc_json_text(data, "set"),
                                        .vm_name = cc_json_text(data, "vmName"),
                                        .tag = cc_text_or(cc_json_text(data, "tag"), CC_TAG_LATEST),
                                        .digest = cc_json_text(data, "digest")};
    return ret->name && ret->set && ret->vm_name && cc_repository_is_valid(ret->vm_name) && ret->digest &&
           cc_digest_is_valid(ret->digest) && (cc_text_equal(ret->tag, CC_TAG_LATEST) || cc_is_kept_tag(ret->tag)) &&
           (cc_rfc3339_parse(cc_text_or(cc_json_text(data, "expires"), ""), &ret->expires) ||
            cc_rfc3339_parse(cc_text_or(cc_json_text(data, "deleted"), ""), &ret->deleted));
}
