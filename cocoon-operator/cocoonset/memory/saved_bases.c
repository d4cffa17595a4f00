#include "cocoonset/memory/saved_bases.h"

#include "base/text.h"
#include "meta/keys.h"
#include "oci/pages.h"
#include "oci/reference.h"

const char *op_saved_base_mark(struct op_pass *pass, const struct cc_guest_status *guest) {
    return cc_arena_printf(&pass->arena, "%s/" OP_MARK_RECORDED_BASE, guest->vm_id);
}

/* A response that is no manifest, such as the error page of a proxy, must not pass for an absent tag. */
int op_saved_base_read(struct op_pass *pass, const char *vm_name, const char *tag, struct op_stored *ret,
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
    int rc = op_saved_base_read(pass, op_pass_vm_name(pass, guest->pod_name), tag, &base, err);

    if (!base.manifest)
        return rc;
    struct op_saved_state state = state_of_base(pass, &base);

    /* This failover has replaced the base with its copy, and was interrupted before it had stored the loss. */
    if (cc_text_equal(op_stored_annotation(&base, CC_ANNOTATION_COPIED_FROM), op_saved_base_mark(pass, guest))) {
        state.vm_id = guest->vm_id;
        state.is_copy = false;
    }
    cc_ignore(cc_rfc3339_parse(op_stored_annotation(&base, CC_ANNOTATION_SAVED), &state.saved), "it stays unset");
    state.base_tag = tag;
    states->items[states->count++] = state;
    return 0;
}

/* The second tag matters only for the snapshot that the VM started from (resumed_base.h). */
int op_saved_bases_add(struct op_pass *pass, const struct cc_guest_status *guest, struct op_saved_states *states,
                       struct cc_err *err) {
    const struct cc_memory_id origin = cc_memory_id_parse(guest->snapshot);
    size_t base = states->count;
    int rc = add_base(pass, guest, CC_TAG_BASE, states, err);

    if (rc != 0 || !*origin.digest ||
        (states->count > base && cc_text_equal(states->items[base].digest, origin.digest)))
        return rc;
    return add_base(pass, guest, CC_TAG_RESUMED_BASE, states, err);
}

int op_saved_base_read_manifest(struct op_pass *pass, const char *vm_name, const struct op_saved_state *state,
                                struct op_stored *ret, struct cc_err *err) {
    int rc = op_saved_base_read(pass, vm_name, state->base_tag, ret, err);

    if (ret->manifest && !state->is_copy) /* the mark of an interrupted failover would hide the position */
        cc_strmap_remove(&ret->manifest->annotations, CC_ANNOTATION_COPIED_FROM);
    return rc != 0 || cc_text_equal(ret->digest, state->digest)
               ? rc
               : cc_err_set(err, CC_UNAVAILABLE, "another write has moved %s:%s", vm_name, state->base_tag);
}

int op_newest_base_read(struct op_pass *pass, const struct cc_guest_status *guest, struct op_stored *ret,
                        struct cc_err *err) {
    const struct cc_guest_status lost = op_guest_as_lost(guest);
    struct op_saved_state bases[2];
    struct op_saved_states states = {.items = bases};
    int rc = op_guest_may_resume_any_state(&lost) && op_memory_is_on(pass)
                 ? op_saved_bases_add(pass, &lost, &states, err)
                 : 0;

    if (rc != 0 || op_saved_states_sort(&lost, bases, states.count) == 0)
        return rc;
    return op_saved_base_read_manifest(pass, op_pass_vm_name(pass, lost.pod_name), bases, ret, err);
}
