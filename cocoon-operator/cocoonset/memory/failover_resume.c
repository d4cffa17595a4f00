#include "cocoonset/memory/failover_resume.h"

#include "base/text.h"
#include "cocoonset/memory/failover_check.h"
#include "cocoonset/memory/failover_states.h"
#include "cocoonset/memory/failover_turns.h"
#include "cocoonset/memory/losses.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/memory/seed.h"
#include "cocoonset/memory/undo.h"
#include "cocoonset/pass/node_state.h"
#include "meta/discarded.h"
#include "meta/keys.h"
#include "meta/state_loss.h"
#include "obs/log.h"
#include "oci/reference.h"

struct attempt {
    struct op_seed seed;
    const struct op_saved_state *state;
    struct op_stored stored;
    bool must_be_read; /* a failover that is taken back would no longer find all states */
};

static void attempt_done(struct attempt *attempt) {
    op_stored_done(&attempt->stored);
}

static const char *name_of(struct op_pass *pass, const struct op_saved_state *state) {
    if (state->kind == OP_STATE_BASE)
        return "its snapshot";
    return cc_arena_printf(&pass->arena, "%s %s", state->kind == OP_STATE_CHECKPOINT ? "checkpoint" : "CocoonSnapshot",
                           state->snapshot->base.meta.name);
}

/* :hibernate may still hold the snapshot from which the VM resumed. If that is a copy, it has no position to show that
 * it is older, so the offer supersedes it by digest. */
static struct op_offer offer_of(struct op_pass *pass, const struct cc_guest_status *guest,
                                const struct attempt *attempt) {
    const struct op_saved_state *state = attempt->state;
    struct cc_memory_id origin = cc_memory_id_parse(guest->snapshot);
    struct op_offer offer = {OP_OFFER_CHECKPOINT,
                             op_saved_state_mark(pass, guest, state),
                             .supersedes = "",
                             .saved_from = state->age == OP_STATE_OF_LOST_VM ? guest->vm_id : NULL,
                             .position = cc_position_of_manifest(&attempt->stored.manifest->annotations),
                             .is_of_lost_vm = state->age >= OP_STATE_ORIGIN};

    if (state->kind == OP_STATE_CHECKPOINT)
        offer.supersedes = cc_strmap_text(&state->snapshot->base.meta.annotations, CC_KEY_SUPERSEDES);
    else if (state->age == OP_STATE_OF_LOST_VM && cc_epoch_compare(origin.epoch, offer.position.epoch) <= 0)
        offer.supersedes = cc_arena_strdup(&pass->arena, origin.digest);
    return offer;
}

/* The node's pull checks the blobs (failover_check.h). A copy that replaces anything could not be taken back, so its
 * blobs are read first. */
CC_YIELDS static int write_tag(struct op_pass *pass, struct attempt *attempt, const struct op_choice *choice,
                               struct op_offer *offer, struct cc_err *err) {
    const struct op_seed *seed = &attempt->seed;
    const char *source = seed->member ? seed->member->vm_name : seed->vm_name;

    if (choice->found == OP_SOURCE_NONE && !attempt->must_be_read)
        offer->unread_for = op_failover_describe_unread(pass, op_guests_find(&pass->guests, seed->pod_name));
    int rc = offer->unread_for ? 0 : op_failover_read_back(pass, source, &attempt->stored, err);

    if (rc != 0)
        return rc;
    return seed->member ? op_seed_write(pass, attempt->state->snapshot, seed, offer, err)
                        : op_seed_write_own(pass, &attempt->stored, seed, offer, err);
}

/* The next upload would replace the base or :hibernate. A registry refuses the tag if a blob is missing. */
CC_YIELDS static int keep_base(struct op_pass *pass, struct attempt *attempt, const char **ret_note,
                               struct cc_err *err) {
    const char *vm_name = attempt->seed.vm_name;
    const char *tag = cc_discarded_tag(attempt->state->digest, &pass->arena);
    int rc = op_keep_as_tag(pass, vm_name, tag, &attempt->stored, err);

    if (attempt->stored.manifest)
        *ret_note = cc_arena_printf(&pass->arena, ", and is kept as %s:%s", vm_name, tag);
    return rc;
}

/* A backup of the registry may have the blob. Newer checkpoints would replace a damaged one, and a user's
 * CocoonSnapshot stays anyway. *err has the damage. */
CC_YIELDS static int keep_damaged(struct op_pass *pass, struct attempt *attempt, struct cc_err *err) {
    const struct op_saved_state *state = attempt->state;
    const char *damage = cc_arena_strdup(&pass->arena, err->msg), *note = "";
    int rc = state->kind == OP_STATE_BASE         ? keep_base(pass, attempt, &note, err)
             : state->kind == OP_STATE_CHECKPOINT ? op_undo_keep_checkpoint(pass, state->snapshot, err)
                                                  : 0;

    if (rc == 0)
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_STATE_DAMAGED,
                      "the failover of pod %s skips %s, which is damaged%s: %s", attempt->seed.pod_name,
                      name_of(pass, state), note, damage);
    return rc;
}

/* After a crash before this, the mark on :hibernate leads here again. */
CC_YIELDS static int report(struct op_pass *pass, const struct attempt *attempt, struct cc_epoch epoch,
                            struct cc_err *err) {
    struct cc_guest_status *guest = op_guests_find(&pass->guests, attempt->seed.pod_name);
    const struct op_saved_state *state = attempt->state;
    const char *note = op_guest_mark_failed_over(guest, pass->set, epoch, &pass->arena);

    op_loss_record_failover(pass, guest, attempt->seed.vm_name,
                            state->kind == OP_STATE_CHECKPOINT ? CC_LOSS_CHECKPOINT : CC_LOSS_OLDER_SNAPSHOT,
                            name_of(pass, state), state->saved);
    if (*note) {
        struct cc_loss_status *loss = &pass->new_losses[pass->new_loss_count - 1];
        loss->message = cc_arena_printf(&pass->arena, "%s%s", loss->message, note);
    }
    return op_losses_store(pass, err);
}

/* The new pod may have to wait, and each reconcile would look for states and download them again. */
CC_YIELDS static int end_search(struct op_pass *pass, const char *pod_name, struct cc_err *err) {
    struct cc_guest_status *guest = op_guests_find(&pass->guests, pod_name);

    if (!op_guest_may_resume_any_state(guest))
        return 0;
    guest->snapshot = OP_SNAPSHOT_GIVEN_UP;
    return op_losses_store(pass, err);
}

/* :hibernate is newer than the state, so the VM was lost during a save. If that save is damaged, it is kept, and
 * *ret_damaged has its digest. If the Node was deleted and is back, the save may have been completed unseen, and its
 * host may have a good copy. */
CC_YIELDS static int check_tag(struct op_pass *pass, const struct op_seed *seed, const struct op_tag *tag,
                               const char **ret_damaged, struct cc_err *err) {
    const struct cc_guest_status *guest = op_guests_find(&pass->guests, seed->pod_name);
    const struct op_saved_state state = {.kind = OP_STATE_BASE, .digest = tag->id.digest};
    struct attempt attempt cc_cleanup(attempt_done) = {*seed, .state = &state};
    struct op_node_state node = {0};

    if (!op_guest_may_resume_any_state(guest) || *tag->copied_from)
        return 0;
    int rc = op_loss_is_reported_gone(pass, guest) ? 0 : op_node_read(pass, guest->node_name, &node, err);

    if (rc == 0 && (!node.exists || cc_text_equal(node.uid, guest->node_uid)))
        rc = op_stored_read(op_pass_registry(pass), seed->vm_name, state.digest, &attempt.stored, err);
    if (rc != 0 || !attempt.stored.manifest)
        return rc;
    rc = op_failover_read_back(pass, seed->vm_name, &attempt.stored, err);
    if (!cc_snapshot_is_unusable(rc, err))
        return rc != 0 ? rc : end_search(pass, seed->pod_name, err);
    *ret_damaged = state.digest;
    return keep_damaged(pass, &attempt, err);
}

/* *damaged_tag: the digest in :hibernate once that has proved damaged, else NULL. */
CC_YIELDS static int choose(struct op_pass *pass, const struct op_seed *seed, struct op_offer *offer,
                            const char **damaged_tag, struct op_choice *ret, struct cc_err *err) {
    int rc = 0;

    if (!*damaged_tag) {
        rc = op_memory_choose(pass, seed->pod_name, seed->vm_name, (struct op_source_facts){.offer = *offer}, ret, err);
        if (rc == 0 && ret->source == OP_SOURCE_TAG)
            rc = check_tag(pass, seed, ret->stored, damaged_tag, err);
    }
    if (rc != 0 || !*damaged_tag)
        return rc;
    offer->supersedes = *damaged_tag;
    return op_memory_choose(pass, seed->pod_name, seed->vm_name, (struct op_source_facts){.offer = *offer}, ret, err);
}

/* *ret_is_skipped: the registry has lost or damaged that state. */
CC_YIELDS static int try_state(struct op_pass *pass, struct attempt *attempt, const char **damaged_tag,
                               bool *ret_is_skipped, struct cc_err *err) {
    const struct op_seed *seed = &attempt->seed;
    int rc = op_saved_state_read_manifest(pass, seed->vm_name, attempt->state, &attempt->stored, err);

    *ret_is_skipped = rc == 0 && !attempt->stored.manifest;
    if (*ret_is_skipped)
        cc_log_warn("the registry has lost a saved state", CC_KV("vm", seed->vm_name),
                    CC_KV("tag", attempt->state->tag));
    if (rc != 0 || *ret_is_skipped)
        return rc;
    const struct cc_guest_status *guest = op_guests_find(&pass->guests, seed->pod_name);
    struct op_offer offer = offer_of(pass, guest, attempt);
    bool is_reported = guest->hibernated;
    struct op_choice choice;

    rc = choose(pass, seed, &offer, damaged_tag, &choice, err);
    if (rc != 0 || (choice.source != OP_SOURCE_OFFER && (choice.source != OP_SOURCE_OFFER_COPIED || is_reported)))
        return rc;
    rc = choice.source == OP_SOURCE_OFFER
             ? write_tag(pass, attempt, &choice, &offer, err)
             : op_seed_renew_base(pass, seed->vm_name, CC_TAG_BASE, choice.stored->id.digest, err);
    *ret_is_skipped = cc_snapshot_is_unusable(rc, err);
    if (*ret_is_skipped)
        return keep_damaged(pass, attempt, err);
    return rc != 0 ? rc : report(pass, attempt, offer.position.epoch, err);
}

/* The copy replaces :base. Checkpoints that have been turned off are pruned as soon as the guest has a pod. */
static bool endangers_states(const struct op_pass *pass, const struct op_saved_states *states, size_t first) {
    for (size_t i = first; i < states->count; i++)
        if ((i > first && cc_text_equal(states->items[i].base_tag, CC_TAG_BASE)) ||
            (states->items[i].kind == OP_STATE_CHECKPOINT && pass->set->checkpoints.interval_s == 0))
            return true;
    return false;
}

/* damaged: the copy in :hibernate if that is known to be damaged, else NULL. */
CC_YIELDS static int resume(struct op_pass *pass, const char *pod_name, const struct op_stored *damaged,
                            struct cc_err *err) {
    const char *vm_name = op_pass_vm_name(pass, pod_name);
    struct op_saved_states states = {0};
    const char *damaged_tag = damaged ? damaged->digest : NULL;
    bool is_skipped = false;
    int rc = op_saved_states_read(pass, op_guests_find(&pass->guests, pod_name), &states, err);

    for (size_t i = 0; i < states.count && rc == 0 && (i == 0 || is_skipped); i++) {
        struct attempt attempt cc_cleanup(attempt_done) = {{states.items[i].member, pod_name, vm_name},
                                                           .state = &states.items[i],
                                                           .must_be_read =
                                                               damaged || endangers_states(pass, &states, i)};
        is_skipped =
            damaged && cc_text_equal(op_stored_annotation(damaged, CC_ANNOTATION_COPIED_FROM),
                                     op_saved_state_mark(pass, op_guests_find(&pass->guests, pod_name), attempt.state));
        rc = is_skipped ? 0 : try_state(pass, &attempt, &damaged_tag, &is_skipped, err);
    }
    return rc != 0 || (states.count > 0 && !is_skipped) ? rc : end_search(pass, pod_name, err);
}

int op_failover_resume(struct op_pass *pass, const char *pod_name, struct cc_err *err) {
    return resume(pass, pod_name, NULL, err);
}

int op_failover_replace(struct op_pass *pass, const char *pod_name, const struct op_stored *damaged,
                        struct cc_err *err) {
    return resume(pass, pod_name, damaged, err);
}
