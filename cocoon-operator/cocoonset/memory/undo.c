#include "cocoonset/memory/undo.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "cocoonset/memory/advice.h"
#include "cocoonset/memory/deferred_read.h"
#include "cocoonset/pass/snapshots.h"
#include "cocoonset/pass/set_writes.h"
#include "meta/keys.h"
#include "store/copies.h"

/* advice NULL = none. */
static void announce(struct op_pass *pass, const char *pod_name, const char *name, const char *advice) {
    op_pass_event(pass, CC_EVENT_NORMAL, OP_EVENT_SNAPSHOT_KEPT,
                  "the discarded guest of pod %s is kept for %d seconds as CocoonSnapshot %s%s%s", pod_name,
                  (int)pass->controller->options.discard_retention_s, name, advice ? "; " : "", advice ? advice : "");
}

static void report_loss(struct op_pass *pass, const char *pod_name, const char *cause) {
    op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_SNAPSHOT_NOT_KEPT,
                  "the discarded guest of pod %s cannot be kept: %s", pod_name, cause);
}

struct discard {
    struct op_pass *pass;
    const char *digest;
};

/* The wait begins again when the operator restarts. */
CC_NO_YIELD static bool may_wait_for_repair(void *ctx) {
    const struct discard *discard = ctx;
    struct op_set_notes *notes = op_notes_put(&discard->pass->controller->notes, discard->pass->set);
    return !notes || op_notes_damage_age_ms(notes, discard->digest) < OP_REPAIR_PATIENCE_S * INT64_C(1000);
}

CC_NO_YIELD static void warn_of_damage(void *ctx, const char *message) {
    const struct discard *discard = ctx;
    op_pass_event(discard->pass, CC_EVENT_WARNING, OP_EVENT_SNAPSHOT_NOT_KEPT, "%s", message);
}

/* The tag that stands in for the CocoonSnapshot of that name. Borrowed from the name. */
static const char *tag_instead_of(const char *snapshot_name, const char *pod_name) {
    return snapshot_name + strlen(pod_name) + 1;
}

/* A quota or a policy has refused the CocoonSnapshot with *err. That may neither stop the new pod nor cost the guest.
 */
CC_YIELDS static int keep_under_tag(struct op_pass *pass, const struct op_snapshot_plan *plan, bool may_wait,
                                    const char **ret_note, struct cc_err *err) {
    const struct cc_snapshot_member *member = plan->members;
    const char *tag = tag_instead_of(plan->name, member->pod_name), *cause = cc_arena_strdup(&pass->arena, err->msg);
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    const struct op_repair_watch watch = {.subject = "the discarded guest",
                                          .pod_name = member->pod_name,
                                          .may_wait = may_wait_for_repair,
                                          .warn = warn_of_damage,
                                          .ctx = &(struct discard){pass, member->source_digest}};
    bool exists = false;

    /* A full quota also refuses a second create of the snapshot that has filled it. */
    int rc = op_snapshots_exists(pass, plan->name, &exists, err);
    if (rc == 0 && !exists)
        rc = op_stored_read(op_pass_registry(pass), member->vm_name, member->source_digest, &stored, err);
    if (rc == 0 && may_wait && op_stored_is_unread(&stored))
        rc = op_pass_read_back(pass, member->vm_name, &watch, &stored, err);
    if (rc == 0 && stored.manifest)
        cc_strmap_set(&stored.manifest->annotations, &stored.manifest->arena, OP_ANNOTATION_DISCARDED_BY,
                      pass->set->base.meta.uid);
    if (rc == 0 && stored.manifest)
        rc = op_stored_copy(op_pass_registry(pass), member->vm_name, &stored, member->vm_name, tag,
                            (struct cc_pair){CC_ANNOTATION_KEPT_AS, tag}, err);
    if (cc_snapshot_is_unusable(rc, err)) {
        report_loss(pass, member->pod_name, err->msg);
        *ret_note = "";
        return 0;
    }
    if (rc != 0 || !stored.manifest)
        return rc;
    *ret_note = cc_arena_printf(&pass->arena, "; it is kept as %s:%s; %s", member->vm_name, tag,
                                op_advice_for_tag(pass, member->pod_name, tag, &stored));
    op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_SNAPSHOT_NOT_KEPT,
                  "the discarded guest of pod %s gets no CocoonSnapshot%s. Cause: %s", member->pod_name, *ret_note,
                  cause);
    return 0;
}

/* may_wait: the snapshot stays until this has succeeded, so a failed read-back cannot cost it. */
CC_YIELDS static int keep(struct op_pass *pass, const char *pod_name, const char *vm_name, const struct op_tag *stored,
                          bool may_wait, const char **ret_note, struct cc_err *err) {
    struct cc_snapshot_member member = op_snapshots_member_of_tag(pass, pod_name, stored->id.digest);
    struct op_snapshot_plan plan = {.kind = CC_KIND_DISCARDED,
                                    .members = &member,
                                    .count = 1,
                                    .ttl_s = pass->controller->options.discard_retention_s};

    *ret_note = "";
    if (!op_pass_registry(pass) || plan.ttl_s == 0 || !stored->is_present)
        return 0;
    member.vm_name = vm_name;
    plan.name = op_snapshots_name_of_copies(pass, pod_name, &plan);
    const struct cc_cocoonsnapshot *kept cc_cleanup(op_snapshot_unref_p) = op_snapshots_get(pass, plan.name);
    if (!kept || !cc_cocoonsnapshot_is_finished(kept) || cc_object_is_deleting(&kept->base.meta)) {
        *ret_note = NULL;
        int rc = kept ? 0 : op_snapshots_create(pass, &plan, err);
        if (rc != 0 && err->status == 403)
            rc = keep_under_tag(pass, &plan, may_wait, ret_note, err);
        if (rc != 0 || *ret_note)
            return rc;
        /* Reason KeepingSnapshot (Waiting): A snapshot is being copied before it is discarded. */
        op_pass_wait_for(pass, "KeepingSnapshot", "pod %s waits until CocoonSnapshot %s has its discarded guest",
                         pod_name, plan.name);
    } else if (op_snapshot_has_copy(kept, stored->id.digest)) {
        *ret_note = cc_arena_printf(&pass->arena, "; it is kept as CocoonSnapshot %s", plan.name);
        announce(pass, pod_name, plan.name,
                 op_advice_for_snapshot(pass, plan.name, kept->status.members, &stored->size));
    } else {
        report_loss(pass, pod_name, cc_cocoonsnapshot_message(kept));
    }
    return 0;
}

int op_undo_keep(struct op_pass *pass, const char *pod_name, const char *vm_name, const struct op_tag *stored,
                 const char **ret_note, struct cc_err *err) {
    return keep(pass, pod_name, vm_name, stored, true, ret_note, err);
}

int op_undo_keep_displaced(struct op_pass *pass, const char *pod_name, const char *vm_name,
                           const struct op_tag *displaced, struct cc_err *err) {
    struct op_set_notes *notes = op_notes_put(&pass->controller->notes, pass->set);
    const char *note = NULL;
    if (notes)
        notes->has_displaced_pin = true;
    int rc = keep(pass, pod_name, vm_name, displaced, false, &note, err);
    if (rc != 0 && cc_code_is_transient(rc))
        return rc;
    op_pass_event(
        pass, CC_EVENT_WARNING, OP_EVENT_TAG_OUTDATED,
        "%s:hibernate no longer names the snapshot that the set recorded, which may be the newer one and is %s%s",
        vm_name, rc != 0 || (note && !*note) ? "not kept. " : "kept as a discarded snapshot", rc != 0 ? err->msg : "");
    return 0;
}

const char *op_undo_note_with_advice(struct op_pass *pass, const char *pod_name, const struct op_tag *stored,
                                     const char *note) {
    struct cc_snapshot_member source = {.source_digest = stored->id.digest};
    const char *name = op_snapshots_name_of_copies(
        pass, pod_name, &(struct op_snapshot_plan){.kind = CC_KIND_DISCARDED, .members = &source, .count = 1});
    const struct cc_cocoonsnapshot *kept cc_cleanup(op_snapshot_unref_p) = op_snapshots_get(pass, name);

    return op_snapshot_has_copy(kept, stored->id.digest)
               ? cc_arena_printf(&pass->arena, "%s; %s", note,
                                 op_advice_for_snapshot(pass, name, kept->status.members, &stored->size))
               : note;
}

bool op_undo_is_pending(const struct cc_object_list *snapshots, const char *pod_name) {
    for (size_t i = 0; i < snapshots->count; i++) {
        const struct cc_cocoonsnapshot *copy = cc_cocoonsnapshot_of(snapshots->items[i]);
        if (op_snapshot_is_kind(copy, CC_KIND_DISCARDED) && !cc_cocoonsnapshot_is_finished(copy) &&
            cc_text_equal(copy->planned[0].pod_name, pod_name))
            return true;
    }
    return false;
}

CC_YIELDS static int keep_from_now(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot, struct cc_err *err) {
    const struct cc_object_meta *meta = &snapshot->base.meta;
    int64_t retention_s = pass->controller->options.discard_retention_s;
    int64_t age_s = cc_now_wall().ns / CC_NS_PER_S - snapshot->status.finished.ns / CC_NS_PER_S;
    int64_t ttl_s = retention_s + (age_s > 0 ? age_s : 0);
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s, s:{s:s}}, s:{s:i}}", "metadata", "resourceVersion", meta->resource_version, "labels",
                  CC_KEY_SNAPSHOT_KIND, CC_KIND_DISCARDED, "spec", "ttlSecondsAfterFinished",
                  ttl_s < INT32_MAX ? (int)ttl_s : INT32_MAX);
    struct cc_kube_ref ref = {&cc_cocoonsnapshot_resource, meta->namespace, meta->name, NULL};
    return cc_kube_patch(pass->controller->options.kube, &ref, CC_PATCH_MERGE, patch, NULL, err);
}

/* A guest whose size cannot be read is forked. */
CC_YIELDS static const char *note_of_copy(struct op_pass *pass, const struct cc_cocoonsnapshot *copy) {
    const char *name = copy->base.meta.name;
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    int rc = op_stored_read(op_pass_registry(pass), copy->status.members[0].vm_name, copy->status.tag, &stored,
                            &(struct cc_err){0});
    struct cc_guest_size size = cc_guest_size_parse(op_stored_annotation(&stored, CC_ANNOTATION_GUEST_SIZE));

    return cc_arena_printf(&pass->arena, "; its state from before is CocoonSnapshot %s; %s", name,
                           op_advice_for_snapshot(pass, name, copy->status.members, rc == 0 ? &size : NULL));
}

/* "" if the tag cannot be read. The Warning of keep_under_tag has named it too. */
CC_YIELDS static const char *note_of_tag(struct op_pass *pass, const char *pod_name, const char *tag) {
    const char *vm_name = op_pass_vm_name(pass, pod_name);
    struct op_stored stored cc_cleanup(op_stored_done) = {0};

    if (op_stored_read(op_pass_registry(pass), vm_name, tag, &stored, &(struct cc_err){0}) != 0 || !stored.manifest)
        return "";
    return cc_arena_printf(&pass->arena, "; its state from before is %s:%s; %s", vm_name, tag,
                           op_advice_for_tag(pass, pod_name, tag, &stored));
}

int op_undo_renew(struct op_pass *pass, const char *pod_name, const char *digest, const char **ret_note,
                  struct cc_err *err) {
    struct cc_snapshot_member member = {.source_digest = digest};
    const char *name = op_snapshots_name_of_copies(
        pass, pod_name, &(struct op_snapshot_plan){.kind = CC_KIND_DISCARDED, .members = &member, .count = 1});
    const struct cc_cocoonsnapshot *kept cc_cleanup(op_snapshot_unref_p) = op_snapshots_get(pass, name);

    *ret_note = "";
    if (pass->controller->options.discard_retention_s == 0)
        return 0;
    if (!op_snapshot_has_copy(kept, digest)) {
        *ret_note = note_of_tag(pass, pod_name, tag_instead_of(name, pod_name));
        return 0;
    }
    *ret_note = note_of_copy(pass, kept);
    int rc = keep_from_now(pass, kept, err);
    return rc == CC_NOT_FOUND || (rc != 0 && err->status == 403) ? 0 : rc;
}

int op_undo_keep_checkpoint(struct op_pass *pass, const struct cc_cocoonsnapshot *checkpoint, struct cc_err *err) {
    if (pass->controller->options.discard_retention_s == 0)
        return op_snapshots_delete(pass, checkpoint, err);
    int rc = keep_from_now(pass, checkpoint, err);
    if (rc == 0)
        announce(pass, checkpoint->planned[0].pod_name, checkpoint->base.meta.name, NULL);
    return rc;
}
