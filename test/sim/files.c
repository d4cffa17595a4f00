#include "files.h"

#include <stdio.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/keys.h"
#include "runtime/guest_calls.h"
#include "support/node/fake_host_internal.h"

#define MODE_WORD 5     /* of cocoon-guest's ensure */
#define FROZEN_MS 30000 /* CG_FROZEN_MS of cocoon-guest */

struct sim_files {
    uint64_t last_run;  /* the state in which a VM of the guest was last seen running */
    char frozen_id[32]; /* of the VM; "" = none. */
    int64_t thaws_ms;
    uint64_t stopped_in; /* the state in which its command has ended; 0 = it has been started since */
};

static struct sim_files *files_of(struct sim_vm *vm) {
    if (!vm->files)
        vm->files = CC_NEW(struct sim_files);
    return vm->files;
}

static void advance(struct sim_vm *vm, struct fake_vm *live, uint64_t memory) {
    vm->value = live->memory = files_of(vm)->last_run = memory;
}

/* Returns NULL for a stray, and for a VM that the ledger has not judged yet. */
static struct fake_vm *running_on(const struct sim_world *world, size_t host, const struct sim_vm *vm) {
    struct fake_vm *live = sim_ledger_guest_on(world, host, vm);

    return live && vk_vm_is_running(live->record) && live->memory > 0 && cc_text_equal(vm->ids[host], live->record->id)
               ? live
               : NULL;
}

void sim_files_work(struct sim_world *world, struct sim_vm *vm, struct fake_vm *live) {
    bool is_frozen = cc_text_equal(files_of(vm)->frozen_id, live->record->id);

    /* A guest that has not finished the boot of its disk does no work. Its pod shows the VM once it has. */
    if (live->has_booted_disk && live->memory == live->booted_memory &&
        !cc_text_equal(sim_annotation(sim_pod(world, vm->pod), CC_KEY_VM_ID), live->record->id))
        return;
    advance(vm, live, (is_frozen ? sim_memory_without_write : sim_memory_after)(world, live->memory));
}

void sim_files_note_running(struct sim_vm *vm, const struct fake_vm *live) {
    files_of(vm)->last_run = live->memory;
}

/* The command writes as it ends. */
static void note_ensure(struct sim_world *world, struct sim_vm *vm, struct fake_vm *live, const char *mode) {
    struct sim_files *files = files_of(vm);

    if (!cc_text_equal(mode, "none")) {
        files->stopped_in = 0;
    } else if (!sim_files_has_stopped(world, vm, live->memory)) {
        sim_files_work(world, vm, live);
        files->stopped_in = live->memory;
        sim_trace(world, "ledger", "%s stops its command in state %llu", vm->name, (unsigned long long)live->memory);
    }
}

bool sim_files_has_stopped(const struct sim_world *world, const struct sim_vm *vm, uint64_t memory) {
    return vm->files && vm->files->stopped_in && sim_memory_includes(world, memory, vm->files->stopped_in);
}

void sim_files_note_exec(const struct sim_daemon *node, const char *vm_name, const char *const *argv, size_t argc) {
    struct sim_world *world = node->world;
    struct sim_vm *vm = sim_ledger_vm(world, vm_name);
    struct fake_vm *live = vm ? running_on(world, node->index, vm) : NULL;
    bool is_guest_program = argc > 1 && cc_text_equal(argv[0], VK_GUEST_PROGRAM);

    if (live && is_guest_program && cc_text_equal(argv[1], "setup"))
        files_of(vm)->thaws_ms = 0;
    if (live && is_guest_program && cc_text_equal(argv[1], "ensure") && !vm->is_pooled)
        note_ensure(world, vm, live, argv[MODE_WORD]);
    if (!live || !cc_text_equal(argv[is_guest_program], "sync"))
        return;
    advance(vm, live, sim_memory_synced(world, live->memory));
    sim_trace(world, "ledger", "%s syncs up to write %llu", vm->name,
              (unsigned long long)sim_last_write(world, live->memory));
    if (!is_guest_program)
        return;
    snprintf(vm->files->frozen_id, sizeof vm->files->frozen_id, "%s", live->record->id);
    vm->files->thaws_ms = sim_clock_ms(&world->clock) + FROZEN_MS;
}

static void thaw(struct sim_world *world, struct sim_vm *vm) {
    for (size_t i = 0; i < world->node_count; i++) {
        struct fake_vm *live = running_on(world, i, vm);

        if (!live || !cc_text_equal(vm->files->frozen_id, live->record->id))
            continue;
        advance(vm, live, sim_memory_after(world, live->memory));
        sim_trace(world, "ledger", "%s thaws, and confirms write %llu", vm->name, (unsigned long long)live->memory);
    }
    vm->files->frozen_id[0] = '\0';
}

void sim_files_tick(struct sim_world *world) {
    for (struct sim_vm *vm = world->vms; vm; vm = vm->next)
        if (*files_of(vm)->frozen_id && sim_clock_ms(&world->clock) >= vm->files->thaws_ms)
            thaw(world, vm);
}

uint64_t sim_files_last_confirmed(const struct sim_world *world, const struct sim_vm *vm) {
    return vm->files ? sim_last_write(world, vm->files->last_run) : 0;
}
