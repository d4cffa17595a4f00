#include "cocoonset/memory/failover_states.h"

#include "base/text.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/memory/seed.h"
#include "cocoonset/pass/snapshots.h"
#include "meta/keys.h"
#include "oci/pages.h"
#include "oci/reference.h"
#include "pods/live.h"

/* A guest may have lost the tag that it resumed from before it got a checkpoint in its present pod. */
int64_t op_guest_checkpoint_number(const struct cc_guest_status *guest, const struct cc_object *snapshot) {
    const struct cc_cocoonsnapshot *checkpoint = cc_cocoonsnapshot_of(snapshot);
    int64_t number = op_checkpoint_number(checkpoint, guest->pod_name);
    const char *of = cc_strmap_text(&snapshot->meta.annotations, CC_KEY_CHECKPOINT_GUEST);

    return number > 0 && (cc_text_equal(checkpoint->planned[0].pod_uid, guest->pod_uid) ||
                          (*of && cc_text_equal(of, op_guest_id(guest))))
               ? number
               : 0;
}

static struct op_saved_state state_of(struct op_pass *pass, enum op_state_kind kind,
                                      const struct cc_cocoonsnapshot *snapshot,
                                      const struct cc_snapshot_member *member) {
    op_pass_retire(pass, cc_object_ref(&snapshot->base));
    return (struct op_saved_state){.kind = kind,
                                   .tag = snapshot->status.tag,
                                   .digest = member->digest,
                                   .vm_id = member->vm_id,
                                   .is_copy = *member->source_digest != '\0',
                                   .saved = member->time,
                                   .snapshot = snapshot,
                                   .member = member};
}

static void add_checkpoints(struct op_pass *pass, const struct cc_guest_status *guest, struct op_saved_states *states) {
    for (size_t i = 0; i < pass->snapshots.count; i++) {
        const struct cc_cocoonsnapshot *snapshot = cc_cocoonsnapshot_of(pass->snapshots.items[i]);
        int64_t number = op_guest_checkpoint_number(guest, &snapshot->base);

        if (number == 0 || !cc_cocoonsnapshot_is_ready(snapshot))
            continue;
        states->items[states->count] = state_of(pass, OP_STATE_CHECKPOINT, snapshot, &snapshot->status.members[0]);
        states->items[states->count++].number = number;
    }
}

/* The snapshot's member of the guest's slot, if the spec allows it; else NULL. */
static const struct cc_snapshot_member *member_for(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot,
                                                   const char *pod_name) {
    if (!cc_cocoonsnapshot_is_ready(snapshot) || cc_object_is_deleting(&snapshot->base.meta) ||
        !cc_text_equal(snapshot->status.set_name, op_pass_set_name(pass)))
        return NULL;
    for (size_t i = 0; i < snapshot->status.member_count; i++) {
        const struct cc_snapshot_member *member = &snapshot->status.members[i];
        if (cc_text_equal(member->pod_name, pod_name) && !op_seed_mismatch(pass, member, pod_name, NULL))
            return member;
    }
    return NULL;
}

static void add_user_snapshots(struct op_pass *pass, const struct cc_guest_status *guest,
                               const struct cc_object_list *snapshots, struct op_saved_states *states) {
    for (size_t i = 0; i < snapshots->count; i++) {
        const struct cc_cocoonsnapshot *snapshot = cc_cocoonsnapshot_of(snapshots->items[i]);
        const struct cc_snapshot_member *member = member_for(pass, snapshot, guest->pod_name);

        if (member)
            states->items[states->count++] = state_of(pass, OP_STATE_USER_SNAPSHOT, snapshot, member);
    }
}

const char *op_saved_state_mark(struct op_pass *pass, const struct cc_guest_status *guest,
                                const struct op_saved_state *state) {
    if (state->kind == OP_STATE_CHECKPOINT)
        return op_seed_mark(pass, state->snapshot, CC_KIND_CHECKPOINT);
    if (state->kind == OP_STATE_BASE)
        return cc_arena_printf(&pass->arena, "%s/" OP_MARK_RECORDED_BASE, guest->vm_id);
    return cc_arena_printf(&pass->arena, "%s/%s/" OP_MARK_USER_CAPTURE, guest->vm_id, state->snapshot->base.meta.uid);
}

/* Reads the base as a snapshot, and leaves *ret empty unless the set owns one. A response that is no manifest, such as
 * the error page of a proxy, must not pass for an absent tag. */
CC_YIELDS static int read_base(struct op_pass *pass, const char *vm_name, const char *tag, struct op_stored *ret,
                               struct cc_err *err) {
    struct cc_base_tag base cc_cleanup(cc_base_tag_done) = {0};
    struct cc_snapshot_owner user = op_pass_owner(pass);
    bool is_unreadable = false;
    int rc = cc_base_tag_read(op_pass_registry(pass), vm_name, tag, &base, err);

    if (rc == 0 && base.kind == CC_BASE_TAG_ABSENT)
        rc = cc_registry_has_tag(op_pass_registry(pass), vm_name, tag, &is_unreadable, err);
    if (rc == 0 && is_unreadable)
        rc =
            cc_err_set(err, CC_UNAVAILABLE, "the registry's response is no manifest; if that persists, delete the tag");
    if (rc == 0)
        rc = cc_base_tag_take_snapshot(&base, &ret->manifest, ret->digest, err);
    if (rc != 0 || op_stored_refusal(ret, &user, &pass->arena))
        op_stored_done(ret);
    return rc == 0 ? 0 : cc_err_wrap(err, "read %s:%s", vm_name, tag);
}

static struct op_saved_state state_of_base(struct op_pass *pass, const struct op_stored *base) {
    return (struct op_saved_state){
        .kind = OP_STATE_BASE,
        .tag = cc_arena_strdup(&pass->arena, op_stored_annotation(base, CC_ANNOTATION_KEPT_AS)),
        .digest = cc_arena_strdup(&pass->arena, base->digest),
        .vm_id = cc_arena_strdup(&pass->arena, op_stored_annotation(base, CC_ANNOTATION_SAVED_FROM)),
        .is_copy = *op_stored_annotation(base, CC_ANNOTATION_COPIED_FROM) != '\0',
        .position = cc_position_of_manifest(&base->manifest->annotations)};
}

int op_base_serves_failover(struct op_pass *pass, const struct cc_pod *pod, bool *ret, struct cc_err *err) {
    struct cc_base_tag tag cc_cleanup(cc_base_tag_done) = {0};
    struct op_stored base cc_cleanup(op_stored_done) = {0};
    const struct cc_memory_id origin = cc_pod_memory(pod);
    const struct cc_guest_status lost = {.pod_uid = pod->base.meta.uid,
                                         .vm_id = cc_pod_annotation(pod, CC_KEY_VM_ID),
                                         .snapshot = cc_memory_id_encode(&origin, &pass->arena),
                                         .is_host_lost = true};
    int rc = cc_base_tag_read(op_pass_registry(pass), cc_pod_annotation(pod, CC_KEY_VM_NAME), CC_TAG_BASE, &tag, err);

    *ret = false;
    if (rc == 0)
        rc = cc_base_tag_take_snapshot(&tag, &base.manifest, base.digest, err);
    if (rc != 0 || !base.manifest)
        return rc;
    struct op_saved_state state = state_of_base(pass, &base);

    *ret = op_saved_states_sort(&lost, &state, 1) > 0;
    return 0;
}

CC_YIELDS static int add_base(struct op_pass *pass, const struct cc_guest_status *guest, const char *tag,
                              struct op_saved_states *states, struct cc_err *err) {
    struct op_stored base cc_cleanup(op_stored_done) = {0};
    int rc = read_base(pass, op_pass_vm_name(pass, guest->pod_name), tag, &base, err);

    if (!base.manifest)
        return rc;
    struct op_saved_state state = state_of_base(pass, &base);

    /* This failover has replaced the base with its copy, and was interrupted before it had stored the loss. */
    if (cc_text_equal(op_stored_annotation(&base, CC_ANNOTATION_COPIED_FROM),
                      op_saved_state_mark(pass, guest, &state))) {
        state.vm_id = guest->vm_id;
        state.is_copy = false;
    }
    cc_ignore(cc_rfc3339_parse(op_stored_annotation(&base, CC_ANNOTATION_SAVED), &state.saved), "it stays unset");
    state.base_tag = tag;
    states->items[states->count++] = state;
    return 0;
}

/* The second tag matters only for the snapshot that the VM started from (resumed_base.h). */
CC_YIELDS static int add_bases(struct op_pass *pass, const struct cc_guest_status *guest,
                               struct op_saved_states *states, struct cc_err *err) {
    const struct cc_memory_id origin = cc_memory_id_parse(guest->snapshot);
    size_t base = states->count;
    int rc = add_base(pass, guest, CC_TAG_BASE, states, err);

    if (rc != 0 || !*origin.digest ||
        (states->count > base && cc_text_equal(states->items[base].digest, origin.digest)))
        return rc;
    return add_base(pass, guest, CC_TAG_RESUMED_BASE, states, err);
}

/* The API server is asked for the users' snapshots, because a cache that lags would make the guest lose work. */
int op_saved_states_read(struct op_pass *pass, const struct cc_guest_status *guest, struct op_saved_states *ret,
                         struct cc_err *err) {
    struct cc_object_list snapshots cc_cleanup(cc_object_list_done) = {0};
    const struct cc_kube_selection selection = {.resource = &cc_cocoonsnapshot_resource,
                                                .namespace = op_pass_namespace(pass),
                                                .label_selector = CC_KEY_SNAPSHOT_KIND "!=" CC_KIND_CHECKPOINT};
    bool reads_all = op_guest_may_resume_any_state(guest);

    if (reads_all && op_list_live(pass->controller->options.kube, &selection, &snapshots, err) != 0)
        return cc_err_wrap(err, "look for CocoonSnapshots of pod %s", guest->pod_name);
    struct op_saved_states states = {
        .items = CC_ARENA_ARRAY(&pass->arena, struct op_saved_state, pass->snapshots.count + snapshots.count + 2)};

    add_checkpoints(pass, guest, &states);
    add_user_snapshots(pass, guest, &snapshots, &states);
    if (reads_all && op_memory_is_on(pass) && add_bases(pass, guest, &states, err) != 0)
        return err->code;
    *ret = (struct op_saved_states){states.items, op_saved_states_sort(guest, states.items, states.count)};
    return 0;
}

int op_saved_state_read_manifest(struct op_pass *pass, const char *vm_name, const struct op_saved_state *state,
                                 struct op_stored *ret, struct cc_err *err) {
    if (state->kind == OP_STATE_BASE) {
        int rc = read_base(pass, vm_name, state->base_tag, ret, err);
        if (ret->manifest && !state->is_copy) /* the mark of an interrupted failover would hide the position */
            cc_strmap_remove(&ret->manifest->annotations, CC_ANNOTATION_COPIED_FROM);
        return rc != 0 || cc_text_equal(ret->digest, state->digest)
                   ? rc
                   : cc_err_set(err, CC_UNAVAILABLE, "another write has moved %s:%s", vm_name, state->base_tag);
    }
    op_seed_allow_source(pass, &(struct op_seed){.member = state->member});
    int rc = op_stored_read(op_pass_registry(pass), state->member->vm_name, state->tag, ret, err);

    return cc_snapshot_is_unusable(rc, err) ? 0 : rc;
}

int op_newest_base_read(struct op_pass *pass, const struct cc_guest_status *guest, struct op_stored *ret,
                        struct cc_err *err) {
    const struct cc_guest_status lost = op_guest_as_lost(guest);
    struct op_saved_state bases[2];
    struct op_saved_states states = {.items = bases};
    int rc = op_guest_may_resume_any_state(&lost) && op_memory_is_on(pass) ? add_bases(pass, &lost, &states, err) : 0;

    if (rc != 0 || op_saved_states_sort(&lost, bases, states.count) == 0)
        return rc;
    return op_saved_state_read_manifest(pass, op_pass_vm_name(pass, lost.pod_name), bases, ret, err);
}
