#include "cocoonset/memory.h"

#include <string.h>

#include "base/text.h"
#include "meta/keys.h"
#include "meta/pod_metadata.h"
#include "meta/vm_name.h"
#include "meta/vm_spec.h"
#include "oci/reference.h"
#include "pods/copies.h"
#include "pods/live.h"

#define ANNOTATIONS_BYTES_MAX ((size_t)256 * 1024) /* the API server's limit for all keys and values of an object */
#define SMALL_ANNOTATIONS_BYTES 512                /* the keys of the records, and what else a suspend writes */
#define NAME_LISTS 4 /* a VM may be in three lists of the reclaim record, and in delete-vm-names */

bool op_memory_is_on(const struct op_pass *pass) {
    return op_pass_registry(pass) && !cc_text_is_empty(pass->controller->options.cluster_id) && pass->set->has_spec;
}

bool op_memory_is_restored(const struct op_pass *pass) {
    return pass->memories.uid && !cc_text_equal(pass->memories.uid, pass->set->base.meta.uid);
}

/* --- the annotation ----------------------------------------------------------------------------------------------- */

/* For this record and the reclaim record together. */
static size_t available_bytes(const struct op_pass *pass) {
    static const char *const rewritten[] = {CC_KEY_SNAPSHOTS, CC_KEY_HIBERNATE_RECLAIM, CC_KEY_SUSPENDING_SINCE};
    size_t used = pass->set->annotation_bytes + SMALL_ANNOTATIONS_BYTES;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rewritten); i++) {
        const char *value = cc_strmap_get(&pass->set->base.meta.annotations, rewritten[i]);
        used -= value ? strlen(rewritten[i]) + strlen(value) : 0;
    }
    return used < ANNOTATIONS_BYTES_MAX ? ANNOTATIONS_BYTES_MAX - used : 0;
}

int op_memory_check_space(struct op_pass *pass, struct cc_err *err) {
    size_t needed = strlen(cc_text_or(cc_reclaim_encode(&pass->record, &pass->arena), ""));
    if (needed <= available_bytes(pass))
        return 0;
    return cc_err_set(err, CC_LIMIT,
                      "the record of %zu guests needs %zu bytes, and the set's annotations have %zu left, so no guest "
                      "is stopped; lower spec.agent.replicas or remove annotations",
                      pass->record.vms.count, needed, available_bytes(pass));
}

/* A guest without an entry still has its pod and its tag, so the lists of VM names get their space first. */
static const char *encode(struct op_pass *pass) {
    struct cc_strlist slots;
    if (json_object_size(pass->memories.entries) == 0)
        return NULL;
    op_managed_slots(pass->set, &pass->arena, &slots);
    size_t available = available_bytes(pass);
    size_t lists = (slots.count > pass->record.vms.count ? slots.count : pass->record.vms.count) * NAME_LISTS *
                   (CC_VM_NAME_MAX + strlen("'',"));
    return op_record_encode(&pass->memories, &slots, available > lists ? available - lists : 0, &pass->arena);
}

int op_memory_store(struct op_pass *pass, struct cc_err *err) {
    if (!op_memory_is_on(pass) || op_memory_is_restored(pass))
        return 0;
    pass->memories.uid = pass->set->base.meta.uid;
    return op_pass_write_memories(pass, encode(pass), err);
}

/* --- pods --------------------------------------------------------------------------------------------------------- */

static bool has_vm(const struct cc_pod *pod) {
    return *cc_pod_annotation(pod, CC_KEY_VM_ID) != '\0';
}

/* This reconcile is about to resume it in place. */
static bool is_to_resume(struct op_pass *pass, const struct op_owned_pod *owned) {
    const struct cc_pod *pod = owned->pod;
    bool moves =
        owned->kind == OP_POD_MAIN && !cc_text_equal(cc_text_or(pass->set->node_name, pod->node_name), pod->node_name);
    return !cc_cocoonset_is_suspended(pass->set) && !moves &&
           op_reclaim_is_suspended(&pass->record, cc_pod_annotation(pod, CC_KEY_VM_NAME)) &&
           op_drift_of(pass->set, owned, NULL) == CC_DRIFT_NONE;
}

static enum op_pod_activity activity_of(struct op_pass *pass, const struct op_owned_pod *owned,
                                        const struct op_guests *stored) {
    const struct cc_pod *pod = owned->pod;
    if (!has_vm(pod))
        return cc_object_is_deleting(&pod->base.meta) || (cc_pod_is_hibernating(pod) && !is_to_resume(pass, owned))
                   ? OP_POD_AT_REST
                   : OP_POD_MAY_RUN;
    const struct cc_guest_status *guest = stored->count > 0 ? op_guests_find(stored, pod->base.meta.name) : NULL;
    bool is_listed = guest && !guest->hibernated && cc_text_equal(guest->vm_id, cc_pod_annotation(pod, CC_KEY_VM_ID));
    return is_listed && op_pod_is_awake(pod) ? OP_POD_RUNS : OP_POD_MAY_RUN;
}

static bool is_behind(const struct cc_pod *pod, struct cc_epoch epoch) {
    return cc_pod_number(pod) > 0 && cc_epoch_compare(cc_pod_epoch(pod), epoch) < 0;
}

CC_YIELDS static int observe_pod(struct op_pass *pass, struct op_owned_pod *owned, const struct op_guests *stored,
                                 struct cc_err *err) {
    const char *pod_name = owned->pod->base.meta.name;
    struct op_memory memory = op_record_get(&pass->memories, pod_name);
    bool is_present = true;
    int rc = is_behind(owned->pod, memory.id.epoch) ? op_pass_read_pod(pass, owned, &is_present, err) : 0;
    if (rc != 0 || !is_present)
        return rc;
    /* A user has applied a record from another history. It would outrank the next saves of this pod. */
    if (is_behind(owned->pod, memory.id.epoch))
        memory = (struct op_memory){0};
    op_record_put(&pass->memories, pod_name, op_memory_after(memory, owned->pod, activity_of(pass, owned, stored)));
    return 0;
}

static void observe_departed(struct op_pass *pass) {
    const struct op_set_notes *notes = op_notes_find(&pass->controller->notes, pass->set);
    for (size_t i = 0; notes && i < notes->departed_count; i++) {
        const struct cc_pod *pod = notes->departed[i].pod;
        struct op_memory memory = op_record_get(&pass->memories, pod->base.meta.name);
        if (!has_vm(pod) && !is_behind(pod, memory.id.epoch))
            op_record_put(&pass->memories, pod->base.meta.name, op_memory_after(memory, pod, OP_POD_AT_REST));
    }
}

bool op_memory_needs_departed(struct op_pass *pass, const struct cc_pod *pod) {
    const struct op_owned_pod *listed = op_pods_find(&pass->pods, pod->base.meta.name);
    struct op_memory memory = op_record_get(&pass->memories, pod->base.meta.name);
    bool has_successor = listed && !cc_text_equal(listed->pod->base.meta.uid, pod->base.meta.uid);
    return op_memory_is_on(pass) && memory.is_resuming && !has_successor && !has_vm(pod) &&
           !is_behind(pod, memory.id.epoch);
}

int op_memory_observe(struct op_pass *pass, struct cc_err *err) {
    struct op_pods pods;
    int rc = 0;
    if (!op_memory_is_on(pass) || op_memory_is_restored(pass))
        return 0;
    const struct cc_cocoonset_status *history = op_pass_history(pass);
    const struct op_guests stored = {history->guests, history->guest_count};
    observe_departed(pass);
    op_pass_all_pods(pass, &pods);
    for (size_t i = 0; i < pods.count && rc == 0; i++)
        if (cc_pod_is_managed(pods.items[i].pod))
            rc = observe_pod(pass, &pods.items[i], &stored, err);
    op_pods_done(&pods);
    return rc != 0 ? rc : op_memory_store(pass, err);
}

static void put_number(struct op_pass *pass, int32_t previous, json_t *metadata) {
    cc_pod_metadata_put(metadata, NULL, "annotations", CC_KEY_EPOCH,
                        cc_arena_printf(&pass->arena, "%d", (int)previous + 1));
}

static void put_snapshot(struct op_pass *pass, const struct cc_memory_id *id, json_t *metadata) {
    cc_pod_metadata_put(metadata, NULL, "annotations", CC_KEY_RESUME_FROM, cc_memory_id_encode(id, &pass->arena));
}

void op_memory_annotate_new(struct op_pass *pass, const char *pod_name, bool has_snapshot, json_t *metadata) {
    if (!op_memory_is_on(pass))
        return;
    struct cc_memory_id id = op_record_get(&pass->memories, pod_name).id;
    const struct cc_cocoonset_status *history = op_pass_history(pass);
    /* A first pod has no entry before its first commit. */
    bool had_pod = (pass->guests.items && op_guests_find(&pass->guests, pod_name)) ||
                   op_loss_find(history->losses, history->loss_count, pod_name);
    put_number(pass, id.epoch.pod == 0 && had_pod ? 1 : id.epoch.pod, metadata);
    if (has_snapshot && *id.digest)
        put_snapshot(pass, &id, metadata);
}

void op_memory_annotate(struct op_pass *pass, const struct cc_pod *pod, json_t *metadata) {
    if (!op_memory_is_on(pass))
        return;
    struct cc_memory_id id = op_record_get(&pass->memories, pod->base.meta.name).id, shown = cc_pod_memory(pod);
    if (!*cc_pod_annotation(pod, CC_KEY_EPOCH))
        put_number(pass, id.epoch.pod, metadata);
    /* A rollback has replaced the snapshot of that epoch. */
    if (*id.digest && *shown.digest && !has_vm(pod) && cc_epoch_compare(id.epoch, shown.epoch) == 0 &&
        !cc_text_equal(id.digest, shown.digest))
        put_snapshot(pass, &id, metadata);
}

/* --- the tag ------------------------------------------------------------------------------------------------------ */

int op_memory_look_up(struct op_pass *pass, const char *pod_name, const char *vm_name, struct op_lookup *ret,
                      struct cc_err *err) {
    struct cc_snapshot_owner user = op_pass_owner(pass);
    struct op_source_facts facts = {0};
    if (op_memory_is_on(pass))
        facts = (struct op_source_facts){.recorded = op_record_get(&pass->memories, pod_name).id,
                                         .is_restored = op_memory_is_restored(pass),
                                         .is_expected = op_reclaim_has(&pass->record, vm_name)};
    return op_look_up_source(op_pass_registry(pass), &user, vm_name, facts, &pass->arena, ret, err);
}

/* An older node or a rollback wrote it, or a pod whose commit no operator has seen. */
static void note_tag(struct op_pass *pass, const char *pod_name, struct cc_memory_id tagged) {
    struct cc_memory_id recorded = op_record_get(&pass->memories, pod_name).id;
    const struct op_owned_pod *owned = op_pods_find(&pass->pods, pod_name);
    if (cc_text_equal(tagged.digest, recorded.digest) || cc_tag_is_outdated(&tagged, &recorded) ||
        (owned && is_behind(owned->pod, tagged.epoch)))
        return;
    tagged.epoch = cc_epoch_max(tagged.epoch, recorded.epoch);
    op_record_put(&pass->memories, pod_name, (struct op_memory){.id = tagged});
}

CC_YIELDS static int repair(struct op_pass *pass, const char *vm_name, const struct op_lookup *found,
                            struct cc_err *err) {
    int rc = op_pass_confirm_set(pass, err);
    if (rc == 0)
        rc = op_point_tag_at(op_pass_registry(pass), vm_name, found->chosen.id.digest, err);
    if (rc == 0)
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_TAG_OUTDATED,
                      "%s:hibernate named the older snapshot %s, and was set back to %s", vm_name, found->tagged.digest,
                      found->chosen.id.digest);
    return rc;
}

int op_memory_read_tag(struct op_pass *pass, const char *pod_name, const char *vm_name, struct op_tag *ret,
                       struct cc_err *err) {
    struct op_lookup found;
    int rc = op_memory_look_up(pass, pod_name, vm_name, &found, err);
    *ret = found.chosen;
    if (rc != 0 || !op_memory_is_on(pass))
        return rc;
    if (found.source == OP_SOURCE_TAG)
        note_tag(pass, pod_name, found.tagged);
    /* The node reports the loss, since only it knows whether it has a copy. */
    if (found.source == OP_SOURCE_OLDER_TAG)
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_TAG_OUTDATED,
                      "%s:hibernate names the older snapshot %s, and the registry has lost the recorded one; only the "
                      "node that hibernated pod %s may still have a copy",
                      vm_name, found.tagged.digest, pod_name);
    return found.source == OP_SOURCE_RECORDED ? repair(pass, vm_name, &found, err) : 0;
}

int op_memory_has_tag(struct op_pass *pass, const char *pod_name, const char *vm_name, bool *ret, struct cc_err *err) {
    const struct cc_registry *registry = op_pass_registry(pass);
    struct cc_memory_id recorded = op_record_get(&pass->memories, pod_name).id;
    char digest[CC_DIGEST_BYTES] = "";
    struct op_tag tag;
    if (!op_memory_is_on(pass))
        return cc_registry_has_tag(registry, vm_name, CC_TAG_HIBERNATE, ret, err);
    if (*recorded.digest) {
        int rc = registry->ops->has_manifest(registry->ctx, vm_name, CC_TAG_HIBERNATE, ret, digest, NULL, err);
        if (rc != 0 || !*ret || cc_text_equal(digest, recorded.digest))
            return rc;
    }
    int rc = op_memory_read_tag(pass, pod_name, vm_name, &tag, err);
    *ret = tag.is_present;
    return rc;
}

int op_memory_repair_tag(struct op_pass *pass, const char *pod_name, const char *vm_name, struct cc_err *err) {
    bool has_tag = false;
    if (!op_memory_is_on(pass) || op_memory_is_restored(pass) ||
        op_record_get(&pass->memories, pod_name).id.epoch.pod == 0)
        return 0;
    return op_memory_has_tag(pass, pod_name, vm_name, &has_tag, err);
}
