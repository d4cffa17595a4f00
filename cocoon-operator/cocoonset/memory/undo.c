#include "cocoonset/memory/undo.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "cocoonset/memory/advice.h"
#include "cocoonset/pass/snapshots.h"
#include "meta/keys.h"

CC_YIELDS static int keep(struct op_pass *pass, enum op_keep_reason reason, const char *pod_name, const char *vm_name,
                          const struct op_tag *stored, const char **ret_note, struct cc_err *err) {
    struct cc_snapshot_member member = op_snapshots_member_of_tag(pass, pod_name, stored->id.digest);
    struct op_kept kept;

    *ret_note = "";
    if (!op_pass_registry(pass) || pass->controller->options.discard_retention_s == 0 || !stored->is_present)
        return 0;
    member.vm_name = vm_name;
    int rc = op_keep(pass, (struct op_keep){reason, &member, 1, .size = &stored->size}, &kept, err);

    if (rc != 0 || kept.state == OP_KEPT_PENDING)
        *ret_note = NULL;
    else if (kept.state == OP_KEPT)
        *ret_note = cc_arena_printf(&pass->arena, "; it is kept as %s; %s", kept.place, kept.advice);
    else
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_SNAPSHOT_NOT_KEPT,
                      "the discarded guest of pod %s cannot be kept: %s", pod_name, kept.cause);
    /* Reason KeepingSnapshot (Waiting): A snapshot is being copied before it is discarded. */
    if (rc == 0 && !*ret_note)
        op_pass_wait_for(pass, "KeepingSnapshot", "pod %s waits until CocoonSnapshot %s has its discarded guest",
                         pod_name, kept.name);
    return rc;
}

int op_undo_keep(struct op_pass *pass, const char *pod_name, const char *vm_name, const struct op_tag *stored,
                 const char **ret_note, struct cc_err *err) {
    return keep(pass, OP_KEEP_DISCARDED, pod_name, vm_name, stored, ret_note, err);
}

int op_undo_keep_displaced(struct op_pass *pass, const char *pod_name, const char *vm_name,
                           const struct op_tag *displaced, struct cc_err *err) {
    struct op_set_notes *notes = op_notes_put(&pass->controller->notes, pass->set);
    const char *note = NULL;
    if (notes)
        notes->has_displaced_pin = true;
    int rc = keep(pass, OP_KEEP_DISPLACED, pod_name, vm_name, displaced, &note, err);
    if (rc != 0 && cc_code_is_transient(rc))
        return rc;
    op_pass_event(
        pass, CC_EVENT_WARNING, OP_EVENT_TAG_OUTDATED,
        "%s:hibernate no longer names the snapshot that the set recorded, which may be the newer one and is %s%s",
        vm_name, rc != 0 || (note && !*note) ? "not kept. " : "kept as a discarded snapshot", rc != 0 ? err->msg : "");
    return 0;
}

bool op_undo_is_pending(const struct cc_object_list *snapshots, const char *pod_name, const char *except) {
    for (size_t i = 0; i < snapshots->count; i++) {
        const struct cc_cocoonsnapshot *copy = cc_cocoonsnapshot_of(snapshots->items[i]);
        if (op_snapshot_is_kind(copy, CC_KIND_DISCARDED) && !cc_cocoonsnapshot_is_finished(copy) &&
            cc_text_equal(copy->planned[0].pod_name, pod_name) && !cc_text_equal(copy->base.meta.name, except))
            return true;
    }
    return false;
}

int op_undo_renew(struct op_pass *pass, const char *pod_name, const char *name, const char **ret_note,
                  struct cc_err *err) {
    const char *vm_name = op_pass_vm_name(pass, pod_name);
    const struct cc_cocoonsnapshot *kept cc_cleanup(op_snapshot_unref_p) = op_snapshots_get(pass, name);
    bool has_copy = kept && op_snapshot_is_kind(kept, CC_KIND_DISCARDED) && cc_cocoonsnapshot_is_ready(kept) &&
                    !cc_object_is_deleting(&kept->base.meta);
    const char *tag = has_copy ? kept->status.tag : name + strlen(pod_name) + 1;
    struct op_stored stored cc_cleanup(op_stored_done) = {0};

    *ret_note = "";
    if (pass->controller->options.discard_retention_s == 0)
        return 0;
    /* If it cannot be read, a CocoonSnapshot is forked, and only the Warning of op_keep names a tag. */
    bool is_read = op_stored_read(op_pass_registry(pass), vm_name, tag, &stored, &(struct cc_err){0}) == 0;
    struct cc_guest_size size = cc_guest_size_parse(op_stored_annotation(&stored, CC_ANNOTATION_GUEST_SIZE));

    if (has_copy)
        *ret_note = cc_arena_printf(&pass->arena, "; its state from before is CocoonSnapshot %s; %s", name,
                                    op_advice_for_snapshot(pass, name, kept->status.members, is_read ? &size : NULL));
    else if (stored.manifest)
        *ret_note = cc_arena_printf(&pass->arena, "; its state from before is %s:%s; %s", vm_name, tag,
                                    op_advice_for_tag(pass, pod_name, tag, &stored));
    struct cc_wall until = {cc_now_wall().ns + (pass->controller->options.discard_retention_s * CC_NS_PER_S)};
    int rc = has_copy ? op_snapshots_keep_until(pass, kept, until, err) : 0;
    return op_is_refusal(rc, err) ? 0 : rc;
}

int op_undo_keep_checkpoint(struct op_pass *pass, const struct cc_cocoonsnapshot *checkpoint, struct cc_err *err) {
    const struct cc_object_meta *meta = &checkpoint->base.meta;
    int32_t retention_s = pass->controller->options.discard_retention_s;
    if (retention_s == 0)
        return op_snapshots_delete(pass, checkpoint, err);
    int64_t age_s = cc_now_wall().ns / CC_NS_PER_S - checkpoint->status.finished.ns / CC_NS_PER_S;
    int64_t ttl_s = retention_s + (age_s > 0 ? age_s : 0);
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s, s:{s:s}}, s:{s:i}}", "metadata", "resourceVersion", meta->resource_version, "labels",
                  CC_KEY_SNAPSHOT_KIND, CC_KIND_DISCARDED, "spec", "ttlSecondsAfterFinished",
                  ttl_s < INT32_MAX ? (int)ttl_s : INT32_MAX);
    struct cc_kube_ref ref = {&cc_cocoonsnapshot_resource, meta->namespace, meta->name, NULL};
    int rc = cc_kube_patch(pass->controller->options.kube, &ref, CC_PATCH_MERGE, patch, NULL, err);
    if (rc == 0)
        op_pass_event(pass, CC_EVENT_NORMAL, OP_EVENT_SNAPSHOT_KEPT,
                      "the discarded guest of pod %s is kept for %d seconds as CocoonSnapshot %s",
                      checkpoint->planned[0].pod_name, (int)retention_s, meta->name);
    return rc;
}
