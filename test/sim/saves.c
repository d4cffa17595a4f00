#include "saves.h"

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "full_disk.h"
#include "meta/keys.h"
#include "oci/reference.h"
#include "pools.h"
#include "runtimes.h"
#include "support/node/fake_host_internal.h"

#define DAY_S 86400
#define OWED_MAX 64 /* removals of one slot's guests that no VM has resumed */

struct sim_saves {
    char set_uid[40];
    char exempt_pod[40];             /* the UID of a terminating pod that an exemption has applied to */
    char waived_pod[40];             /* the same for sim_saves_is_waived */
    char shown_id[32], shown_by[40]; /* the last VM that a pod has shown to its users, and the UID of that pod */
    uint64_t owed[OWED_MAX];
    size_t count;
};

static struct sim_saves *saves_of(struct sim_vm *vm) {
    if (!vm->saves)
        vm->saves = CC_NEW(struct sim_saves);
    return vm->saves;
}

static void settle(const struct sim_world *world, struct sim_saves *saves, uint64_t memory) {
    for (size_t i = saves->count; i-- > 0;)
        if (sim_memory_includes(world, memory, saves->owed[i]))
            saves->owed[i] = saves->owed[--saves->count];
}

/* --- the exemptions ----------------------------------------------------------------------------------------------- */

static bool is_set_exempt(const struct sim_world *world, const struct sim_vm *vm, const json_t *set) {
    const char *policy = sim_text(set, "spec", "snapshotPolicy");

    return !world->has_registry || !set || sim_is_deleting(set) || !sim_is_for_users(world, vm) ||
           cc_text_equal(policy, "never") || (cc_text_equal(policy, "main-only") && !cc_text_ends_with(vm->pod, "-0"));
}

static bool is_pod_exempt(const json_t *set, const json_t *pod) {
    const json_t *owner = json_array_get(cc_json_path(pod, "metadata", "ownerReferences", NULL), 0);
    bool is_evicted = cc_text_equal(sim_condition(pod, "DisruptionTarget", "status"), "True");

    return !cc_text_equal(cc_json_text(owner, "uid"), sim_text(set, "metadata", "uid")) ||
           (is_evicted && cc_text_equal(sim_text(set, "spec", "disruptionPolicy"), CC_DISRUPTION_DISCARD)) ||
           *sim_annotation(pod, CC_KEY_DISCARD_SNAPSHOT);
}

static bool is_waived_now(const struct sim_world *world, const struct sim_vm *vm) {
    const json_t *pod = sim_pod(world, vm->pod), *set = sim_set(world, vm->set);

    return sim_is_deleting(pod) && sim_disk_is_full(world, sim_text(pod, "spec", "nodeName")) &&
           cc_text_equal(sim_text(set, "spec", "snapshotPolicy"), "never") &&
           sim_find_by(cc_json_path(pod, "metadata", "ownerReferences", NULL), "uid", sim_text(set, "metadata", "uid"));
}

bool sim_saves_is_waived(const struct sim_world *world, const struct sim_vm *vm) {
    const json_t *pod = sim_pod(world, vm->pod);

    return is_waived_now(world, vm) ||
           (pod && vm->saves && cc_text_equal(vm->saves->waived_pod, sim_text(pod, "metadata", "uid")));
}

/* A node decides some time before it removes the VM, so an exemption that its user takes back still counts. */
void sim_saves_observe(struct sim_world *world) {
    for (struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        const json_t *set = sim_set(world, vm->set), *pod = sim_pod(world, vm->pod);
        struct sim_saves *saves = saves_of(vm);
        bool is_exempt = is_set_exempt(world, vm, set);

        if (is_exempt || !cc_text_equal(saves->set_uid, sim_text(set, "metadata", "uid")))
            saves->count = 0;
        snprintf(saves->set_uid, sizeof saves->set_uid, "%s", sim_text(set, "metadata", "uid"));
        if (sim_is_deleting(pod) && (is_exempt || is_pod_exempt(set, pod)))
            snprintf(saves->exempt_pod, sizeof saves->exempt_pod, "%s", sim_text(pod, "metadata", "uid"));
        if (is_waived_now(world, vm))
            snprintf(saves->waived_pod, sizeof saves->waived_pod, "%s", sim_text(pod, "metadata", "uid"));
        if (!*sim_annotation(pod, CC_KEY_VM_ID))
            continue;
        snprintf(saves->shown_id, sizeof saves->shown_id, "%s", sim_annotation(pod, CC_KEY_VM_ID));
        snprintf(saves->shown_by, sizeof saves->shown_by, "%s", sim_text(pod, "metadata", "uid"));
    }
}

void sim_saves_give_up(struct sim_world *world, const json_t *snapshot) {
    const char *set = cc_json_text(cc_json_path(snapshot, "metadata", "labels", NULL), CC_KEY_SET_NAME);

    for (struct sim_vm *vm = world->vms; vm && snapshot; vm = vm->next) {
        uint64_t memory = sim_ledger_value_at(world, vm->name, sim_text(snapshot, "status", "tag"));

        /* Only the operator knows what a copy that it has not finished was to hold. */
        if (memory == 0 && cc_text_equal(vm->set, set) &&
            !cc_json_bool(cc_json_member(snapshot, "status"), "readyToUse"))
            saves_of(vm)->count = 0;
        else
            settle(world, saves_of(vm), memory);
    }
}

/* --- the rule ----------------------------------------------------------------------------------------------------- */

/* Nothing but a resume, a discard or an expiry after a day may remove these tags. A node's tag goes with the
 * CocoonSnapshot that is named after it. */
static bool stays(const struct sim_world *world, const struct sim_vm *vm, const char *tag) {
    char *namesake cc_cleanup(cc_free_p) = cc_xasprintf("%s-%s", vm->pod, tag);
    json_t *snapshots cc_cleanup(cc_json_decref_p) = sim_snapshots(world), *snapshot;
    size_t i;

    json_array_foreach (snapshots, i, snapshot)
        if (cc_text_equal(sim_text(snapshot, "status", "tag"), tag) ||
            cc_text_equal(sim_text(snapshot, "metadata", "name"), namesake))
            return !sim_is_deleting(snapshot) &&
                   cc_json_int(cc_json_member(snapshot, "spec"), "ttlSecondsAfterFinished", DAY_S) >= DAY_S;
    return cc_text_equal(tag, CC_TAG_HIBERNATE) || sim_is_pin(tag) || cc_text_starts_with(tag, "discarded-");
}

static bool is_in_registry(struct sim_world *world, const struct sim_vm *vm, uint64_t memory, bool must_stay) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};

    cc_memory_registry_tags(world->store, vm->name, &arena, &tags);
    for (size_t i = 0; i < tags.count; i++)
        if (sim_memory_includes(world, sim_ledger_value_at(world, vm->name, tags.items[i]), memory) &&
            (!must_stay || stays(world, vm, tags.items[i])))
            return true;
    return false;
}

void sim_saves_check_remove(struct sim_daemon *node, struct sim_vm *vm, const struct fake_vm *live) {
    struct sim_world *world = node->world;
    const json_t *pod = sim_pod(world, vm->pod);
    struct sim_saves *saves = saves_of(vm);
    /* The number of a VM that has stopped unsaved stands for its disk. */
    uint64_t memory = live->memory > 0 ? live->memory : live->saved_memory;

    sim_saves_observe(world);
    /* Only a forced deletion ends a pod before its VM. */
    if (memory == 0 || !cc_text_equal(saves->shown_id, live->record->id) ||
        !cc_text_equal(saves->shown_by, sim_text(pod, "metadata", "uid")) ||
        is_set_exempt(world, vm, sim_set(world, vm->set)) ||
        cc_text_equal(saves->exempt_pod, sim_text(pod, "metadata", "uid")) || sim_runtimes_cannot_save(live))
        return;
    if (!is_in_registry(world, vm, memory, false))
        sim_violation(world, "s", "%s removes vm %s, whose set stays, before the registry has its %s %llu", node->name,
                      vm->name, vk_vm_is_running(live->record) || live->saved_memory ? "memory" : "disk",
                      (unsigned long long)memory);
    settle(world, saves, memory);
    if (saves->count < OWED_MAX && world->undo_s >= DAY_S)
        saves->owed[saves->count++] = memory;
}

void sim_saves_note_birth(const struct sim_world *world, struct sim_vm *vm, uint64_t memory) {
    settle(world, saves_of(vm), memory);
}

bool sim_saves_rest(struct sim_world *world, char *buffer, size_t bytes) {
    sim_saves_observe(world);
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        /* The rule is checked before a removal, which may then fail and leave the guest running. */
        for (size_t host = 0; host < world->node_count; host++) {
            const struct fake_vm *live = sim_ledger_guest_on(world, host, vm);

            if (live && vk_vm_is_running(live->record))
                settle(world, vm->saves, live->memory);
        }
        for (size_t i = 0; i < vm->saves->count; i++) {
            if (is_in_registry(world, vm, vm->saves->owed[i], true))
                continue;
            snprintf(buffer, bytes, "the save of memory %llu of vm %s %s", (unsigned long long)vm->saves->owed[i],
                     vm->name,
                     is_in_registry(world, vm, vm->saves->owed[i], false) ? "will not stay for 24 hours" : "is gone");
            return false;
        }
    }
    return true;
}
