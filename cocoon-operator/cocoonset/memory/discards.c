#include "cocoonset/memory/discards.h"

#include "base/text.h"
#include "cocoonset/memory/advice.h"
#include "cocoonset/memory/keep.h"
#include "cocoonset/memory/saved_bases.h"
#include "cocoonset/pass/status_writes.h"
#include "guest/saved_states.h"
#include "meta/discarded.h"
#include "meta/pending_save.h"
#include "meta/vm_spec.h"
#include "oci/encryption.h"
#include "oci/kept_tags.h"
#include "oci/reference.h"
#include "store/collect.h"

/* Event CopyKept (Warning, CocoonSet): A guest that `snapshotPolicy` keeps was not saved at its set's deletion, so its
 * last copy has got a kept tag. */
#define EVENT_COPY_KEPT "CopyKept"

/* An encrypted snapshot has only a hash of its image, which the pod's last version or the spec may resolve. */
static const char *image_of(struct op_pass *pass, const struct op_stored *stored, const char *of_spec) {
    const struct op_set_notes *notes = op_notes_find(&pass->controller->notes, pass->set);
    const char *recorded = cc_recorded_image(&stored->manifest->annotations);
    for (size_t i = 0; notes && *recorded && i < notes->departed_count; i++)
        if (cc_image_matches(recorded, cc_pod_annotation(notes->departed[i].pod, CC_KEY_IMAGE)))
            return cc_pod_annotation(notes->departed[i].pod, CC_KEY_IMAGE);
    return !*recorded || cc_image_matches(recorded, of_spec) ? of_spec : recorded;
}

static const char *annotation_or(struct op_pass *pass, const struct op_stored *stored, const char *key,
                                 const char *fallback) {
    return cc_arena_strdup(&pass->arena, cc_text_or(op_stored_annotation(stored, key), fallback));
}

static void describe(struct op_pass *pass, const struct op_stored *stored, struct cc_snapshot_member *member) {
    member->source_digest = cc_arena_strdup(&pass->arena, stored->digest);
    member->image = cc_arena_strdup(&pass->arena, image_of(pass, stored, member->image));
    member->vm_id = annotation_or(pass, stored, CC_ANNOTATION_VM_ID, "");
    member->os = annotation_or(pass, stored, CC_ANNOTATION_POD_OS, member->os);
    member->backend = annotation_or(pass, stored, CC_ANNOTATION_POD_BACKEND, member->backend);
    member->snapshot_class = annotation_or(pass, stored, CC_ANNOTATION_POD_CLASS, "");
}

/* Only a copy that the operator has made names the set that discarded it. */
static const char *describe_age(struct op_pass *pass, const struct op_stored *stored) {
    return !*op_stored_annotation(stored, OP_ANNOTATION_DISCARDED_BY)
               ? ""
               : cc_arena_printf(&pass->arena, "its node has not saved it, so that is its last copy, of %s; ",
                                 cc_text_or(op_stored_annotation(stored, CC_ANNOTATION_SAVED), "an unknown time"));
}

/* Any other guest whose pod has gone may fail over. */
static bool needs_last_copy(struct op_pass *pass, const struct cc_guest_status *guest) {
    return pass->controller->options.discard_retention_s > 0 &&
           !cc_text_equal(pass->set->disruption_policy, CC_DISRUPTION_DISCARD) &&
           (op_guest_is_deleted(guest) || !op_is_managed_slot(pass->set, guest->pod_name));
}

CC_YIELDS static int hand_over(struct op_pass *pass, const struct cc_guest_status *guest, struct cc_err *err) {
    const char *pod_name = cc_arena_strdup(&pass->arena, guest->pod_name), *vm_name = op_pass_vm_name(pass, pod_name);
    const char *tag = cc_discarded_tag(guest->pod_uid, &pass->arena);
    struct op_collection of = {.registry = op_pass_registry(pass), .user = op_pass_owner(pass), .vm_name = vm_name};
    struct cc_snapshot_member member = op_member_of_slot(pass->set, pod_name, vm_name);
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    struct op_kept kept;

    member.pod_uid = cc_arena_strdup(&pass->arena, guest->pod_uid);
    int rc = op_stored_read(of.registry, vm_name, tag, &stored, err);
    if (rc == 0 && !stored.manifest && needs_last_copy(pass, guest)) {
        rc = op_newest_base_read(pass, guest, &stored, err);
        rc = rc != 0 ? rc : op_keep_as_undo(pass, &member, tag, &stored, err);
    }
    if (rc != 0 || !stored.manifest || op_stored_refusal(&stored, &of.user, &pass->arena))
        return cc_snapshot_is_unusable(rc, err) ? 0 : rc;
    if (pass->controller->options.discard_retention_s == 0)
        return op_collect_own_tag(&of, tag, err);
    describe(pass, &stored, &member);
    struct cc_guest_size size = cc_guest_size_parse(op_stored_annotation(&stored, CC_ANNOTATION_GUEST_SIZE));
    rc = op_keep(pass,
                 (struct op_keep){OP_KEEP_REMOVED, &member, 1,
                                  op_advice_fits_size(pass, pod_name, guest->size) ? &size : NULL,
                                  .remark = describe_age(pass, &stored)},
                 &kept, err);
    if (rc == 0 && kept.state == OP_KEPT)
        cc_strmap_set(&pass->discard_notes, &pass->arena, pod_name,
                      cc_arena_printf(&pass->arena, ". The guest was kept: %s", kept.advice));
    return rc;
}

static bool may_be_saved(struct op_pass *pass, const struct cc_guest_status *guest) {
    bool is_main = cc_text_equal(guest->pod_name, cc_agent_pod_name(op_pass_set_name(pass), 0, &pass->arena));
    return !guest->hibernated && !cc_text_is_empty(guest->pod_uid) &&
           cc_should_keep_discarded(pass->set->snapshot_policy, is_main ? CC_ROLE_IS_MAIN : CC_ROLE_IS_SUB_AGENT);
}

static bool is_in_cache(struct op_pass *pass, const struct cc_guest_status *guest) {
    const struct cc_object *pod =
        cc_cache_get(pass->controller->options.pods, op_pass_namespace(pass), guest->pod_name);
    bool is_same = pod && cc_text_equal(pod->meta.uid, guest->pod_uid);
    cc_object_unref(pod);
    return is_same;
}

/* False: the guest's entry is needed again. A failure holds up only this pod. */
CC_YIELDS static bool observe(struct op_pass *pass, const struct cc_guest_status *guest) {
    struct cc_err failure = {0};
    if (is_in_cache(pass, guest))
        return !op_pass_is_pod_terminating(pass, guest->pod_name);
    if (hand_over(pass, guest, &failure) == 0)
        return true;
    cc_ignore(cc_err_wrap(&failure, "keep the last guest of pod %s", guest->pod_name), "op_conclude returns it");
    pass->discard_failure = failure;
    return false;
}

void op_discards_observe(struct op_pass *pass, bool *ret_store) {
    bool has_removed = false;
    for (size_t i = op_pass_registry(pass) && pass->set->has_spec ? pass->guests.count : 0; i-- > 0;) {
        const struct cc_guest_status *guest = &pass->guests.items[i];
        const struct op_owned_pod *owned = op_pods_find(&pass->pods, guest->pod_name);
        if ((owned && op_guest_is_in(guest, owned->pod)) || !may_be_saved(pass, guest))
            continue;
        if (!observe(pass, guest)) {
            cc_strlist_add(&pass->postponed_pods, &pass->arena, cc_arena_strdup(&pass->arena, guest->pod_name));
        } else if (!owned && !op_is_managed_slot(pass->set, guest->pod_name)) {
            op_guests_remove(&pass->guests, guest->pod_name);
            has_removed = true;
        }
    }
    if (has_removed)
        op_pass_drop_former_guests(pass);
    *ret_store |= has_removed;
}

int op_discards_keep_deleted(struct op_pass *pass, const char *pod_name, struct cc_err *err) {
    const struct cc_guest_status *guest = op_guests_find(&pass->guests, pod_name);

    if (!may_be_saved(pass, guest) || !op_guest_is_deleted(guest) || *op_discards_note(pass, pod_name))
        return 0;
    return hand_over(pass, guest, err) == 0 ? 0 : cc_err_wrap(err, "keep the last guest of pod %s", pod_name);
}

const char *op_discards_note(const struct op_pass *pass, const char *pod_name) {
    return cc_strmap_text(&pass->discard_notes, pod_name);
}

/* A :latest of the same pod is older only if it was made from the tag of that pod's last resume. */
static bool is_saved_in(const struct op_stored *latest, const struct op_stored *base, const char *pod_uid) {
    if (!latest->manifest)
        return false;
    struct cc_position saved = cc_position_of_manifest(&latest->manifest->annotations);
    struct cc_position copied = cc_position_of_manifest(&base->manifest->annotations);
    enum cc_order order = cc_position_compare(&saved, &copied);

    return order == CC_ORDER_UNKNOWN ? cc_text_equal(saved.pod_uid, pod_uid)
                                     : order != CC_ORDER_OLDER && (cc_text_equal(saved.pod_uid, pod_uid) ||
                                                                   cc_text_equal(saved.pod_uid, copied.pod_uid));
}

/* A guest that its policy keeps may not have been saved, as on a dead host. Its base would go with the set. */
CC_YIELDS static int keep_last_copy(struct op_pass *pass, const struct cc_guest_status *guest, struct cc_err *err) {
    const char *vm_name = op_pass_vm_name(pass, guest->pod_name);
    struct op_stored base cc_cleanup(op_stored_done) = {0};
    struct op_stored latest cc_cleanup(op_stored_done) = {0};
    int rc = op_newest_base_read(pass, guest, &base, err);

    if (rc != 0 || !base.manifest)
        return rc;
    rc = op_stored_read(op_pass_registry(pass), vm_name, CC_TAG_LATEST, &latest, err);
    if (rc != 0 ? !cc_snapshot_is_unusable(rc, err) : is_saved_in(&latest, &base, guest->pod_uid))
        return rc;
    const char *tag = cc_previous_tag(base.digest, &pass->arena);

    rc = op_keep_as_tag(pass, vm_name, tag, &base, err);
    if (base.manifest)
        op_pass_event(
            pass, CC_EVENT_WARNING, EVENT_COPY_KEPT,
            "the guest of pod %s was not saved as :latest, so its last copy is kept as %s:%s; " CC_KEPT_TAG_ADVICE,
            guest->pod_name, vm_name, tag);
    return rc;
}

int op_discards_end(struct op_pass *pass, const char *vm_name, struct cc_err *err) {
    const struct cc_cocoonset_status *status = &pass->set->status;
    int rc = 0;
    for (size_t i = 0; i < status->guest_count && rc == 0; i++) {
        const struct cc_guest_status *guest = &status->guests[i];
        if (!may_be_saved(pass, guest) || !cc_text_equal(op_pass_vm_name(pass, guest->pod_name), vm_name))
            continue;
        rc = hand_over(pass, guest, err);
        if (rc == 0 && !*op_discards_note(pass, guest->pod_name))
            rc = keep_last_copy(pass, guest, err);
    }
    return rc;
}
