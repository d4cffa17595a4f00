#include "full_disk.h"

#include "base/text.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"

#define GIB (INT64_C(1) << 30)
#define DISK_BYTES (1000 * GIB)
#define LOW_BYTES (GIB / 2)
#define OVERLAY_BYTES (2 * GIB) /* that each clone copies */
#define ONE_RUN_IN 10
#define CHANGE_MAX_MS 60000
#define NOTICE_MS 20000

static bool measure(void *ctx, int64_t *ret_size, int64_t *ret_free) {
    *ret_size = DISK_BYTES;
    *ret_free = ((const struct fake_host *)ctx)->free_bytes;
    return true;
}

static bool describe(void *ctx, const struct vk_vm *record, struct vk_guest_disk *ret) {
    const struct fake_vm *vm = fake_vm_find(ctx, record->id);

    if (vm)
        *ret = (struct vk_guest_disk){
            .bytes = vm->disk_bytes, .is_paused = vm->is_paused, .resume_bytes = OVERLAY_BYTES, .base_bytes = 1};
    return vm != NULL;
}

static int set_paused(void *ctx, const char *vm_id, bool is_paused, struct cc_err *err) {
    const char *verb = is_paused ? "vm pause" : "vm unpause";
    struct fake_call call;
    int rc = fake_call_begin(ctx, &call, verb, verb, err);

    if (rc != 0)
        return rc;
    struct fake_vm *vm = fake_vm_find(ctx, vm_id);
    bool is_running = vm && vk_vm_is_running(vm->record);

    if (is_running)
        vm->is_paused = is_paused;
    if (is_running && !is_paused && vm->stop == VK_STOP_DISK_ERROR && !vm->fails_writes)
        vm->stop = VK_STOP_NONE;
    rc = fake_call_end(ctx, &call, err);
    return rc != 0 || is_running ? rc : cc_err_set(err, CC_IO, "%s: vm %s is not running", verb, vm_id);
}

/* This disk never gets so full that the ballast is needed. */
static void set_ballast(void *ctx CC_UNUSED, int64_t bytes CC_UNUSED) {}

static struct vk_clone_cost clone_cost(void *ctx CC_UNUSED, const struct vk_snapshot_record *snapshot CC_UNUSED,
                                       const char *directory CC_UNUSED) {
    return (struct vk_clone_cost){
        .sharing_bytes = OVERLAY_BYTES, .copying_bytes = OVERLAY_BYTES, .can_be_paused = true};
}

static struct vk_clone_cost download_cost(void *ctx CC_UNUSED, const char *hypervisor CC_UNUSED,
                                          const struct cc_snapshot_file *files CC_UNUSED, size_t count CC_UNUSED) {
    return (struct vk_clone_cost){
        .sharing_bytes = OVERLAY_BYTES, .copying_bytes = 2 * OVERLAY_BYTES, .can_be_paused = true};
}

static int compact(void *ctx, const char *vm_id CC_UNUSED, int64_t *ret_used_bytes, struct cc_err *err) {
    struct fake_call call;
    int rc = fake_call_begin(ctx, &call, "vm compact", "vm compact", err);

    if (rc == 0)
        rc = fake_call_end(ctx, &call, err);
    if (rc == 0)
        *ret_used_bytes = 0;
    return rc;
}

struct vk_disk_space sim_disk_space_port(struct sim_daemon *daemon) {
    static const struct vk_disk_space_ops ops = {measure,    describe,      set_paused, set_ballast,
                                                 clone_cost, download_cost, compact};
    struct fake_host *host = daemon->world->hosts[daemon->index];

    return (struct vk_disk_space){host->free_bytes > 0 ? &ops : NULL, host};
}

struct fake_host *sim_watch_host(struct sim_world *world, size_t node) {
    world->hosts[node]->free_bytes = DISK_BYTES;
    sim_daemon_kill(&world->nodes[node], "to watch its disk");
    return world->hosts[node];
}

bool sim_disk_is_full(const struct sim_world *world, const char *node_name) {
    for (size_t i = 0; i < world->node_count; i++)
        if (cc_text_equal(world->nodes[i].name, node_name))
            return world->hosts[i]->free_bytes == LOW_BYTES;
    return false;
}

static void fill(struct fake_host *host, struct fake_vm *vm) {
    host->free_bytes = LOW_BYTES;
    if (vm && !vm->is_paused && vk_vm_is_running(vm->record))
        vm->disk_bytes += GIB;
}

void sim_full_disk_run(void *arg) {
    struct sim_world *world = arg;
    struct sim_random draw;

    sim_random_init(&draw, world->options->seed, "full disk");
    if (sim_random_below(&draw, ONE_RUN_IN) != 0)
        return;
    struct fake_host *host = sim_watch_host(world, sim_random_below(&draw, world->node_count));

    while (cc_sleep_ms(sim_random_between(&draw, 0, CHANGE_MAX_MS), NULL) == 0 && world->faults_on) {
        bool fills = host->free_bytes == DISK_BYTES;

        host->free_bytes = DISK_BYTES;
        for (struct fake_vm *vm = host->vms; vm && fills; vm = vm->next)
            if (sim_random_below(&draw, 2) == 0)
                fill(host, vm);
    }
    host->free_bytes = DISK_BYTES;
}

static struct fake_vm *vm_of(struct sim_world *world, const char *pod) {
    return fake_vm_find(world->hosts[0], sim_ledger_of_pod(world, pod)->name);
}

CC_YIELDS static void expect_only_the_writer_paused(struct sim_world *world, int64_t after_ms) {
    sim_sleep(world, after_ms);
    if (world->is_failed || world->options->crash_call != 0)
        return;
    const struct fake_vm *writer = vm_of(world, "a-1"), *other = vm_of(world, "a-0");

    if (!writer || !writer->is_paused || !other || other->is_paused)
        sim_violation(world, "f", "the writer is not the only paused guest");
}

void story_full_disk(struct sim_world *world) {
    struct fake_host *host = sim_watch_host(world, 0);

    story_create(world, &(struct sim_set_spec){.replicas = 1, .policy = "never"});
    if (world->is_failed)
        return;
    uint64_t memory = story_memory(world, "a-1");

    fill(host, vm_of(world, "a-1"));
    expect_only_the_writer_paused(world, NOTICE_MS);
    sim_daemon_kill(&world->nodes[0], "with a paused guest");
    expect_only_the_writer_paused(world, NOTICE_MS);
    story_suspend(world, true);
    sim_sleep(world, NOTICE_MS);
    story_suspend(world, false);
    expect_only_the_writer_paused(world, NOTICE_MS);
    host->free_bytes = DISK_BYTES;
    story_settle(world);
    story_expect_memory(world, "a-1", memory);
    story_delete_set(world);
}

/* The host has that much free space for a while, and no call of that verb may begin. */
CC_YIELDS static void expect_not_begun(struct sim_world *world, int64_t free_bytes, const char *verb) {
    struct fake_host *host = world->hosts[0];
    size_t calls = fake_host_calls(host, verb);

    host->free_bytes = free_bytes;
    sim_sleep(world, NOTICE_MS);
    sim_daemon_kill(&world->nodes[0], "while it lacks space");
    sim_sleep(world, 3 * NOTICE_MS);
    if (!world->is_failed && fake_host_calls(host, verb) != calls)
        sim_violation(world, "f", "%s was begun without the space for it", verb);
}

CC_YIELDS static void settle_with(struct sim_world *world, int64_t free_bytes) {
    world->hosts[0]->free_bytes = free_bytes;
    story_settle(world);
}

CC_YIELDS static void expect_snapshot_given_back(struct sim_world *world) {
    world->hosts[0]->free_bytes = LOW_BYTES;
    sim_sleep(world, NOTICE_MS);
    if (!world->is_failed && world->options->crash_call == 0 && fake_host_snapshot_count(world->hosts[0]) > 0)
        sim_violation(world, "f", "a host that is short keeps the snapshot of a guest that has resumed");
}

void story_space_admits(struct sim_world *world) {
    struct fake_host *host = sim_watch_host(world, 0);
    const int64_t enough = OVERLAY_BYTES + GIB / 4;

    story_create(world, &(struct sim_set_spec){.policy = "never"});
    if (world->is_failed)
        return;
    uint64_t memory = story_memory(world, "a-0");

    story_suspend(world, true);
    expect_not_begun(world, OVERLAY_BYTES, "vm hibernate");
    settle_with(world, enough);
    story_suspend(world, false);
    expect_not_begun(world, GIB, "vm clone");
    settle_with(world, enough);
    story_expect_memory(world, "a-0", memory);
    expect_snapshot_given_back(world);
    story_expect_memory(world, "a-0", memory);

    sim_user_patch_set(world, "a", "{'spec':{'agent':{'replicas':1}}}");
    expect_not_begun(world, enough, "vm clone");
    settle_with(world, DISK_BYTES);

    story_suspend(world, true);
    story_settle(world);
    while (host->snapshots)
        fake_snapshot_drop(host, host->snapshots);
    story_suspend(world, false);
    expect_not_begun(world, enough, "snapshot import"); /* a shutdown could then not save the guest */
    settle_with(world, enough + GIB);
    story_expect_memory(world, "a-0", memory);
    host->free_bytes = DISK_BYTES;
    story_delete_set(world);
}

/* The pod keeps the policy `always` while it terminates. */
CC_YIELDS static void save_waived(struct sim_world *world) {
    struct fake_host *host = sim_watch_host(world, 0);

    story_create(world, &(struct sim_set_spec){.policy = "always"});
    if (world->is_failed)
        return;
    host->free_bytes = LOW_BYTES;
    sim_user_delete_set(world, "a");
    expect_not_begun(world, LOW_BYTES, "vm rm");
    sim_user_patch_set(world, "a", "{'spec':{'snapshotPolicy':'never'}}");
    sim_sleep(world, 15 * NOTICE_MS);
    if (!world->is_failed && world->options->crash_call == 0 && host->vms)
        sim_violation(world, "f", "a guest whose save does not fit stays although its set keeps nothing");
    settle_with(world, DISK_BYTES);
}

/* The set is removed without its finalizer, and another takes its name while its pod still terminates. */
CC_YIELDS static void save_not_waived(struct sim_world *world) {
    struct fake_host *host = sim_watch_host(world, 0);

    story_create(world, &(struct sim_set_spec){.policy = "always"});
    if (world->is_failed)
        return;
    host->free_bytes = LOW_BYTES;
    sim_user_delete_set(world, "a");
    expect_not_begun(world, LOW_BYTES, "vm rm");
    fake_kube_drop(world->api, "cocoonsets", SIM_NAMESPACE, "a");
    sim_user_create_set(world, "a", &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never"});
    sim_sleep(world, 15 * NOTICE_MS);
    settle_with(world, DISK_BYTES);
    story_delete_set(world);
}

SIM_SCENARIOS = {
    {"full-disk-save-of-namesake", "the policy of a later set of that name does not waive that save", 1,
     save_not_waived},
    {"full-disk-save-waived", "a deleted guest whose save does not fit stays until its policy is never", 1,
     save_waived},
};
