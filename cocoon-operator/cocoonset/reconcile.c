#include "cocoonset/reconcile.h"

#include "base/json.h"
#include "base/text.h"
#include "cocoonset/act/converge.h"
#include "cocoonset/act/placement.h"
#include "cocoonset/act/pod_sync.h"
#include "cocoonset/act/stranded.h"
#include "cocoonset/conclude.h"
#include "cocoonset/memory/checkpoints.h"
#include "cocoonset/memory/deferred_read.h"
#include "cocoonset/memory/early_expiry.h"
#include "cocoonset/memory/failover.h"
#include "cocoonset/memory/failover_turns.h"
#include "cocoonset/memory/late_pins.h"
#include "cocoonset/memory/late_writes.h"
#include "cocoonset/memory/leaving.h"
#include "cocoonset/memory/losses.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/memory/ownership.h"
#include "cocoonset/memory/recovery.h"
#include "cocoonset/memory/tenancy.h"
#include "cocoonset/memory/unlisted.h"
#include "cocoonset/pass/encryption_warning.h"
#include "cocoonset/pass/late_creates.h"
#include "cocoonset/pass/new_sets.h"
#include "cocoonset/pass/set_writes.h"
#include "cocoonset/pass/snapshots.h"
#include "cocoonset/pass/status_writes.h"
#include "cocoonset/requests/deletion.h"
#include "cocoonset/requests/expiry_policy.h"
#include "cocoonset/requests/idle.h"
#include "cocoonset/requests/reboot.h"
#include "cocoonset/requests/restore.h"
#include "cocoonset/requests/suspend.h"
#include "kube/patch.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "plan/status.h"
#include "pods/failures.h"
#include "pods/live.h"
#include "pods/node_support.h"

/* A pod that names a later generation was changed by the leader before, under a spec that this cache does not show.
 * Under the old spec it may look outdated, and a guest would be deleted for it. */
CC_YIELDS static int is_cache_behind(struct op_pass *pass, bool *ret, struct cc_err *err) {
    for (size_t i = 0; i < pass->pods.count; i++) {
        const struct cc_cocoonset *live;
        if (cc_generation_of(&pass->pods.items[i].pod->base.meta.annotations, CC_KEY_GENERATION) <= pass->generation)
            continue;
        int rc = op_pass_read_set(pass, &live, err);
        *ret = !live || live->base.meta.generation > pass->generation ||
               !cc_text_equal(live->base.meta.uid, pass->set->base.meta.uid);
        return rc;
    }
    return 0;
}

/* *ret_starts_again: what the caches show is out of date. */
CC_YIELDS static int read_objects(struct op_pass *pass, bool *ret_starts_again, struct cc_err *err) {
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_add_finalizer(&pass->set->base.meta, CC_FINALIZER_SET);
    *ret_starts_again = patch != NULL;
    op_tenancy_patch(pass, &patch);
    if (*ret_starts_again) {
        op_late_create_note_new_set(pass);
        op_unlisted_note_new_set(pass);
        return op_pass_patch_set(pass, NULL, patch, err) == 0 ? 0 : cc_err_wrap(err, "add the finalizer");
    }
    int rc = patch ? op_pass_patch_set(pass, NULL, patch, err) : 0;
    /* INVALID means that the set's annotations are full. That is tolerated, since its snapshots still belong to the
     * namespace. */
    if (rc != 0 && (rc != CC_INVALID || err->uid_mismatch))
        return cc_err_wrap(err, "record the owner of the set's snapshots");
    rc = op_tenancy_inherit(pass, err);
    if (rc == 0)
        rc = op_expiry_restart_if_restored(pass, err);
    if (rc == 0)
        rc = op_skip_inherited_restore(pass, err);
    if (rc == 0)
        rc = op_adopt_orphans(pass, ret_starts_again, err);
    op_pass_list_pods(pass, false);
    op_snapshots_list(pass);
    return rc != 0 || *ret_starts_again ? rc : is_cache_behind(pass, ret_starts_again, err);
}

/* Brings the records up to date before any step acts on them. */
CC_YIELDS static int observe_guests(struct op_pass *pass, struct cc_err *err) {
    int rc = op_stash_unwanted(pass, err);
    if (rc == 0)
        rc = op_recovery_import(pass, err);
    if (rc != 0)
        return rc;
    rc = op_memory_observe(pass, err);
    if (rc == 0)
        rc = op_losses_observe(pass, err);
    else if (rc == CC_DENIED || rc == CC_INVALID)
        cc_ignore(op_losses_observe(pass, &(struct cc_err){0}), "it only lets the status show the refusal");
    if (rc == 0)
        rc = op_late_writes_await(pass, err);
    if (rc == 0)
        rc = op_step_unlisted(pass, err);
    if (rc == 0)
        rc = op_step_recovery(pass, err);
    if (rc == 0)
        rc = op_step_failover(pass, err);
    return rc != 0 ? rc : op_losses_observe_missing(pass, err);
}

/* What no request of the spec may hold up. */
CC_YIELDS static int follow_pods(struct op_pass *pass, struct cc_err *err) {
    op_memory_pin(pass);
    op_step_repairs(pass);
    int rc = op_sync_pods(pass, err);
    if (rc == 0)
        rc = op_step_stranded(pass, err);
    if (rc == 0)
        rc = op_converge_urgent(pass, err);
    if (rc == 0 && !pass->written.has_deleted_pod)
        rc = op_step_refusals(pass, err);
    return rc != 0 || pass->written.has_deleted_pod ? rc : op_take_care_of_leaving(pass, err);
}

/* *ret_ends: one of them has begun or ended a suspend, or no pod may be created yet. */
CC_YIELDS static int handle_requests(struct op_pass *pass, bool *ret_ends, struct cc_err *err) {
    /* The CRD admits an object without a spec. There is nothing to compare its pods with, so they keep running. */
    *ret_ends = !pass->set->has_spec;
    if (*ret_ends) {
        cc_log_warn("the CocoonSet has no spec: nothing is created or changed");
        return op_pass_write_status(pass, OP_PHASE_PENDING, err);
    }
    for (size_t i = 0; i < pass->set->unreadable.count; i++)
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_UNREADABLE_VALUE, "%s", pass->set->unreadable.items[i]);
    int rc = op_step_delete_expired(pass, ret_ends, err);
    if (rc == 0 && !*ret_ends)
        rc = op_step_from_snapshot(pass, ret_ends, err);
    if (rc == 0 && !*ret_ends)
        rc = op_step_restore(pass, ret_ends, err);
    if (rc == 0 && !*ret_ends)
        op_expire_earlier_reboots(pass);
    if (rc == 0 && !*ret_ends)
        rc = op_step_reboot(pass, ret_ends, err);
    if (rc == 0 && !*ret_ends)
        rc = op_step_idle(pass, ret_ends, err);
    return rc != 0 || *ret_ends ? rc : op_step_checkpoints(pass, err);
}

/* One such pod stops the whole set, since a suspend, a rollback and a deletion each act on all of its guests. */
static int check_nodes(struct op_pass *pass, struct cc_err *err) {
    struct op_pods pods;
    int rc = 0;

    op_pass_all_pods(pass, &pods);
    for (size_t i = 0; rc == 0 && i < pods.count; i++)
        rc = op_node_check_support(pass->controller->options.virtual_nodes, pods.items[i].pod->node_name, err);
    op_pods_done(&pods);
    return rc;
}

CC_YIELDS static int run(struct op_pass *pass, struct cc_reconcile_result *ret, struct cc_err *err) {
    bool ends = false;

    if (check_nodes(pass, err) != 0)
        return err->code;
    if (op_has_stale_claim(pass))
        op_pass_event(
            pass, CC_EVENT_WARNING, OP_EVENT_RESTORE_REFUSED,
            "the set was restored with the ownerReferences of its former claim, so Kubernetes deletes it; its "
            "snapshots are kept: restore it again without ownerReferences");
    if (cc_object_is_deleting(&pass->set->base.meta))
        return op_step_delete(pass, ret, err) == 0 ? 0 : cc_err_wrap(err, "delete");
    if (op_has_stale_claim(pass))
        return 0;
    if (!pass->set->has_spec && *pass->set->from_snapshot) {
        int rc = op_step_delete_expired(pass, &ends, err);
        return rc != 0 || ends ? rc : op_step_from_snapshot(pass, &ends, err);
    }
    int rc = read_objects(pass, &ends, err);
    if (rc == 0 && !ends && op_failover_awaits_turn(pass))
        return 0;
    if (rc == 0 && !ends)
        rc = observe_guests(pass, err);
    if (rc == 0 && !ends)
        rc = follow_pods(pass, err);
    if (rc != 0 || ends || pass->written.has_deleted_pod) {
        ret->requeue_after_ms = rc == 0 ? OP_REQUEUE_WRITE_MS : 0;
        return rc;
    }
    op_warn_of_plain_nodes(pass);
    rc = handle_requests(pass, &ends, err);
    if (rc != 0 || op_pass_is_overtaken(pass))
        return rc;
    if (!ends)
        rc = pass->was_suspended ? op_step_suspend(pass, ret, err) : op_converge(pass, ret, err);
    if (rc == 0)
        rc = op_pass_store(pass, err);
    if (rc == 0)
        rc = op_losses_observe_kept(pass, err);
    if (rc == 0)
        op_late_pins_sweep(pass);
    return rc != 0 || ends ? rc : op_sync_remaining_generations(pass, err);
}

static void tell_failure(struct op_pass *pass, const char *key, int rc, const struct cc_err *failure) {
    struct op_failures *failures = pass->controller->failures;
    if (rc == 0)
        op_failures_clear(failures, key);
    else if (op_failures_note(failures, key, failure))
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_RECONCILE_FAILED, "%s", failure->msg);
}

/* The last write may have succeeded, and the cache not show it. By the older record a pod would hibernate unrecorded.
 */
CC_YIELDS static int reload_after_unknown_write(struct op_cocoonset *controller, const struct cc_kube_ref *ref,
                                                struct cc_err *err) {
    const struct cc_object *live;
    int rc = op_read_live(controller->options.kube, ref, &live, err);
    if (live)
        cc_cache_observe(controller->options.sets, live);
    cc_object_unref(live);
    return rc == 0 ? 0 : cc_err_wrap(err, "read the set past the cache");
}

int op_cocoonset_reconcile(struct op_cocoonset *controller, const char *key, struct cc_reconcile_result *ret,
                           struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_kube_ref ref = {.resource = &cc_cocoonset_resource};
    struct cc_err failure = {0};
    struct op_pass pass;

    cc_object_key_split(key, &arena, &ref.namespace, &ref.name);
    *ret = (struct cc_reconcile_result){0};
    int rc = op_failures_leave_doubt(controller->failures, key) ? reload_after_unknown_write(controller, &ref, err) : 0;
    if (rc != 0)
        return rc;
    const struct cc_object *set = cc_cache_get(controller->options.sets, ref.namespace, ref.name);
    if (!set) {
        op_failures_clear(controller->failures, key);
        return 0;
    }
    if (op_new_sets_confirm_namespace(controller, cc_cocoonset_of(set), err) != 0) {
        cc_object_unref(set);
        return err->code;
    }
    op_pass_init(&pass, controller, cc_cocoonset_of(set));
    op_late_writes_begin(&pass);
    rc = run(&pass, ret, &failure);
    rc = op_conclude(&pass, rc, ret, &failure);
    op_late_writes_end(&pass);
    op_late_pins_schedule(&pass);
    if (rc == CC_CONFLICT && op_pass_refresh_after_conflict(&pass)) {
        /* A delayed retry would wait for the end of a batch, and a held connection with it. */
        rc = 0;
        cc_work_queue_add(controller->queue, key, false);
    } else if (rc == CC_CONFLICT && op_pass_is_overtaken(&pass)) {
        rc = 0;
        ret->requeue_after_ms = OP_REQUEUE_WRITE_MS;
    }
    tell_failure(&pass, key, rc, &failure);
    op_pass_done(&pass);
    if (rc != 0 && err)
        *err = failure;
    return rc;
}
