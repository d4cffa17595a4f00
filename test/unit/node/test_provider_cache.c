/* Goal: forks clone a cached snapshot, but never one that their pod could not have pulled, and the cache stays within
 * its limits. Method: the test copies manifests as the operator does, and reads the host. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "api/cocoonpool.h"
#include "base/alloc.h"
#include "base/text.h"
#include "meta/deferred_check.h"
#include "meta/fork_source.h"
#include "meta/snapshot_owner.h"
#include "meta/vm_name.h"
#include "oci/snapshot_copy.h"
#include "provider/host/snapshot_cache.h"
#include "provider/recovery/snapshot_gc.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define TAG "snapshot-1"
#define MEMORY 77
#define GIB (INT64_C(1) << 30)
#define PASS_MS (VK_CACHE_PASS_MS + 1000)
#define IMPORTS "snapshot import"

static struct cc_arena arena;
static int64_t free_bytes, guest_disk_bytes;
static bool copies_disks;
static struct provider_bench *measured;

/* Each local snapshot takes 10 GiB. */
static bool measure(void *ctx CC_UNUSED, int64_t *ret_size, int64_t *ret_free) {
    *ret_size = 100 * GIB;
    *ret_free = free_bytes - (measured ? (int64_t)fake_host_snapshot_count(measured->host) * 10 * GIB : 0);
    return true;
}

static bool describe(void *ctx CC_UNUSED, const struct vk_vm *vm CC_UNUSED, struct vk_guest_disk *ret) {
    *ret = (struct vk_guest_disk){.bytes = guest_disk_bytes};
    return true;
}

static int set_paused(void *ctx CC_UNUSED, const char *id CC_UNUSED, bool is_paused, struct cc_err *err CC_UNUSED) {
    ck_assert(!is_paused);
    return 0;
}

static void set_ballast(void *ctx CC_UNUSED, int64_t bytes CC_UNUSED) {}

static struct vk_clone_cost clone_cost(void *ctx CC_UNUSED, const struct vk_snapshot_record *snapshot CC_UNUSED,
                                       const char *directory CC_UNUSED) {
    return (struct vk_clone_cost){.copying_bytes = guest_disk_bytes, .prefers_copy = copies_disks};
}

static struct vk_clone_cost download_cost(void *ctx CC_UNUSED, const char *hypervisor CC_UNUSED,
                                          const struct cc_snapshot_file *files CC_UNUSED, size_t count CC_UNUSED) {
    return (struct vk_clone_cost){
        .sharing_bytes = guest_disk_bytes, .copying_bytes = 2 * guest_disk_bytes, .prefers_copy = copies_disks};
}

static const struct vk_disk_space_ops disk_ops = {.measure = measure,
                                                  .describe = describe,
                                                  .set_paused = set_paused,
                                                  .set_ballast = set_ballast,
                                                  .clone_cost = clone_cost,
                                                  .download_cost = download_cost};

static void request(struct provider_bench *bench, const char *tag) {
    const char *id = provider_bench_annotation(bench, "demo-0", CC_KEY_VM_ID);

    ck_assert_int_eq(
        provider_bench_change(bench, "demo-0", cc_arena_printf(&arena, CC_KEY_CAPTURE_PREFIX "%s=%s", tag, id), NULL),
        0);
    provider_bench_sleep(1000);
}

static void capture(struct provider_bench *bench, const char *tag) {
    request(bench, tag);
    ck_assert_ptr_nonnull(cc_memory_registry_tag(bench->store, N, tag));
    ck_assert_int_eq(
        provider_bench_change(bench, "demo-0", cc_arena_printf(&arena, CC_KEY_CAPTURE_PREFIX "%s", tag), NULL), 0);
}

static void make(struct provider_bench *bench) {
    fake_host_set_can_hibernate(bench->host, true);
    provider_bench_make(bench, "demo-0", RUN_POD "," CC_KEY_CLUSTER "=here");
    provider_bench_own(bench, "demo-0");
    ck_assert_int_eq(provider_bench_update(bench, "demo-0", NULL), 0);
    provider_bench_sleep(5000);
    fake_host_set_vm_memory(bench->host, N, MEMORY);
}

static void begin(struct provider_bench *bench) {
    make(bench);
    capture(bench, TAG);
    ck_assert_uint_eq(fake_host_snapshot_count(bench->host), 1);
    fake_host_set_vm_memory(bench->host, N, MEMORY + 1);
    fake_host_log_clear(bench->host);
}

struct fork {
    struct provider_bench *bench;
    const char *namespace, *pod, *vm_name;
    int rc;
};

/* owner: the namespace that the copy names. */
static struct fork copy_for(struct provider_bench *bench, const char *tag, const char *namespace, const char *pod,
                            const char *owner) {
    struct fork fork = {bench, namespace, pod, cc_vm_name(namespace, pod, &arena), 0};
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    char digest[CC_DIGEST_BYTES];

    ck_assert_int_eq(cc_snapshot_read_manifest(&bench->registry, N, tag, &manifest, digest, NULL), 0);
    cc_strmap_remove(&manifest->annotations, CC_ANNOTATION_FROM_NODE);
    cc_strmap_remove(&manifest->annotations, CC_ANNOTATION_OWNER_SET);
    cc_strmap_set(&manifest->annotations, &manifest->arena, CC_ANNOTATION_OWNER_NAMESPACE, owner);
    cc_strmap_set(&manifest->annotations, &manifest->arena, CC_ANNOTATION_COPIED_FROM, pod);
    cc_strmap_set(&manifest->annotations, &manifest->arena, CC_ANNOTATION_FORK_SOURCE,
                  cc_arena_printf(&arena, N ":%s", tag));
    ck_assert_int_eq(cc_snapshot_copy(&bench->registry, N, manifest, fork.vm_name, "hibernate", digest, NULL), 0);
    fake_kube_put_pod(bench->server, namespace, pod, "n1", NULL,
                      cc_arena_printf(&arena, RUN_POD "," CC_KEY_VM_NAME "=%s," CC_KEY_RESTORE "=true", fork.vm_name));
    return fork;
}

static void create(void *argument) {
    struct fork *fork = argument;
    struct cc_object *pod = NULL;

    ck_assert_int_eq(cc_pod_decode(fake_kube_get(fork->bench->server, "pods", fork->namespace, fork->pod), &pod, NULL),
                     0);
    fork->rc = vk_provider_create(fork->bench->provider, cc_pod_of(pod), &(struct cc_err){0});
    cc_object_unref(pod);
}

static void expect_runs(const struct fork *fork, uint64_t memory) {
    ck_assert_msg(fork->rc == 0, "%s", fork->bench->events.data);
    ck_assert_uint_eq(fake_host_vm_memory(fork->bench->host, fork->vm_name), memory);
}

static void fork_from(struct provider_bench *bench, const char *tag, const char *pod, uint64_t memory) {
    struct fork fork = copy_for(bench, tag, "ns", pod, "ns");

    create(&fork);
    expect_runs(&fork, memory);
}

static void expect_refused(struct fork fork) {
    create(&fork);
    ck_assert_int_ne(fork.rc, 0);
    ck_assert(!fake_host_has_vm(fork.bench->host, fork.vm_name));
}

static double counted(struct provider_bench *bench, const char *result) {
    return provider_bench_metric(bench, bench->provider->metrics.snapshot_cache, result, NULL, NULL);
}

static void expect_snapshots_after(struct provider_bench *bench, int64_t ms, size_t count) {
    provider_bench_sleep(ms);
    ck_assert_uint_eq(fake_host_snapshot_count(bench->host), count);
}

/* --- hits --------------------------------------------------------------------------------------------------------- */

static void forks_clone_the_capture(struct provider_bench *bench) {
    begin(bench);
    vk_snapshot_gc_once(bench->provider);
    fork_from(bench, TAG, "a-0", MEMORY);
    fork_from(bench, TAG, "b-0", MEMORY);
    ck_assert_uint_eq(fake_host_calls(bench->host, IMPORTS), 0);
    ck_assert(counted(bench, "hit") == 2);
    ck_assert(!provider_bench_has_event(bench, "Warning"));
}

static void each_fork_gets_its_own_snapshot(struct provider_bench *bench) {
    begin(bench);
    capture(bench, "snapshot-2");
    fork_from(bench, TAG, "a-0", MEMORY);
    fork_from(bench, "snapshot-2", "b-0", MEMORY + 1);
    ck_assert_uint_eq(fake_host_calls(bench->host, IMPORTS), 0);
}

static void empty_the_cache(struct provider_bench *bench) {
    provider_bench_restart(bench);
    expect_snapshots_after(bench, 1000, 0);
}

static void create_together(struct provider_bench *bench, struct fork forks[3]) {
    static const char *const pods[] = {"a-0", "b-0", "c-0"};
    struct cc_fiber *fibers[3];

    for (size_t i = 0; i < 3; i++)
        forks[i] = copy_for(bench, TAG, "ns", pods[i], "ns");
    for (size_t i = 0; i < 3; i++)
        fibers[i] = cc_fiber_start(bench->loop, "create", create, &forks[i]);
    for (size_t i = 0; i < 3; i++)
        cc_fiber_join(fibers[i]);
}

static void forks_share_one_import(struct provider_bench *bench) {
    struct fork forks[3];

    begin(bench);
    empty_the_cache(bench);
    fake_host_set_latency(bench->host, IMPORTS, 2 * PASS_MS);
    create_together(bench, forks);
    for (size_t i = 0; i < 3; i++)
        expect_runs(&forks[i], MEMORY);
    fork_from(bench, TAG, "d-0", MEMORY);
    ck_assert_uint_eq(fake_host_calls(bench->host, IMPORTS), 1);
    ck_assert(counted(bench, "miss") == 1 && counted(bench, "hit") == 3);
}

/* --- failures ----------------------------------------------------------------------------------------------------- */

static void failed_import_fails_only_its_own_pod(struct provider_bench *bench) {
    struct fork forks[3];

    begin(bench);
    empty_the_cache(bench);
    fake_host_fail_nth(bench->host, IMPORTS, 1, (struct fake_fault){.kind = FAKE_CUT, .delay_ms = 5000});
    create_together(bench, forks);
    ck_assert_int_ne(forks[0].rc, 0);
    create(&forks[0]);
    for (size_t i = 0; i < 3; i++)
        expect_runs(&forks[i], MEMORY);
}

static void failed_clone_is_followed_by_a_pull(struct provider_bench *bench) {
    begin(bench);
    fake_host_fail_nth(bench->host, "vm clone", 1, (struct fake_fault){.kind = FAKE_FAIL});
    fork_from(bench, TAG, "a-0", MEMORY);
    ck_assert_uint_eq(fake_host_calls(bench->host, IMPORTS), 1);
    ck_assert(counted(bench, "failed") == 1 && !provider_bench_has_event(bench, "Warning"));
    expect_snapshots_after(bench, 1000, 1);
}

static void clone_that_only_seems_to_fail_is_not_repeated(struct provider_bench *bench) {
    begin(bench);
    fake_host_fail_nth(bench->host, "vm clone", 1, (struct fake_fault){.kind = FAKE_FAIL_AFTER});
    fork_from(bench, TAG, "a-0", MEMORY);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm clone"), 1);
}

static void snapshot_that_was_removed_by_hand_is_pulled(struct provider_bench *bench) {
    begin(bench);
    provider_bench_drop_local(bench, bench->provider->cache.first->name);
    fork_from(bench, TAG, "a-0", MEMORY);
    ck_assert_uint_eq(fake_host_calls(bench->host, IMPORTS), 1);
}

static void failed_capture_and_checkpoint_are_not_kept(struct provider_bench *bench) {
    make(bench);
    capture(bench, "checkpoint-1");
    expect_snapshots_after(bench, 0, 0);
    provider_bench_break_registry(bench, CC_REGISTRY_PUT_BLOB, -1);
    request(bench, TAG);
    ck_assert(provider_bench_has_event(bench, "CaptureFailed"));
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_CAPTURE_PREFIX TAG, NULL), 0);
    expect_snapshots_after(bench, 1000, 0);
}

/* --- who may use it ----------------------------------------------------------------------------------------------- */

static void another_namespace_imports_its_own(struct provider_bench *bench) {
    begin(bench);
    struct fork fork = copy_for(bench, TAG, "other", "a-0", "other");

    create(&fork);
    expect_runs(&fork, MEMORY);
    ck_assert_uint_eq(fake_host_calls(bench->host, IMPORTS), 1);
}

static void copy_of_another_owner_is_refused(struct provider_bench *bench) {
    begin(bench);
    expect_refused(copy_for(bench, TAG, "ns", "a-0", "other"));
}

static void pod_without_its_manifest_is_refused(struct provider_bench *bench) {
    begin(bench);
    struct fork fork = copy_for(bench, TAG, "ns", "a-0", "ns");

    cc_memory_registry_drop_tag(bench->store, fork.vm_name, "hibernate");
    expect_refused(fork);
}

static void no_pod_can_name_a_cached_snapshot(struct provider_bench *bench) {
    begin(bench);
    const char *name = bench->provider->cache.first->name;
    const char *images[] = {name, cc_arena_strdup(&arena, fake_host_snapshot_id(bench->host, name))};

    for (size_t i = 0; i < 4; i++) {
        struct fork fork = {bench, i < 2 ? "ns" : "other", cc_arena_printf(&arena, "p%zu", i), NULL, 0};

        fork.vm_name = cc_vm_name(fork.namespace, fork.pod, &arena);
        fake_kube_put_pod(bench->server, fork.namespace, fork.pod, "n1", NULL,
                          cc_arena_printf(&arena, CLONE_POD "," CC_KEY_VM_NAME "=%s," CC_KEY_IMAGE "=%s", fork.vm_name,
                                          images[i % 2]));
        expect_refused(fork);
    }
}

static void encrypted_snapshot_needs_its_namespace_and_key(struct provider_bench *bench) {
    begin(bench);
    expect_refused(copy_for(bench, TAG, "other", "a-0", "other"));
    struct fork fork = copy_for(bench, TAG, "ns", "a-0", "ns");

    ck_assert(fake_kube_drop(bench->server, "secrets", "keys",
                             provider_bench_tag_annotation(bench, N, TAG, CC_ANNOTATION_KEY)));
    expect_refused(fork);
    expect_snapshots_after(bench, PASS_MS, 0);
}

/* --- limits ------------------------------------------------------------------------------------------------------- */

static void entry_goes_with_its_tag(struct provider_bench *bench) {
    begin(bench);
    provider_bench_break_registry(bench, CC_REGISTRY_HAS_MANIFEST, -1);
    provider_bench_break_registry(bench, CC_REGISTRY_GET_MANIFEST, -1);
    expect_snapshots_after(bench, PASS_MS, 1);
    cc_memory_registry_heal(bench->store);
    cc_memory_registry_drop_tag(bench->store, N, TAG);
    expect_snapshots_after(bench, PASS_MS, 0);
}

static void entry_expires_after_its_last_use(struct provider_bench *bench) {
    begin(bench);
    provider_bench_sleep(VK_CACHE_UNUSED_MS / 2);
    fork_from(bench, TAG, "a-0", MEMORY);
    expect_snapshots_after(bench, VK_CACHE_UNUSED_MS - PASS_MS, 1);
    expect_snapshots_after(bench, 2 * PASS_MS, 0);
}

static void least_recently_used_entry_makes_way(struct provider_bench *bench) {
    begin(bench);
    capture(bench, "snapshot-2");
    fork_from(bench, TAG, "a-0", MEMORY);
    capture(bench, "snapshot-3");
    expect_snapshots_after(bench, 1000, 2);
    fork_from(bench, TAG, "b-0", MEMORY);
    ck_assert_uint_eq(fake_host_calls(bench->host, IMPORTS), 0);
}

static void only_the_newest_entry_may_exceed_a_tenth_of_the_disk(struct provider_bench *bench) {
    begin(bench);
    capture(bench, "snapshot-2");
    provider_bench_sleep(1000);
    bench->provider->cache.first->bytes = 11 * GIB;
    expect_snapshots_after(bench, PASS_MS, 1);
    fork_from(bench, "snapshot-2", "a-0", MEMORY + 1);
    ck_assert_uint_eq(fake_host_calls(bench->host, IMPORTS), 0);
}

static void entry_in_use_is_not_removed(struct provider_bench *bench) {
    begin(bench);
    struct fork fork = copy_for(bench, TAG, "ns", "a-0", "ns");

    cc_memory_registry_drop_tag(bench->store, N, TAG);
    fake_host_set_latency(bench->host, "vm clone", 2 * PASS_MS);
    create(&fork);
    expect_runs(&fork, MEMORY);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm clone"), 1);
    expect_snapshots_after(bench, 1000, 0);
}

static void cache_gives_way_above_the_reserve(struct provider_bench *bench) {
    begin(bench);
    free_bytes = GIB + GIB / 4;
    expect_snapshots_after(bench, 3000, 0);
    capture(bench, "snapshot-2");
    fork_from(bench, TAG, "a-0", MEMORY);
    expect_snapshots_after(bench, 1000, 0);
}

static void begin_for_forks(struct provider_bench *bench) {
    make(bench);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_FORK_CAPTURE_PREFIX TAG "=true", NULL), 0);
    capture(bench, TAG);
    free_bytes = GIB + GIB / 4;
}

static void capture_stays_until_its_forks_have_cloned_it(struct provider_bench *bench) {
    begin_for_forks(bench);
    expect_snapshots_after(bench, VK_CACHE_FIRST_FORK_MS - 5000, 1);
    ck_assert_int_eq(vk_snapshot_remove(bench->provider, bench->provider->cache.first->name, NULL), CC_UNAVAILABLE);
    fork_from(bench, TAG, "a-0", MEMORY);
    provider_bench_sleep(VK_CACHE_NEXT_FORK_MS - 1000);
    fork_from(bench, TAG, "b-0", MEMORY);
    ck_assert_uint_eq(fake_host_calls(bench->host, IMPORTS), 0);
    expect_snapshots_after(bench, VK_CACHE_NEXT_FORK_MS + PASS_MS, 0);
}

static void capture_for_forks_goes_with_its_tag(struct provider_bench *bench) {
    begin_for_forks(bench);
    cc_memory_registry_drop_tag(bench->store, N, TAG);
    expect_snapshots_after(bench, PASS_MS, 0);
}

static void clone_in_progress_keeps_its_snapshot(struct provider_bench *bench) {
    begin(bench);
    const char *name = cc_arena_strdup(&arena, bench->provider->cache.first->name);
    struct fork fork = copy_for(bench, TAG, "ns", "a-0", "ns");
    struct cc_err err = {0};

    fake_host_set_latency(bench->host, "vm clone", 5000);
    struct cc_fiber *fiber = cc_fiber_start(bench->loop, "create", create, &fork);

    provider_bench_sleep(2000);
    ck_assert_int_eq(vk_snapshot_remove(bench->provider, name, &err), CC_UNAVAILABLE);
    ck_assert_ptr_nonnull(strstr(err.msg, "a clone in progress"));
    cc_fiber_join(fiber);
    expect_runs(&fork, MEMORY);
    ck_assert_int_eq(vk_snapshot_remove(bench->provider, name, &err), 0);
    ck_assert(!fake_host_has_snapshot(bench->host, name));
}

static void cache_gives_way_to_a_hibernate(struct provider_bench *bench) {
    begin(bench);
    measured = bench;
    guest_disk_bytes = free_bytes - 5 * GIB;
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
    ck_assert(fake_host_snapshot_count(bench->host) == 1 && fake_host_has_snapshot(bench->host, N));
}

/* --- the reserve, which is 1 GiB here ----------------------------------------------------------------------------- */

static void fork_that_would_spend_the_reserve_is_refused(struct provider_bench *bench) {
    begin_for_forks(bench);
    guest_disk_bytes = GIB / 2;
    copies_disks = true;
    struct fork fork = copy_for(bench, TAG, "ns", "a-0", "ns");

    expect_refused(fork);
    ck_assert(provider_bench_has_event(bench, "the fork needs 1536 MiB, of which 1024 must stay free; 256 MiB are"));
    ck_assert(cc_text_starts_with(provider_bench_annotation(bench, "a-0", CC_KEY_LIFECYCLE_REASON), "DiskFull "));
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm clone"), 0);
    copies_disks = false;
    create(&fork);
    expect_runs(&fork, MEMORY);
    ck_assert_uint_eq(fake_host_calls(bench->host, IMPORTS), 0);
}

static void guest_of_a_pool_may_use_the_reserve(struct provider_bench *bench) {
    begin_for_forks(bench);
    free_bytes = GIB / 2;
    struct fork fork = copy_for(bench, TAG, "ns", "a-0", "ns");

    ck_assert(fake_kube_drop(bench->server, "pods", "ns", "a-0"));
    fake_kube_put_pod(bench->server, "ns", "a-0", "n1", CC_KEY_POOL_NAME "=warm",
                      cc_arena_printf(&arena, RUN_POD "," CC_KEY_VM_NAME "=%s," CC_KEY_RESTORE "=true", fork.vm_name));
    create(&fork);
    expect_runs(&fork, MEMORY);
    expect_refused(copy_for(bench, TAG, "ns", "b-0", "ns"));
}

static void forks_do_not_download_what_they_cannot_clone(struct provider_bench *bench) {
    struct fork forks[3];

    begin(bench);
    empty_the_cache(bench);
    guest_disk_bytes = 30 * GIB;
    copies_disks = true;
    create_together(bench, forks);
    for (size_t i = 0; i < 3; i++)
        expect_refused(forks[i]);
    ck_assert_uint_eq(fake_host_calls(bench->host, IMPORTS), 0);
}

static void capture_for_forks_leaves_the_whole_reserve(struct provider_bench *bench) {
    fake_host_set_vm_size(bench->host, 1, GIB);
    make(bench);
    free_bytes = 2 * GIB - 1;
    capture(bench, "snapshot-2");
    provider_bench_annotate(bench, "demo-0", CC_KEY_FORK_CAPTURE_PREFIX TAG "=true");
    request(bench, TAG);
    ck_assert(
        cc_text_starts_with(provider_bench_annotation(bench, "demo-0", CC_KEY_CAPTURE_RESULT), TAG " DiskFull: "));
    ck_assert_uint_eq(fake_host_calls(bench->host, "snapshot save"), 1);
}

/* --- crashes ------------------------------------------------------------------------------------------------------ */

static size_t die_at;
static bool die_after, has_died;

static void idle(void *argument CC_UNUSED) {
    cc_ignore(cc_sleep_ms(60000, NULL), "the crash cancels it");
}

static void arm(struct provider_bench *bench) {
    bench->calls = 0;
    bench->die_at = die_at;
    bench->die_after = die_after;
    bench->victim = cc_fiber_start(bench->loop, "victim", idle, NULL);
}

static void recover(struct provider_bench *bench) {
    provider_bench_sleep(1000);
    has_died = bench->is_dead;
    bench->is_dead = true;
    cc_fiber_join_p(&bench->victim);
    provider_bench_restart(bench);
    provider_bench_drive(bench, 70000);
}

static void expect_nothing_left(struct provider_bench *bench) {
    cc_memory_registry_drop_tag(bench->store, N, TAG);
    expect_snapshots_after(bench, PASS_MS, 0);
}

static void crash_in_a_capture(struct provider_bench *bench) {
    make(bench);
    arm(bench);
    request(bench, TAG);
    recover(bench);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_CAPTURE_PREFIX TAG, NULL), 0);
    fork_from(bench, TAG, "a-0", MEMORY);
    expect_nothing_left(bench);
}

static void crash_in_an_import(struct provider_bench *bench) {
    begin(bench);
    empty_the_cache(bench);
    struct fork fork = copy_for(bench, TAG, "ns", "a-0", "ns");

    arm(bench);
    create(&fork);
    recover(bench);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, fork.vm_name), MEMORY);
    expect_nothing_left(bench);
}

static const struct {
    void (*body)(struct provider_bench *bench);
    bool encrypts;
} cases[] = {
    {.body = forks_clone_the_capture},
    {.body = forks_clone_the_capture, .encrypts = true},
    {.body = each_fork_gets_its_own_snapshot},
    {.body = forks_share_one_import},
    {.body = failed_import_fails_only_its_own_pod},
    {.body = failed_clone_is_followed_by_a_pull},
    {.body = clone_that_only_seems_to_fail_is_not_repeated},
    {.body = snapshot_that_was_removed_by_hand_is_pulled},
    {.body = failed_capture_and_checkpoint_are_not_kept},
    {.body = another_namespace_imports_its_own},
    {.body = copy_of_another_owner_is_refused},
    {.body = pod_without_its_manifest_is_refused},
    {.body = no_pod_can_name_a_cached_snapshot},
    {.body = encrypted_snapshot_needs_its_namespace_and_key, .encrypts = true},
    {.body = entry_goes_with_its_tag},
    {.body = entry_expires_after_its_last_use},
    {.body = least_recently_used_entry_makes_way},
    {.body = only_the_newest_entry_may_exceed_a_tenth_of_the_disk},
    {.body = entry_in_use_is_not_removed},
    {.body = cache_gives_way_above_the_reserve},
    {.body = cache_gives_way_to_a_hibernate},
    {.body = capture_stays_until_its_forks_have_cloned_it},
    {.body = capture_for_forks_goes_with_its_tag},
    {.body = clone_in_progress_keeps_its_snapshot},
    {.body = fork_that_would_spend_the_reserve_is_refused},
    {.body = guest_of_a_pool_may_use_the_reserve},
    {.body = forks_do_not_download_what_they_cannot_clone},
    {.body = capture_for_forks_leaves_the_whole_reserve},
};

static void run(void (*body)(struct provider_bench *bench), bool encrypts) {
    const struct provider_bench_options options = {
        .encrypts = encrypts, .cached_snapshots_max = 2, .disk_space.ops = &disk_ops};

    free_bytes = 50 * GIB;
    guest_disk_bytes = 0;
    copies_disks = false;
    measured = NULL;
    provider_bench_run(&options, body);
    cc_arena_done(&arena);
    cc_arena_init(&arena);
}

START_TEST(cache__holds) {
    run(cases[_i].body, cases[_i].encrypts);
}
END_TEST

START_TEST(cache__survives_a_crash_at_each_call) {
    die_after = _i % 2 == 1;
    for (die_at = 1, has_died = true; has_died; die_at++)
        run(_i < 2 ? crash_in_a_capture : crash_in_an_import, false);
    ck_assert_uint_gt(die_at, 10);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, cache__holds, 0, CC_ARRAY_LENGTH(cases));
    tcase_add_loop_test(tcase, cache__survives_a_crash_at_each_call, 0, 4);
    return cc_test_main("provider cache", tcase);
}
