/* Invariant (a), of status.stateLosses:
 *
 * - No loss is silent (decision 86). At rest, every VM that began again with less memory has been reported by an entry
 *   that is newer than the guest it lost, and whose cause describes such a beginning. This holds for the work of each
 * VM that the status has listed, while the spec keeps asking for its pod.
 * - No report is invented. What its cause names has happened to that guest since the world was last at rest. */
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "expiries.h"
#include "meta/keys.h"
#include "pools.h"
#include "saves.h"
#include "sim.h"

#define ENTRY_BYTES 96

enum beginning { AS_NEW_GUEST = 1, WITH_OLDER_STATE = 2, ANY = 3 };

struct sim_losses {
    char shown[ENTRY_BYTES];     /* the guest's entry, when it was last read */
    char pod_uid[40];            /* of its last pod; "" = it has gone */
    bool was_drained_hibernated; /* the last version of that pod */
    unsigned mishaps;            /* enum sim_mishap, since the last rest */
    unsigned due, reported; /* enum beginning: what has happened, and what entries have said, since it was listed */
};

/* The operator may not have seen how the guest's pod ended. It cannot tell then whether the guest ran after its
 * snapshot, and docs/reference/failures.md#lost-guest-state calls that report a possible false alarm. */
#define UNKNOWN_END 0x100
#define UNSAVED (SIM_VM_STOPPED | SIM_VM_ENDED_UNSAVED)
static const struct cause {
    const char *name;
    unsigned needs;     /* one of these mishaps */
    unsigned describes; /* these beginnings */
} causes[] = {
    {"PodReplaced", UNSAVED | SIM_LOSS_PERMITTED, ANY},
    {"SnapshotGone", UNSAVED | SIM_LOSS_PERMITTED, ANY},
    {"ImageChanged", SIM_LOSS_PERMITTED, ANY},
    {"SnapshotDiscarded", SIM_LOSS_PERMITTED, ANY},
    {"Rebooted", SIM_DISK_BOOTED, 0},
    {"VMStopped", SIM_VM_STOPPED, 0},
    {"VMGone", UNSAVED, ANY},
    {"ResumedFromCheckpoint", UNSAVED, WITH_OLDER_STATE},
    {"OlderSnapshot", UNSAVED | UNKNOWN_END, WITH_OLDER_STATE},
};

static struct sim_losses *losses_of(struct sim_vm *vm) {
    if (!vm->losses)
        vm->losses = CC_NEW(struct sim_losses);
    return vm->losses;
}

void sim_losses_note(struct sim_vm *vm, enum sim_mishap mishap) {
    losses_of(vm)->mishaps |= mishap;
}

static const json_t *status_entry(const json_t *set, const char *list, const struct sim_vm *vm) {
    return sim_find_by(cc_json_path(set, "status", list, NULL), "podName", vm->pod);
}

static void read_entry(struct sim_world *world, const json_t *set, struct sim_vm *vm) {
    const json_t *entry = status_entry(set, "stateLosses", vm);
    const char *name = cc_text_or(cc_json_text(entry, "cause"), "");
    struct sim_losses *losses = losses_of(vm);
    const struct cause *cause = NULL;
    char text[ENTRY_BYTES];

    snprintf(text, sizeof text, "%s%s%s", cc_text_or(cc_json_text(entry, "time"), ""), name,
             cc_text_or(cc_json_text(entry, "vmID"), ""));
    if (!entry || cc_text_equal(text, losses->shown))
        return;
    snprintf(losses->shown, sizeof losses->shown, "%s", text);
    sim_trace(world, "ledger", "the status reports %s for %s: %s", name, vm->name, cc_json_text(entry, "message"));
    for (size_t i = 0; i < CC_ARRAY_LENGTH(causes); i++)
        if (cc_text_equal(causes[i].name, name))
            cause = &causes[i];
    /* Without a registry it cannot see the snapshot either, and expects a fresh boot. */
    bool is_guess = !world->has_registry && cc_text_equal(name, "PodReplaced") && (losses->mishaps & UNKNOWN_END);

    if (!cause || !(is_guess || (cause->needs & losses->mishaps)))
        sim_violation(world, "a", "set %s reports the loss %s of vm %s, which has had none of that kind", vm->set, name,
                      vm->name);
    else
        losses->reported |= cause->describes;
}

static bool was_forced(const struct sim_world *world, const struct sim_vm *vm) {
    for (size_t i = 0; i < world->node_count; i++)
        if (sim_was_forced_on(&world->nodes[i], vm->pod))
            return true;
    return false;
}

/* A node ends the evicted pod of a hibernated guest in order, so that end is never unknown. */
static void follow_pod(const struct sim_world *world, struct sim_vm *vm) {
    const json_t *pod = sim_pod(world, vm->pod);
    const char *uid = sim_text(pod, "metadata", "uid");
    struct sim_losses *losses = losses_of(vm);

    if (*losses->pod_uid && !cc_text_equal(uid, losses->pod_uid))
        losses->mishaps |= losses->was_drained_hibernated && !was_forced(world, vm) ? 0 : UNKNOWN_END;
    losses->was_drained_hibernated = sim_is_evicted(pod) &&
                                     cc_text_equal(sim_annotation(pod, CC_KEY_HIBERNATE), "true") &&
                                     cc_text_equal(sim_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_HIBERNATED);
    snprintf(losses->pod_uid, sizeof losses->pod_uid, "%s", uid);
}

static bool is_asked_for(const json_t *set, const struct sim_vm *vm) {
    int32_t slot;

    if (!set || sim_is_deleting(set))
        return false;
    if (!cc_parse_int32(vm->pod + strlen(vm->set) + 1, 0, INT32_MAX, &slot))
        return sim_has_toolbox(set, false);
    return slot <= cc_json_int(cc_json_path(set, "spec", "agent", NULL), "replicas", 0);
}

static bool is_listed(const struct sim_world *world, const json_t *set, const struct sim_vm *vm) {
    const json_t *agent = status_entry(set, "agents", vm);
    const char *id = cc_json_text(agent ? agent : status_entry(set, "toolboxes", vm), "vmID");

    for (size_t i = 0; i < world->node_count && !cc_text_is_empty(id); i++)
        if (cc_text_equal(vm->ids[i], id))
            return true;
    return false;
}

void sim_losses_observe(struct sim_world *world) {
    int64_t version = fake_kube_resource_version(world->api);

    for (struct sim_vm *vm = world->vms; vm; vm = vm->next)
        if (vm->loss.is_vm_listed && vm->value > vm->loss.newest)
            vm->loss.newest = vm->value;
    if (version == world->losses_version)
        return;
    world->losses_version = version;
    sim_saves_observe(world);
    sim_expiries_observe(world);
    for (struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        const json_t *set = sim_set(world, vm->set);
        struct sim_losses *losses = losses_of(vm);

        follow_pod(world, vm);
        read_entry(world, set, vm);
        if (losses->due & losses->reported)
            losses->due = 0;
        vm->loss.is_vm_listed = vm->loss.is_vm_listed || is_listed(world, set, vm);
        if (!is_asked_for(set, vm)) {
            vm->loss = (struct sim_loss){0};
            losses->due = 0;
        } else if (!vm->loss.is_listed && !losses->due && is_listed(world, set, vm)) {
            vm->loss.is_listed = true;
            losses->reported = 0;
            sim_trace(world, "ledger", "the status lists %s", vm->name);
        }
    }
}

void sim_losses_note_birth(const struct sim_world *world, struct sim_vm *vm, uint64_t memory) {
    struct sim_losses *losses = losses_of(vm);

    if ((vm->loss.is_listed || losses->due) && (memory == 0 || !sim_memory_includes(world, memory, vm->loss.newest))) {
        /* A sub-agent begins as a new guest with the memory of its main agent. */
        losses->due |= memory == 0 || vm->lineage.is_fresh ? AS_NEW_GUEST : WITH_OLDER_STATE;
        vm->loss.is_listed = false;
    }
    vm->loss.newest = memory;
    vm->loss.is_vm_listed = false;
}

void sim_losses_check(struct sim_world *world) {
    world->losses_version = 0;
    sim_losses_observe(world);
    for (struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        if (vm->losses->due)
            sim_violation(world, "a", "vm %s began again %s, and the status of %s does not say so", vm->name,
                          vm->losses->due & AS_NEW_GUEST ? "as a new guest" : "with less memory", vm->set);
        /* A loss that is permitted may be reported only when the guest is next needed. */
        if (!vm->may_lose && !vm->is_forfeit)
            vm->losses->mishaps = 0;
    }
}
