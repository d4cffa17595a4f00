#include "full_memory.h"

#include <sys/param.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "full_disk.h"
#include "meta/guest_size.h"
#include "meta/keys.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"

#define MIB (INT64_C(1) << 20)
#define HOST_BYTES (2048 * MIB)
#define SHORT_BYTES (768 * MIB) /* the reserve of such a host, and its margin */
#define SHARE_BYTES (768 * MIB)
#define GUEST_BYTES (512 * MIB) /* as in the fake snapshots; agents request half of it, and toolboxes more than all */
#define IDLE_BYTES (64 * MIB)
#define STEP_BYTES (64 * MIB)
#define ONE_RUN_IN 8
#define CHANGE_MAX_MS 8000
#define NOTICE_MS 20000
#define LONG_MS 400000

struct sim_memory {
    json_t *used;                  /* bytes by VM name, so they follow a guest that moves */
    json_t *evictable;             /* its keys: the UIDs of the pods whose eviction invariant (r) has ever allowed */
    json_t *paused;                /* its keys: the UIDs of the pods whose guests have ever been paused */
    bool has_budget;               /* a PodDisruptionBudget refuses every eviction */
    int64_t others[SIM_NODES_MAX]; /* what other programs take */
    unsigned evictions;
};

static int64_t used_by(const struct sim_world *world, const char *vm_name) {
    return cc_json_int(world->memory->used, vm_name, IDLE_BYTES);
}

static int64_t available_on(const struct sim_world *world, size_t node) {
    int64_t available = HOST_BYTES - world->memory->others[node];

    for (const struct fake_vm *vm = world->hosts[node]->vms; vm; vm = vm->next)
        available -= vk_vm_is_running(vm->record) ? used_by(world, vm->record->name) : 0;
    return available;
}

/* --- invariant (r) ------------------------------------------------------------------------------------------------ */

/* NULL unless the VM runs, and is that of a set's pod on this node. */
static const json_t *pod_of(struct sim_world *world, size_t node, const struct fake_vm *vm) {
    const struct sim_vm *known = vk_vm_is_running(vm->record) ? sim_ledger_vm(world, vm->record->name) : NULL;

    return known && cc_text_equal(story_node_of(world, known->pod), world->nodes[node].name)
               ? sim_pod(world, known->pod)
               : NULL;
}

static bool is_above_request(const struct sim_world *world, const json_t *pod, const struct fake_vm *vm) {
    const json_t *spec = cc_json_member(pod, "spec"),
                 *container = json_array_get(cc_json_member(spec, "containers"), 0);
    const char *request = cc_text_or(cc_json_text(cc_json_path(spec, "resources", "requests", NULL), "memory"),
                                     cc_json_text(cc_json_path(container, "resources", "requests", NULL), "memory"));

    return used_by(world, vm->record->name) > cc_resource_units(request);
}

static void note_evictable(struct sim_world *world, size_t node) {
    bool is_any_above = false;

    for (const struct fake_vm *vm = world->hosts[node]->vms; vm; vm = vm->next) {
        const json_t *pod = pod_of(world, node, vm);

        is_any_above |= pod && !sim_is_deleting(pod) && is_above_request(world, pod, vm) &&
                        cc_text_equal(sim_annotation(pod, CC_KEY_VM_ID), vm->record->id);
    }
    for (const struct fake_vm *vm = world->hosts[node]->vms; vm; vm = vm->next) {
        const json_t *pod = pod_of(world, node, vm);
        const char *uid = cc_json_text(cc_json_member(pod, "metadata"), "uid");

        if (pod && is_above_request(world, pod, vm))
            cc_json_set_text(world->memory->evictable, uid, "above");
        else if (pod && !is_any_above && !cc_json_member(world->memory->evictable, uid))
            cc_json_set_text(world->memory->evictable, uid, "within");
    }
}

static void note_paused(struct sim_world *world, size_t node) {
    for (const struct fake_vm *vm = world->hosts[node]->vms; vm; vm = vm->next) {
        const json_t *pod = vm->is_paused ? pod_of(world, node, vm) : NULL;

        if (pod)
            cc_json_set_bool(world->memory->paused, cc_json_text(cc_json_member(pod, "metadata"), "uid"), true);
    }
}

bool sim_memory_is_eviction(const struct sim_daemon *daemon, const struct cc_kube_exchange *exchange) {
    bool deletes_pod = daemon->kind == SIM_OPERATOR && cc_text_equal(exchange->method, "DELETE") &&
                       strstr(exchange->path, "/namespaces/" SIM_NAMESPACE "/pods/");
    const json_t *pod = deletes_pod ? sim_pod(daemon->world, strrchr(exchange->path, '/') + 1) : NULL;

    return daemon->world->memory &&
           (strstr(exchange->path, "/eviction") ||
            (pod && !sim_is_deleting(pod) &&
             cc_text_equal(sim_condition(pod, "DisruptionTarget", "reason"), "TerminationByKubelet")));
}

int sim_memory_serve_eviction(struct sim_world *world, const struct cc_kube_exchange *exchange) {
    json_t *body cc_cleanup(cc_json_decref_p) = json_loadb(exchange->body, exchange->body_bytes, 0, NULL);
    bool is_forced = cc_text_equal(exchange->method, "DELETE");
    const char *name =
        is_forced ? strrchr(exchange->path, '/') + 1 : cc_json_text(cc_json_member(body, "metadata"), "name");
    const json_t *options = is_forced ? body : cc_json_member(body, "deleteOptions");
    const char *uid = cc_json_text(cc_json_member(options, "preconditions"), "uid");
    const json_t *pod = sim_pod(world, name);

    if (!pod || !cc_text_equal(uid, cc_json_text(cc_json_member(pod, "metadata"), "uid")))
        return pod ? 409 : 404;
    const char *allowed = cc_json_text(world->memory->evictable, uid);

    if (sim_ledger_of_pod(world, name) && !allowed)
        sim_violation(world, "r", "pod %s is evicted before a guest above its request, or without a shortage", name);
    if (cc_text_equal(allowed, "within") &&
        cc_text_equal(sim_annotation(pod, CC_KEY_DISRUPTION_POLICY), CC_DISRUPTION_DISCARD))
        sim_violation(world, "r", "the guest of pod %s is discarded although it is within its request", name);
    if (is_forced && cc_text_equal(allowed, "within") && !cc_json_member(world->memory->paused, uid))
        sim_violation(world, "r", "the budget of pod %s is overridden although its guest runs within its request",
                      name);
    if (!is_forced && world->memory->has_budget)
        return 429;
    world->memory->evictions++;
    if (is_forced)
        return sim_finish_eviction(world, name) ? 200 : 500;
    return sim_is_deleting(pod) || sim_user_evict_pod(world, name) ? 201 : 500;
}

/* --- the port ----------------------------------------------------------------------------------------------------- */

static bool measure(void *ctx, int64_t *ret_total, int64_t *ret_available) {
    const struct sim_daemon *daemon = ctx;

    *ret_total = HOST_BYTES;
    *ret_available = MAX(0, available_on(daemon->world, daemon->index));
    note_paused(daemon->world, daemon->index);
    if (*ret_available < SHORT_BYTES)
        note_evictable(daemon->world, daemon->index);
    return true;
}

static bool describe(void *ctx, const struct vk_vm *record, struct vk_guest_memory *ret) {
    const struct sim_daemon *daemon = ctx;
    const struct fake_vm *vm = fake_vm_find(daemon->world->hosts[daemon->index], record->id);

    if (!vm || !vk_vm_is_running(vm->record))
        return false;
    *ret = (struct vk_guest_memory){.bytes = used_by(daemon->world, record->name)};
    return true;
}

/* The simulated kernel has no OOM killer. The stories check that none would be needed. */
static void set_kill_order(void *ctx CC_UNUSED, const struct vk_vm *vm CC_UNUSED, int order CC_UNUSED) {}

struct vk_host_memory sim_memory_port(struct sim_daemon *daemon) {
    static const struct vk_host_memory_ops ops = {measure, describe, set_kill_order};
    bool is_watched = daemon->world->memory && daemon->world->hosts[daemon->index]->free_bytes > 0;

    return (struct vk_host_memory){is_watched ? &ops : NULL, daemon};
}

int64_t sim_memory_share(void *ctx CC_UNUSED) {
    return SHARE_BYTES;
}

/* --- the workload ------------------------------------------------------------------------------------------------- */

static void watch_hosts(struct sim_world *world) {
    world->memory = CC_NEW(struct sim_memory);
    *world->memory = (struct sim_memory){.used = json_object(), .evictable = json_object(), .paused = json_object()};
    for (size_t i = 0; i < world->node_count; i++) {
        fake_host_set_vm_size(world->hosts[i], 1, GUEST_BYTES);
        sim_watch_host(world, i);
    }
    for (size_t i = 0; i < world->operator_count; i++)
        sim_daemon_kill(&world->operators[i], "to evict for memory");
}

void sim_full_memory_free(struct sim_world *world) {
    if (!world->memory)
        return;
    json_decref(world->memory->used);
    json_decref(world->memory->evictable);
    json_decref(world->memory->paused);
    free(cc_take(world->memory));
}

static void grow(struct sim_world *world, const struct fake_vm *vm, int64_t bytes) {
    if (vm && !vm->is_paused && vk_vm_is_running(vm->record))
        cc_json_set_int(world->memory->used, vm->record->name,
                        MIN(used_by(world, vm->record->name) + bytes, GUEST_BYTES));
}

static void relax(struct sim_world *world) {
    json_object_clear(world->memory->used);
    for (size_t i = 0; i < world->node_count; i++)
        world->memory->others[i] = 0;
}

void sim_full_memory_run(void *arg) {
    struct sim_world *world = arg;
    struct sim_random draw;

    sim_random_init(&draw, world->options->seed, "full memory");
    if (sim_random_below(&draw, ONE_RUN_IN) != 0)
        return;
    watch_hosts(world);
    world->memory->has_budget = sim_random_below(&draw, 2) == 0;
    while (cc_sleep_ms(sim_random_between(&draw, 0, CHANGE_MAX_MS), NULL) == 0 && world->faults_on) {
        size_t node = sim_random_below(&draw, world->node_count);

        if (sim_random_below(&draw, 4) == 0)
            world->memory->others[node] = sim_random_between(&draw, 0, 1280) * MIB;
        for (const struct fake_vm *vm = world->hosts[node]->vms; vm; vm = vm->next)
            grow(world, vm, sim_random_between(&draw, 0, 2) * STEP_BYTES);
        if (sim_random_below(&draw, 40) == 0)
            relax(world);
    }
    relax(world);
}

/* --- the stories -------------------------------------------------------------------------------------------------- */

static bool is_plain(const struct sim_world *world) {
    return !world->is_failed && world->options->crash_call == 0;
}

static struct fake_vm *vm_of(struct sim_world *world, const char *pod) {
    return fake_vm_find(story_host_of(world, pod), sim_ledger_of_pod(world, pod)->name);
}

/* The toolbox uses the most, but is within its request. The host then has 32 MiB above its reserve. */
CC_YIELDS static void fill_first_host(struct sim_world *world) {
    watch_hosts(world);
    sim_sleep(world, NOTICE_MS);
    for (size_t i = 1; i < world->node_count; i++)
        sim_user_cordon(world, world->nodes[i].name, true);
    story_create(world, &(struct sim_set_spec){.replicas = 1, .has_toolbox = true, .policy = "never"});
    for (size_t i = 1; i < world->node_count; i++)
        sim_user_cordon(world, world->nodes[i].name, false);
    if (world->is_failed)
        return;
    grow(world, vm_of(world, "a-tb"), GUEST_BYTES);
    grow(world, vm_of(world, "a-0"), 3 * STEP_BYTES);
    grow(world, vm_of(world, "a-1"), 3 * STEP_BYTES);
    world->memory->others[0] = 480 * MIB;
    sim_sleep(world, NOTICE_MS);
}

CC_YIELDS static void expect(struct sim_world *world, int64_t after_ms, unsigned evictions, const char *paused) {
    static const char *const pods[] = {"a-0", "a-1", "a-tb"};

    sim_sleep(world, after_ms);
    if (is_plain(world) && world->memory->evictions != evictions)
        sim_violation(world, "r", "%u evictions, where %u suffice", world->memory->evictions, evictions);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(pods) && is_plain(world); i++) {
        const struct fake_vm *vm = vm_of(world, pods[i]);

        if ((vm && vm->is_paused) != cc_text_equal(pods[i], paused))
            sim_violation(world, "r", "the guest of %s is %s", pods[i], vm && vm->is_paused ? "paused" : "not paused");
    }
}

CC_YIELDS static void finish(struct sim_world *world, const char *pod, uint64_t memory) {
    relax(world);
    story_settle(world);
    story_expect_memory(world, pod, memory);
    story_delete_set(world);
}

void story_memory_short(struct sim_world *world) {
    fill_first_host(world);
    if (world->is_failed)
        return;
    uint64_t memory = story_memory(world, "a-0");

    expect(world, 0, 0, "");
    grow(world, vm_of(world, "a-0"), 2 * STEP_BYTES);
    expect(world, 3 * NOTICE_MS, 1, "");
    if (is_plain(world) && (story_index_of(world, "a-0") == 0 || !vm_of(world, "a-0")))
        sim_violation(world, "r", "the guest of a-0 has not resumed on the host that has memory");
    finish(world, "a-0", memory);
}

void story_memory_short_alone(struct sim_world *world) {
    fill_first_host(world);
    if (world->is_failed)
        return;
    uint64_t memory = story_memory(world, "a-1");

    grow(world, vm_of(world, "a-1"), 2 * STEP_BYTES);
    expect(world, LONG_MS, 1, "");
    if (is_plain(world) && vm_of(world, "a-1"))
        sim_violation(world, "r", "the guest of a-1 has resumed on a host that has no memory for it");
    finish(world, "a-1", memory);
}

void story_memory_refused(struct sim_world *world) {
    fill_first_host(world);
    if (world->is_failed)
        return;
    uint64_t memory = story_memory(world, "a-0");

    sim_user_cordon(world, world->nodes[1].name, true);
    grow(world, vm_of(world, "a-0"), 2 * STEP_BYTES);
    expect(world, 8 * NOTICE_MS, 1, "");
    if (is_plain(world) && (story_index_of(world, "a-0") != 0 || vm_of(world, "a-0")))
        sim_violation(world, "r", "pod a-0 does not wait on the host that has no memory for it");
    sim_user_cordon(world, world->nodes[1].name, false);
    expect(world, 3 * NOTICE_MS, 1, "");
    if (is_plain(world) && (story_index_of(world, "a-0") == 0 || !vm_of(world, "a-0")))
        sim_violation(world, "r", "the guest of a-0 has not resumed on the host that has memory");
    finish(world, "a-0", memory);
}

void story_memory_unsaved(struct sim_world *world) {
    fill_first_host(world);
    if (world->is_failed)
        return;
    uint64_t memory = story_memory(world, "a-1");

    world->nodes[0].is_unpushed = true;
    grow(world, vm_of(world, "a-1"), 2 * STEP_BYTES);
    sim_sleep(world, NOTICE_MS);
    sim_daemon_kill(&world->nodes[0], "with a guest that is paused for memory");
    expect(world, 2 * NOTICE_MS, 1, "a-1");
    world->memory->others[0] = 0;
    expect(world, 2 * NOTICE_MS, 1, "");
    world->nodes[0].is_unpushed = false;
    finish(world, "a-1", memory);
}

CC_YIELDS static void story_budget_above(struct sim_world *world) {
    fill_first_host(world);
    if (world->is_failed)
        return;
    uint64_t memory = story_memory(world, "a-0");

    world->memory->has_budget = true;
    grow(world, vm_of(world, "a-0"), STEP_BYTES / 4);
    world->memory->others[0] += STEP_BYTES / 2;
    expect(world, 3 * NOTICE_MS, 1, "");
    if (is_plain(world) && (story_index_of(world, "a-0") == 0 || !vm_of(world, "a-0")))
        sim_violation(world, "r", "the guest of a-0 has not resumed on the host that has memory");
    finish(world, "a-0", memory);
}

/* Other programs take the memory. Below half of the reserve, a guest that grows is paused even within its request. */
CC_YIELDS static void story_budget_within(struct sim_world *world) {
    fill_first_host(world);
    if (world->is_failed)
        return;
    uint64_t memory = story_memory(world, "a-1");

    relax(world);
    world->memory->has_budget = true;
    world->memory->others[0] = 1650 * MIB;
    expect(world, 4 * NOTICE_MS, 0, "");
    grow(world, vm_of(world, "a-1"), 2 * STEP_BYTES);
    expect(world, LONG_MS, 1, "");
    finish(world, "a-1", memory);
}

SIM_SCENARIOS = {
    {"memory-budget", "a guest above its request leaves a short host despite its budget", 2, story_budget_above},
    {"memory-budget-within", "a budget keeps guests within their requests, unless they are paused", 2,
     story_budget_within},
};
