#include "cocoonset/memory/discards.h"

#include "base/json.h"
#include "base/text.h"
#include "cocoonset/memory/advice.h"
#include "cocoonset/memory/last_copies.h"
#include "cocoonset/memory/undo.h"
#include "cocoonset/pass/snapshots.h"
#include "cocoonset/pass/status_writes.h"
#include "guest/kept_spec.h"
#include "guest/saved_states.h"
#include "guest/sizes.h"
#include "meta/discarded.h"
#include "meta/pending_save.h"
#include "meta/pod_origin.h"
#include "meta/vm_spec.h"
#include "oci/encryption.h"
#include "store/collect.h"
#include "store/copies.h"

/* A node's tag. Strings are valid until the reconcile ends. */
struct saved {
    const char *tag, *snapshot_name;
    struct cc_snapshot_member member;
    struct cc_guest_size size;
};

CC_YIELDS static int drop_tag(struct op_pass *pass, const char *vm_name, const char *tag, struct cc_err *err) {
    struct op_collection of = {.registry = op_pass_registry(pass), .user = op_pass_owner(pass), .vm_name = vm_name};
    return op_collect_own_tag(&of, tag, err);
}

/* --- one guest ---------------------------------------------------------------------------------------------------- */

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

static void describe(struct op_pass *pass, const struct op_stored *stored, struct saved *saved) {
    struct cc_snapshot_member *member = &saved->member;
    member->source_digest = cc_arena_strdup(&pass->arena, stored->digest);
    member->image = cc_arena_strdup(&pass->arena, image_of(pass, stored, member->image));
    member->vm_id = annotation_or(pass, stored, CC_ANNOTATION_VM_ID, "");
    member->os = annotation_or(pass, stored, CC_ANNOTATION_POD_OS, member->os);
    member->backend = annotation_or(pass, stored, CC_ANNOTATION_POD_BACKEND, member->backend);
    member->snapshot_class = annotation_or(pass, stored, CC_ANNOTATION_POD_CLASS, "");
    saved->size = cc_guest_size_parse(op_stored_annotation(stored, CC_ANNOTATION_GUEST_SIZE));
}

/* Only a copy that the operator has made names the set that discarded it. */
static const char *describe_age(struct op_pass *pass, const struct op_stored *stored) {
    return !*op_stored_annotation(stored, OP_ANNOTATION_DISCARDED_BY)
               ? ""
               : cc_arena_printf(&pass->arena, "its node has not saved it, so that is its last copy, of %s; ",
                                 cc_text_or(op_stored_annotation(stored, CC_ANNOTATION_SAVED), "an unknown time"));
}

static void note(struct op_pass *pass, const struct saved *saved, const char *advice) {
    cc_strmap_set(&pass->discard_notes, &pass->arena, saved->member.pod_name,
                  cc_arena_printf(&pass->arena, ". The guest was kept: %s", advice));
}

/* A rollback gives the guest a pod of the spec's size. If that size was never applied, perhaps no host can take it. */
static bool has_unapplied_size(struct op_pass *pass, const struct saved *saved) {
    json_t *guest cc_cleanup(cc_json_decref_p) = op_snapshots_describe_guest(pass, &saved->member);
    struct op_sizes present = op_sizes_parse(cc_json_text(guest, OP_KEY_KEPT_SIZE), &pass->arena);
    const struct cc_cocoonset *set = pass->set;
    const struct cc_vm_options *stated = &set->agent.vm;

    for (size_t i = 0; i < set->toolbox_count; i++)
        if (cc_text_equal(cc_toolbox_pod_name(op_pass_set_name(pass), set->toolboxes[i].name, &pass->arena),
                          saved->member.pod_name))
            stated = &set->toolboxes[i].vm;
    return present.storage && op_sizes_differ(op_sizes_of_options(stated), present);
}

/* A quota or a policy that refuses the CocoonSnapshot may neither stop the new pod nor cost the guest. */
CC_YIELDS static int create_snapshot(struct op_pass *pass, const struct saved *saved, const struct op_stored *stored,
                                     struct cc_err *err) {
    const struct op_snapshot_plan plan = {.name = saved->snapshot_name,
                                          .kind = CC_KIND_DISCARDED,
                                          .members = &saved->member,
                                          .count = 1,
                                          .ttl_s = pass->controller->options.discard_retention_s};
    const struct cc_cocoonsnapshot *cached cc_cleanup(op_snapshot_unref_p) = op_snapshots_get(pass, plan.name);
    const char *advice =
        op_advice_for_snapshot(pass, plan.name, &saved->member, has_unapplied_size(pass, saved) ? NULL : &saved->size);
    struct cc_err refusal = {0};
    int rc = cached ? 0 : op_snapshots_create(pass, &plan, &refusal);
    bool exists = rc == 0;

    if (rc != 0 && refusal.status != 403 && rc != CC_INVALID) {
        *err = refusal;
        return rc;
    }
    /* A full quota also refuses a second create of the snapshot that has filled it. */
    if (!exists && op_snapshots_exists(pass, plan.name, &exists, err) != 0)
        return err->code;
    advice = exists ? advice : op_advice_for_tag(pass, saved->member.pod_name, saved->tag, stored);
    advice = cc_arena_printf(&pass->arena, "%s%s", describe_age(pass, stored), advice);
    note(pass, saved, advice);
    if (!exists)
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_SNAPSHOT_NOT_KEPT,
                      "the discarded guest of pod %s gets no CocoonSnapshot, and stays under a tag; %s. Cause: %s",
                      saved->member.pod_name, advice, refusal.msg);
    else if (!cached)
        op_pass_event(pass, CC_EVENT_NORMAL, OP_EVENT_SNAPSHOT_KEPT,
                      "the discarded guest of pod %s is kept for %d seconds as CocoonSnapshot %s; %s",
                      saved->member.pod_name, (int)plan.ttl_s, plan.name, advice);
    return 0;
}

/* Any other guest whose pod has gone may fail over. */
static bool needs_last_copy(struct op_pass *pass, const struct cc_guest_status *guest) {
    return pass->controller->options.discard_retention_s > 0 &&
           !cc_text_equal(pass->set->disruption_policy, CC_DISRUPTION_DISCARD) &&
           (op_guest_is_deleted(guest) || !op_is_managed_slot(pass->set, guest->pod_name));
}

CC_YIELDS static int hand_over(struct op_pass *pass, const struct cc_guest_status *guest, struct cc_err *err) {
    const char *pod_uid = guest->pod_uid;
    const char *pod_name = cc_arena_strdup(&pass->arena, guest->pod_name), *vm_name = op_pass_vm_name(pass, pod_name);
    struct saved saved = {.tag = cc_discarded_tag(pod_uid, &pass->arena),
                          .member = op_member_of_slot(pass->set, pod_name, vm_name)};
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    struct cc_snapshot_owner user = op_pass_owner(pass);

    saved.snapshot_name = cc_arena_printf(&pass->arena, "%s-%s", pod_name, saved.tag);
    saved.member.pod_uid = cc_arena_strdup(&pass->arena, pod_uid);
    int rc = op_stored_read(op_pass_registry(pass), vm_name, saved.tag, &stored, err);
    if (rc == 0 && !stored.manifest && needs_last_copy(pass, guest))
        rc = op_last_copy_keep_discarded(pass, guest, saved.tag, &stored, err);
    if (rc != 0 || !stored.manifest || op_stored_refusal(&stored, &user, &pass->arena))
        return cc_snapshot_is_unusable(rc, err) ? 0 : rc;
    if (pass->controller->options.discard_retention_s == 0)
        return drop_tag(pass, vm_name, saved.tag, err);
    describe(pass, &stored, &saved);
    return create_snapshot(pass, &saved, &stored, err);
}

/* --- the set ------------------------------------------------------------------------------------------------------ */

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

/* --- its deletion ------------------------------------------------------------------------------------------------- */

/* The tag is a node's or the operator's. One that names no set may be an earlier set's, and stays. */
CC_YIELDS static int drop_if_of_set(struct op_pass *pass, const char *vm_name, const char *tag, struct cc_err *err) {
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    int rc = op_stored_read(op_pass_registry(pass), vm_name, tag, &stored, err);
    if (rc != 0 || !stored.manifest)
        return cc_snapshot_is_unusable(rc, err) ? 0 : rc;
    struct cc_position position = cc_position_of_manifest(&stored.manifest->annotations);
    const char *uid = pass->set->base.meta.uid;
    bool is_of_set = cc_text_equal(op_stored_annotation(&stored, CC_ANNOTATION_SET_UID), uid);
    return (is_of_set && cc_text_equal(tag, cc_discarded_tag(position.pod_uid, &pass->arena))) ||
                   cc_text_equal(op_stored_annotation(&stored, OP_ANNOTATION_DISCARDED_BY), uid)
               ? drop_tag(pass, vm_name, tag, err)
               : 0;
}

/* Where tags cannot be listed, one that has no CocoonSnapshot stays. */
CC_YIELDS static int drop_all(struct op_pass *pass, const char *vm_name, struct cc_err *err) {
    const struct cc_registry *registry = op_pass_registry(pass);
    struct cc_strlist tags = {0};
    int rc = registry->ops->list_tags(registry->ctx, vm_name, &pass->arena, &tags, err);
    if (rc != 0)
        return rc == CC_CANCELED || cc_code_is_transient(rc) ? rc : 0;
    for (size_t i = 0; i < tags.count && rc == 0; i++)
        if (cc_text_starts_with(tags.items[i], CC_KIND_DISCARDED "-"))
            rc = drop_if_of_set(pass, vm_name, tags.items[i], err);
    return rc;
}

int op_discards_end(struct op_pass *pass, const char *vm_name, struct cc_err *err) {
    const struct cc_cocoonset_status *status = &pass->set->status;
    int rc = 0;
    if (!cc_should_keep_latest(pass->set, vm_name))
        return drop_all(pass, vm_name, err);
    for (size_t i = 0; i < status->guest_count && rc == 0; i++) {
        const struct cc_guest_status *guest = &status->guests[i];
        if (!may_be_saved(pass, guest) || !cc_text_equal(op_pass_vm_name(pass, guest->pod_name), vm_name))
            continue;
        rc = hand_over(pass, guest, err);
        if (rc == 0 && !*op_discards_note(pass, guest->pod_name))
            rc = op_last_copy_keep_for_policy(pass, guest, err);
    }
    return rc;
}
