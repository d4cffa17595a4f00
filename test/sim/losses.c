/* No loss is silent (decision 86): at rest, every VM that began again with less memory is named in the status of its
 * set, by an entry that is newer than the guest it lost. This holds for the work of each VM that the status has listed,
 * while the spec keeps asking for its pod. */
#include <stdio.h>
#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "sim.h"

static const json_t *status_entry(const json_t *set, const char *list, const struct sim_vm *vm) {
    return sim_find_by(cc_json_path(set, "status", list, NULL), "podName", vm->pod);
}

static void describe_loss(const json_t *set, const struct sim_vm *vm, char ret[SIM_LOSS_BYTES]) {
    const json_t *loss = status_entry(set, "stateLosses", vm);

    snprintf(ret, SIM_LOSS_BYTES, "%s%s%s", cc_text_or(cc_json_text(loss, "time"), ""),
             cc_text_or(cc_json_text(loss, "cause"), ""), cc_text_or(cc_json_text(loss, "vmID"), ""));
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
    for (struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        const json_t *set = sim_set(world, vm->set);

        vm->loss.is_vm_listed = vm->loss.is_vm_listed || is_listed(world, set, vm);
        if (!is_asked_for(set, vm)) {
            vm->loss = (struct sim_loss){0};
        } else if (!vm->loss.is_listed && !vm->loss.is_due && is_listed(world, set, vm)) {
            vm->loss.is_listed = true;
            sim_trace(world, "ledger", "the status lists %s", vm->name);
            describe_loss(set, vm, vm->loss.before);
        } else if (vm->loss.is_due) {
            char present[SIM_LOSS_BYTES];

            describe_loss(set, vm, present);
            vm->loss.is_due = strcmp(present, vm->loss.before) == 0;
        }
    }
}

void sim_losses_note_birth(const struct sim_world *world, struct sim_vm *vm, uint64_t memory) {
    if (vm->loss.is_listed && (memory == 0 || !sim_memory_includes(world, memory, vm->loss.newest))) {
        vm->loss.is_due = true;
        vm->loss.is_listed = false;
    }
    vm->loss.newest = memory;
    vm->loss.is_vm_listed = false;
}

void sim_losses_check(struct sim_world *world) {
    world->losses_version = 0;
    sim_losses_observe(world);
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next)
        if (vm->loss.is_due)
            sim_violation(world, "a", "vm %s began again with less memory, and the status of %s does not say so",
                          vm->name, vm->set);
}
