#include "cocoonset/requests/orphan_marker.h"

#include "base/json.h"
#include "base/text.h"
#include "cocoonset/pass/set_writes.h"
#include "meta/pod_factory.h"
#include "pods/failures.h"

/* On the set: the marker's name. The name holds the set's UID, so a copy of the set does not take it for its own. */
#define KEY_MARKER "cocoonset.cocoonstack.io/orphan-marker"

static const struct cc_kube_resource REVISIONS = {
    .api_version = "apps/v1", .kind = "ControllerRevision", .plural = "controllerrevisions", .namespaced = true};

static struct cc_kube_ref marker_ref(struct op_pass *pass) {
    return (struct cc_kube_ref){.resource = &REVISIONS,
                                .namespace = op_pass_namespace(pass),
                                .name = cc_arena_printf(&pass->arena, "cocoonset-%s", pass->set->base.meta.uid)};
}

int op_orphan_marker_ensure(struct op_pass *pass, struct cc_err *err) {
    struct cc_kube_ref ref = marker_ref(pass);
    struct cc_err failure = {0};
    if (!pass->controller->options.cluster_id || cc_text_equal(op_pass_set_annotation(pass, KEY_MARKER), ref.name))
        return 0;
    json_t *marker cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s, s:{s:s, s:{s:s}, s:o}, s:{}, s:i}", "apiVersion", REVISIONS.api_version, "kind",
                  REVISIONS.kind, "metadata", "name", ref.name, "labels", KEY_MARKER, "true", "ownerReferences",
                  cc_build_owner_references(pass->set), "data", "revision", 0);
    int rc = cc_kube_create(pass->controller->options.kube, &ref, marker, NULL, &failure);
    if (rc == 0 || rc == CC_EXISTS)
        return op_pass_annotate_set(pass, KEY_MARKER, ref.name, err);
    if (rc == CC_DENIED) {
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_RECONCILE_FAILED,
                      "the set has no orphan marker, so keep the operator running during a deletion with "
                      "--cascade=orphan: %s",
                      failure.msg);
        return 0;
    }
    if (err)
        *err = failure;
    return cc_err_wrap(err, "create the orphan marker");
}

int op_orphan_marker_is_orphaned(struct op_pass *pass, bool *ret, struct cc_err *err) {
    struct cc_kube_ref ref = marker_ref(pass);
    json_t *marker cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_err failure = {0};
    *ret = false;
    if (!cc_text_equal(op_pass_set_annotation(pass, KEY_MARKER), ref.name))
        return 0;
    int rc = cc_kube_get(pass->controller->options.kube, &ref, &marker, &failure);
    *ret = rc == 0 && json_array_size(cc_json_path(marker, "metadata", "ownerReferences", NULL)) == 0;
    if (rc == 0 || rc == CC_NOT_FOUND)
        return 0;
    if (err)
        *err = failure;
    return cc_err_wrap(err, "read the orphan marker");
}
