/* `snapshot save`, `vm hibernate` and `vm restore` of the simulated host. */
#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/text.h"
#include "support/node/fake_host_internal.h"

#define AWAIT_POLL_MS 200

void fake_host_set_can_hibernate(struct fake_host *host, bool can) {
    host->can_hibernate = can;
}

int fake_await_save(void *ctx, const char *vm_id, struct cc_err *err) {
    int rc = 0;

    for (const struct fake_vm *vm; rc == 0 && (vm = fake_vm_find(ctx, vm_id)) && vm->is_saving;)
        rc = cc_sleep_ms(AWAIT_POLL_MS, err);
    return rc;
}

/* The adapter's procedure: a taken name is removed first. */
static int capture(struct fake_host *host, const char *snapshot, const char *vm_id, const char *description, bool stops,
                   struct cc_err *err) {
    struct fake_vm *vm = fake_vm_find(host, vm_id);

    if (!vm || !vk_vm_is_running(vm->record))
        return cc_err_set(err, CC_IO, "exit status 1 (output: Error: vm %s: not running)", vm_id);
    struct fake_snapshot *made = fake_snapshot_find(host, snapshot);
    const struct fake_image *image = fake_image_find(host, vm->record->image);

    if (made)
        fake_snapshot_drop(host, made);
    made = fake_snapshot_create(host, &(struct fake_snapshot_spec){.name = snapshot,
                                                                   .hypervisor = vm->record->hypervisor,
                                                                   .image = vm->record->image,
                                                                   .image_digest = image ? image->digest : "",
                                                                   .nics = vm->record->nic_count,
                                                                   .memory = vm->memory,
                                                                   .created_unix_s = cc_now_wall().ns / CC_NS_PER_S});
    snprintf(made->description, sizeof made->description, "%s", description);
    made->disk = vm->disk;
    snprintf(made->mounts, sizeof made->mounts, "%s", vm->record->mounts);
    snprintf(made->vm_id, sizeof made->vm_id, "%s", vm->record->id);
    snprintf(made->mac, sizeof made->mac, "%s", vm->record->mac);
    if (stops) {
        made->is_disk_frozen = cc_mono_is_before(cc_now_mono(), vm->frozen_until);
        vm->saved_memory = vm->memory;
        vm->memory = 0; /* `vm start` cold-boots it */
        fake_vm_set_state(host, vm, "stopped", true);
    }
    return 0;
}

struct detached {
    struct fake_host *host;
    char snapshot[FAKE_TEXT_BYTES], vm_id[FAKE_TEXT_BYTES], description[FAKE_TEXT_BYTES];
    int64_t ms;
};

static void run_detached(void *argument) {
    struct detached *save = argument;

    if (cc_sleep_ms(save->ms, NULL) == 0)
        cc_ignore(capture(save->host, save->snapshot, save->vm_id, save->description, true, NULL), "nobody listens");
    struct fake_vm *vm = fake_vm_find(save->host, save->vm_id);

    if (vm)
        vm->is_saving = false;
    free(save);
}

static void detach(struct fake_host *host, const char *snapshot, const char *vm_id, const char *description) {
    struct fake_vm *vm = fake_vm_find(host, vm_id);

    if (!vm)
        return;
    struct detached *save = CC_NEW(struct detached);

    *save = (struct detached){.host = host, .ms = FAKE_DETACHED_MS};
    snprintf(save->snapshot, sizeof save->snapshot, "%s", snapshot);
    snprintf(save->vm_id, sizeof save->vm_id, "%s", vm_id);
    snprintf(save->description, sizeof save->description, "%s", description);
    vm->is_saving = true;
    if (!cc_fiber_spawn(cc_loop_current(), "detached hibernate", run_detached, save))
        abort();
}

static int save(struct fake_host *host, bool stops, const char *snapshot, const char *vm_id, const char *description,
                struct cc_err *err) {
    const char *verb = stops ? "vm hibernate" : "snapshot save";
    struct fake_call call;
    char line[2 * FAKE_TEXT_BYTES];

    snprintf(line, sizeof line, "%s %s vm=%s", verb, snapshot, fake_vm_shown(host, vm_id));
    int rc = fake_await_save(host, vm_id, err);

    if (rc == 0)
        rc = fake_call_begin(host, &call, verb, line, err);
    if (rc != 0 || call.fault.kind == FAKE_SKIP)
        return rc;
    if (call.fault.kind == FAKE_DETACH) {
        detach(host, snapshot, vm_id, description);
        return fake_fault_error(&call, err);
    }
    rc = capture(host, snapshot, vm_id, description, stops, err);
    return rc != 0 ? rc : fake_call_end(host, &call, err);
}

int fake_snapshot_save(void *ctx, const char *snapshot, const char *vm_id, const char *description,
                       struct cc_err *err) {
    return save(ctx, false, snapshot, vm_id, description, err);
}

int fake_vm_hibernate(void *ctx, const char *snapshot, const char *vm_id, const char *description, struct cc_err *err) {
    const struct fake_host *host = ctx;

    if (!host->can_hibernate)
        return cc_err_set(err, CC_UNSUPPORTED, "the cocoon CLI has no vm hibernate");
    return save(ctx, true, snapshot, vm_id, description, err);
}

/* As the real one: only from the VM's own snapshot with the NICs that it had, and a running guest is set back. */
int fake_vm_restore(void *ctx, const char *vm_id, const char *snapshot, struct cc_err *err) {
    struct fake_host *host = ctx;
    struct fake_call call;
    char line[2 * FAKE_TEXT_BYTES];

    snprintf(line, sizeof line, "vm restore %s snapshot=%s", fake_vm_shown(host, vm_id), snapshot);
    int rc = fake_await_save(host, vm_id, err);

    if (rc == 0)
        rc = fake_call_begin(host, &call, "vm restore", line, err);
    if (rc != 0 || call.fault.kind == FAKE_SKIP)
        return rc;
    struct fake_vm *vm = fake_vm_find(host, vm_id);
    const struct fake_snapshot *source = fake_snapshot_find(host, snapshot);

    if (!vm || !source)
        return cc_err_set(err, CC_IO, "exit status 1 (output: Error: %s not found)", vm ? "snapshot" : "vm");
    if (!cc_text_equal(source->vm_id, vm->record->id))
        return cc_err_set(err, CC_IO, "exit status 1 (output: Error: snapshot %s does not belong to VM)", snapshot);
    if (source->nics != vm->record->nic_count || !cc_text_equal(source->mac, vm->record->mac))
        return cc_err_set(err, CC_IO, "exit status 1 (output: Error: nic mismatch)");
    vm->memory = source->memory;
    fake_vm_set_state(host, vm, "running", true);
    return fake_call_end(host, &call, err);
}
