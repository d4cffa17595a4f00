#include "cocoonset/memory/seed.h"

#include <string.h>

#include "base/text.h"
#include "cocoonset/memory/garbage.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/pass/set_writes.h"
#include "cocoonset/pass/snapshots.h"
#include "meta/fork_source.h"
#include "meta/keys.h"
#include "meta/vm_name.h"
#include "obs/log.h"
#include "oci/encryption.h"
#include "oci/pages.h"
#include "oci/reference.h"
#include "store/copies.h"
#include "store/sizes.h"

void op_seeds_done(struct op_seeds *seeds) {
    op_snapshot_unref_p(&seeds->snapshot);
}

const char *op_seed_mismatch(struct op_pass *pass, const struct cc_snapshot_member *member, const char *pod_name,
                             const char **ret_reason) {
    struct cc_snapshot_member wanted = op_member_of_slot(pass->set, pod_name, "");
    const struct {
        const char *reason, *field, *has, *wants;
    } fields[] = {
        {"OSMismatch", "os", member->os, wanted.os},
        {"BackendMismatch", "backend", member->backend, wanted.backend},
        {"CPUClassMismatch", "snapshotCompatibilityClass", member->snapshot_class, wanted.snapshot_class},
        /* Reason ImageMismatch, OSMismatch, BackendMismatch, CPUClassMismatch (Restored): That part of the spec differs
         * from the snapshot. */
        {"ImageMismatch", "image", cc_image_matches(member->image, wanted.image) ? "" : member->image, wanted.image},
    };
    for (size_t i = 0; i < CC_ARRAY_LENGTH(fields); i++) {
        if (cc_text_is_empty(fields[i].has) || cc_text_equal(fields[i].has, fields[i].wants))
            continue;
        if (ret_reason)
            *ret_reason = fields[i].reason;
        return cc_arena_printf(&pass->arena,
                               "it was taken with %s \"%s\", and the spec of pod %s has \"%s\"; make them equal",
                               fields[i].field, fields[i].has, pod_name, fields[i].wants);
    }
    return NULL;
}

static const char *pod_for(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot,
                           const struct cc_snapshot_member *member) {
    const char *source = snapshot->status.set_name, *own = op_pass_set_name(pass);
    if (cc_text_equal(source, own))
        return member->pod_name;
    const char *suffix =
        *source && cc_text_starts_with(member->pod_name, source) ? member->pod_name + strlen(source) : "";
    const char *namesake = cc_arena_printf(&pass->arena, "%s%s", own, suffix);
    int32_t slot;
    bool is_toolbox = *suffix && !cc_parse_int32(suffix + 1, 0, INT32_MAX, &slot);
    return snapshot->status.member_count > 1 || (is_toolbox && op_is_managed_slot(pass->set, namesake))
               ? namesake
               : cc_agent_pod_name(own, 0, &pass->arena);
}

/* NULL when every VM that has a slot fits it. */
static const char *match(struct op_pass *pass, struct op_seeds *seeds) {
    const struct cc_cocoonsnapshot_status *status = &seeds->snapshot->status;
    seeds->items = CC_ARENA_ARRAY(&pass->arena, struct op_seed, status->member_count);
    for (size_t i = 0; i < status->member_count; i++) {
        const char *pod_name = pod_for(pass, seeds->snapshot, &status->members[i]);
        if (!op_is_managed_slot(pass->set, pod_name))
            continue;
        const char *mismatch = op_seed_mismatch(pass, &status->members[i], pod_name, &seeds->reason);
        if (mismatch)
            return mismatch;
        const struct op_owned_pod *owned = op_pods_find(&pass->pods, pod_name);
        const char *vm_name = owned ? cc_pod_annotation(owned->pod, CC_KEY_VM_NAME) : "";
        seeds->items[seeds->count++] =
            (struct op_seed){&status->members[i], pod_name, cc_text_or(vm_name, op_pass_vm_name(pass, pod_name))};
    }
    if (seeds->count > 0)
        return NULL;
    /* Reason NoMatchingVM (Restored): The spec has none of the snapshot's pods. */
    seeds->reason = "NoMatchingVM";
    return "the spec has none of its pods; add that sub-agent or toolbox again";
}

static const char *find_obstacle(struct op_pass *pass, bool has_begun, bool may_be_local, struct op_seeds *seeds) {
    const struct cc_cocoonsnapshot *snapshot = seeds->snapshot;
    if (!op_pass_registry(pass)) {
        seeds->reason = OP_REASON_REGISTRY_REQUIRED;
        return "it needs a registry, and OCI_REGISTRY is \"none\"";
    }
    if (!snapshot || (!has_begun && cc_object_is_deleting(&snapshot->base.meta))) {
        /* Reason SnapshotNotFound (Restored): The snapshot is not in the set's namespace. */
        seeds->reason = "SnapshotNotFound";
        return "it does not exist in the set's namespace; those of others cannot be used";
    }
    if (may_be_local && cc_snapshot_has_local_capture(&snapshot->status) && !cc_cocoonsnapshot_is_ready(snapshot)) {
        /* Reason SnapshotFailed (Restored): The snapshot has failed. */
        seeds->reason = "SnapshotFailed";
        return cc_cocoonsnapshot_is_finished(snapshot) ? cc_cocoonsnapshot_message(snapshot) : match(pass, seeds);
    }
    if (!cc_cocoonsnapshot_is_ready(snapshot)) {
        /* Reason SnapshotNotReady (Restored): The snapshot is pending. */
        seeds->reason = cc_cocoonsnapshot_is_finished(snapshot) ? "SnapshotFailed" : "SnapshotNotReady";
        return cc_cocoonsnapshot_is_finished(snapshot) ? "it has failed; name another" : "it is not ready to use yet";
    }
    return match(pass, seeds);
}

static void find(struct op_pass *pass, const char *snapshot_name, bool has_begun, bool may_be_local,
                 struct op_seeds *ret) {
    *ret = (struct op_seeds){.snapshot = op_snapshots_get(pass, snapshot_name)};
    const char *obstacle = find_obstacle(pass, has_begun, may_be_local, ret);
    if (obstacle)
        ret->message = cc_arena_printf(&pass->arena, "CocoonSnapshot %s cannot be used: %s", snapshot_name, obstacle);
}

void op_seeds_find(struct op_pass *pass, const char *snapshot_name, bool has_begun, struct op_seeds *ret) {
    find(pass, snapshot_name, has_begun, false, ret);
}

void op_seeds_find_for_fork(struct op_pass *pass, const char *snapshot_name, bool has_begun, struct op_seeds *ret) {
    find(pass, snapshot_name, has_begun, true, ret);
}

const char *op_seed_mark(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot, const char *request_id) {
    return cc_arena_printf(&pass->arena, "%s/%s", snapshot->base.meta.uid, request_id);
}

static void take_over(struct op_pass *pass, struct cc_manifest *manifest, const struct op_seed *seed) {
    static const char *const keys[] = {CC_ANNOTATION_OWNER_CLUSTER, CC_ANNOTATION_OWNER_NAMESPACE,
                                       CC_ANNOTATION_OWNER_SET,     CC_ANNOTATION_OWNER_ROLE,
                                       CC_ANNOTATION_SHARED_WITH,   CC_ANNOTATION_OWNER_NAMESPACE_UID,
                                       CC_ANNOTATION_OWNER_TOKEN,   CC_ANNOTATION_SHARED_UIDS};
    struct cc_snapshot_owner owner = op_pass_owner(pass);
    owner.role = cc_role_name(
        cc_role_from_slot(cc_agent_slot_of_any_form(op_pass_namespace(pass), op_pass_set_name(pass), seed->vm_name)));
    for (size_t i = 0; i < CC_ARRAY_LENGTH(keys); i++)
        cc_strmap_remove(&manifest->annotations, keys[i]);
    cc_snapshot_owner_apply(&owner, &manifest->annotations, &manifest->arena);
    cc_strmap_set(&manifest->annotations, &manifest->arena, CC_ANNOTATION_COPIED_FOR, pass->set->base.meta.uid);
}

/* The source may itself be a copy of a fork's manifest, with the notes of that one. */
static void note_source(struct cc_manifest *manifest, const char *repository, const char *tag, bool is_fork) {
    struct cc_strmap *annotations = &manifest->annotations;
    const char *node = cc_strmap_text(annotations, CC_ANNOTATION_FROM_NODE);
    cc_strmap_remove(annotations, CC_ANNOTATION_FORK_SOURCE);
    cc_strmap_remove(annotations, CC_ANNOTATION_CAPTURED_ON);
    if (is_fork)
        cc_strmap_set(annotations, &manifest->arena, CC_ANNOTATION_FORK_SOURCE,
                      cc_arena_printf(&manifest->arena, "%s:%s", repository, tag));
    if (is_fork && *node)
        cc_strmap_set(annotations, &manifest->arena, CC_ANNOTATION_CAPTURED_ON, node);
}

int op_seed_renew_base(struct op_pass *pass, const char *vm_name, const char *tag, const char *digest,
                       struct cc_err *err) {
    struct op_collection of = op_garbage_of(pass, vm_name);
    struct cc_base_tag old cc_cleanup(cc_base_tag_done) = {0};
    struct cc_err failure = {0};
    int rc = cc_base_tag_read(of.registry, vm_name, tag, &old, err);
    if (rc == 0 && (old.kind == CC_BASE_TAG_OTHER ||
                    op_stored_refusal(&(struct op_stored){.manifest = old.manifest}, &of.user, &pass->arena)))
        return 0;
    if (rc == 0)
        rc = cc_base_tag_write(of.registry, vm_name, tag, digest, err);
    if (rc == 0 && op_collect_replaced_base(&of, &old, &failure) != 0)
        cc_log_warn("the manifest of a replaced base stays until untagged manifests are collected",
                    CC_KV("vm", vm_name), CC_KV("error", failure.msg));
    return rc == 0 || rc == CC_UNSUPPORTED ? 0 : cc_err_wrap(err, "write %s:%s", vm_name, tag);
}

/* The copy becomes the base, from which the guest would fail over, and to which its next upload refers. A fork or a
 * rollback does not wait for that, since its CocoonSnapshot still has the state. */
CC_YIELDS static int give_base(struct op_pass *pass, const char *vm_name, const struct op_stored *copy,
                               const struct op_offer *offer, struct cc_err *err) {
    int rc = cc_annotations_are_v3(&copy->manifest->annotations)
                 ? op_seed_renew_base(pass, vm_name, CC_TAG_BASE, copy->digest, err)
                 : 0;
    if (rc == 0 || offer->kind == OP_OFFER_CHECKPOINT)
        return rc;
    cc_log_warn("base not written, the next hibernate uploads more", CC_KV("vm", vm_name), CC_KV("error", err->msg));
    return 0;
}

void op_seed_allow_source(struct op_pass *pass, const struct op_seed *seed) {
    pass->fence.source = cc_arena_strdup(&pass->arena, seed->member->vm_name);
}

int op_seed_size(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot, const struct op_seed *seed,
                 bool is_fork, const struct op_stored *stored, struct cc_guest_size *ret, struct cc_err *err) {
    *ret = cc_guest_size_parse(op_stored_annotation(stored, CC_ANNOTATION_GUEST_SIZE));
    if (!is_fork && cc_text_equal(seed->member->pod_name, seed->pod_name))
        return 0;
    int rc = op_stored_size(op_pass_registry(pass), seed->member->vm_name, stored, ret, err);
    if (rc != 0 || ret->memory_bytes > 0)
        return rc;
    return op_specified_size(pass->controller->options.kube, snapshot, seed->member->pod_name, ret, err);
}

/* A rollback outranks every write that may still arrive: an earlier rollback's, and the saves of a pod that is gone,
 * which may be the one after the last recorded. A checkpoint gives way to such a save, which is newer. */
static struct cc_epoch replaced_epoch(struct op_pass *pass, const char *pod_name, const struct op_offer *offer) {
    const struct op_owned_pod *owned = op_pods_find(&pass->pods, pod_name);
    struct cc_epoch epoch = op_record_get(&pass->memories, pod_name).id.epoch;
    if (owned)
        epoch = cc_epoch_max(epoch, cc_pod_epoch(owned->pod));
    if (offer->kind != OP_OFFER_ROLLBACK || !op_memory_is_on(pass))
        return epoch;
    return owned ? (struct cc_epoch){epoch.pod, epoch.save + 1}
                 : (struct cc_epoch){(epoch.pod > 0 ? epoch.pod : 1) + 2, 1};
}

/* Copies *stored from the repository `source` to the VM's :hibernate, after which *stored describes the copy. With
 * is_checked_later, the tag is absent, and the caller checks the copy's blobs before a pod may resume from it. */
CC_YIELDS static int put_copy(struct op_pass *pass, const char *source, struct op_stored *stored,
                              const struct op_seed *seed, const struct op_offer *offer, struct cc_epoch replaced,
                              bool is_checked_later, struct cc_err *err) {
    op_pass_record(pass, seed->vm_name, OP_VM_ON_DISCARD_CANCELLED);
    op_pass_record(pass, seed->vm_name, OP_VM_ON_POD_GONE);
    int rc = op_pass_store(pass, err);
    if (rc == 0)
        rc = op_pass_confirm_set(pass, err);
    if (rc != 0)
        return rc;
    cc_epoch_mark_copy(replaced, offer->mark, &stored->manifest->annotations, &stored->manifest->arena);
    take_over(pass, stored->manifest, seed);
    op_stored_mark_copy(stored, (struct cc_pair){CC_ANNOTATION_COPIED_FROM, offer->mark});
    if (offer->unread_for)
        cc_strmap_set(&stored->manifest->annotations, &stored->manifest->arena, OP_ANNOTATION_UNREAD_FOR,
                      offer->unread_for);
    if (is_checked_later)
        rc = cc_snapshot_copy_unchecked(op_pass_registry(pass), source, stored->manifest, seed->vm_name,
                                        CC_TAG_HIBERNATE, stored->digest, err);
    else
        rc = cc_snapshot_copy(op_pass_registry(pass), source, stored->manifest, seed->vm_name, CC_TAG_HIBERNATE,
                              stored->digest, err);
    if (rc == 0)
        rc = give_base(pass, seed->vm_name, stored, offer, err);
    if (rc != 0 || replaced.pod == 0)
        return rc;
    struct op_choice choice;
    rc = op_memory_choose(pass, seed->pod_name, seed->vm_name, (struct op_source_facts){.offer = *offer}, &choice, err);
    if (rc == 0 && choice.source != OP_SOURCE_OFFER_COPIED)
        return cc_err_set(err, CC_UNAVAILABLE, "another write has moved %s:hibernate", seed->vm_name);
    return rc;
}

CC_YIELDS static int write_copy(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot,
                                const struct op_seed *seed, const struct op_offer *offer, struct cc_epoch replaced,
                                bool is_checked_later, struct cc_err *err) {
    const char *source = seed->member->vm_name, *tag = snapshot->status.tag;
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    struct cc_snapshot_owner user = {.namespace = op_pass_namespace(pass)};
    struct op_slot slot cc_cleanup(op_slot_release) = {0};
    op_seed_allow_source(pass, seed);
    /* Within one repository no blob is copied. */
    int rc =
        cc_text_equal(source, seed->vm_name) ? 0 : op_pass_begin_transfer(pass, &pass->controller->copies, &slot, err);
    if (rc == 0)
        rc = op_stored_read(op_pass_registry(pass), source, tag, &stored, err);
    if (rc != 0)
        return rc;
    if (!stored.manifest)
        return cc_snapshot_unusable(
            err, cc_err_set(err, CC_INVALID, "snapshot %s:%s is gone from the registry", source, tag));
    const char *refusal = op_stored_refusal(&stored, &user, &pass->arena);
    if (refusal)
        return cc_snapshot_unusable(err, cc_err_set(err, CC_INVALID, "snapshot %s:%s %s", source, tag, refusal));
    struct cc_guest_size size;
    rc = op_seed_size(pass, snapshot, seed, offer->kind == OP_OFFER_FORK, &stored, &size, err);
    if (rc != 0)
        return rc;
    if (size.is_counted)
        cc_strmap_set(&stored.manifest->annotations, &stored.manifest->arena, CC_ANNOTATION_GUEST_SIZE,
                      cc_guest_size_encode(size, &pass->arena));
    note_source(stored.manifest, source, tag, offer->kind == OP_OFFER_FORK);
    return put_copy(pass, source, &stored, seed, offer, replaced, is_checked_later, err);
}

int op_seed_write_own(struct op_pass *pass, struct op_stored *stored, const struct op_seed *seed,
                      const struct op_offer *offer, struct cc_err *err) {
    note_source(stored->manifest, NULL, NULL, false);
    return put_copy(pass, seed->vm_name, stored, seed, offer, replaced_epoch(pass, seed->pod_name, offer), false, err);
}

int op_seed_write(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot, const struct op_seed *seed,
                  const struct op_offer *offer, struct cc_err *err) {
    return write_copy(pass, snapshot, seed, offer, replaced_epoch(pass, seed->pod_name, offer), false, err);
}

/* The blobs alone make the first copy whole, so the guest may resume before this manifest arrives. Under a new epoch it
 * would then outrank the guest's next saves. */
CC_YIELDS static int repeat_copy(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot,
                                 const struct op_seed *seed, const struct op_offer *offer, struct cc_err *err) {
    struct op_choice first;
    int rc =
        op_memory_look_up(pass, seed->pod_name, seed->vm_name, (struct op_source_facts){.offer = *offer}, &first, err);
    if (rc == 0 && first.source != OP_SOURCE_OFFER_COPIED)
        return cc_err_set(err, CC_UNAVAILABLE, "another write has moved %s:hibernate", seed->vm_name);
    return rc != 0 ? rc : write_copy(pass, snapshot, seed, offer, op_as_recorded(first.stored->id).epoch, false, err);
}

int op_seed_ensure(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot, const struct op_seed *seed,
                   const struct op_offer *offer, bool is_copied, struct cc_err *err) {
    bool is_of_other_vm = !cc_text_equal(seed->member->vm_name, seed->vm_name);
    int rc = is_copied ? 0
                       : write_copy(pass, snapshot, seed, offer, replaced_epoch(pass, seed->pod_name, offer),
                                    is_of_other_vm && offer->kind == OP_OFFER_FORK, err);
    if (rc != 0 || !is_of_other_vm)
        return rc;
    rc = cc_snapshot_check_blobs(op_pass_registry(pass), seed->vm_name, CC_TAG_HIBERNATE, err);
    if (rc != CC_PROTOCOL)
        return rc;
    rc = repeat_copy(pass, snapshot, seed, offer, err);
    return rc != 0 ? rc
                   : cc_err_set(err, CC_UNAVAILABLE, "the registry lost a blob of %s:hibernate, so it was copied again",
                                seed->vm_name);
}
