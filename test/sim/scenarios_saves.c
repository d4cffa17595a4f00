/* Stories of `vm hibernate`: slow and failing pushes, the queue for the push slot, and crashes while a guest is stopped
 * at its snapshot. The ledger checks the memory; the stories check that a guest runs whenever it can. */
#include <stdio.h>

#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "events.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"

#define PUSH_MS 20000
#define QUEUED_SETS 12
#define QUEUED_PUSH_MS 18000
#define SUSPEND_TIMEOUT_MS 180000

static const struct fake_fault fails = {.kind = FAKE_FAIL};

static bool is_plain(const struct sim_world *world) {
    return world->options->crash_call == 0;
}

static void expect_running(struct sim_world *world, const char *pod, const char *when) {
    if (is_plain(world) && !sim_ledger_is_live(world, sim_ledger_of_pod(world, pod)->name))
        sim_violation(world, "f", "the guest of pod %s does not run %s", pod, when);
}

CC_YIELDS static void resume_and_end(struct sim_world *world, uint64_t memory) {
    story_suspend(world, false);
    story_settle(world);
    story_expect_memory(world, "a-0", memory);
    story_delete_set(world);
}

/* Until the guest is stopped and its push is half done. */
CC_YIELDS static void await_half_push(struct sim_world *world) {
    story_await_call(world, world->hosts[0], "snapshot export", fake_host_calls(world->hosts[0], "snapshot export"));
    sim_sleep(world, PUSH_MS / 2);
}

CC_YIELDS static uint64_t create_with_slow_pushes(struct sim_world *world, const char *policy) {
    story_create(world, &(struct sim_set_spec){.policy = policy});
    fake_host_set_latency(world->hosts[0], "snapshot export", PUSH_MS);
    return story_memory(world, "a-0");
}

/* The registry refuses the blobs, and later cannot be reached at all. */
void story_push_refused(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.replicas = 0});
    uint64_t memory = story_memory(world, "a-0");

    world->nodes[0].is_unpushed = true;
    story_suspend(world, true);
    sim_sleep(world, 10000);
    expect_running(world, "a-0", "after its push has failed");
    world->registry_is_down = true;
    size_t stops = fake_host_calls(world->hosts[0], "vm hibernate");

    sim_sleep(world, 60000);
    if (is_plain(world) && fake_host_calls(world->hosts[0], "vm hibernate") != stops)
        sim_violation(world, "f", "the guest of pod a-0 is stopped while the registry is down");
    world->registry_is_down = world->nodes[0].is_unpushed = false;
    story_settle(world);
    resume_and_end(world, memory);
}

/* The daemon dies, its `vm hibernate` goes on, and the suspend is cancelled before that has stopped the guest. */
void story_save_outlives(struct sim_world *world) {
    struct fake_host *host = world->hosts[0];

    story_create(world, &(struct sim_set_spec){.replicas = 0});
    uint64_t memory = story_memory(world, "a-0");

    fake_host_fail_nth(host, "vm hibernate", 1, (struct fake_fault){.kind = FAKE_DETACH, .delay_ms = 100});
    story_suspend(world, true);
    story_await_call(world, host, "vm hibernate", 0);
    sim_sleep(world, 500);
    world->nodes[0].restart_ms = 3000;
    sim_daemon_kill(&world->nodes[0], "while its save goes on");
    story_suspend(world, false);
    sim_sleep(world, FAKE_DETACHED_MS / 2);
    if (is_plain(world) && cc_text_equal(sim_annotation(sim_pod(world, "a-0"), CC_KEY_LIFECYCLE_STATE), CC_STATE_READY))
        sim_violation(world, "c", "pod a-0 is ready while a save is about to stop its guest");
    sim_sleep(world, FAKE_DETACHED_MS);
    story_settle(world);
    story_expect_memory(world, "a-0", memory);
    story_delete_set(world);
}

/* The host reboots during the push: once the suspend stands, once it is cancelled meanwhile. */
void story_reboot_amid_push(struct sim_world *world) {
    uint64_t memory = create_with_slow_pushes(world, "never");

    for (int round = 0; round < 2; round++) {
        story_suspend(world, true);
        await_half_push(world);
        story_reboot_host(world);
        if (round == 0)
            story_settle(world);
        story_suspend(world, false);
        story_settle(world);
        story_expect_memory(world, "a-0", memory);
    }
    story_delete_set(world);
}

/* The suspend is cancelled during the push, and the VM cannot be restored in place. */
void story_restore_refused(struct sim_world *world) {
    uint64_t memory = create_with_slow_pushes(world, "never");

    fake_host_fail_always(world->hosts[0], "vm restore", fails);
    story_suspend(world, true);
    await_half_push(world);
    resume_and_end(world, memory);
}

/* The save before a delete: its first push is refused, and the host reboots during the second. */
void story_delete_saves(struct sim_world *world) {
    create_with_slow_pushes(world, "always");
    world->nodes[0].is_unpushed = true;
    sim_user_delete_set(world, "a");
    await_half_push(world);
    story_await_call(world, world->hosts[0], "vm restore", 0);
    if (is_plain(world) && fake_host_calls(world->hosts[0], "vm restore") == 0)
        sim_violation(world, "f", "the guest of pod a-0 is not restored after the push before its delete has failed");
    world->nodes[0].is_unpushed = false;
    sim_sleep(world, PUSH_MS / 2);
    story_reboot_host(world);
    story_settle(world);
}

static bool has_phase(const struct sim_world *world, const char *set, const char *phase) {
    return cc_text_equal(cc_json_text(cc_json_member(sim_set(world, set), "status"), "phase"), phase);
}

/* Twelve sets of one host wait for its push slot, for longer than a suspend may take. */
void story_push_queue(struct sim_world *world) {
    char names[QUEUED_SETS][4];
    size_t suspended = 0;

    world->extra_seats = QUEUED_SETS;
    for (size_t i = 0; i < QUEUED_SETS; i++) {
        snprintf(names[i], sizeof names[i], "%c", (char)('a' + i));
        sim_ledger_add_set(world, names[i]);
        sim_user_create_set(world, names[i], &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never"});
    }
    story_settle(world);
    fake_host_set_latency(world->hosts[0], "snapshot export", QUEUED_PUSH_MS);
    for (size_t i = 0; i < QUEUED_SETS; i++)
        sim_user_patch_set(world, names[i], "{'spec':{'suspend':true}}");
    for (int64_t ms = 0; is_plain(world) && !world->is_failed && suspended < QUEUED_SETS; ms += 1000) {
        size_t stopped = 0;

        sim_sleep(world, 1000);
        suspended = 0;
        for (const struct fake_vm *vm = world->hosts[0]->vms; vm; vm = vm->next)
            stopped += !vk_vm_is_running(vm->record);
        for (size_t i = 0; i < QUEUED_SETS; i++)
            suspended += has_phase(world, names[i], "Suspended");
        if (stopped > 1 || story_has_event(world, "SuspendTimedOut") || ms > 2 * SUSPEND_TIMEOUT_MS)
            sim_violation(world, "f", "%zu guests are stopped for one push slot, or a suspend in the queue timed out",
                          stopped);
    }
    story_settle(world);
    for (size_t i = 0; i < QUEUED_SETS; i++)
        sim_user_delete_set(world, names[i]);
    story_settle(world);
}

/* A push that moves nothing is no progress. */
void story_push_stuck(struct sim_world *world) {
    uint64_t memory = create_with_slow_pushes(world, "never");

    fake_host_set_latency(world->hosts[0], "snapshot export", SUSPEND_TIMEOUT_MS + 60000);
    story_suspend(world, true);
    sim_sleep(world, SUSPEND_TIMEOUT_MS + 10000);
    if (is_plain(world) && !story_has_event(world, "SuspendTimedOut"))
        sim_violation(world, "f", "a suspend that is stuck is not reported after 3 minutes");
    fake_host_set_latency(world->hosts[0], "snapshot export", 0);
    story_settle(world);
    resume_and_end(world, memory);
}

/* With a CLI that lacks `vm hibernate` a guest keeps running after its save, and what it does then is lost. So this
 * guest is idle, but for one moment at which a failed remove has spared it. */
void story_old_cli_remove(struct sim_world *world) {
    struct fake_host *host = world->hosts[0];

    story_use_old_cli(world);
    story_create(world, &(struct sim_set_spec){.replicas = 0});
    const struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");
    uint64_t memory = vm->value;

    fake_host_fail_always(host, "vm rm", fails);
    story_suspend(world, true);
    sim_sleep(world, 5000);
    if (is_plain(world) && sim_ledger_tag_value(world, vm->name) > 0)
        sim_violation(world, "c", "tag :hibernate of %s is there, and its guest still runs", vm->name);
    if (is_plain(world) && cc_text_is_empty(sim_annotation(sim_pod(world, "a-0"), CC_KEY_VM_ID)))
        sim_violation(world, "f", "pod a-0 does not say which VM is its own, and its guest still runs");
    /* The next remove fails too, and the host does not say what became of the VM. */
    fake_host_clear_faults(host);
    fake_host_fail_nth(host, "vm rm", 1, (struct fake_fault){.kind = FAKE_FAIL, .delay_ms = 1000});
    story_await_call(world, host, "vm rm", fake_host_calls(host, "vm rm"));
    fake_host_fail_always(host, "vm inspect", fails);
    sim_sleep(world, 5000);
    if (is_plain(world))
        sim_ledger_grow(world);
    fake_host_clear_faults(host);
    story_settle(world);
    resume_and_end(world, memory);
}

void story_leftover_unpushed(struct sim_world *world) {
    struct fake_host *host = world->hosts[0];

    story_create(world, &(struct sim_set_spec){.replicas = 0});
    uint64_t memory = story_memory(world, "a-0");

    story_suspend(world, true);
    story_settle(world);
    fake_host_fail_nth(host, "vm clone", 1, (struct fake_fault){.kind = FAKE_FAIL_AFTER});
    world->nodes[0].is_unpushed = true;
    story_suspend(world, false);
    story_await_call(world, host, "vm clone", 0);
    story_suspend(world, true);
    sim_sleep(world, 10000);
    if (is_plain(world) && !sim_ledger_has_published_vm(world, sim_ledger_of_pod(world, "a-0"), sim_pod(world, "a-0")))
        sim_violation(world, "a", "pod a-0 does not show that its guest has run since its snapshot");
    world->nodes[0].is_unpushed = false;
    story_settle(world);
    resume_and_end(world, memory);
}
