#include "cocoonset/memory/keep_latest.h"

#include "base/json.h"
#include "base/text.h"
#include "cocoonset/memory/deferred_read.h"
#include "cocoonset/memory/failover_last.h"
#include "cocoonset/memory/garbage.h"
#include "cocoonset/memory/keep.h"
#include "cocoonset/pass/snapshots.h"
#include "meta/deferred_check.h"
#include "meta/keys.h"
#include "meta/pending_save.h"
#include "meta/pod_origin.h"
#include "oci/kept_tags.h"
#include "oci/media_types.h"
#include "oci/reference.h"
#include "oci/snapshot.h"
#include "oci/tombstone.h"
#include "store/copies.h"
#include "store/newest_pin.h"
#include "store/pins.h"
#include "store/tags.h"

/* Event CheckpointKept (Warning, CocoonSet): A guest that `snapshotPolicy` keeps was deleted without being saved, so
 * its newest checkpoint stays until you delete it. */
#define EVENT_CHECKPOINT_KEPT "CheckpointKept"

struct tagged {
    struct cc_manifest *parsed; /* NULL when absent or malformed */
    struct cc_position position;
    bool is_present;
    struct cc_memory_id id;
    struct cc_wall pushed; /* by the clock of the node that pushed it; not set when unknown */
};

static void tagged_done(struct tagged *tagged) {
    cc_manifest_free(tagged->parsed);
}

static const char *annotation_of(const struct tagged *tagged, const char *key) {
    return tagged->parsed ? cc_strmap_text(&tagged->parsed->annotations, key) : "";
}

CC_YIELDS static int read_tag(const struct cc_registry *registry, const char *vm_name, const char *tag,
                              struct tagged *ret, struct cc_err *err) {
    struct cc_manifest_bytes manifest cc_cleanup(cc_manifest_bytes_done) = {0};
    const struct cc_buf *body = &manifest.body;
    struct cc_wall pushed;
    int rc = registry->ops->get_manifest(registry->ctx, vm_name, tag, &manifest, err);
    if (rc != 0)
        return rc == CC_NOT_FOUND ? 0 : rc;
    ret->is_present = !cc_bytes_are_tombstone(body->data, body->len);
    cc_digest_of(body->data, body->len, ret->id.digest);
    if (ret->is_present && cc_manifest_parse(body->data, body->len, &ret->parsed, NULL) == 0 &&
        cc_rfc3339_parse(annotation_of(ret, CC_ANNOTATION_CREATED), &pushed))
        ret->pushed = pushed;
    if (ret->parsed) {
        ret->position = cc_position_of_manifest(&ret->parsed->annotations);
        cc_memory_id_of_manifest(&ret->parsed->annotations, &ret->id);
    }
    return 0;
}

/* The VM ran on after a wake whose tag was never reclaimed, and its node saved it for this deletion. Older nodes record
 * only times, which come from three clocks, so only a clear distance counts; a `:latest` from long before the deletion
 * is that of another VM.
 */
static bool is_superseded(const struct tagged *hibernate, const struct tagged *latest, struct cc_wall deleted) {
    int64_t margin_ns = (int64_t)OP_CLOCK_MARGIN_MS * CC_NS_PER_MS;
    enum cc_order order = cc_position_compare(&latest->position, &hibernate->position);
    if (order != CC_ORDER_UNKNOWN)
        return order == CC_ORDER_NEWER;
    if (*annotation_of(latest, CC_ANNOTATION_COPIED_FROM))
        return false; /* no node has saved it */
    return cc_wall_is_set(hibernate->pushed) && cc_wall_is_set(latest->pushed) &&
           latest->pushed.ns / 2 - hibernate->pushed.ns / 2 > margin_ns / 2 && /* halved against overflow */
           latest->pushed.ns >= deleted.ns - margin_ns;
}

static struct cc_memory_id recorded_for(struct op_pass *pass, const char *vm_name) {
    struct cc_strlist slots;
    op_managed_slots(pass->set, &pass->arena, &slots);
    op_record_add_former_slots(&pass->memories, &pass->arena, &slots);
    for (size_t i = 0; i < slots.count; i++)
        if (cc_text_equal(op_pass_vm_name(pass, slots.items[i]), vm_name))
            return op_record_get(&pass->memories, slots.items[i]).id;
    return (struct cc_memory_id){0};
}

/* Pods are numbered from 1 again in a later set or slot, and the API server's clock may have gone back. So positions
 * prove an order only within one pod, and otherwise the set's record has to agree. */
static bool is_proven_older(struct op_pass *pass, const char *vm_name, const struct tagged *hibernate,
                            const struct tagged *latest) {
    if (cc_position_compare(&latest->position, &hibernate->position) == CC_ORDER_UNKNOWN)
        return false;
    if (cc_text_equal(latest->position.pod_uid, hibernate->position.pod_uid))
        return true;
    struct cc_memory_id recorded = recorded_for(pass, vm_name);
    return !op_memory_is_restored(pass) && cc_tag_is_outdated(&hibernate->id, &recorded);
}

/* An older or Go node may have saved it for this deletion. Only our own nodes bring a leftover tag up to date. */
static bool may_be_newer(const struct tagged *latest, struct cc_wall deleted) {
    return cc_wall_is_set(latest->pushed) && !*annotation_of(latest, CC_ANNOTATION_OWNER_CLUSTER) &&
           latest->pushed.ns >= deleted.ns - (int64_t)OP_CLOCK_MARGIN_MS * CC_NS_PER_MS;
}

CC_YIELDS static int put_tag(const struct cc_registry *registry, const char *vm_name, const char *tag,
                             const struct tagged *source, struct cc_err *err) {
    return op_point_tag_at(registry, vm_name, tag, source->id.digest, source->id.digest, err);
}

/* A :previous of an earlier release has no tag of its own yet. */
CC_YIELDS static int keep_as_previous(struct op_pass *pass, const char *vm_name, const struct tagged *latest,
                                      struct cc_err *err) {
    const struct cc_registry *registry = op_pass_registry(pass);
    bool is_kept = false;
    int rc = cc_snapshot_keep(registry, vm_name, CC_TAG_PREVIOUS, &pass->arena, &(const char *){NULL}, err);
    if (rc == 0)
        rc = op_keep_as_previous(pass, vm_name, latest->id.digest, &is_kept, err);
    return is_kept ? put_tag(registry, vm_name, CC_TAG_PREVIOUS, latest, err) : rc;
}

static bool is_of_late_pod(const struct tagged *hibernate, const struct tagged *latest) {
    return hibernate->parsed && latest->parsed &&
           cc_succession_of(&hibernate->parsed->annotations, &latest->parsed->annotations) == CC_SUCCESSION_LATE_POD;
}

/* A node repairs only :hibernate, so that tag stays while a repair may come. */
CC_YIELDS static int read_back(struct op_pass *pass, const char *vm_name, const struct tagged *hibernate,
                               bool *ret_is_damaged, struct cc_err *err) {
    struct op_stored borrowed = {.manifest = hibernate->parsed};
    if (*annotation_of(hibernate, OP_ANNOTATION_UNREAD_FOR))
        return op_failover_check_last(pass, vm_name, err);
    if (!op_stored_is_unread(&borrowed) || *annotation_of(hibernate, CC_ANNOTATION_COPIED_FROM))
        return 0;
    return op_pass_read_back_last(pass, vm_name, hibernate->id.digest, ret_is_damaged, err);
}

static int await_pending_save(struct op_pass *pass, const char *vm_name, const struct tagged *latest,
                              struct cc_err *err) {
    int64_t wait_ms = cc_pending_save_ms(pass->controller->options.late_write_ms);
    if (!cc_save_may_be_pending(cc_abandoned_vm(&pass->set->status, vm_name),
                                latest->parsed ? &latest->parsed->annotations : NULL))
        return 0;
    struct op_set_notes *notes = op_notes_put(&pass->controller->notes, pass->set);
    if (notes && notes->latest_free_at.ns == 0)
        notes->latest_free_at = cc_mono_add_ms(cc_now_mono(), wait_ms);
    int64_t left_ms = notes ? cc_mono_diff_ms(notes->latest_free_at, cc_now_mono()) : wait_ms;
    if (left_ms <= 0)
        return 0;
    op_pass_recheck_after(pass, left_ms);
    return cc_err_set(err, CC_UNAVAILABLE,
                      "the node of an earlier pod may still be writing that tag; the deletion waits up to %d seconds",
                      (int)(wait_ms / 1000));
}

/* A repair has the mark of the manifest that it replaces. If :latest was made from it before the record knew of it, the
 * damaged manifest comes back as the recorded one after an interrupted deletion. */
static bool is_of_same_save(const struct tagged *hibernate, const struct tagged *latest) {
    const char *mark = annotation_of(hibernate, CC_ANNOTATION_DEFERRED_CHECK);
    return *mark && cc_text_equal(mark, annotation_of(latest, CC_ANNOTATION_DEFERRED_CHECK)) &&
           !*annotation_of(latest, CC_ANNOTATION_COPIED_FROM);
}

CC_YIELDS static int replace_latest(struct op_pass *pass, const char *vm_name, const struct tagged *hibernate,
                                    const struct tagged *latest, struct cc_err *err) {
    const struct cc_registry *registry = op_pass_registry(pass);
    struct cc_wall deleted = pass->set->base.meta.deletion;
    if (cc_text_equal(hibernate->id.digest, latest->id.digest))
        return 0;
    bool seems_newer = is_superseded(hibernate, latest, deleted);
    /* A node that records positions also brings a leftover tag up to date, so its clock alone keeps no tag out. */
    bool is_in_doubt =
        seems_newer && latest->position.stage != CC_STAGE_NONE && !is_proven_older(pass, vm_name, hibernate, latest);
    if ((seems_newer && !is_in_doubt) || is_of_same_save(hibernate, latest) ||
        cc_text_equal(hibernate->id.digest, annotation_of(latest, CC_ANNOTATION_MADE_FROM))) {
        /* Its push may have failed at this check. Older nodes make none. */
        int checked = seems_newer && latest->position.stage == CC_STAGE_NONE
                          ? 0
                          : cc_snapshot_check_blobs(registry, vm_name, latest->id.digest, err);
        if (!cc_snapshot_is_unusable(checked, err) && (checked != CC_PROTOCOL || seems_newer))
            return checked;
    }
    if (await_pending_save(pass, vm_name, latest, err) != 0)
        return err->code;
    bool is_unrepaired = false;
    if (read_back(pass, vm_name, hibernate, &is_unrepaired, err) != 0)
        return err->code;
    /* Its writer may have ended before it had checked the blobs. A copy that is incomplete has no memory of its own. */
    bool is_copy = *annotation_of(hibernate, CC_ANNOTATION_COPIED_FROM);
    int rc = is_copy || (latest->is_present && hibernate->position.stage != CC_STAGE_NONE)
                 ? cc_snapshot_check_blobs(registry, vm_name, hibernate->id.digest, err)
                 : 0;
    bool is_damaged = cc_snapshot_is_unusable(rc, err);
    if (is_damaged ? is_copy : rc != 0)
        return is_damaged ? 0 : rc;
    rc =
        is_damaged || is_unrepaired || is_in_doubt || may_be_newer(latest, deleted) || is_of_late_pod(hibernate, latest)
            ? keep_as_previous(pass, vm_name, latest, err)
            : 0;
    return rc != 0 ? rc : put_tag(registry, vm_name, CC_TAG_LATEST, hibernate, err);
}

/* A late write can arrive at any time, so the very manifest that is to be kept is judged. Where the record names no
 * snapshot, or is a backup's, the pins tell. UNAVAILABLE once the tag is repaired. */
CC_YIELDS static int refuse_outdated(struct op_pass *pass, const char *vm_name, const struct tagged *hibernate,
                                     struct cc_err *err) {
    struct op_collection of = op_garbage_of(pass, vm_name);
    struct op_source_facts facts = {.recorded = recorded_for(pass, vm_name),
                                    .tag =
                                        &(struct op_tag){.is_present = true, .id = hibernate->id, .copied_from = ""}};
    struct op_choice choice;
    bool needs_pins =
        op_memory_is_restored(pass) || (!*facts.recorded.digest && cc_tag_is_outdated(&hibernate->id, &facts.recorded));
    int rc = needs_pins ? op_newest_pinned(of, &pass->arena, &facts.recorded, err) : 0;
    if (rc == 0)
        rc = op_look_up_source(of.registry, &of.user, vm_name, &facts, &pass->arena, &choice, err);
    if (rc != 0 || choice.found != OP_SOURCE_RECORDED)
        return rc;
    rc = op_point_tag_at(of.registry, vm_name, CC_TAG_HIBERNATE, choice.stored->id.digest, facts.recorded.digest, err);
    return rc != 0 ? rc : cc_err_set(err, CC_UNAVAILABLE, "the tag named an older snapshot, and was set back");
}

/* If :latest belongs to an earlier namespace of this name, it is kept under a tag of its own, and then counts as
 * absent. No event may name that tag, because it contains a part of the digest. */
CC_YIELDS static int set_aside_namesake(struct op_pass *pass, const char *vm_name, struct tagged *latest,
                                        struct cc_err *err) {
    struct cc_snapshot_owner user = op_pass_owner(pass), owner = {0};
    struct cc_err cause = {0};
    const char *tag;
    if (latest->parsed)
        cc_snapshot_owner_parse(&latest->parsed->annotations, &owner);
    if (!cc_snapshot_is_of_namesake(&owner, &user))
        return 0;
    int rc = cc_snapshot_keep(op_pass_registry(pass), vm_name, latest->id.digest, &pass->arena, &tag, &cause);
    tagged_done(latest);
    *latest = (struct tagged){0};
    return rc == 0 ? 0 : cc_err_set(err, rc, "keep the :latest of an earlier namespace: %s", cc_code_name(rc));
}

int op_keep_as_latest(struct op_pass *pass, const char *vm_name, const char **ret_digest, struct cc_err *err) {
    struct tagged hibernate cc_cleanup(tagged_done) = {0};
    struct tagged latest cc_cleanup(tagged_done) = {0};
    int rc = read_tag(op_pass_registry(pass), vm_name, CC_TAG_HIBERNATE, &hibernate, err);
    *ret_digest = cc_arena_strdup(&pass->arena, hibernate.id.digest);
    if (rc == 0 && hibernate.is_present && op_memory_is_on(pass))
        rc = refuse_outdated(pass, vm_name, &hibernate, err);
    if (rc == 0 && hibernate.is_present)
        rc = read_tag(op_pass_registry(pass), vm_name, CC_TAG_LATEST, &latest, err);
    if (rc == 0)
        rc = set_aside_namesake(pass, vm_name, &latest, err);
    if (rc == 0 && hibernate.is_present)
        rc = replace_latest(pass, vm_name, &hibernate, &latest, err);
    return rc == 0 ? 0
                   : cc_err_wrap(err, "tag it :%s first (%sspec.snapshotPolicy: never discards it)", CC_TAG_LATEST,
                                 rc == CC_DENIED ? "this needs push access; " : "");
}

/* --- checkpoints -------------------------------------------------------------------------------------------------- */

/* The tag is the set's own and complete, and was not saved before the member. A push may come long after its save, so
 * its time counts only where the save's is unknown. */
CC_YIELDS static int is_as_new(struct op_pass *pass, const char *tag, const struct cc_snapshot_member *member,
                               const struct cc_position *taken, bool *ret, struct cc_err *err) {
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    struct cc_snapshot_owner user = op_pass_owner(pass);
    struct cc_snapshot_facts facts = {0};
    int rc = op_stored_read(op_pass_registry(pass), member->vm_name, tag, &stored, err);
    bool is_own = rc == 0 && stored.manifest && !op_stored_refusal(&stored, &user, &pass->arena);
    if (is_own)
        rc = cc_snapshot_examine(op_pass_registry(pass), member->vm_name, stored.manifest, &facts, err);
    *ret = is_own && rc == 0 &&
           (cc_wall_is_set(facts.created) ||
            cc_rfc3339_parse(op_stored_annotation(&stored, CC_ANNOTATION_CREATED), &facts.created)) &&
           facts.created.ns >= member->time.ns;
    /* Only the snapshots of older nodes are left to their clocks. */
    struct cc_position saved =
        is_own ? cc_position_of_manifest(&stored.manifest->annotations) : (struct cc_position){0};
    if (rc == 0 && saved.stage != CC_STAGE_NONE && taken->stage != CC_STAGE_NONE)
        *ret = cc_position_compare(&saved, taken) >= CC_ORDER_SAME;
    return cc_snapshot_is_unusable(rc, err) ? 0 : rc;
}

int op_keep_unsaved_checkpoint(struct op_pass *pass, const struct cc_cocoonsnapshot *checkpoint, bool *ret_is_kept,
                               struct cc_err *err) {
    const struct cc_object_meta *meta = &checkpoint->base.meta;
    const struct cc_snapshot_member *member = &checkpoint->status.members[0];
    bool is_saved = false;
    *ret_is_kept = false;
    struct cc_position taken;
    int rc = op_checkpoint_position(pass, checkpoint, &taken, err);
    if (rc == 0)
        rc = is_as_new(pass, CC_TAG_LATEST, member, &taken, &is_saved, err);
    if (rc == 0 && !is_saved)
        rc = is_as_new(pass, CC_TAG_HIBERNATE, member, &taken, &is_saved, err);
    if (rc != 0 || is_saved)
        return rc;
    json_t *patch cc_cleanup(cc_json_decref_p) = json_pack("{s:{s:s, s:{s:n}}}", "metadata", "resourceVersion",
                                                           meta->resource_version, "labels", CC_KEY_SNAPSHOT_KIND);
    struct cc_kube_ref ref = {&cc_cocoonsnapshot_resource, meta->namespace, meta->name, NULL};
    rc = cc_kube_patch(pass->controller->options.kube, &ref, CC_PATCH_MERGE, patch, NULL, err);
    *ret_is_kept = rc == 0;
    if (rc == 0)
        op_pass_event(pass, CC_EVENT_WARNING, EVENT_CHECKPOINT_KEPT,
                      "the guest of pod %s was not saved as :latest; CocoonSnapshot %s has its newest state, and stays "
                      "until you delete it",
                      member->pod_name, meta->name);
    return rc == CC_NOT_FOUND ? 0 : rc;
}
