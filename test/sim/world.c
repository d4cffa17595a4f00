/* One run: the world is built, lives, comes to rest, and ends without a trace. */
#include <dirent.h>
#ifdef CC_ASAN
#include <sanitizer/lsan_interface.h>
#endif
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "autoscaler.h"
#include "backups.h"
#include "base/alloc.h"
#include "copies.h"
#include "domains.h"
#include "local_copies.h"
#include "pools.h"
#include "quotas.h"
#include "mounts.h"
#include "plain_images.h"
#include "expiries.h"
#include "full_disk.h"
#include "full_memory.h"
#include "runtimes.h"
#include "sim.h"
#include "support/node/fake_host_internal.h"
#include "tag_clones.h"
#include "tenants.h"

#ifdef CC_ASAN
#define CHECKS_ALLOCATIONS true
#else
#define CHECKS_ALLOCATIONS false
#endif
#define RANDOM_NODES 3
#define SLOW_WRITE_MS 8000
#define FAULTY_MS 360000 /* users and faults; then the world has to come to rest */
#define NOISE_BYTES 5000
#define RUN_MIN_MS 600000
#define REST_LIMIT_MS 1500000
#define STEPS_MAX UINT64_C(20000000)
#define VIRTUAL_LIMIT_MS 7200000

static int open_descriptors(void) {
    DIR *directory = opendir("/proc/self/fd");
    int count = 0;

    while (directory && readdir(directory))
        count++;
    if (directory)
        closedir(directory);
    return count;
}

/* --- building --------------------------------------------------------------------------------------------------------
 */

static void draw_manners(struct sim_world *world) {
    struct sim_random *draw = &world->cluster_random;
    struct cc_memory_registry_manner *manner = cc_memory_registry_manner(world->store);
    static const int64_t lags[] = {0, 5, 50, 500, 3000};
    static const int64_t latencies[] = {0, 2, 20, 100};

    world->has_registry = (sim_random_below(draw, 8) != 0 || world->options->is_dense) && !world->options->is_local;
    world->operator_count = sim_random_below(draw, 4) == 0 ? 2 : 1;
    world->has_clones = world->has_registry && sim_random_below(&world->clones_random, 2) == 0;
    world->stresses_packs = world->has_registry && sim_random_below(&world->packs_random, 2) == 0;
    world->encrypts = world->stresses_packs && world->options->seed % 4 == 0;
    world->defers_checks = world->stresses_packs && world->options->seed % 3 != 0;
    world->collects_garbage =
        world->stresses_packs || (world->has_registry && sim_random_below(&world->packs_random, 3) == 0);
    world->has_named =
        world->has_registry && sim_random_below(&world->named_random, 3) < (world->options->is_dense ? 2 : 1);
    world->has_named = world->has_named || (world->has_registry && world->options->has_reboots);
    world->has_idle = sim_random_below(&world->idle_random, 3) == 0;
    manner->refuse_tag_delete = sim_random_below(draw, 2) == 0;
    manner->hide_digest = sim_random_below(draw, 4) == 0;
    world->lag_max_ms = lags[sim_random_below(draw, CC_ARRAY_LENGTH(lags))];
    world->latency_max_ms = latencies[sim_random_below(draw, CC_ARRAY_LENGTH(latencies))];
    world->has_force = sim_random_below(draw, 4) == 0 || world->options->is_local;
    world->has_cloud = world->options->seed % 2 == 0;
    world->slow_write_max_ms = sim_random_below(&world->latency_random, 4) == 0 ? SLOW_WRITE_MS : 0;
    if (!world->options->is_dense)
        return;
    /* Most races need a cache that lags, or a request that takes time. */
    world->lag_max_ms = lags[CC_ARRAY_LENGTH(lags) - 1 - sim_random_below(draw, 2)];
    world->latency_max_ms = latencies[CC_ARRAY_LENGTH(latencies) - 1 - sim_random_below(draw, 2)];
    world->has_force = sim_random_below(draw, 2) == 0 || world->options->is_local;
}

/* Between two steps of the loop, so also inside of a call. */
static void on_step(void *ctx) {
    struct sim_world *world = ctx;

    if (world->kill_at_step == 0 || (int64_t)world->clock.steps < world->kill_at_step)
        return;
    world->kill_at_step = 0;
    size_t index = sim_random_below(&world->faults_random, world->node_count + world->operator_count);
    struct sim_daemon *daemon =
        index < world->node_count ? &world->nodes[index] : &world->operators[index - world->node_count];
    bool is_vain = daemon->is_dead || !daemon->is_running;
    world->result->tally.faults[SIM_KILL_AT_YIELD][!is_vain]++;
    if (is_vain)
        return;
    sim_daemon_kill(daemon, "between two yields");
}

static bool has_plain_images(const char *scenario) {
    return strstr(scenario, "prepared-image") || strstr(scenario, "overlap-") || strstr(scenario, "disk-boot") ||
           strncmp(scenario, "edit-reboot", strlen("edit-reboot")) == 0 || strstr(scenario, "plain-") ||
           strstr(scenario, "mounts-");
}

static void build(struct sim_world *world) {
    uint64_t seed = world->options->seed;
    const struct sim_scenario *scenario = world->options->scenario;

    sim_random_init(&world->faults_random, seed, "faults");
    sim_random_init(&world->users_random, seed, "users");
    sim_random_init(&world->cluster_random, seed, "cluster");
    sim_random_init(&world->latency_random, seed, "latency");
    sim_random_init(&world->macos_random, seed, "macos");
    sim_random_init(&world->clones_random, seed, "clones");
    sim_random_init(&world->singles_random, seed, "singles");
    sim_random_init(&world->packs_random, seed, "packs");
    sim_random_init(&world->named_random, seed, "named");
    sim_random_init(&world->idle_random, seed, "idle");
    world->stresses_packs = scenario && strncmp(scenario->name, "v3-", strlen("v3-")) == 0;
    if (scenario && has_plain_images(scenario->name))
        world->image_source = cc_memory_registry_new();
    world->encrypts = scenario && strncmp(scenario->name, "v3-encrypted", strlen("v3-encrypted")) == 0;
    world->defers_checks = scenario && world->stresses_packs && strstr(scenario->name, "-deferred-");
    world->undo_s = sim_expiries_retention_s(world->options);
    world->registry_access =
        scenario && strstr(scenario->name, "open-registry") ? SIM_ACCESS_CLOSED : SIM_ACCESS_DECLARED;
    world->clock.in_order = scenario != NULL;
    world->clock.on_step = on_step;
    world->clock.ctx = world;
    world->clock.stop_at_step = STEPS_MAX;
    world->clock.stop_at_ns = VIRTUAL_LIMIT_MS * CC_NS_PER_MS;
    /* Spools are small, and a RAM disk is there almost everywhere. */
    snprintf(world->directory, sizeof world->directory, "%s/cocoon-sim-XXXXXX",
             access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
    if (!mkdtemp(world->directory)) {
        perror(world->directory);
        exit(2);
    }
    world->api = fake_kube_new(world->loop);
    fake_kube_admit(world->api);
    fake_kube_add_resource(world->api, "apps/v1", "ControllerRevision", "controllerrevisions", true);
    fake_kube_add_resource(world->api, "networking.k8s.io/v1", "NetworkPolicy", "networkpolicies", true);
    if (sim_is_autoscaled(world))
        sim_autoscaler_install(world);
    fake_kube_keep_no_history(world->api, "leases");
    fake_kube_keep_no_history(world->api, "events");
    world->store = cc_memory_registry_new();
    world->node_count = scenario ? scenario->nodes : RANDOM_NODES;
    world->operator_count = 1;
    world->has_registry = true;
    if (!scenario)
        draw_manners(world);
    for (size_t i = 0; i < world->node_count; i++) {
        world->hosts[i] = fake_host_new((unsigned)i + 1);
        /* With noise most of a pack is outdated by each hibernate, so that pushes repack. */
        if (!scenario && world->stresses_packs && sim_random_below(&world->packs_random, 2) == 0)
            fake_host_set_memory_noise(world->hosts[i], NOISE_BYTES);
        world->hosts[i]->has_drafts =
            scenario ? strstr(scenario->name, "-draft") != NULL : seed % 5 != 0 && world->stresses_packs;
        fake_host_set_neighbour(world->hosts[i], SIM_STATIC_IP);
        world->macos[i] = fake_macos_new();
        fake_macos_attach(world->macos[i], world->hosts[i], (unsigned)i + 1);
        fake_macos_add_image(world->macos[i], "m:1");
        sim_daemon_init(world, &world->nodes[i], SIM_NODE, i);
    }
    sim_guests_build(world);
    sim_pools_build(world);
    sim_domains_build(world);
    sim_copies_build(world);
    sim_plain_images_build(world);
    sim_tenants_build(world);
    for (size_t i = 0; i < world->operator_count; i++)
        sim_daemon_init(world, &world->operators[i], SIM_OPERATOR, i);
}

static void remove_directories(const struct sim_world *world) {
    for (size_t i = 0; i < world->node_count; i++)
        rmdir(world->nodes[i].spool);
    rmdir(world->directory);
}

static void tear_down(struct sim_world *world) {
    for (size_t i = 0; i < world->node_count; i++) {
        fake_host_free(world->hosts[i]);
        fake_macos_free(world->macos[i]);
        json_decref(world->nodes[i].forced);
        json_decref(world->nodes[i].twins);
        json_decref(world->nodes[i].base_journal);
        json_decref(world->nodes[i].tag_journal);
        json_decref(world->nodes[i].image_journal);
        json_decref(world->nodes[i].check_journal);
        json_decref(world->nodes[i].owner_journal);
        json_decref(world->nodes[i].capture_journal);
    }
    fake_kube_free(world->api);
    cc_memory_registry_free(world->image_source);
    cc_memory_registry_free(world->store);
    sim_pools_free(world);
    sim_domains_free(world);
    sim_plain_images_free(world);
    sim_mounts_free(world);
    sim_full_memory_free(world);
    sim_ledger_free(world);
    free(world->writers);
    free(world->tenants);
    json_decref(world->named);
    json_decref(world->forks);
    json_decref(world->expiries);
    json_decref(world->damaged_copies);
    json_decref(world->cached_names);
}

/* --- the story ------------------------------------------------------------------------------------------------------
 */

CC_YIELDS static void random_story(struct sim_world *world) {
    struct cc_fiber *users = cc_fiber_start(world->loop, "users", sim_users_run, world);
    struct cc_fiber *macos = cc_fiber_start(world->loop, "macOS users", sim_macos_run, world);
    struct cc_fiber *singles = cc_fiber_start(world->loop, "users of single pods", sim_singles_run, world);
    struct cc_fiber *named = cc_fiber_start(world->loop, "users of snapshots", sim_named_run, world);
    struct cc_fiber *idle = cc_fiber_start(world->loop, "users of idle sets", sim_idle_run, world);
    struct cc_fiber *backups = cc_fiber_start(world->loop, "backups", sim_backups_run, world);
    struct cc_fiber *clones = cc_fiber_start(world->loop, "clones of tags", sim_tag_clones_run, world);
    struct cc_fiber *quotas = cc_fiber_start(world->loop, "quotas", sim_quotas_run, world);
    struct cc_fiber *disk = cc_fiber_start(world->loop, "full disk", sim_full_disk_run, world);
    struct cc_fiber *memory = cc_fiber_start(world->loop, "full memory", sim_full_memory_run, world);
    struct cc_fiber *runtimes = cc_fiber_start(world->loop, "runtimes", sim_runtimes_run, world);
    struct cc_fiber *pools =
        world->pools ? cc_fiber_start(world->loop, "users of pools", sim_pool_users_run, world) : NULL;
    struct cc_fiber *images =
        world->image_source ? cc_fiber_start(world->loop, "authors of images", sim_plain_images_run, world) : NULL;
    struct cc_fiber *domains =
        world->domains ? cc_fiber_start(world->loop, "users of domain lists", sim_domain_users_run, world) : NULL;
    struct cc_fiber *tenants = world->tenants ? cc_fiber_start(world->loop, "tenants", sim_tenants_run, world) : NULL;
    struct cc_fiber *disasters;

    sim_faults_draw(world);
    disasters = cc_fiber_start(world->loop, "disasters", sim_disasters_run, world);
    sim_sleep(world, FAULTY_MS);
    sim_faults_end(world);
    cc_fiber_join_p(&users);
    cc_fiber_join_p(&macos);
    cc_fiber_join_p(&singles);
    cc_fiber_join_p(&disasters);
    cc_fiber_join_p(&named);
    cc_fiber_join_p(&idle);
    cc_fiber_join_p(&backups);
    cc_fiber_join_p(&clones);
    cc_fiber_join_p(&quotas);
    cc_fiber_join_p(&disk);
    cc_fiber_join_p(&memory);
    cc_fiber_join_p(&runtimes);
    cc_fiber_join_p(&pools);
    cc_fiber_join_p(&images);
    cc_fiber_join_p(&domains);
    cc_fiber_join_p(&tenants);
    sim_copies_check(world);
    sim_users_settle(world);
    sim_named_settle(world);
    sim_macos_settle(world);
    do
        sim_await_rest(world, REST_LIMIT_MS);
    while (!world->is_failed && !world->options->is_dense && sim_clock_ms(&world->clock) < RUN_MIN_MS);
}

CC_YIELDS static void live(void *arg) {
    struct sim_world *world = arg;
    struct cc_fiber *cluster = cc_fiber_start(world->loop, "cluster", sim_cluster_run, world);

    if (world->has_clones)
        sim_bases_put(world);
    for (size_t i = 0; i < world->operator_count; i++)
        sim_daemon_start(&world->operators[i]);
    for (size_t i = 0; i < world->node_count; i++)
        sim_daemon_start(&world->nodes[i]);
    if (world->options->scenario)
        world->options->scenario->play(world);
    else
        random_story(world);
    world->is_over = true;
    for (size_t i = 0; i < world->operator_count; i++)
        sim_daemon_end(&world->operators[i]);
    for (size_t i = 0; i < world->node_count; i++)
        sim_daemon_end(&world->nodes[i]);
    world->is_ended = true;
    cc_fiber_join_p(&cluster);
}

/* (g) */
static void check_end(struct sim_world *world, int descriptors) {
    struct cc_buf left;

    if (world->is_failed)
        return;
    if (cc_loop_fiber_count(world->loop) > 0) {
        cc_buf_init(&left, 64 * 1024);
        cc_fiber_dump(world->loop, &left);
        sim_violation(world, "g", "%zu fibers are left%s:\n%.300s", cc_loop_fiber_count(world->loop),
                      world->clock.is_exhausted ? " when the time was over" : "", left.data);
        cc_buf_done(&left);
        return;
    }
    if (open_descriptors() != descriptors)
        sim_violation(world, "g", "%d descriptors are left", open_descriptors() - descriptors);
}

/* The rest of (g), where a sanitizer can tell. What is left would be found again after each later run. */
static void check_allocations(struct sim_result *result) {
#ifdef CC_ASAN
    if (result->is_failed || __lsan_do_recoverable_leak_check() == 0)
        return;
    result->is_failed = result->is_broken = true;
    snprintf(result->message, sizeof result->message, "invariant (g): allocations are left");
#else
    (void)result;
#endif
}

void sim_run(const struct sim_options *options, struct sim_result *ret) {
    struct sim_world *world = CC_NEW(struct sim_world);
    int descriptors = open_descriptors();

    *ret = (struct sim_result){0};
    world->options = options;
    world->result = ret;
    world->loop = sim_clock_loop(&world->clock, options->seed);
    sim_trace_begin(world);
    build(world);
    cc_fiber_detach(cc_fiber_start(world->loop, "world", live, world));
    cc_loop_run(world->loop);
    check_end(world, descriptors);
    ret->steps = world->clock.steps;
    ret->virtual_ms = sim_clock_ms(&world->clock);
    ret->tally.calls = (int64_t)ret->calls;
    sim_trace_end(world);
    if (options->before_end)
        options->before_end(options->hook_ctx);
    if (!options->is_branch)
        remove_directories(world);
    /* What fibers were doing when it went wrong is left as it was. */
    ret->is_broken = cc_loop_fiber_count(world->loop) > 0;
    if (ret->is_broken || (options->is_branch && !CHECKS_ALLOCATIONS))
        return;
    tear_down(world);
    cc_loop_free(world->loop);
    free(world);
    check_allocations(ret);
}
