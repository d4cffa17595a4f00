#include "copies.h"

#include "api/cocoonpool.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/last_copy.h"
#include "oci/reference.h"
#include "provider/state/context.h"
#include "support/node/fake_host_internal.h"

#define INTERVAL_MIN_MS 20000
#define INTERVAL_MAX_MS 90000
#define NEVER_MS (INT64_C(3650) * 24 * 3600 * 1000)
#define POLL_MS 5000
/* Beyond the interval: for calls that still hang, for the delay after a failure, and for the other guests' turns. */
#define PATIENCE_MS 300000

void sim_copies_end(struct sim_world *world) {
    world->copy_interval_ms = NEVER_MS;
    for (size_t i = 0; i < world->node_count; i++) {
        struct vk_provider *provider = sim_node_provider(&world->nodes[i]);

        if (provider && provider->options.copy_interval_ms > 0)
            provider->options.copy_interval_ms = NEVER_MS;
    }
}

/* Its VM, if the guest is ready and of a kind that gets copies. */
static const struct fake_vm *protected_vm(struct sim_world *world, const struct sim_vm *vm) {
    const json_t *pod = sim_pod(world, vm->pod);

    if (!pod || sim_is_deleting(pod) || *sim_annotation(pod, CC_KEY_HIBERNATE) ||
        !cc_text_equal(sim_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_READY) ||
        cc_text_equal(sim_annotation(pod, CC_KEY_DISRUPTION_POLICY), CC_DISRUPTION_DISCARD) ||
        *sim_annotation(pod, CC_KEY_CHECKPOINTED) || cc_json_path(pod, "metadata", "labels", CC_KEY_POOL_NAME, NULL))
        return NULL;
    for (size_t i = 0; i < world->node_count; i++) {
        const struct fake_vm *live = sim_ledger_guest_on(world, i, vm);

        if (live && world->hosts[i]->has_drafts && vk_vm_is_running(live->record) && world->nodes[i].is_running &&
            cc_text_equal(live->record->id, sim_annotation(pod, CC_KEY_VM_ID)))
            return live;
    }
    return NULL;
}

/* owed: by VM id, the memory that the VM had when the faults ended. Returns a guest whose copy lacks that, or NULL. */
static const struct sim_vm *find_uncopied(struct sim_world *world, json_t *owed) {
    const struct sim_vm *uncopied = NULL;

    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        const struct fake_vm *live = protected_vm(world, vm);
        uint64_t memory = live ? (uint64_t)cc_json_int(owed, live->record->id, 0) : 0;

        if (memory == 0)
            continue;
        world->result->tally.actions[SIM_PERIODIC_COPY][0]++;
        if (sim_ledger_value_at(world, vm->name, CC_TAG_BASE) < memory) {
            uncopied = vm;
            continue;
        }
        json_object_del(owed, live->record->id);
        world->result->tally.actions[SIM_PERIODIC_COPY][1]++;
    }
    return uncopied;
}

CC_YIELDS static void check_copies(struct sim_world *world) {
    json_t *owed cc_cleanup(cc_json_decref_p) = json_object();
    int64_t limit_ms = 2 * world->copy_interval_ms + PATIENCE_MS;
    const struct sim_vm *uncopied = NULL;

    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        const struct fake_vm *live = protected_vm(world, vm);

        if (live)
            cc_json_set_int(owed, live->record->id, (int64_t)live->memory);
    }
    for (int64_t ms = 0; !world->is_failed && (uncopied = find_uncopied(world, owed)) && ms < limit_ms; ms += POLL_MS)
        sim_sleep(world, POLL_MS);
    if (uncopied)
        sim_violation(world, "u", "%s has no recent copy %lld s after the last fault: %s", uncopied->name,
                      (long long)limit_ms / 1000, sim_annotation(sim_pod(world, uncopied->pod), CC_KEY_COPY_OVERDUE));
}

void sim_copies_check(struct sim_world *world) {
    if (world->copy_interval_ms == 0)
        return;
    check_copies(world);
    sim_copies_end(world);
}

void sim_copies_build(struct sim_world *world) {
    struct sim_random draw;

    sim_random_init(&draw, world->options->seed, "copies");
    if (!world->options->scenario && world->hosts[0]->has_drafts && sim_random_below(&draw, 3) != 0)
        world->copy_interval_ms = sim_random_between(&draw, INTERVAL_MIN_MS, INTERVAL_MAX_MS);
}
