#include "provider/ops/commit.h"

#include "base/json.h"
#include "obs/log.h"
#include "base/text.h"
#include "kube/patch.h"
#include "meta/keys.h"
#include "meta/snapshot_owner.h"
#include "oci/reference.h"
#include "provider/host/tenants.h"
#include "provider/publish/patch.h"
#include "provider/state/pods.h"
#include "provider/state/transition.h"
#include "snapshots/loaded.h"

/* The tracked pod has this process's own writes, which the watch may not have delivered yet. */
static const struct cc_pod *tracked_pod(const struct vk_op *op) {
    return vk_entry_is(op->entry, op->pod->base.meta.uid) ? op->entry->pod : op->pod;
}

void vk_commit_stage(struct vk_op *op) {
    if (op->memory.epoch.pod > 0 && vk_entry_is(op->entry, op->pod->base.meta.uid))
        vk_entry_annotate(op->entry, CC_KEY_SNAPSHOT, cc_memory_id_encode(&op->memory, &op->arena));
}

bool vk_commit_is_staged(const struct vk_op *op) {
    struct cc_memory_id saved = cc_memory_id_parse(vk_entry_annotation(op->entry, CC_KEY_SNAPSHOT));
    return *saved.digest != '\0';
}

void vk_commit_begin(struct vk_op *op) {
    const struct cc_pod *newest = vk_entry_newest(op->entry, op->pod);

    if (!vk_registry(op->provider) || cc_pod_number(newest) == 0)
        return;
    op->memory = (struct cc_memory_id){.epoch = cc_epoch_max(cc_pod_epoch(newest), cc_pod_epoch(tracked_pod(op)))};
    op->memory.epoch.save++;
    vk_commit_stage(op);
}

struct cc_position vk_commit_position(const struct vk_op *op, const char *tag) {
    bool is_hibernate = cc_text_equal(tag, CC_TAG_HIBERNATE);
    struct cc_position position =
        cc_position_of_pod(vk_entry_newest(op->entry, op->pod), is_hibernate ? CC_STAGE_HIBERNATED : CC_STAGE_DELETED);

    if (position.epoch.pod > 0)
        position.epoch = is_hibernate ? op->memory.epoch : cc_epoch_max(position.epoch, cc_pod_epoch(tracked_pod(op)));
    return position;
}

static int write_patch(struct vk_entry *entry, const void *patch, struct cc_err *err) {
    return vk_patch_pod(entry, NULL, patch, NULL, err);
}

CC_YIELDS static int write_epoch(struct vk_op *op, const char *epoch, struct cc_err *err) {
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(op->pod->base.meta.uid);

    cc_patch_annotation(patch, CC_KEY_SNAPSHOT, epoch);
    int rc = vk_publish(op->entry, "snapshot epoch", VK_WRITE_ATTEMPTS, write_patch, patch);

    if (rc == 0)
        return 0;
    return cc_err_set(err, rc == CC_CANCELED ? CC_CANCELED : CC_UNAVAILABLE,
                      "write epoch %s to pod %s: the API server did not accept it; it is retried", epoch,
                      op->entry->key);
}

int vk_commit_reserve(struct vk_op *op, struct cc_err *err) {
    if (op->memory.epoch.pod == 0 || *op->memory.digest)
        vk_commit_begin(op);
    const char *epoch = cc_memory_id_encode(&op->memory, &op->arena);

    if (op->memory.epoch.pod == 0 ||
        cc_text_equal(cc_pod_annotation(vk_entry_newest(op->entry, op->pod), CC_KEY_SNAPSHOT), epoch))
        return 0;
    return write_epoch(op, epoch, err);
}

struct manifest {
    bool is_present;
    struct cc_memory_id id;
    const char *refusal; /* why the pod may not use it; NULL = it may */
};

CC_YIELDS static int read_manifest(struct vk_op *op, const char *reference, struct manifest *ret, struct cc_err *err) {
    struct cc_strmap annotations = {0};
    struct cc_snapshot_owner owner, user;
    int rc = cc_registry_describe(vk_registry(op->provider), op->spec.vm_name, reference, &op->arena, &ret->is_present,
                                  &annotations, ret->id.digest, err);

    if (rc != 0)
        return cc_err_wrap(err, "pull hibernation snapshot %s", op->spec.vm_name);
    cc_snapshot_owner_parse(&annotations, &owner);
    cc_memory_id_of_manifest(&annotations, &ret->id);
    const struct cc_pod *pod = cc_pod_ref(vk_entry_newest(op->entry, op->pod));

    rc = vk_tenant_of_pod(op->provider, pod, &owner, &op->arena, &user, err);
    ret->refusal = cc_snapshot_owner_refusal(&owner, &user, &op->arena);
    cc_pod_unref(pod);
    if (rc == 0 && !ret->refusal)
        vk_snapshots_note_loaded(op->provider->options.snapshots, op->entry->namespace, &annotations);
    return rc;
}

/* The create of this pod took effect late, after another pod of its number had saved the guest. The pod takes that save
 * as its own before the guest runs, so that its next one gets a higher epoch. */
CC_YIELDS static int continue_from(struct vk_op *op, struct cc_memory_id tag, struct cc_err *err) {
    if (tag.outdated_at.save > 0)
        tag.epoch = (struct cc_epoch){tag.outdated_at.pod, tag.outdated_at.save - 1};
    if (cc_epoch_compare(tag.epoch, cc_pod_epoch(tracked_pod(op))) <= 0)
        return 0;
    const char *id = cc_memory_id_encode(&tag, &op->arena);
    int rc = write_epoch(op, id, err);

    if (rc == 0 && vk_entry_is(op->entry, op->pod->base.meta.uid))
        vk_entry_annotate(op->entry, CC_KEY_SNAPSHOT, id);
    return rc;
}

int vk_commit_find(struct vk_op *op, struct vk_committed *ret, struct cc_err *err) {
    struct cc_memory_id committed = cc_pod_memory(tracked_pod(op));
    struct manifest tag = {0}, found = {0};
    bool is_new = cc_pod_number(tracked_pod(op)) > 0 && committed.epoch.pod == 0;

    *ret = (struct vk_committed){.reference = CC_TAG_HIBERNATE};
    if (!vk_registry(op->provider) || (!*committed.digest && !is_new))
        return 0;
    int rc = read_manifest(op, CC_TAG_HIBERNATE, &tag, err);

    /* A user who deletes the tag discards the guest, whatever the pod says. */
    if (rc != 0 || !tag.is_present || tag.refusal)
        return rc;
    op->owns_tag = true;
    ret->reference = cc_arena_strdup(&op->arena, tag.id.digest);
    if (!cc_tag_is_outdated(&tag.id, &committed))
        return continue_from(op, tag.id, err);
    rc = read_manifest(op, committed.digest, &found, err);
    /* A garbage collection has removed it, since it had no tag. */
    if (rc == 0 && !found.is_present)
        rc = read_manifest(op, cc_pin_tag(committed.digest, &op->arena), &found, err);
    struct cc_memory_id saved = cc_memory_id_parse(cc_pod_annotation(tracked_pod(op), CC_KEY_SNAPSHOT));

    ret->was_saved_here = cc_text_equal(saved.digest, committed.digest);
    ret->is_older = !found.is_present;
    if (rc != 0 || !found.is_present)
        return rc;
    if (found.refusal)
        return cc_err_set(err, CC_DENIED, "snapshot %s@%s %s", op->spec.vm_name, committed.digest, found.refusal);
    cc_log_warn("the tag names an older snapshot, the guest resumes from the committed one",
                CC_KV("vm", op->spec.vm_name), CC_KV("tag", tag.id.digest), CC_KV("committed", committed.digest));
    ret->reference = cc_arena_strdup(&op->arena, found.id.digest);
    return 0;
}

void vk_commit_find_evidence(struct vk_op *op, struct vk_evidence *ret) {
    struct cc_memory_id id = cc_pod_memory(tracked_pod(op));
    struct vk_committed committed;

    vk_evidence_lookup(op->provider, op->spec.vm_name, &op->arena, ret);
    if (ret->kind != VK_EVIDENCE_FOUND || !*id.digest || !cc_tag_is_outdated(&ret->id, &id))
        return;
    if (vk_commit_find(op, &committed, &ret->error) != 0) {
        ret->kind = VK_EVIDENCE_UNAVAILABLE;
        cc_ignore(cc_err_wrap(&ret->error, "committed snapshot of %s " VK_MESSAGE_NO_EVIDENCE, op->spec.vm_name),
                  "the code is kept");
        return;
    }
    struct vk_evidence found = *ret;

    vk_evidence_read(vk_registry(op->provider), op->spec.vm_name, committed.reference, &op->arena, &found);
    /* A manifest that was collected just now must not allow a fresh boot. */
    if (found.kind != VK_EVIDENCE_NONE)
        *ret = found;
}
