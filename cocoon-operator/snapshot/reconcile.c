#include "snapshot/reconcile.h"

#include <stdarg.h>

#include "api/conditions.h"
#include "api/ready_condition.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "kube/cached_patch.h"
#include "kube/patch.h"
#include "meta/deferred_check.h"
#include "meta/disk_pressure.h"
#include "meta/keys.h"
#include "meta/local_capture.h"
#include "meta/vm_spec.h"
#include "pods/live.h"
#include "store/vm_names.h"

#define MESSAGE_BYTES_MAX 1024

void op_snapshot_begin(struct op_snapshot_reconcile *reconcile, const struct op_snapshot_options *options,
                       const struct cc_cocoonsnapshot *take_snapshot) {
    const struct cc_cocoonsnapshot_status *stored = &take_snapshot->status;
    *reconcile = (struct op_snapshot_reconcile){.options = options,
                                                .first = take_snapshot,
                                                .snapshot = cc_cocoonsnapshot_of(cc_object_ref(&take_snapshot->base)),
                                                .status = *stored,
                                                .began = cc_now_mono()};
    reconcile->status.members = CC_ARENA_ARRAY(&reconcile->arena, struct cc_snapshot_member, stored->member_count + 1);
    for (size_t i = 0; i < stored->member_count; i++)
        reconcile->status.members[i] = stored->members[i];
}

void op_snapshot_end(struct op_snapshot_reconcile *reconcile) {
    json_decref(reconcile->set_spec);
    json_decref(reconcile->fork_template);
    cc_object_unref(&reconcile->snapshot->base);
    cc_object_unref(&reconcile->first->base);
    cc_arena_done(&reconcile->arena);
}

const char *op_snapshot_namespace(const struct op_snapshot_reconcile *reconcile) {
    return reconcile->first->base.meta.namespace;
}

int op_snapshot_check_member(const struct op_snapshot_reconcile *reconcile, const struct cc_snapshot_member *member,
                             const struct cc_pod *pod, struct cc_err *err) {
    struct op_tenant tenant = {reconcile->options->sets, reconcile->options->pods, op_snapshot_namespace(reconcile)};
    return op_is_vm_of_pod(&tenant, member->pod_name, pod, member->vm_name)
               ? 0
               : op_refuse_vm_name(tenant.namespace, member->vm_name, err);
}

/* Nothing is lost with a fork, so its client is not kept waiting for free space. Forks can start from a local capture
 * whose upload lacks that space. */
static void put_failed(struct op_snapshot_reconcile *reconcile, struct cc_condition ready) {
    struct cc_cocoonsnapshot_status *status = &reconcile->status;
    struct cc_condition failed = {
        .type = CC_CONDITION_FAILED, .status = "True", .reason = ready.reason, .message = ready.message};

    if (cc_text_equal(status->phase, CC_SNAPSHOT_FAILED) ||
        (cc_text_equal(ready.reason, CC_REASON_DISK_FULL) && !cc_snapshot_has_local_capture(status)))
        cc_condition_merge(&status->conditions, &status->condition_count, &reconcile->arena, &failed, cc_now_wall());
    else
        cc_condition_remove(&status->conditions, &status->condition_count, &reconcile->arena, CC_CONDITION_FAILED);
}

void op_snapshot_conclude(struct op_snapshot_reconcile *reconcile, const char *phase, const char *reason,
                          const char *format, ...) {
    struct cc_cocoonsnapshot_status *status = &reconcile->status;
    va_list arguments;
    va_start(arguments, format);
    char *whole cc_cleanup(cc_free_p) = cc_xvasprintf(format, arguments);
    va_end(arguments);
    char *message cc_cleanup(cc_free_p) = cc_utf8_publishable(whole, MESSAGE_BYTES_MAX);
    struct cc_condition ready = {.type = "Ready",
                                 .status = cc_text_equal(phase, CC_SNAPSHOT_READY) ? "True" : "False",
                                 .reason = reason,
                                 .message = cc_arena_strdup(&reconcile->arena, message)};
    status->phase = phase;
    if (!cc_text_equal(phase, CC_SNAPSHOT_PENDING))
        status->finished = cc_now_wall();
    cc_condition_merge(&status->conditions, &status->condition_count, &reconcile->arena, &ready, cc_now_wall());
    put_failed(reconcile, ready);
}

CC_YIELDS static int send(struct op_snapshot_reconcile *reconcile, const char *subresource, const json_t *patch,
                          struct cc_err *err) {
    const struct cc_object_meta *meta = &reconcile->first->base.meta;
    struct cc_kube_ref ref = {&cc_cocoonsnapshot_resource, meta->namespace, meta->name, subresource};
    struct cc_object *newer = NULL;
    int rc = cc_kube_patch_cached(reconcile->options->kube, reconcile->options->snapshots, &ref, patch, &newer, err);
    if (rc != 0)
        return rc;
    cc_object_unref(&reconcile->snapshot->base);
    reconcile->snapshot = cc_cocoonsnapshot_of(newer);
    return 0;
}

int op_snapshot_write(struct op_snapshot_reconcile *reconcile, struct cc_err *err) {
    json_t *stored cc_cleanup(cc_json_decref_p) = cc_cocoonsnapshot_status_encode(&reconcile->snapshot->status);
    json_t *wanted cc_cleanup(cc_json_decref_p) = cc_cocoonsnapshot_status_encode(&reconcile->status);
    json_t *changes = cc_patch_difference(stored, wanted);
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s}, s:o}", "metadata", "resourceVersion", reconcile->snapshot->base.meta.resource_version,
                  "status", changes);
    if (reconcile->set_spec && reconcile->had_claim_variables)
        cc_json_set_bool(changes, "hadClaimVariables", true);
    if (reconcile->set_spec && reconcile->fork_template)
        cc_json_set_new(changes, "forkTemplate", cc_take(reconcile->fork_template));
    if (reconcile->set_spec)
        cc_json_set_new(changes, "setSpec", cc_take(reconcile->set_spec));
    int rc = json_object_size(changes) > 0 ? send(reconcile, "status", patch, err) : 0;
    return rc == 0 ? 0 : cc_err_wrap(err, "write status");
}

int op_snapshot_confirm(struct op_snapshot_reconcile *reconcile, struct cc_err *err) {
    const struct cc_object_meta *meta = &reconcile->first->base.meta;
    struct cc_kube_ref ref = {&cc_cocoonsnapshot_resource, meta->namespace, meta->name, NULL};
    const struct cc_object *live = NULL;
    if (reconcile->snapshot != reconcile->first)
        return 0;
    int rc = op_read_live(reconcile->options->kube, &ref, &live, err);
    if (rc == 0 && (!live || !cc_text_equal(live->meta.resource_version, meta->resource_version)))
        rc = cc_err_set(err, CC_CONFLICT, "the snapshot was changed meanwhile");
    cc_object_unref(live);
    return rc;
}

int op_snapshot_patch(struct op_snapshot_reconcile *reconcile, json_t *take_patch, struct cc_err *err) {
    json_t *patch cc_cleanup(cc_json_decref_p) = take_patch;
    return patch ? send(reconcile, NULL, patch, err) : 0;
}

bool op_snapshot_is_older_than(const struct op_snapshot_reconcile *reconcile, int64_t seconds) {
    return cc_now_wall().ns - reconcile->first->base.meta.creation.ns > seconds * CC_NS_PER_S;
}

bool op_snapshot_is_for_fork(const struct op_snapshot_reconcile *reconcile) {
    return reconcile->first->planned_count == 0 &&
           cc_flag_is_set(&reconcile->first->base.meta.annotations, CC_KEY_FOR_FORK);
}

static const char *local_request_key(struct op_snapshot_reconcile *reconcile) {
    return cc_arena_printf(&reconcile->arena, CC_KEY_LOCAL_CAPTURE_PREFIX "%s", reconcile->status.tag);
}

int op_snapshot_request_local(struct op_snapshot_reconcile *reconcile, const struct cc_snapshot_member *member,
                              const struct cc_pod *pod, struct cc_err *err) {
    struct cc_kube_ref ref = {&cc_pod_resource, op_snapshot_namespace(reconcile), member->pod_name, NULL};
    const char *value = cc_arena_printf(&reconcile->arena, "%s %s", member->vm_id, reconcile->first->base.meta.name);
    if (cc_text_equal(cc_pod_annotation(pod, local_request_key(reconcile)), value))
        return 0;
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(member->pod_uid);
    cc_patch_annotation(patch, local_request_key(reconcile), value);
    cc_json_set_text(json_object_get(patch, "metadata"), "resourceVersion", pod->base.meta.resource_version);
    int rc = op_snapshot_confirm(reconcile, err);
    if (rc == 0)
        rc = cc_kube_patch_cached(reconcile->options->kube, reconcile->options->pods, &ref, patch, NULL, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "request the capture of pod %s", member->pod_name);
}

int op_snapshot_request(struct op_snapshot_reconcile *reconcile, const struct cc_snapshot_member *member,
                        const char *pod_version, struct cc_err *err) {
    bool is_wanted = pod_version != NULL;
    struct cc_kube_ref ref = {&cc_pod_resource, op_snapshot_namespace(reconcile), member->pod_name, NULL};
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(member->pod_uid);
    cc_patch_annotation(patch, cc_arena_printf(&reconcile->arena, CC_KEY_CAPTURE_PREFIX "%s", reconcile->status.tag),
                        is_wanted ? member->vm_id : NULL);
    cc_patch_annotation(patch,
                        cc_arena_printf(&reconcile->arena, CC_KEY_FORK_CAPTURE_PREFIX "%s", reconcile->status.tag),
                        is_wanted && op_snapshot_is_for_fork(reconcile) ? "true" : NULL);
    if (reconcile->first->allows_local_capture)
        cc_patch_annotation(patch, local_request_key(reconcile), NULL);
    if (is_wanted)
        cc_json_set_text(json_object_get(patch, "metadata"), "resourceVersion", pod_version);
    int rc = cc_kube_patch_cached(reconcile->options->kube, reconcile->options->pods, &ref, patch, NULL, err);
    if (rc == 0 || rc == CC_NOT_FOUND || err->uid_mismatch)
        return 0;
    return cc_err_wrap(err, "%s the capture of pod %s", is_wanted ? "request" : "withdraw", member->pod_name);
}

int op_snapshot_abandon(struct op_snapshot_reconcile *reconcile, struct cc_snapshot_member *member, int64_t late_ms,
                        struct cc_err *err) {
    int rc = cc_text_equal(member->state, CC_MEMBER_REQUESTED) ? op_snapshot_request(reconcile, member, NULL, err) : 0;
    if (rc != 0)
        return rc;
    member->state = CC_SNAPSHOT_PENDING;
    member->digest = "";
    reconcile->status.withdrawn = cc_now_wall();
    if (cc_mono_diff_ms(reconcile->quiet_at, cc_now_mono()) < late_ms)
        reconcile->quiet_at = cc_mono_add_ms(cc_now_mono(), late_ms);
    return 0;
}

bool op_snapshot_is_quiet(const struct op_snapshot_reconcile *reconcile) {
    return !cc_mono_is_before(reconcile->began, reconcile->quiet_at);
}

/* A withdrawal that finds no request leaves the pod's version as it is, so that request can still arrive. */
CC_YIELDS static int find_late_request(struct op_snapshot_reconcile *reconcile, struct cc_snapshot_member *member,
                                       struct cc_err *err) {
    const char *key = cc_arena_printf(&reconcile->arena, CC_KEY_CAPTURE_PREFIX "%s", reconcile->status.tag);
    const struct cc_pod *pod = NULL;
    int rc = op_read_live_pod(reconcile->options->kube, op_snapshot_namespace(reconcile), member->pod_name, &pod, err);
    if (pod && cc_text_equal(pod->base.meta.uid, member->pod_uid) && *cc_pod_annotation(pod, key))
        member->state = CC_MEMBER_REQUESTED;
    cc_pod_unref(pod);
    return rc;
}

/* A request for a local capture writes no tag, so nothing waits after it. */
CC_YIELDS static int withdraw_local(struct op_snapshot_reconcile *reconcile, struct cc_err *err) {
    struct cc_cocoonsnapshot_status *status = &reconcile->status;
    if (status->member_count != 1)
        return 0;
    if (!cc_snapshot_has_local_capture(status))
        return reconcile->first->allows_local_capture && *status->members[0].vm_id
                   ? op_snapshot_request(reconcile, &status->members[0], NULL, err)
                   : 0;
    if (!status->local.is_upload_requested || cc_text_equal(status->members[0].state, CC_SNAPSHOT_READY))
        return 0;
    status->local.is_upload_requested = false;
    return op_snapshot_abandon(reconcile, &status->members[0], op_open_write_ms(reconcile), err);
}

int op_snapshot_withdraw(struct op_snapshot_reconcile *reconcile, struct cc_err *err) {
    int rc = withdraw_local(reconcile, err);
    for (size_t i = 0; i < reconcile->status.member_count && rc == 0; i++) {
        struct cc_snapshot_member *member = &reconcile->status.members[i];
        bool is_pending = cc_text_equal(member->state, CC_SNAPSHOT_PENDING);
        if (is_pending && *member->vm_id && cc_wall_is_set(reconcile->first->status.withdrawn))
            rc = find_late_request(reconcile, member, err);
        if (rc == 0 && (cc_text_equal(member->state, CC_MEMBER_REQUESTED) || (is_pending && *member->digest)))
            rc = op_snapshot_abandon(reconcile, member, op_open_write_ms(reconcile), err);
    }
    return rc;
}

void op_snapshot_event(struct op_snapshot_reconcile *reconcile, enum cc_event_type type, const char *reason,
                       const char *message) {
    const struct cc_object_meta *meta = &reconcile->snapshot->base.meta;
    struct cc_event_object object = {&cc_cocoonsnapshot_resource, meta->namespace, meta->name, meta->uid,
                                     meta->resource_version};
    cc_event_record(reconcile->options->events, &object, type, reason, "%s", message);
}
