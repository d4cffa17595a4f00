#include "runtimes.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/runtime.h"
#include "meta/vm_name.h"
#include "mounts.h"
#include "oci/reference.h"
#include "platforms.h"
#include "runtime/image_name.h"
#include "reboots.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"

#define ONE_RUN_IN 10
#define CHANGE_MEAN_MS 40000
#define TOO_MANY_DISKS 25
#define ATTEMPT_MS 20000

/* --- hosts -------------------------------------------------------------------------------------------------------- */

static void set_runtime(struct sim_world *world, size_t node, const char *hypervisor) {
    if (cc_text_equal(cc_text_or(world->hosts[node]->hypervisor, ""), hypervisor))
        return;
    sim_daemon_kill(&world->nodes[node], *hypervisor ? "to use cocoon-qemu" : "to use the cocoon CLI");
    fake_host_set_hypervisor(world->hosts[node], hypervisor);
}

/* No real guest sheds its layers. These do, so that each must still have its memory when the run comes to rest. */
static void shed_layers(struct sim_world *world, size_t node) {
    sim_daemon_kill(&world->nodes[node], "and its guests shed their layers");
    fake_host_set_disks(world->hosts[node], 0);
}

void sim_runtimes_run(void *arg) {
    struct sim_world *world = arg;
    struct sim_random draw;

    sim_random_init(&draw, world->options->seed, "runtimes");
    uint64_t kind = world->options->has_reboots ? ONE_RUN_IN - 1 : sim_random_below(&draw, ONE_RUN_IN);
    size_t node = sim_random_below(&draw, world->node_count);
    bool has_layers = kind == 0, changes_runtime = kind == 1;

    if (kind == 2 || kind == 3)
        sim_platforms_vary(world, &draw);
    if (kind >= 7)
        sim_reboots_run(world, &draw);
    if (!has_layers && !changes_runtime)
        return;
    fake_host_set_disks(world->hosts[node], has_layers ? TOO_MANY_DISKS : 0);
    while (cc_sleep_ms(sim_random_between(&draw, 0, 2 * CHANGE_MEAN_MS), NULL) == 0 && world->faults_on)
        set_runtime(world, node, changes_runtime && sim_random_below(&draw, 2) == 0 ? "qemu-tcg" : "");
    set_runtime(world, node, "");
    if (has_layers)
        shed_layers(world, node);
}

/* --- invariants --------------------------------------------------------------------------------------------------- */

bool sim_runtimes_cannot_save(const struct fake_vm *vm) {
    return vm->record->disk_count == TOO_MANY_DISKS && cc_text_equal(vm->record->hypervisor, "cloud-hypervisor");
}

void sim_runtimes_check_manifest(struct sim_daemon *daemon, const char *vm_name, const char *tag, const char *text) {
    struct sim_world *world = daemon->world;

    if (daemon->kind != SIM_NODE || daemon->is_dead || !strstr(text, "cocoonstack.snapshot") ||
        (!cc_text_equal(tag, CC_TAG_HIBERNATE) && !sim_is_snapshot_tag(tag)))
        return;
    const struct fake_vm *vm = fake_vm_find(world->hosts[daemon->index], vm_name);

    sim_mounts_check_manifest(daemon, vm_name, tag, text);
    if (vm && sim_runtimes_cannot_save(vm))
        sim_violation(world, "a", "%s writes %s:%s, which cannot resume", daemon->name, vm_name, tag);
    if (vm && vk_image_is_plain(vm->record->image) && !strstr(text, CC_ANNOTATION_PREPARED_IMAGE))
        sim_violation(world, "i", "%s does not mark %s:%s as of a plain image", daemon->name, vm_name, tag);
}

/* A fork's baseline is of a VM that runs on this host. */
void sim_runtimes_check_clone(struct sim_daemon *daemon, const char *snapshot) {
    const struct fake_host *host = daemon->world->hosts[daemon->index];

    sim_platforms_check_clone(daemon, snapshot);
    if (!daemon->is_dead && !cc_text_is_empty(host->hypervisor) && !cc_text_is_empty(snapshot) &&
        !cc_text_starts_with(snapshot, CC_FORK_PREFIX))
        sim_violation(daemon->world, "i", "%s gives %s to %s", daemon->name, snapshot, host->hypervisor);
}

void sim_runtimes_check_new_pod(struct sim_daemon *daemon, const json_t *pod) {
    const char *vm_name = sim_annotation(pod, CC_KEY_VM_NAME);
    char *manifest cc_cleanup(cc_free_p) = story_tagged_manifest(daemon->world, vm_name);

    sim_platforms_check_new_pod(daemon, pod, manifest);
}

/* --- scenarios ---------------------------------------------------------------------------------------------------- */

CC_YIELDS static void expect_running(struct sim_world *world) {
    sim_sleep(world, ATTEMPT_MS);
    const char *state = fake_host_vm_state(world->hosts[0], sim_ledger_of_pod(world, "a-0")->name);

    if (world->options->crash_call == 0 && !cc_text_equal(state, "running"))
        sim_violation(world, "f", "the guest of 24 layers does not run");
}

void story_many_layers(struct sim_world *world) {
    fake_host_set_disks(world->hosts[0], TOO_MANY_DISKS);
    story_create(world, &(struct sim_set_spec){.policy = "always"});
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    expect_running(world);
    sim_user_delete_snapshot(world, "s");
    story_suspend(world, true);
    expect_running(world);
    sim_host_shut_down(world, 0);
    sim_sleep(world, 10 * ATTEMPT_MS);
    expect_running(world);
    story_suspend(world, false);
    story_settle(world);
    sim_user_evict_pod(world, "a-0");
    expect_running(world);
    story_delete_set(world);
}

void story_other_runtime(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.replicas = 1, .policy = "never"});
    uint64_t memory = story_memory(world, "a-0");

    story_suspend(world, true);
    story_settle(world);
    set_runtime(world, 0, "qemu-tcg");
    story_suspend(world, false);
    sim_sleep(world, 2 * ATTEMPT_MS);
    set_runtime(world, 0, "");
    story_settle(world);
    story_expect_memory(world, "a-0", memory);
    story_delete_set(world);
}
