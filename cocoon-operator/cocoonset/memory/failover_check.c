#include "cocoonset/memory/failover_check.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "cocoonset/memory/failover_turns.h"
#include "cocoonset/memory/garbage.h"
#include "cocoonset/memory/losses.h"
#include "cocoonset/pass/late_creates.h"
#include "cocoonset/pass/pod_writes.h"
#include "cocoonset/pass/set_writes.h"
#include "guest/reclaim.h"
#include "guest/saved_states.h"
#include "meta/pod_reason.h"
#include "obs/log.h"
#include "oci/reference.h"

#define ENTRY_BYTES_MAX 4096
#define RETRY_MS 30000

/* --- what was found ----------------------------------------------------------------------------------------------- */

/* For the guest's lost VM: {vmID, podUID of the pod that failed, damaged digest, entry}. The last two are absent if the
 * copy is intact. Borrowed; NULL = none. */
static json_t *finding_of(const struct op_pass *pass, const struct cc_guest_status *guest) {
    json_t *finding = cc_json_path(pass->controller->failover_checks, pass->set->base.meta.uid, guest->pod_name, NULL);

    return cc_text_equal(cc_json_text(finding, "vmID"), guest->vm_id) ? finding : NULL;
}

static void note_finding(struct op_pass *pass, const char *pod_name, json_t *take_finding) {
    json_t *all = pass->controller->failover_checks;
    const char *uid = pass->set->base.meta.uid;

    if (!json_object_get(all, uid))
        cc_json_set_new(all, uid, json_object());
    cc_json_set_new(json_object_get(all, uid), pod_name, take_finding);
}

/* NULL if no damage is known. */
static const char *damaged_digest(const struct op_pass *pass, const struct cc_guest_status *guest) {
    return cc_json_text(finding_of(pass, guest), "damaged");
}

const char *op_failover_describe_unread(struct op_pass *pass, const struct cc_guest_status *guest) {
    if (!op_guest_may_resume_any_state(guest) || cc_cocoonset_is_suspended(pass->set) || damaged_digest(pass, guest))
        return NULL;
    json_t *entry cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s*, s:s*, s:s*}", "vmID", guest->vm_id, "podUID", guest->pod_uid, "snapshot",
                  guest->snapshot, "size", guest->size);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(entry);

    return cc_arena_strdup(&pass->arena, text);
}

json_t *op_failover_entry_in(const struct op_stored *copy, const char *vm_id) {
    const char *text = op_stored_annotation(copy, OP_ANNOTATION_UNREAD_FOR);
    json_t *entry cc_cleanup(cc_json_decref_p) = NULL;

    return cc_json_parse(text, strlen(text), ENTRY_BYTES_MAX, &entry, NULL) == 0 &&
                   cc_text_equal(cc_json_text(entry, "vmID"), vm_id)
               ? cc_take(entry)
               : NULL;
}

/* --- the pod that fails ------------------------------------------------------------------------------------------- */

/* The other reasons name a cause that is not the snapshot's content. */
static bool may_have_met_damage(const struct cc_pod *pod) {
    enum cc_pod_reason reason = cc_pod_reason(pod);

    return cc_pod_is_lifecycle_failed(pod) && !op_pod_has_vm(pod) && !cc_wall_is_set(pod->start_time) &&
           (reason == CC_POD_REASON_ERROR || reason == CC_POD_REASON_SNAPSHOT_UNKNOWN ||
            reason == CC_POD_REASON_NOT_LOADED);
}

/* Notes a finding unless it fails. */
CC_YIELDS static int examine(struct op_pass *pass, const struct cc_guest_status *guest, const struct cc_pod *pod,
                             struct cc_err *err) {
    const char *pod_name = pod->base.meta.name, *vm_id = guest->vm_id, *vm_name = op_pass_vm_name(pass, pod_name);
    const struct cc_snapshot_owner user = op_pass_owner(pass);
    struct op_stored copy cc_cleanup(op_stored_done) = {0};

    if (op_stored_read(op_pass_registry(pass), vm_name, CC_TAG_HIBERNATE, &copy, err) != 0)
        return err->code;
    json_t *entry cc_cleanup(cc_json_decref_p) = op_failover_entry_in(&copy, vm_id);
    bool is_unread = entry && !op_stored_refusal(&copy, &user, &pass->arena);
    int rc = is_unread ? op_failover_read_back(pass, vm_name, &copy, err) : 0;

    if (rc != 0 && !cc_snapshot_is_unusable(rc, err))
        return rc;
    note_finding(pass, pod_name,
                 json_pack("{s:s, s:s, s:s*, s:O*}", "vmID", vm_id, "podUID", pod->base.meta.uid, "damaged",
                           rc != 0 ? copy.digest : NULL, "entry", rc != 0 ? entry : NULL));
    return 0;
}

/* The set shows the node's failure, so that of the download is only logged. */
CC_YIELDS static int check_pod(struct op_pass *pass, const struct cc_guest_status *guest, const struct cc_pod *pod,
                               struct cc_err *err) {
    bool is_examined = cc_text_equal(cc_json_text(finding_of(pass, guest), "podUID"), pod->base.meta.uid);

    if (!guest->hibernated || !op_guest_is_in(guest, pod) || !may_have_met_damage(pod) ||
        (is_examined && !damaged_digest(pass, guest)) || !op_failover_take_turn(pass))
        return 0;
    int rc = is_examined ? 0 : examine(pass, guest, pod, err);

    if (rc == CC_CANCELED || rc == CC_CONFLICT)
        return rc;
    if (rc == 0 && damaged_digest(pass, op_guests_find(&pass->guests, pod->base.meta.name)))
        rc = op_pass_delete_pod(pass, pod, true, err);
    if (rc == 0)
        return 0;
    cc_log_info("the check of a failover's state is retried", CC_KV("pod", pod->base.meta.name),
                CC_KV("cause", err->msg));
    op_pass_recheck_after(pass, RETRY_MS);
    return 0;
}

/* --- taking the failover back ------------------------------------------------------------------------------------- */

void op_failover_mark_lost(struct op_pass *pass, struct cc_guest_status *guest, const json_t *entry) {
    op_guest_mark_running(guest);
    guest->is_host_lost = true;
    guest->pod_uid = cc_json_text_dup(entry, "podUID", &pass->arena);
    guest->snapshot = cc_json_text_dup(entry, "snapshot", &pass->arena);
    guest->size = cc_json_text_dup(entry, "size", &pass->arena);
}

CC_YIELDS static int restore_entry(struct op_pass *pass, struct cc_guest_status *guest, struct cc_err *err) {
    if (!guest->hibernated)
        return 0;
    op_failover_mark_lost(pass, guest, cc_json_member(finding_of(pass, guest), "entry"));
    return op_losses_store(pass, err);
}

/* The entry is stored first. Without the tag, that of a guest which has failed over would make it boot fresh. */
CC_YIELDS static int take_back(struct op_pass *pass, const char *pod_name, const char *damaged, struct cc_err *err) {
    struct op_collection of = op_garbage_of(pass, op_pass_vm_name(pass, pod_name));
    struct op_stored tag cc_cleanup(op_stored_done) = {0};
    const struct cc_pod *pod = NULL;
    int rc = op_stored_read(of.registry, of.vm_name, CC_TAG_HIBERNATE, &tag, err);

    if (rc != 0 || !tag.manifest || !cc_text_equal(tag.digest, damaged))
        return rc;
    rc = op_pass_find_pod(pass, pod_name, false, &pod, err);
    if (rc == 0 && (pod || op_late_create_is_pending(pass, pod_name, of.vm_name)))
        return cc_err_set(err, CC_UNAVAILABLE, "the state that pod %s was to resume is damaged; another one is tried",
                          pod_name);
    if (rc == 0)
        rc = op_pass_confirm_set(pass, err);
    if (rc == 0)
        rc = restore_entry(pass, op_guests_find(&pass->guests, pod_name), err);
    of.only_digest = damaged;
    if (rc == 0)
        rc = op_collect_guest(&of, err);
    op_garbage_report(pass, &of);
    return rc;
}

int op_failover_check(struct op_pass *pass, const char *pod_name, struct cc_err *err) {
    const struct cc_guest_status *guest = op_guests_find(&pass->guests, pod_name);
    const struct op_owned_pod *owned = op_pods_find(&pass->pods, pod_name);
    const char *damaged = damaged_digest(pass, guest);

    if (op_guest_is_saved(guest) || (!guest->hibernated && !damaged))
        return 0;
    /* A user has asked for something that decides about the tag. */
    if (cc_cocoonset_is_suspended(pass->set) || !op_is_managed_slot(pass->set, pod_name) ||
        op_reclaim_state(&pass->record, op_pass_vm_name(pass, pod_name)) == OP_VM_DISCARD)
        return 0;
    if (owned)
        return check_pod(pass, guest, owned->pod, err);
    return damaged ? take_back(pass, pod_name, cc_arena_strdup(&pass->arena, damaged), err) : 0;
}
