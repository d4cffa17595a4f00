#include "cocoonset/memory/failover_states.h"

#include "base/text.h"
#include "cocoonset/memory/seed.h"
#include "cocoonset/pass/snapshots.h"
#include "meta/keys.h"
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
        return op_saved_base_mark(pass, guest);
    return cc_arena_printf(&pass->arena, "%s/%s/" OP_MARK_USER_CAPTURE, guest->vm_id, state->snapshot->base.meta.uid);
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
    if (reads_all && op_memory_is_on(pass) && op_saved_bases_add(pass, guest, &states, err) != 0)
        return err->code;
    *ret = (struct op_saved_states){states.items, op_saved_states_sort(guest, states.items, states.count)};
    return 0;
}

int op_saved_state_read_manifest(struct op_pass *pass, const char *vm_name, const struct op_saved_state *state,
                                 struct op_stored *ret, struct cc_err *err) {
    if (state->kind == OP_STATE_BASE)
        return op_saved_base_read_manifest(pass, vm_name, state, ret, err);
    op_seed_allow_source(pass, &(struct op_seed){.member = state->member});
    int rc = op_stored_read(op_pass_registry(pass), state->member->vm_name, state->tag, ret, err);

    return cc_snapshot_is_unusable(rc, err) ? 0 : rc;
}
