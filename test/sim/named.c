/* Invariant (j), of CocoonSnapshots:
 *
 * - one that is ready to use holds the same memory until it is deleted, and no less than its guest had when it was
 * created;
 * - a rollback overwrites only what a ready one holds, and the guest comes up with the very memory that was asked for;
 * - a guest never resumes older than its newest durable checkpoint, and does resume when it is lost with its node;
 * - at rest, every tag of theirs has its object. */
#include <stdio.h>
#include <string.h>

#include "api/cocoonsnapshot.h"
#include "base/json.h"
#include "base/text.h"
#include "base_failovers.h"
#include "encryption.h"
#include "meta/keys.h"
#include "oci/reference.h"
#include "oci/snapshot.h"
#include "sim.h"
#include "support/node/fake_host_internal.h"

static const char *text_at(const json_t *object, const char *part, const char *key) {
    return cc_text_or(cc_json_text(cc_json_member(object, part), key), "");
}

bool sim_is_snapshot_tag(const char *tag) {
    return cc_text_starts_with(tag, CC_TAG_SNAPSHOT_PREFIX) || cc_text_starts_with(tag, CC_TAG_CHECKPOINT_PREFIX);
}

static bool is_usable(const json_t *snapshot) {
    return cc_json_bool(cc_json_member(snapshot, "status"), "readyToUse") && !sim_is_deleting(snapshot);
}

static bool is_checkpoint(const json_t *snapshot) {
    return cc_text_equal(cc_json_text(cc_json_path(snapshot, "metadata", "labels", NULL), CC_KEY_SNAPSHOT_KIND),
                         CC_KIND_CHECKPOINT);
}

static const json_t *find_by_tag(const json_t *snapshots, const char *tag) {
    for (size_t i = 0; i < json_array_size(snapshots); i++)
        if (cc_text_equal(text_at(json_array_get(snapshots, i), "status", "tag"), tag))
            return json_array_get(snapshots, i);
    return NULL;
}

/* What is known of one VM in one snapshot. */
static json_t *notes_of(struct sim_world *world, const json_t *snapshot, const char *vm_name) {
    char key[128];

    snprintf(key, sizeof key, "%s %s", text_at(snapshot, "metadata", "uid"), vm_name);
    if (!world->named)
        world->named = json_object();
    if (!json_object_get(world->named, key))
        cc_json_set_new(world->named, key, json_object());
    return json_object_get(world->named, key);
}

/* --- what a snapshot holds ---------------------------------------------------------------------------------------- */

void sim_named_expect(struct sim_world *world, const char *name, const char *source_set) {
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        if (strcmp(vm->set, source_set) != 0 || vm->may_lose || vm->is_forfeit)
            continue;
        json_t *notes = notes_of(world, sim_snapshot(world, name), vm->name);

        cc_json_set_int(notes, "least", (int64_t)vm->value);
        cc_json_set_int(notes, "breaks", vm->lineage.breaks);
    }
}

static void check_member(struct sim_world *world, const json_t *snapshot, const char *vm_name, uint64_t memory) {
    const struct sim_vm *vm = sim_ledger_vm(world, vm_name);
    json_t *notes = notes_of(world, snapshot, vm_name);
    int64_t holds = (int64_t)memory;
    int64_t held = cc_json_int(notes, "holds", holds), least = cc_json_int(notes, "least", 0);
    const char *name = text_at(snapshot, "metadata", "name");

    if (!vm)
        return;
    cc_json_set_int(notes, "holds", holds);
    if (holds == 0 || holds != held)
        sim_violation(world, "j", "snapshot %s is ready with memory %lld of %s, and had %lld", name, (long long)holds,
                      vm_name, (long long)held);
    if (holds < least && cc_json_int(notes, "breaks", -1) == vm->lineage.breaks)
        sim_violation(world, "j", "snapshot %s has memory %lld of %s, which had %lld when it was created", name,
                      (long long)holds, vm_name, (long long)least);
}

void sim_named_note_capture(struct sim_world *world, const json_t *snapshot, uint64_t memory) {
    const json_t *member = json_array_get(cc_json_path(snapshot, "status", "members", NULL), 0);

    check_member(world, snapshot, cc_json_text(member, "vmName"), memory);
}

void sim_named_check(struct sim_world *world) {
    if (!world->store)
        return; /* the comparison with a real API server has no registry */
    uint64_t changes = (uint64_t)fake_kube_resource_version(world->api) + cc_memory_registry_tag_changes(world->store);

    if (changes == world->named_seen)
        return;
    world->named_seen = changes;
    sim_base_observe(world);
    json_t *snapshots cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    for (size_t i = 0; i < json_array_size(snapshots); i++) {
        const json_t *snapshot = json_array_get(snapshots, i);
        const json_t *members = is_usable(snapshot) ? cc_json_path(snapshot, "status", "members", NULL) : NULL;

        for (size_t k = 0; k < json_array_size(members); k++) {
            const char *vm_name = cc_json_text(json_array_get(members, k), "vmName");

            check_member(world, snapshot, vm_name,
                         sim_ledger_value_at(world, vm_name, text_at(snapshot, "status", "tag")));
        }
    }
}

/* --- writes of tags ----------------------------------------------------------------------------------------------- */

static bool is_seed(const char *reference, const char *text) {
    return strcmp(reference, CC_TAG_HIBERNATE) == 0 && strstr(text, CC_ANNOTATION_COPIED_FROM);
}

static bool is_failover(const char *text) {
    return strstr(text, "/" CC_KIND_CHECKPOINT "\"") || sim_is_copy_of_base(text);
}

/* By a snapshot that is ready, or was until its user deleted it. */
static bool was_kept(struct sim_world *world, const struct sim_vm *vm, uint64_t memory) {
    const char *key;
    json_t *notes;

    sim_named_check(world);
    json_object_foreach (world->named, key, notes)
        if (cc_text_ends_with(key, vm->name) && cc_json_int(notes, "holds", 0) == (int64_t)memory)
            return true;
    return false;
}

void sim_named_before_put(struct sim_daemon *daemon, const char *repository, const char *reference, const char *text) {
    struct sim_world *world = daemon->world;
    const struct sim_vm *vm = sim_ledger_vm(world, repository);
    char digest[CC_DIGEST_BYTES];

    if (!vm || !is_seed(reference, text) || vm->is_forfeit)
        return;
    cc_digest_of(text, strlen(text), digest);
    uint64_t old = sim_ledger_tag_value(world, vm->name);

    const char *tagged = cc_memory_registry_tag(world->store, vm->name, CC_TAG_HIBERNATE);

    /* It changes no memory: a repetition, or the repair after a late write. */
    if (cc_text_equal(digest, cc_text_equal(tagged, vm->late.digest) ? vm->late.displaced : tagged))
        return;
    if (sim_ledger_is_live(world, vm->name) && !vm->may_lose)
        sim_violation(world, "j", "%s overwrites the tag of %s while it runs", daemon->name, vm->name);
    if (!is_failover(text) && !vm->may_lose && vm->value > 0 && (old < vm->value || !was_kept(world, vm, old)))
        sim_violation(world, "j", "%s rolls %s back, and no snapshot has its memory %llu", daemon->name, vm->name,
                      (unsigned long long)vm->value);
}

static void note_checkpoint(struct sim_daemon *daemon, struct sim_vm *vm, const char *tag) {
    struct sim_world *world = daemon->world;
    json_t *snapshots cc_cleanup(cc_json_decref_p) = sim_snapshots(world);
    const json_t *snapshot = find_by_tag(snapshots, tag);
    const json_t *member = json_array_get(cc_json_path(snapshot, "status", "members", NULL), 0);
    uint64_t memory = sim_ledger_value_at(world, vm->name, tag);

    /* One that arrives after its pod has gone, or has been given up, is nobody's newest. */
    if (is_checkpoint(snapshot) && !sim_is_deleting(snapshot) &&
        cc_text_equal(text_at(snapshot, "status", "phase"), CC_SNAPSHOT_PENDING) &&
        cc_text_equal(cc_json_text(member, "podUID"), text_at(sim_pod(world, vm->pod), "metadata", "uid")) &&
        cc_text_equal(cc_json_text(member, "vmID"), sim_annotation(sim_pod(world, vm->pod), CC_KEY_VM_ID)) &&
        cc_json_path(sim_set(world, vm->set), "spec", "checkpoints", NULL) && !vm->may_lose &&
        memory > vm->lineage.checkpoint && vm->lineage.restored == 0)
        vm->lineage.checkpoint = memory;
}

static bool is_of_wanted_image(const struct sim_world *world, const struct sim_vm *vm, const char *text) {
    json_t *manifest cc_cleanup(cc_json_decref_p) = json_loads(text, 0, NULL);

    return !sim_names_other_image(manifest, sim_wanted_image(sim_set(world, vm->set), vm));
}

void sim_named_after_put(struct sim_daemon *daemon, const char *repository, const char *reference, const char *text) {
    struct sim_world *world = daemon->world;
    struct sim_vm *vm = sim_ledger_vm(world, repository);

    sim_base_observe(world);
    if (vm && cc_text_starts_with(reference, CC_TAG_CHECKPOINT_PREFIX))
        note_checkpoint(daemon, vm, reference);
    if (vm && is_seed(reference, text) && sim_is_copy_of_base(text))
        sim_base_check_copy(daemon, vm, text);
    if (!vm || !is_seed(reference, text) || is_failover(text) || sim_ledger_is_live(world, vm->name))
        return;
    vm->value = vm->loss.newest = sim_ledger_tag_value(world, vm->name);
    vm->birth = 0;
    vm->is_of_any_image = true;
    vm->lineage = (struct sim_lineage){.breaks = vm->lineage.breaks + 1};
    /* An edit of the image gives the guest up, also one that comes while this write is on its way. */
    if (!vm->is_forfeit && (!vm->may_lose_asleep || (!sim_pod(world, vm->pod) && is_of_wanted_image(world, vm, text))))
        vm->lineage.restored = vm->value;
    sim_trace(world, "ledger", "%s is set to memory %llu", vm->name, (unsigned long long)vm->value);
}

/* --- what a guest comes up with ----------------------------------------------------------------------------------- */

bool sim_named_is_protected(const struct sim_world *world, const struct sim_vm *vm) {
    const json_t *pod = sim_pod(world, vm->pod);

    return vm->lineage.checkpoint > 0 && pod &&
           (cc_text_equal(vm->lineage.lost_pod, text_at(pod, "metadata", "uid")) || (!vm->may_lose && !vm->is_forfeit));
}

void sim_named_note_node_loss(struct sim_vm *vm, const json_t *pod) {
    snprintf(vm->lineage.lost_pod, sizeof vm->lineage.lost_pod, "%s", text_at(pod, "metadata", "uid"));
}

void sim_named_note_birth(struct sim_world *world, struct sim_vm *vm, uint64_t memory, bool is_adopted) {
    struct sim_lineage *lineage = &vm->lineage;
    bool is_new = memory == 0 || lineage->is_forking;
    bool is_successor = *lineage->lost_pod && lineage->checkpoint > 0;

    if (!is_adopted && lineage->restored > 0 && (is_new || memory != lineage->restored))
        sim_violation(world, "j", "vm %s was restored to memory %llu, and came up with %llu", vm->name,
                      (unsigned long long)lineage->restored, (unsigned long long)memory);
    if (!is_adopted && (is_new ? is_successor : memory < lineage->checkpoint))
        sim_violation(world, "j", "vm %s came up %s memory %llu, and its newest checkpoint has %llu", vm->name,
                      is_new ? "as a new guest with" : "with", (unsigned long long)memory,
                      (unsigned long long)lineage->checkpoint);
    *lineage = (struct sim_lineage){.checkpoint = is_new || is_adopted ? 0 : lineage->checkpoint,
                                    .is_fresh = is_new,
                                    .breaks = lineage->breaks + (is_new || memory < vm->value)};
}

/* No host has a VM of it, and the registry has all its work. Invariant (b) sees to it that its node starts none later.
 */
static bool is_only_in_registry(struct sim_world *world, const char *pod) {
    const struct sim_vm *vm = sim_ledger_of_pod(world, pod);
    uint64_t stored = vm ? sim_ledger_tag_value(world, vm->name) : 0;

    for (size_t i = 0; i < world->node_count && stored > 0; i++)
        if (sim_ledger_guest_on(world, i, vm))
            return false;
    return stored > 0 && (vm->may_lose || sim_memory_includes(world, stored, vm->value)) &&
           cc_text_equal(sim_annotation(sim_pod(world, pod), CC_KEY_LIFECYCLE_STATE), CC_STATE_HIBERNATED);
}

/* Silence alone is no reason while the guest may have a VM. */
void sim_named_check_pod_delete(struct sim_daemon *daemon, const char *pod, const json_t *options) {
    const struct sim_world *world = daemon->world;
    const json_t *present = sim_pod(world, pod);

    if (daemon->kind != SIM_OPERATOR || cc_json_int(options, "gracePeriodSeconds", -1) != 0 ||
        !cc_text_equal(text_at(options, "preconditions", "uid"), text_at(present, "metadata", "uid")))
        return;
    const char *version = text_at(options, "preconditions", "resourceVersion");

    if (!cc_text_is_empty(version) && (!cc_text_equal(version, text_at(present, "metadata", "resourceVersion")) ||
                                       is_only_in_registry(daemon->world, pod)))
        return;
    for (size_t i = 0; i < world->node_count; i++)
        if (cc_text_equal(world->nodes[i].name, text_at(present, "spec", "nodeName")) && world->nodes[i].losses == 0 &&
            !world->nodes[i].is_declared_dead)
            sim_violation(daemon->world, "j", "%s deletes pod %s by force, and its host is not lost", daemon->name,
                          pod);
}

/* --- rest --------------------------------------------------------------------------------------------------------- */

bool sim_named_is_restoring(const json_t *set) {
    const char *phase = text_at(cc_json_member(set, "status"), "restore", "phase");

    return cc_text_equal(phase, "Hibernating") || cc_text_equal(phase, "Replacing");
}

static const char *why_not_at_rest(const struct sim_world *world, const json_t *snapshot) {
    const char *reason = sim_condition(snapshot, "Ready", "reason");
    const char *set = cc_json_text(cc_json_path(snapshot, "metadata", "labels", NULL), CC_KEY_SET_NAME);

    if (sim_is_deleting(snapshot))
        return "is being deleted";
    if (is_checkpoint(snapshot) && !sim_set(world, set))
        return "has outlived its set";
    if (cc_json_text(cc_json_member(snapshot, "status"), "completionTime"))
        return cc_json_path(snapshot, "spec", "ttlSecondsAfterFinished", NULL) &&
                       cc_json_int(cc_json_member(snapshot, "spec"), "ttlSecondsAfterFinished", 0) < 600
                   ? "has not expired"
                   : NULL;
    return cc_text_equal(reason, "SourceNotFound") || cc_text_equal(reason, "SourceNotReady") ? NULL : "is pending";
}

static const char *tag_without_owner(struct sim_world *world, const json_t *snapshots, const char *vm_name,
                                     struct cc_arena *arena) {
    struct cc_strlist tags = {0};

    cc_memory_registry_tags(world->store, vm_name, arena, &tags);
    for (size_t i = 0; i < tags.count; i++)
        if ((cc_text_starts_with(tags.items[i], CC_TAG_SNAPSHOT_PREFIX) ||
             cc_text_starts_with(tags.items[i], CC_TAG_CHECKPOINT_PREFIX)) &&
            !find_by_tag(snapshots, tags.items[i]) && sim_ledger_value_at(world, vm_name, tags.items[i]) > 0)
            return tags.items[i];
    return NULL;
}

bool sim_named_rest(struct sim_world *world, char *buffer, size_t bytes) {
    json_t *snapshots cc_cleanup(cc_json_decref_p) = sim_snapshots(world);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    for (size_t i = 0; i < json_array_size(snapshots); i++) {
        const json_t *snapshot = json_array_get(snapshots, i);
        const char *why = why_not_at_rest(world, snapshot);

        if (why)
            return snprintf(buffer, bytes, "snapshot %s %s: %s", text_at(snapshot, "metadata", "name"), why,
                            sim_condition(snapshot, "Ready", "message")),
                   false;
    }
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        const char *tag = tag_without_owner(world, snapshots, vm->name, &arena);
        const char *local = cc_arena_printf(&arena, "%s" CC_CAPTURE_SUFFIX, vm->name);

        if (tag)
            return snprintf(buffer, bytes, "tag %s:%s is there without an owner", vm->name, tag), false;
        for (size_t i = 0; i < world->node_count; i++)
            if (fake_host_has_snapshot(world->hosts[i], local))
                return snprintf(buffer, bytes, "local snapshot %s is left on node-%zu", local, i), false;
    }
    return true;
}
