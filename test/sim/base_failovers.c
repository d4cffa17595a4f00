#include "base_failovers.h"

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "cocoonset/memory/failover_states.h"
#include "meta/keys.h"
#include "meta/local_capture.h"
#include "meta/state_loss.h"
#include "oci/reference.h"
#include "support/node/fake_host_internal.h"

static const char *uid_of(const json_t *pod) {
    return cc_text_or(cc_json_text(cc_json_member(pod, "metadata"), "uid"), "");
}

/* --- the memory that each VM has had ------------------------------------------------------------------------------ */

static uint64_t number_at(const json_t *array, size_t index) {
    return (uint64_t)json_integer_value(json_array_get(array, index));
}

/* A cold boot begins a memory without ancestors, so a VM's `tips` has the newest memory of each of its boots. */
static void note_tip(struct sim_world *world, json_t *tips, uint64_t memory) {
    size_t count = json_array_size(tips);

    if (count > 0 && sim_memory_includes(world, memory, number_at(tips, count - 1)))
        json_integer_set(json_array_get(tips, count - 1), (json_int_t)memory);
    else
        cc_json_append_new(tips, json_integer((json_int_t)memory));
}

/* True for the memory that the VM started from, and for all that it has had since. A local fork has also had all that
 * its source had before the capture. */
static bool has_had(const struct sim_world *world, const struct sim_vm *vm, const char *vm_id, uint64_t memory) {
    const json_t *birth = cc_json_member(vm->births, vm_id), *tips = cc_json_member(birth, "tips");
    uint64_t origin = (uint64_t)cc_json_int(birth, "origin", 0);

    for (size_t i = 0; i < json_array_size(tips) && memory > origin; i++)
        if (sim_memory_includes(world, number_at(tips, i), memory))
            return true;
    return memory > 0 &&
           (cc_json_bool(birth, "isLocalFork") ? sim_memory_includes(world, origin, memory) : memory == origin);
}

/* A base that names a local fork's VM must not have what its source has done since the capture. */
static void check_inherited(struct sim_world *world, const struct sim_vm *vm, const char *vm_id) {
    if (!cc_json_bool(cc_json_member(vm->births, vm_id), "isLocalFork"))
        return;
    const char *digest = cc_memory_registry_tag(world->store, vm->name, CC_TAG_BASE);
    char *mark cc_cleanup(cc_free_p) = cc_xasprintf("\"%s\"", vm_id);

    if (!digest || !cc_text_contains(cc_memory_registry_manifest(world->store, vm->name, digest, NULL), mark))
        return;
    uint64_t memory = sim_ledger_value_at(world, vm->name, CC_TAG_BASE);

    if (memory > 0 && !has_had(world, vm, vm_id, memory))
        sim_violation(world, "u", "the base of fork %s has memory %llu, which is not in its past", vm->name,
                      (unsigned long long)memory);
}

void sim_base_observe(struct sim_world *world) {
    for (size_t i = 0; i < world->node_count; i++) {
        for (const struct fake_vm *live = world->hosts[i]->vms; live; live = live->next) {
            const struct sim_vm *vm = sim_ledger_vm(world, live->record->name);
            json_t *tips = vm ? cc_json_path(vm->births, live->record->id, "tips", NULL) : NULL;

            if (tips && (live->memory > 0 || live->saved_memory > 0))
                note_tip(world, tips, live->memory > 0 ? live->memory : live->saved_memory);
            if (tips && live->memory > 0)
                check_inherited(world, vm, live->record->id);
        }
    }
}

/* A reboot starts from a snapshot's disk. */
static uint64_t origin_of(const struct sim_world *world, const char *vm_id, uint64_t memory) {
    for (size_t i = 0; i < world->node_count; i++)
        for (const struct fake_vm *live = world->hosts[i]->vms; live; live = live->next)
            if (cc_text_equal(live->record->id, vm_id) && live->has_booted_disk)
                return live->booted_memory;
    return memory;
}

/* --- what a failover owes ----------------------------------------------------------------------------------------- */

/* A VM can outlive a pod that a user has deleted by force, and go to the next one, which was to boot fresh. The
 * snapshot that it had resumed was given up with that pod, and is an undo. The VM's own uploads are still owed. */
static bool is_owed(struct sim_world *world, const struct sim_vm *vm, const char *vm_id, uint64_t memory) {
    const json_t *birth = cc_json_member(vm->births, vm_id);

    return has_had(world, vm, vm_id, memory) &&
           !(cc_json_bool(birth, "hasOutlivedPod") && memory == (uint64_t)cc_json_int(birth, "origin", 0));
}

static uint64_t in_base(struct sim_world *world, const struct sim_vm *vm, const char *vm_id) {
    uint64_t memory = sim_ledger_value_at(world, vm->name, CC_TAG_BASE);

    if (!is_owed(world, vm, vm_id, memory))
        memory = sim_ledger_value_at(world, vm->name, CC_TAG_RESUMED_BASE);
    return is_owed(world, vm, vm_id, memory) ? memory : 0;
}

/* The newest memory that a user has had captured from that VM in a ready CocoonSnapshot; 0 = none. */
static uint64_t in_captures(struct sim_world *world, const struct sim_vm *vm, const char *vm_id) {
    json_t *snapshots cc_cleanup(cc_json_decref_p) = sim_snapshots(world);
    uint64_t newest = 0;

    for (size_t i = 0; i < json_array_size(snapshots); i++) {
        const json_t *snapshot = json_array_get(snapshots, i), *status = cc_json_member(snapshot, "status");
        const json_t *member = sim_find_by(cc_json_member(status, "members"), "vmID", vm_id);

        if (!member || !cc_json_bool(status, "readyToUse") || sim_is_deleting(snapshot) ||
            cc_json_path(snapshot, "metadata", "labels", CC_KEY_SNAPSHOT_KIND, NULL))
            continue;
        uint64_t memory = sim_ledger_value_at(world, vm->name, cc_json_text(status, "tag"));

        newest = memory > newest && has_had(world, vm, vm_id, memory) ? memory : newest;
    }
    return newest;
}

/* A user or an edit has deleted the pod. An eviction gives nothing up, unless the set says so. */
static bool is_given_up(const struct sim_world *world, const struct sim_vm *vm, const json_t *pod) {
    const char *policy = cc_json_text(cc_json_member(sim_set(world, vm->set), "spec"), "disruptionPolicy");

    return vm->may_lose_asleep || vm->is_forfeit ||
           (sim_is_deleting(pod) && (!sim_is_evicted(pod) || cc_text_equal(policy, CC_DISRUPTION_DISCARD)));
}

uint64_t sim_base_owed(struct sim_world *world, const struct sim_vm *vm, const json_t *pod) {
    const char *vm_id = sim_annotation(pod, CC_KEY_VM_ID);

    if (!vm || !*vm_id || !world->has_registry || is_given_up(world, vm, pod))
        return 0;
    uint64_t captured = in_captures(world, vm, vm_id), base = in_base(world, vm, vm_id);

    return captured > base ? captured : base;
}

void sim_base_promise(struct sim_world *world, struct sim_vm *vm, uint64_t memory, const json_t *pod) {
    const char *vm_id = sim_annotation(pod, CC_KEY_VM_ID);

    world->result->tally.actions[SIM_FAIL_OVER_TO_BASE][0] += memory == 0;
    if (memory == 0)
        return;
    /* The failover replaces the base, so only a CocoonSnapshot is looked up again when the guest comes up. */
    vm->lineage.base.memory = in_base(world, vm, vm_id) > 0 ? in_base(world, vm, vm_id) : memory;
    vm->lineage.base.is_of_base = in_base(world, vm, vm_id) > 0;
    snprintf(vm->lineage.base.pod_uid, sizeof vm->lineage.base.pod_uid, "%s", uid_of(pod));
    snprintf(vm->lineage.base.vm_id, sizeof vm->lineage.base.vm_id, "%s", vm_id);
}

static void check_promise(struct sim_world *world, struct sim_vm *vm, uint64_t memory) {
    const struct sim_base_promise *promise = &vm->lineage.base;
    bool is_new = memory == 0 || vm->lineage.is_forking;
    bool has_base = promise->is_of_base &&
                    (sim_ledger_value_at(world, vm->name, CC_TAG_BASE) > 0 || in_base(world, vm, promise->vm_id) > 0);
    uint64_t base = has_base ? promise->memory : 0, captured = in_captures(world, vm, promise->vm_id);
    uint64_t owed = captured > base ? captured : base;

    if (owed > 0 && (is_new || memory < owed))
        sim_violation(world, "j", "vm %s came up %s memory %llu after a failover, and %s has %llu", vm->name,
                      is_new ? "as a new guest with" : "with", (unsigned long long)memory,
                      captured > base ? "a CocoonSnapshot of it" : "its base", (unsigned long long)owed);
}

/* The pod still has the id of its last VM, which has vanished. */
static void check_same_pod(struct sim_world *world, const struct sim_vm *vm, const char *vm_id) {
    const json_t *pod = sim_pod(world, vm->pod);
    uint64_t owed = cc_text_equal(sim_annotation(pod, CC_KEY_VM_ID), vm_id) ? 0 : sim_base_owed(world, vm, pod);

    if (owed > 0)
        sim_violation(world, "j", "vm %s came up as a new guest in its pod, and the registry has its memory %llu",
                      vm->name, (unsigned long long)owed);
}

void sim_base_note_release(struct sim_world *world, const char *pod_name) {
    const json_t *pod = sim_pod(world, pod_name);
    struct sim_vm *vm = sim_ledger_of_pod(world, pod_name);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_state_loss loss;

    if (cc_state_loss_parse(sim_annotation(pod, CC_KEY_STATE_LOSS), &arena, &loss) &&
        cc_state_loss_is_vm_gone(loss.cause, loss.message, sim_annotation(pod, CC_KEY_VM_ID)))
        sim_base_promise(world, vm, sim_base_owed(world, vm, pod), pod);
}

void sim_base_note_birth(struct sim_world *world, struct sim_vm *vm, const char *vm_id, uint64_t memory,
                         bool is_adopted) {
    const struct sim_base_promise *promise = &vm->lineage.base;
    const json_t *pod = sim_pod(world, vm->pod);
    bool is_local_fork = *sim_annotation(pod, CC_KEY_FROM_CAPTURE) && !*sim_annotation(pod, CC_KEY_SNAPSHOT);
    uint64_t origin = origin_of(world, vm_id, memory);

    if (!vm->births)
        vm->births = json_object();
    if (!json_object_get(vm->births, vm_id))
        cc_json_set_new(vm->births, vm_id,
                        json_pack("{s:I, s:b, s:[], s:s}", "origin", (json_int_t)origin, "isLocalFork", is_local_fork,
                                  "tips", "pod", uid_of(pod)));
    json_t *birth = json_object_get(vm->births, vm_id);

    if (is_adopted && pod && !cc_text_equal(cc_json_text(birth, "pod"), uid_of(pod)) &&
        !*sim_annotation(pod, CC_KEY_SNAPSHOT))
        cc_json_set_new(birth, "hasOutlivedPod", json_true());
    if (!is_adopted && (origin == 0 || vm->lineage.is_forking))
        check_same_pod(world, vm, vm_id);
    if (promise->memory > 0 && !is_adopted && !cc_text_equal(promise->pod_uid, uid_of(pod)))
        check_promise(world, vm, origin);
}

/* --- what a failover copies --------------------------------------------------------------------------------------- */

bool sim_is_copy_of_base(const char *manifest) {
    return strstr(manifest, "/" OP_MARK_RECORDED_BASE "\"") || strstr(manifest, "/" OP_MARK_USER_CAPTURE "\"");
}

void sim_base_check_copy(struct sim_daemon *daemon, const struct sim_vm *vm, const char *manifest) {
    struct sim_world *world = daemon->world;
    json_t *json cc_cleanup(cc_json_decref_p) = json_loads(manifest, 0, NULL);
    const char *mark = cc_text_or(cc_json_text(cc_json_member(json, "annotations"), CC_ANNOTATION_COPIED_FROM), "");
    char *vm_id cc_cleanup(cc_free_p) = cc_xasprintf("%.*s", (int)strcspn(mark, "/"), mark);
    uint64_t memory = sim_ledger_value_at(world, vm->name, CC_TAG_HIBERNATE);

    world->result->tally.actions[SIM_FAIL_OVER_TO_BASE][0]++;
    world->result->tally.actions[SIM_FAIL_OVER_TO_BASE][1]++;
    /* No node resumes a damaged copy, and the operator takes back one that it has not read. */
    bool is_taken_back = memory == 0 && strstr(manifest, OP_ANNOTATION_UNREAD_FOR);

    if (!is_taken_back && !has_had(world, vm, vm_id, memory))
        sim_violation(world, "j", "%s fails %s over to memory %llu, which its lost VM never had", daemon->name,
                      vm->name, (unsigned long long)memory);
}
