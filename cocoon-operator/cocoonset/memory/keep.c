#include "cocoonset/memory/keep.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "cocoonset/memory/advice.h"
#include "cocoonset/memory/deferred_read.h"
#include "cocoonset/pass/set_writes.h"
#include "cocoonset/pass/snapshots.h"
#include "meta/discarded.h"
#include "meta/keys.h"
#include "oci/kept_tags.h"
#include "retention/tag_reports.h"

#define REPLACED_TTL_MIN_S 86400 /* also where the undo for discards is shorter or off */
#define COPY_PATIENCE_MS ((OP_REPAIR_PATIENCE_S + 600) * INT64_C(1000)) /* the copy itself may wait for a repair */

const char *op_keep_name(struct op_pass *pass, const char *pod_name, const char *digest) {
    return cc_arena_printf(&pass->arena, "%s-%s", pod_name, cc_discarded_tag(digest, &pass->arena));
}

/* "<set>-<kind>-<hash of the members' digests>". */
static const char *name_of_copies(struct op_pass *pass, const struct op_snapshot_plan *plan) {
    char digest[CC_DIGEST_BYTES] = "";

    for (size_t i = 0; i < plan->count; i++) {
        const char *text = cc_arena_printf(&pass->arena, "%s%s", digest, plan->members[i].source_digest);
        cc_digest_of(text, strlen(text), digest);
    }
    return cc_arena_printf(&pass->arena, "%s-%s-%.10s", op_pass_set_name(pass), plan->kind, digest + strlen("sha256:"));
}

static struct op_snapshot_plan plan_of(struct op_pass *pass, const struct op_keep *request) {
    const struct cc_snapshot_member *first = request->members;
    struct op_snapshot_plan plan = {.kind = request->reason <= OP_KEEP_REBOOTED  ? CC_KIND_DISCARDED
                                            : request->reason <= OP_KEEP_DELETED ? CC_KIND_DELETED
                                                                                 : CC_KIND_REPLACED,
                                    .members = first,
                                    .count = request->count,
                                    .ttl_s = pass->controller->options.discard_retention_s,
                                    .is_dry_run = request->reason == OP_KEEP_TRIAL,
                                    .is_of_earlier_set = request->reason == OP_KEEP_EARLIER,
                                    .lacks_guest = request->lacks_guest};

    plan.name = request->name ? request->name
                : request->reason > OP_KEEP_DISPLACED
                    ? name_of_copies(pass, &plan)
                    : op_keep_name(pass, first->pod_name,
                                   request->reason == OP_KEEP_REMOVED ? first->pod_uid : first->source_digest);
    if (request->reason >= OP_KEEP_REPLACED && plan.ttl_s < REPLACED_TTL_MIN_S)
        plan.ttl_s = REPLACED_TTL_MIN_S;
    /* The source cannot also be the copy: if a user deleted it, deletion and rollback would wait for each other. */
    if (request->reason == OP_KEEP_REPLACED &&
        cc_text_equal(plan.name, pass->set->restore_status.request.snapshot_name))
        plan.name = cc_arena_printf(&pass->arena, "%s-2", plan.name);
    return plan;
}

CC_YIELDS static int ensure_snapshot(struct op_pass *pass, const struct op_snapshot_plan *plan, struct op_kept *ret,
                                     struct cc_err *err) {
    const struct cc_cocoonsnapshot *snapshot = plan->is_dry_run ? NULL : op_snapshots_get(pass, plan->name);
    struct cc_kube_ref ref = op_pass_ref(pass, &cc_cocoonsnapshot_resource, plan->name);
    bool has_all = true;

    *ret = (struct op_kept){OP_KEPT_PENDING, plan->name, snapshot, .ttl_s = plan->ttl_s};
    if (!snapshot) {
        int rc = op_snapshots_create(pass, plan, err);

        if (!op_is_refusal(rc, err))
            return rc;
        ret->cause = cc_arena_strdup(&pass->arena, err->msg);
        /* A full quota also refuses a second create of the snapshot that has filled it. */
        rc = plan->is_dry_run ? CC_NOT_FOUND : cc_kube_get(pass->controller->options.kube, &ref, NULL, err);
        ret->state = rc == CC_NOT_FOUND ? OP_KEPT_REFUSED : OP_KEPT_PENDING;
        return rc == CC_NOT_FOUND ? 0 : rc;
    }
    op_pass_retire(pass, &snapshot->base);
    for (size_t i = 0; i < plan->count; i++)
        has_all &= op_snapshot_has_copy(snapshot, plan->members[i].source_digest);
    if (has_all) {
        ret->state = OP_KEPT;
    } else if (!op_snapshot_is_kind(snapshot, plan->kind)) { /* a user's, which would be waited for in vain */
        ret->state = OP_KEPT_REFUSED;
        ret->cause = cc_arena_printf(&pass->arena, "the name %s is taken", plan->name);
    } else if (cc_cocoonsnapshot_is_finished(snapshot) && !cc_object_is_deleting(&snapshot->base.meta)) {
        ret->state = OP_KEPT_FAILED;
        ret->cause = cc_cocoonsnapshot_message(snapshot);
    }
    return 0;
}

int op_keep_as_tag(struct op_pass *pass, const char *vm_name, const char *tag, struct op_stored *stored,
                   struct cc_err *err) {
    if (!stored->manifest)
        return 0;
    if (cc_text_starts_with(tag, CC_KIND_DISCARDED))
        cc_strmap_set(&stored->manifest->annotations, &stored->manifest->arena, OP_ANNOTATION_DISCARDED_BY,
                      pass->set->base.meta.uid);
    int rc = op_stored_copy(op_pass_registry(pass), vm_name, stored, vm_name, tag,
                            (struct cc_pair){CC_ANNOTATION_KEPT_AS, tag}, err);

    if (rc != 0)
        op_stored_done(stored);
    return cc_snapshot_is_unusable(rc, err) ? 0 : rc;
}

int op_keep_as_undo(struct op_pass *pass, const struct cc_snapshot_member *member, const char *tag,
                    struct op_stored *stored, struct cc_err *err) {
    if (stored->manifest)
        cc_strmap_set(&stored->manifest->annotations, &stored->manifest->arena, CC_ANNOTATION_KEPT_FOR,
                      cc_arena_printf(&pass->arena, "%s-%s", member->pod_name, tag));
    return op_keep_as_tag(pass, member->vm_name, tag, stored, err);
}

CC_YIELDS static int report_tag(struct op_pass *pass, const char *vm_name, const char *tag,
                                const struct op_stored *stored, struct cc_err *err) {
    json_t *patch cc_cleanup(cc_json_decref_p) = op_tag_report(pass->set, vm_name, tag, stored);
    int rc = patch ? op_pass_patch_set(pass, NULL, patch, err) : 0;

    return op_is_refusal(rc, err) ? 0 : rc;
}

/* A tag that exists is left as it is. If 0.8.0 has written it, it lacks the mark, and gets no expiry. */
CC_YIELDS static int keep_as_discarded_tag(struct op_pass *pass, const struct op_keep *request, struct op_kept *kept,
                                           struct cc_err *err) {
    const struct op_cocoonset_options *options = &pass->controller->options;
    const char *pod_name = request->members->pod_name, *vm_name = request->members->vm_name;
    const char *tag = kept->name + strlen(pod_name) + 1;
    const char *subject = cc_arena_printf(&pass->arena, "the discarded guest of pod %s", pod_name);
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    int rc = op_stored_read(op_pass_registry(pass), vm_name, tag, &stored, err);

    kept->state = OP_KEPT_PENDING;
    if (!stored.manifest && (rc == 0 || cc_snapshot_is_unusable(rc, err))) {
        rc = op_stored_read(op_pass_registry(pass), vm_name, request->members->source_digest, &stored, err);
        if (rc == 0 && !stored.manifest)
            return 0;
        if (rc == 0 && request->reason == OP_KEEP_DISCARDED && op_stored_is_unread(&stored))
            rc = op_pass_read_back(pass, vm_name, OP_EVENT_SNAPSHOT_NOT_KEPT, subject, &stored, &(bool){0}, err);
        if (rc == 0)
            rc = op_keep_as_undo(pass, request->members, tag, &stored, err);
    }
    if (rc != 0 || !stored.manifest) {
        *kept = (struct op_kept){OP_KEPT_FAILED, kept->name, .cause = cc_arena_strdup(&pass->arena, err->msg)};
        return cc_snapshot_is_unusable(rc, err) ? 0 : rc;
    }
    bool expires = cc_text_equal(op_stored_annotation(&stored, CC_ANNOTATION_KEPT_FOR), kept->name);

    if (expires)
        rc = op_retention_record(&options->retention, options->kube, op_pass_registry(pass),
                                 cc_object_key(&pass->set->base.meta, &pass->arena), vm_name, tag, kept->ttl_s, err);
    if (rc == 0)
        rc = report_tag(pass, vm_name, tag, &stored, err);
    if (rc != 0)
        return rc;
    kept->state = OP_KEPT;
    kept->place = cc_arena_printf(&pass->arena, "%s:%s", vm_name, tag);
    kept->advice = cc_arena_printf(&pass->arena, "%s%s", cc_text_or(request->remark, ""),
                                   op_advice_for_tag(pass, pod_name, tag, &stored));
    op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_SNAPSHOT_NOT_KEPT,
                  "%s gets no CocoonSnapshot, and is kept%s as %s; %s. Cause: %s", subject,
                  expires ? cc_arena_printf(&pass->arena, " for %d seconds", (int)kept->ttl_s) : "", kept->place,
                  kept->advice, kept->cause);
    return 0;
}

int op_keep_as_previous(struct op_pass *pass, const char *vm_name, const char *digest, bool *ret_is_kept,
                        struct cc_err *err) {
    const char *tag = NULL;
    int rc = cc_snapshot_keep(op_pass_registry(pass), vm_name, digest, &pass->arena, &tag, err);

    *ret_is_kept = tag != NULL;
    if (tag)
        op_pass_event(pass, CC_EVENT_NORMAL, OP_EVENT_SNAPSHOT_KEPT,
                      "the :latest that is replaced is kept as %s:%s; " CC_KEPT_TAG_ADVICE, vm_name, tag);
    return rc;
}

/* The set waits for this copy, so one that does not end counts as refused. The wait begins again when the operator
 * restarts. */
static void limit_wait(struct op_pass *pass, struct op_kept *kept) {
    struct op_set_notes *notes = op_notes_put(&pass->controller->notes, pass->set);
    int64_t left_ms = COPY_PATIENCE_MS - (notes ? op_notes_damage_age_ms(notes, kept->snapshot->base.meta.uid) : 0);

    if (left_ms > 0) {
        op_pass_recheck_after(pass, left_ms);
        return;
    }
    kept->state = OP_KEPT_REFUSED;
    kept->cause = cc_arena_printf(&pass->arena, "%s is still pending after %d minutes", kept->name,
                                  (int)(COPY_PATIENCE_MS / 60000));
}

int op_keep(struct op_pass *pass, struct op_keep request, struct op_kept *ret, struct cc_err *err) {
    const struct op_snapshot_plan plan = plan_of(pass, &request);
    bool has_tag = request.reason == OP_KEEP_REMOVED;
    int rc = ensure_snapshot(pass, &plan, ret, err);

    if (request.reason == OP_KEEP_DISCARDED && ret->state == OP_KEPT_PENDING && ret->snapshot)
        limit_wait(pass, ret);
    bool lacks_snapshot = ret->state == OP_KEPT_REFUSED || ret->state == OP_KEPT_FAILED;

    for (size_t i = 0; rc == 0 && lacks_snapshot && request.reason == OP_KEEP_EARLIER && i < plan.count; i++)
        rc = op_keep_as_previous(pass, plan.members[i].vm_name, plan.members[i].source_digest, &(bool){0}, err);
    if (rc != 0 || request.reason > OP_KEEP_DISPLACED)
        return rc;
    if (ret->state == OP_KEPT_REFUSED || (lacks_snapshot && has_tag))
        return keep_as_discarded_tag(pass, &request, ret, err);
    if (ret->state != OP_KEPT && !has_tag)
        return 0;
    ret->state = OP_KEPT;
    ret->place = cc_arena_printf(&pass->arena, "CocoonSnapshot %s", plan.name);
    ret->advice = cc_arena_printf(
        &pass->arena, "%s%s", cc_text_or(request.remark, ""),
        op_advice_for_snapshot(pass, plan.name, has_tag ? plan.members : ret->snapshot->status.members, request.size));
    if (!has_tag || !ret->snapshot)
        op_pass_event(pass, CC_EVENT_NORMAL, OP_EVENT_SNAPSHOT_KEPT,
                      "the discarded guest of pod %s is kept for %d seconds as %s; %s", plan.members->pod_name,
                      (int)plan.ttl_s, ret->place, ret->advice);
    return 0;
}
