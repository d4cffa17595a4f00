#include "cocoonset/memory/failover_turns.h"

#include "cocoonset/pass/set_writes.h"
#include "guest/saved_states.h"
#include "meta/deferred_check.h"
#include "oci/pack_check.h"

static bool take(struct op_pass *pass, struct op_slots *slots, struct op_slot *turn) {
    bool has_turn = op_slot_acquire_or_defer(slots, cc_object_key(&pass->set->base.meta, &pass->arena), turn);

    if (!has_turn)
        op_pass_recheck_after(pass, OP_REQUEUE_WAIT_MS + (int64_t)cc_random_below(OP_REQUEUE_WAIT_MS));
    return has_turn;
}

bool op_failover_take_turn(struct op_pass *pass) {
    return take(pass, &pass->controller->failovers, &pass->failover_turn);
}

bool op_failover_awaits_turn(struct op_pass *pass) {
    const struct cc_cocoonset_status *status = &pass->set->status;

    for (size_t i = 0; i < status->guest_count; i++)
        if (op_guest_may_resume_any_state(&status->guests[i]) && !op_pods_find(&pass->pods, status->guests[i].pod_name))
            return !op_failover_take_turn(pass);
    return false;
}

int op_failover_read_back(struct op_pass *pass, const char *vm_name, struct op_stored *stored, struct cc_err *err) {
    if (!take(pass, &pass->controller->failover_reads, &pass->failover_read_turn))
        return cc_err_set(err, CC_UNAVAILABLE, "the check of a saved state of %s waits for those of other guests",
                          vm_name);
    op_slot_release(&pass->failover_turn);
    int rc = cc_manifest_read_blobs(op_pass_registry(pass), vm_name, stored->manifest, NULL, NULL, err);

    op_slot_release(&pass->failover_read_turn);
    if (rc != 0)
        return rc;
    cc_strmap_remove(&stored->manifest->annotations, CC_ANNOTATION_DEFERRED_CHECK);
    return op_pass_confirm_set(pass, err);
}
