#include "cocoonset/memory/user_captures.h"

#include "base/text.h"
#include "cocoonset/memory/recorded_base.h"
#include "cocoonset/memory/seed.h"
#include "cocoonset/pass/snapshots.h"
#include "cocoonset/pass/status_writes.h"
#include "meta/keys.h"
#include "meta/state_loss.h"
#include "oci/reference.h"
#include "pods/live.h"

/* A cold boot keeps the VM's id and position, so the times decide, which are both from that VM's host. A loss that the
 * operator reads late may be stored with another VM's id, and then only its message has the right id. */
static bool precedes_cold_boot(struct op_pass *pass, const struct cc_snapshot_member *member) {
    const struct cc_cocoonset_status *history = &pass->set->status;
    const struct cc_loss_status *loss = op_loss_find(history->losses, history->loss_count, member->pod_name);

    return loss && cc_text_equal(loss->cause, CC_LOSS_VM_STOPPED) &&
           (cc_text_equal(loss->vm_id, member->vm_id) || cc_text_contains(loss->message, member->vm_id)) &&
           member->time.ns / CC_NS_PER_S <= loss->time.ns / CC_NS_PER_S;
}

/* Returns the snapshot's member that is a capture of the guest's lost VM, or NULL. A member with a source digest does
 * not count, because its VM id comes from an annotation that users can write. */
static const struct cc_snapshot_member *member_for(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot,
                                                   const struct cc_guest_status *guest) {
    if (!cc_cocoonsnapshot_is_ready(snapshot) || cc_object_is_deleting(&snapshot->base.meta) ||
        !cc_text_equal(snapshot->status.set_name, op_pass_set_name(pass)))
        return NULL;
    for (size_t i = 0; i < snapshot->status.member_count; i++) {
        const struct cc_snapshot_member *member = &snapshot->status.members[i];
        if (cc_text_equal(member->pod_uid, guest->pod_uid) && cc_text_equal(member->vm_id, guest->vm_id) &&
            cc_text_equal(member->vm_name, op_pass_vm_name(pass, guest->pod_name)) && !*member->source_digest &&
            !precedes_cold_boot(pass, member) && !op_seed_mismatch(pass, member, guest->pod_name, NULL))
            return member;
    }
    return NULL;
}

/* Leaves *ret empty if the registry has lost the manifest, or if that has another owner. */
CC_YIELDS static int read_manifest(struct op_pass *pass, const struct op_user_capture *capture, struct op_stored *ret,
                                   struct cc_err *err) {
    struct cc_snapshot_owner user = op_pass_owner(pass);
    int rc = op_stored_read(op_pass_registry(pass), capture->member->vm_name, capture->snapshot->status.tag, ret, err);

    if (rc != 0 || op_stored_refusal(ret, &user, &pass->arena))
        op_stored_done(ret);
    return cc_snapshot_is_unusable(rc, err) ? 0 : rc;
}

/* Captures between two hibernates have the same position. If they are of one VM, their times come from one host's
 * clock, and can be compared. */
bool op_user_capture_is_newer(const struct op_user_capture *capture, const struct cc_snapshot_member *member,
                              const struct cc_position *position) {
    enum cc_order order = cc_position_compare(&capture->position, position);

    if (order == CC_ORDER_NEWER || order == CC_ORDER_OLDER)
        return order == CC_ORDER_NEWER;
    return *member->source_digest || !cc_text_equal(member->vm_id, capture->member->vm_id) ||
           capture->member->time.ns > member->time.ns;
}

CC_YIELDS static int insert(struct op_pass *pass, struct op_user_capture capture, struct op_user_capture **list,
                            struct cc_err *err) {
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    int rc = read_manifest(pass, &capture, &stored, err);

    if (!stored.manifest)
        return rc;
    capture.position = cc_position_of_manifest(&stored.manifest->annotations);
    while (*list && !op_user_capture_is_newer(&capture, (*list)->member, &(*list)->position))
        list = &(*list)->older;
    capture.older = *list;
    *list = CC_ARENA_ARRAY(&pass->arena, struct op_user_capture, 1);
    **list = capture;
    op_pass_retire(pass, cc_object_ref(&capture.snapshot->base));
    return 0;
}

/* The API server is asked, because a cache that lags would make the guest boot fresh. */
int op_user_captures_read(struct op_pass *pass, const struct cc_guest_status *guest, struct op_user_capture **ret,
                          struct cc_err *err) {
    struct cc_object_list snapshots cc_cleanup(cc_object_list_done) = {0};
    const struct cc_kube_selection selection = {.resource = &cc_cocoonsnapshot_resource,
                                                .namespace = op_pass_namespace(pass),
                                                .label_selector = CC_KEY_SNAPSHOT_KIND "!=" CC_KIND_CHECKPOINT};

    *ret = NULL;
    if (!op_pass_registry(pass) || !guest->is_host_lost || guest->hibernated || cc_text_is_empty(guest->vm_id) ||
        cc_text_equal(guest->snapshot, OP_SNAPSHOT_GIVEN_UP))
        return 0;
    int rc = op_list_live(pass->controller->options.kube, &selection, &snapshots, err);
    for (size_t i = 0; i < snapshots.count && rc == 0; i++) {
        const struct cc_cocoonsnapshot *snapshot = cc_cocoonsnapshot_of(snapshots.items[i]);
        const struct op_user_capture capture = {snapshot, .member = member_for(pass, snapshot, guest)};
        rc = capture.member ? insert(pass, capture, ret, err) : 0;
    }
    return rc == 0 ? 0 : cc_err_wrap(err, "look for CocoonSnapshots of pod %s", guest->pod_name);
}

int op_user_capture_resume(struct op_pass *pass, struct cc_guest_status *guest, const struct op_user_capture *capture,
                           bool *ret_is_usable, struct cc_err *err) {
    const struct cc_object_meta *meta = &capture->snapshot->base.meta;
    /* :hibernate may still hold the snapshot from which the VM resumed. If that is a copy, it has no position to show
     * that it is older, so the offer supersedes it by digest. */
    struct cc_memory_id resumed = cc_memory_id_parse(guest->snapshot);
    const struct op_offer offer = {
        OP_OFFER_CHECKPOINT, cc_arena_printf(&pass->arena, "%s/%s/" OP_MARK_USER_CAPTURE, guest->vm_id, meta->uid),
        .supersedes = cc_epoch_compare(resumed.epoch, capture->position.epoch) <= 0 ? resumed.digest : "",
        .position = capture->position, .is_of_lost_vm = true};
    struct op_recorded_base source cc_cleanup(op_recorded_base_done) = {0};
    int rc = cc_base_tag_read(op_pass_registry(pass), capture->member->vm_name, CC_TAG_BASE, &source.tag, err);

    if (rc == 0)
        rc = read_manifest(pass, capture, &source.snapshot, err);
    if (source.snapshot.manifest)
        rc = op_resume_as_base(pass, guest, &source, &offer,
                               cc_arena_printf(&pass->arena, "CocoonSnapshot %s", meta->name), err);
    *ret_is_usable = source.snapshot.manifest != NULL;
    return rc;
}
