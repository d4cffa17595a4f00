#include "cocoonset/memory/deferred_read.h"

#include "base/text.h"
#include "cocoonset/pass/set_writes.h"
#include "guest/checkpoint.h"
#include "meta/deferred_check.h"
#include "meta/pod_reason.h"

/* Event SnapshotDamaged (Warning, CocoonSet): A deleted set's guest is kept as `:latest` with a damaged blob, which no
 * node repairs. Restore the blob from a backup. */
#define EVENT_DAMAGED "SnapshotDamaged"

struct damage {
    struct op_pass *pass;
    const char *digest;
};

/* The wait begins again when the operator restarts. */
CC_NO_YIELD static bool may_wait_for_repair(void *ctx) {
    const struct damage *damage = ctx;
    struct op_set_notes *notes = op_notes_put(&damage->pass->controller->notes, damage->pass->set);

    return !notes || op_notes_damage_age_ms(notes, damage->digest) < OP_REPAIR_PATIENCE_S * INT64_C(1000);
}

int op_pass_read_back(struct op_pass *pass, const char *vm_name, const char *reason, const char *subject,
                      struct op_stored *stored, bool *ret_is_damaged, struct cc_err *err) {
    const struct op_deferred_read read = {.kube = pass->controller->options.kube,
                                          .registry = op_pass_registry(pass),
                                          .vm_name = vm_name,
                                          .queue = pass->controller->queue,
                                          .object = &pass->set->base.meta,
                                          .slots = &pass->controller->copies,
                                          .may_wait = may_wait_for_repair,
                                          .ctx = &(struct damage){pass, stored->digest}};
    int rc = op_stored_read_back(&read, stored, err);

    *ret_is_damaged = rc == CC_PROTOCOL;
    if (*ret_is_damaged)
        op_pass_event(pass, CC_EVENT_WARNING, reason, "%s" OP_UNREPAIRED, subject, err->msg);
    return rc != 0 && !*ret_is_damaged ? rc : op_pass_confirm_set(pass, err);
}

int op_pass_read_back_last(struct op_pass *pass, const char *vm_name, const char *digest, bool *ret_is_damaged,
                           struct cc_err *err) {
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    const char *subject = cc_arena_printf(&pass->arena, "snapshot %s:latest", vm_name);
    int rc = op_stored_read(op_pass_registry(pass), vm_name, digest, &stored, err);

    if (rc == 0 && stored.manifest)
        rc = op_pass_read_back(pass, vm_name, EVENT_DAMAGED, subject, &stored, ret_is_damaged, err);
    if (rc == 0 && !(stored.manifest && cc_text_equal(stored.digest, digest)))
        return cc_err_set(err, CC_UNAVAILABLE, "the snapshot of %s has been replaced, and is read again", vm_name);
    return rc;
}

/* --- repairs that the set waits for ------------------------------------------------------------------------------- */

const char *op_pass_awaited_repair(struct op_pass *pass) {
    for (size_t i = 0; i < pass->snapshots.count; i++) {
        const struct cc_cocoonsnapshot *snapshot = cc_cocoonsnapshot_of(pass->snapshots.items[i]);

        if (op_snapshot_awaits_repair(snapshot) &&
            (op_snapshot_is_kind(snapshot, CC_KIND_REPLACED) || op_snapshot_is_kind(snapshot, CC_KIND_DISCARDED)))
            return cc_arena_strdup(&pass->arena, cc_cocoonsnapshot_message(snapshot));
    }
    return NULL;
}

static bool has_pending_checks(const struct op_pass *pass, const char *node_name) {
    const struct cc_cache *nodes = pass->controller->options.virtual_nodes;
    const struct cc_object *node = nodes && !cc_text_is_empty(node_name) ? cc_cache_get(nodes, "", node_name) : NULL;
    bool has_checks = node && cc_strmap_has(&node->meta.annotations, CC_KEY_PENDING_CHECKS);

    cc_object_unref(node);
    return has_checks;
}

/* No field says whether damage has caused the failure, and an early check costs only its download. */
CC_YIELDS static void request_for_failed_resume(struct op_pass *pass, const struct cc_pod *pod) {
    const struct cc_guest_status *guest = op_guests_find(&pass->guests, pod->base.meta.name);
    struct op_stored stored cc_cleanup(op_stored_done) = {0};

    if (!guest || op_pod_has_vm(pod) || !cc_pod_is_lifecycle_failed(pod) || cc_pod_reason(pod) != CC_POD_REASON_ERROR ||
        !has_pending_checks(pass, guest->node_name))
        return;
    const struct cc_memory_id id = cc_pod_memory(pod);

    if (*id.digest && op_stored_read(op_pass_registry(pass), op_pass_vm_name(pass, guest->pod_name), id.digest, &stored,
                                     &(struct cc_err){0}) == 0)
        op_repair_request(pass->controller->options.kube, &stored);
}

void op_step_repairs(struct op_pass *pass) {
    const char *damage = op_pass_awaited_repair(pass);

    if (damage)
        op_pass_wait_for(pass, OP_REASON_REPAIRING, "%s", damage);
    for (size_t i = 0; op_pass_registry(pass) && i < pass->pods.count; i++)
        request_for_failed_resume(pass, pass->pods.items[i].pod);
}
