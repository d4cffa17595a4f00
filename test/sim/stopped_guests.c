#include "stopped_guests.h"

#include "base/json.h"
#include "base/text.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"

#define FREE_BYTES (INT64_C(500) << 30)
#define NOTICE_MS 60000

static bool applies(void *ctx, const struct vk_vm *record) {
    return fake_vm_find(ctx, record->id) != NULL;
}

static bool has_excess(void *ctx, const struct vk_vm *record) {
    return fake_vm_find(ctx, record->id)->has_excess;
}

static bool is_limited(void *ctx CC_UNUSED, const struct vk_vm *record CC_UNUSED) {
    return false;
}

static int check(void *ctx, const char *vm_id, struct vk_guard_result *ret, struct cc_err *err) {
    struct fake_call call;
    int rc = fake_call_begin(ctx, &call, "vm check", "vm check", err);

    if (rc != 0)
        return rc;
    struct fake_vm *vm = fake_vm_find(ctx, vm_id);

    if (vm && (vm->has_excess || vm->stop == VK_STOP_FROZEN))
        vm->stop = vm->has_excess ? VK_STOP_FROZEN : VK_STOP_NONE;
    *ret = (struct vk_guard_result){.stop = vm ? vm->stop : VK_STOP_NONE};
    return fake_call_end(ctx, &call, err);
}

struct vk_guard sim_guard_port(struct sim_daemon *daemon) {
    static const struct vk_guard_ops ops = {applies, has_excess, is_limited, check};
    struct fake_host *host = daemon->world->hosts[daemon->index];

    return (struct vk_guard){host->free_bytes > 0 ? &ops : NULL, host};
}

static struct fake_vm *vm_of(struct sim_world *world, const char *pod) {
    return fake_vm_find(world->hosts[0], sim_ledger_of_pod(world, pod)->name);
}

static void set_faults(struct sim_world *world, bool are_on) {
    struct fake_vm *writer = vm_of(world, "a-0"), *hog = vm_of(world, "a-1");

    if (!writer || !hog) {
        sim_violation(world, "f", "a guest that its host has stopped is gone");
        return;
    }
    writer->fails_writes = hog->has_excess = are_on;
    if (are_on)
        writer->stop = VK_STOP_DISK_ERROR;
}

static void expect_reason(struct sim_world *world, const char *pod, const char *reason) {
    json_t *conditions =
        cc_json_path(fake_kube_get(world->api, "pods", SIM_NAMESPACE, pod), "status", "conditions", NULL);
    json_t *condition;
    size_t index;

    json_array_foreach (conditions, index, condition)
        if (cc_text_equal(cc_json_text(condition, "type"), "Ready") &&
            cc_text_equal(cc_json_text(condition, "reason"), reason))
            return;
    sim_violation(world, "f", "pod %s does not show %s", pod, reason);
}

CC_YIELDS static void expect_both_reported(struct sim_world *world) {
    sim_sleep(world, NOTICE_MS);
    if (world->is_failed || world->options->crash_call != 0)
        return;
    expect_reason(world, "a-0", "DiskError");
    expect_reason(world, "a-1", "VMFrozen");
}

void story_host_stops_guests(struct sim_world *world) {
    world->hosts[0]->free_bytes = FREE_BYTES;
    sim_daemon_kill(&world->nodes[0], "to watch its guests");
    story_create(world, &(struct sim_set_spec){.replicas = 1, .policy = "never"});
    if (world->is_failed)
        return;
    uint64_t writer = story_memory(world, "a-0"), hog = story_memory(world, "a-1");

    set_faults(world, true);
    expect_both_reported(world);
    sim_daemon_kill(&world->nodes[0], "with stopped guests");
    expect_both_reported(world);
    set_faults(world, false);
    story_settle(world);
    story_expect_memory(world, "a-0", writer);
    story_expect_memory(world, "a-1", hog);
    story_delete_set(world);
}
