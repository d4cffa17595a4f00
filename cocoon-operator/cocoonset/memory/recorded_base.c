#include "cocoonset/memory/recorded_base.h"

#include "base/text.h"
#include "cocoonset/memory/deferred_read.h"
#include "cocoonset/memory/garbage.h"
#include "cocoonset/memory/losses.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/memory/seed.h"
#include "meta/state_loss.h"
#include "obs/log.h"
#include "oci/encryption.h"
#include "oci/reference.h"

void op_recorded_base_done(struct op_recorded_base *base) {
    cc_base_tag_done(&base->tag);
    op_stored_done(&base->snapshot);
}

/* A pre-copy replaces the recorded base with a later state of the same guest, which a failover may use too. A base that
 * a capture has written names the capture's tag, and is used only through its CocoonSnapshot. */
static bool is_later_pre_copy(const struct op_stored *base, const struct cc_guest_status *guest,
                              struct cc_epoch recorded) {
    if (!base->manifest || cc_strmap_has(&base->manifest->annotations, CC_ANNOTATION_KEPT_AS))
        return false;
    struct cc_position position = cc_position_of_manifest(&base->manifest->annotations);

    return position.stage == CC_STAGE_RUNNING && cc_text_equal(position.pod_uid, guest->pod_uid) &&
           cc_epoch_compare(position.epoch, recorded) >= 0;
}

int op_recorded_base_read(struct op_pass *pass, const struct cc_guest_status *guest, struct op_recorded_base *ret,
                          struct cc_err *err) {
    struct cc_memory_id recorded = cc_memory_id_parse(guest->snapshot);
    struct cc_snapshot_owner user = op_pass_owner(pass);
    const char *vm_name = op_pass_vm_name(pass, guest->pod_name);

    if (!op_memory_is_on(pass) || !guest->is_host_lost || !op_guest_has_snapshot(guest))
        return 0;
    int rc = cc_base_tag_read(op_pass_registry(pass), vm_name, CC_TAG_BASE, &ret->tag, err);
    if (rc == 0)
        rc = cc_base_tag_take_snapshot(&ret->tag, &ret->snapshot.manifest, ret->snapshot.digest, err);
    if (rc != 0)
        return cc_err_wrap(err, "read %s:" CC_TAG_BASE, vm_name);
    if ((!cc_text_equal(ret->snapshot.digest, recorded.digest) &&
         !is_later_pre_copy(&ret->snapshot, guest, recorded.epoch)) ||
        op_stored_refusal(&ret->snapshot, &user, &pass->arena))
        op_recorded_base_done(ret);
    else
        ret->position = cc_position_of_manifest(&ret->snapshot.manifest->annotations);
    return 0;
}

/* The blobs are read back first, because no node repairs them, and a damaged snapshot in :hibernate would keep the
 * guest from resuming any other source. */
CC_YIELDS static int write_tag(struct op_pass *pass, const struct op_seed *seed, const struct op_offer *offer,
                               struct op_stored *snapshot, struct cc_err *err) {
    int rc = op_pass_read_back(pass, seed->vm_name, NULL, snapshot, err);

    if (rc == CC_PROTOCOL)
        return cc_snapshot_unusable(err, rc);
    return rc != 0 ? rc : op_seed_write_own(pass, snapshot, seed, offer, err);
}

/* Points :base at the copy. The next VM's entry records the copy's digest, so a second failover could not use the old
 * base. */
CC_YIELDS static int renew_base(struct op_pass *pass, const char *vm_name, const char *digest,
                                const struct cc_base_tag *replaced, struct cc_err *err) {
    struct op_collection of = op_garbage_of(pass, vm_name);
    struct cc_err failure = {0};
    int rc = cc_base_tag_write(of.registry, vm_name, CC_TAG_BASE, digest, err);

    if (rc == 0 && op_collect_replaced_base(&of, replaced, &failure) != 0)
        cc_log_warn("the manifest of a replaced base stays until untagged manifests are collected",
                    CC_KV("vm", vm_name), CC_KV("error", failure.msg));
    return rc == 0 ? 0 : cc_err_wrap(err, "write %s:" CC_TAG_BASE, vm_name);
}

/* If the operator crashes after renew_base, the loss is still reported when the new pod is seen, as for any older
 * tag. */
int op_resume_as_base(struct op_pass *pass, struct cc_guest_status *guest, struct op_recorded_base *base,
                      const struct op_offer *offer, const char *source, struct cc_err *err) {
    const struct op_seed seed = {NULL, guest->pod_name, op_pass_vm_name(pass, guest->pod_name)};
    struct cc_wall saved = {0};
    struct op_choice choice;
    int rc =
        op_memory_choose(pass, seed.pod_name, seed.vm_name, (struct op_source_facts){.offer = *offer}, &choice, err);

    if (rc != 0 || (choice.source != OP_SOURCE_OFFER && choice.source != OP_SOURCE_OFFER_COPIED))
        return rc;
    bool is_copied = choice.source == OP_SOURCE_OFFER_COPIED;
    rc = is_copied ? 0 : write_tag(pass, &seed, offer, &base->snapshot, err);
    if (cc_snapshot_is_unusable(rc, err)) {
        cc_log_warn("snapshot cannot be used for a failover", CC_KV("vm", seed.vm_name), CC_KV("source", source),
                    CC_KV("error", err->msg));
        op_recorded_base_done(base);
        return 0;
    }
    if (rc == 0 && cc_annotations_are_v3(&base->snapshot.manifest->annotations))
        rc = renew_base(pass, seed.vm_name, is_copied ? choice.stored->id.digest : base->snapshot.digest, &base->tag,
                        err);
    if (rc != 0)
        return rc;
    cc_ignore(cc_rfc3339_parse(op_stored_annotation(&base->snapshot, CC_ANNOTATION_SAVED), &saved), "it stays unset");
    op_loss_record_failover(pass, guest, seed.vm_name, CC_LOSS_OLDER_SNAPSHOT, source, saved);
    guest->hibernated = true;
    return op_losses_store(pass, err);
}

int op_recorded_base_resume(struct op_pass *pass, struct cc_guest_status *guest, struct op_recorded_base *base,
                            struct cc_err *err) {
    const struct op_offer offer = {OP_OFFER_CHECKPOINT,
                                   cc_arena_printf(&pass->arena, "%s/" OP_MARK_RECORDED_BASE, guest->vm_id),
                                   .supersedes = "", .position = base->position, .is_of_lost_vm = true};
    int rc = op_resume_as_base(pass, guest, base, &offer, "its snapshot", err);

    if (rc != 0 || base->snapshot.manifest)
        return rc;
    guest->snapshot = "";
    return op_losses_store(pass, err);
}
