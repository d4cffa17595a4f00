/* Goal: nothing that the node begins leaves it unable to save its running guests, and the rule still lets a guest be
 * suspended, resumed and shut down. Method: a host whose free space follows its local snapshots, tested at each edge.
 */
#include <check.h>
#include <stdlib.h>

#include "base/text.h"
#include "provider/host/space.h"
#include "provider/host/space_relief.h"
#include "provider/host/vms.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define MIB (INT64_C(1) << 20)
#define GIB (1024 * MIB)
#define GUEST (4 * GIB)  /* the size of each guest's memory */
#define IN_USE (3 * GIB) /* of that, and so the size of each local snapshot */
#define FLOOR VK_SPACE_FLOOR_BYTES
#define MEMORY 7
#define OTHER_POD CC_KEY_MANAGED "=true," CC_KEY_IMAGE "=r/y:1," CC_KEY_VM_NAME

static struct provider_bench *world;
static int64_t free_without_snapshots, used_base_bytes;
static struct vk_guest_disk disk;
static json_t *journal;
static int compactions, downloads;

static int64_t snapshot_bytes(void) {
    return world ? (int64_t)fake_host_snapshot_count(world->host) * IN_USE : 0;
}

static void leave_free(int64_t bytes) {
    free_without_snapshots = bytes + snapshot_bytes();
}

static bool measure(void *ctx CC_UNUSED, int64_t *ret_size, int64_t *ret_free) {
    *ret_size = 1000 * GIB;
    *ret_free = free_without_snapshots - snapshot_bytes();
    return true;
}

static bool describe(void *ctx CC_UNUSED, const struct vk_vm *vm CC_UNUSED, struct vk_guest_disk *ret) {
    *ret = disk;
    return true;
}

static int set_paused(void *ctx CC_UNUSED, const char *vm_id CC_UNUSED, bool is_paused, struct cc_err *err CC_UNUSED) {
    ck_assert(!is_paused); /* no guest writes */
    return 0;
}

static void set_ballast(void *ctx CC_UNUSED, int64_t bytes CC_UNUSED) {}

static struct vk_clone_cost clone_cost(void *ctx CC_UNUSED, const struct vk_snapshot_record *snapshot CC_UNUSED,
                                       const char *directory CC_UNUSED) {
    return (struct vk_clone_cost){.memory_bytes = IN_USE, .released_bytes = IN_USE, .can_be_paused = true};
}

static struct vk_clone_cost download_cost(void *ctx CC_UNUSED, const char *hypervisor CC_UNUSED,
                                          const struct cc_snapshot_file *files CC_UNUSED, size_t count) {
    downloads += count > 0;
    return (struct vk_clone_cost){
        .sharing_bytes = IN_USE, .copying_bytes = IN_USE, .released_bytes = IN_USE, .can_be_paused = true};
}

static int compact(void *ctx CC_UNUSED, const char *vm_id CC_UNUSED, int64_t *ret_used, struct cc_err *err CC_UNUSED) {
    compactions++;
    *ret_used = used_base_bytes;
    return 0;
}

CC_NO_YIELD static json_t *load_journal(void *ctx CC_UNUSED) {
    return json_deep_copy(journal);
}

CC_NO_YIELD static int store_journal(void *ctx CC_UNUSED, const json_t *document, struct cc_err *err CC_UNUSED) {
    json_decref(journal);
    journal = json_deep_copy(document);
    return 0;
}

static void make(struct provider_bench *bench) {
    world = bench;
    fake_host_set_can_hibernate(bench->host, true);
    fake_host_set_vm_size(bench->host, 1, GUEST);
    provider_bench_make(bench, "demo-0", RUN_POD);
    fake_host_set_vm_memory(bench->host, N, MEMORY);
    provider_bench_sleep(5000);
}

static void make_two(struct provider_bench *bench) {
    make(bench);
    provider_bench_make(bench, "other-0", OTHER_POD "=other," CC_KEY_MODE "=run");
    provider_bench_sleep(5000);
}

static void ask(struct provider_bench *bench, bool hibernates) {
    provider_bench_annotate(bench, "demo-0", hibernates ? CC_KEY_HIBERNATE "=true" : CC_KEY_HIBERNATE);
    provider_bench_drive(bench, 5000);
}

static void expect_state(struct provider_bench *bench, const char *state) {
    provider_bench_drive(bench, 70000);
    ck_assert_msg(cc_text_equal(provider_bench_state(bench, "demo-0"), state), "%s", bench->events.data);
    if (cc_text_equal(state, "ready"))
        ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), MEMORY);
}

static const struct vk_vm *vm_of(struct provider_bench *bench) {
    return vk_entry_find(bench->provider, "ns", "demo-0")->vm;
}

/* Returns why that save is refused, or "" if it is admitted. */
static const char *try_save(struct provider_bench *bench, enum vk_space_save kind, int64_t free_bytes, bool *ret_base) {
    static struct cc_err err;
    struct vk_space_claim claim cc_cleanup(vk_space_release) = {0};

    leave_free(free_bytes);
    if (vk_space_admit_save(bench->provider, vm_of(bench), kind, &claim, &err) != 0)
        return err.msg;
    if (ret_base)
        *ret_base = claim.allows_base;
    return "";
}

static void expect_save_needs(struct provider_bench *bench, enum vk_space_save kind, int64_t bytes) {
    const char *refusal = try_save(bench, kind, bytes - MIB, NULL);

    ck_assert_msg(cc_text_contains(refusal, "; 1 MiB are missing"), "kind %d: \"%s\"", kind, refusal);
    ck_assert_str_eq(try_save(bench, kind, bytes, NULL), "");
}

/* --- admissions --------------------------------------------------------------------------------------------------- */

static void boot_leaves_a_shutdown_its_space(struct provider_bench *bench) {
    struct vk_space_claim first cc_cleanup(vk_space_release) = {0}, second = {0};
    struct cc_err err = {0};

    make(bench);
    leave_free(GUEST + GIB + FLOOR - MIB);
    fake_kube_put_pod(bench->server, "ns", "other-0", "n1", NULL, OTHER_POD "=other," CC_KEY_MODE "=run");
    ck_assert_int_eq(provider_bench_create(bench, "other-0", &err), CC_LIMIT);
    ck_assert(cc_text_contains(err.msg, "starting the guest needs 5312 MiB") &&
              !fake_host_has_vm(bench->host, "other"));
    leave_free(GUEST + GIB + FLOOR);
    ck_assert_int_eq(vk_space_admit_boot(bench->provider, GIB, &first, &err), 0);
    ck_assert_int_eq(vk_space_admit_boot(bench->provider, MIB, &second, &err), CC_LIMIT);
}

static void saves_leave_a_shutdown_its_space(struct provider_bench *bench) {
    const int64_t files = 2 * GIB, copy = IN_USE + files, both = 2 * GUEST;

    make_two(bench);
    provider_bench_make(bench, "third-0", OTHER_POD "=third," CC_KEY_MODE "=run");
    disk.bytes = files;
    bench->provider->options.has_local_registry = true;
    expect_save_needs(bench, VK_SPACE_SUSPEND, IN_USE + copy + both + FLOOR);
    expect_save_needs(bench, VK_SPACE_LEAVE, IN_USE + copy + both + FLOOR);
    expect_save_needs(bench, VK_SPACE_CAPTURE, copy + both + GUEST + FLOOR);
    expect_save_needs(bench, VK_SPACE_FORK_CAPTURE, 2 * copy + both + GUEST + GIB);
    expect_save_needs(bench, VK_SPACE_LOCAL_CAPTURE, copy + both + GUEST + GIB);
    expect_save_needs(bench, VK_SPACE_LOST, IN_USE + copy + both + GUEST + FLOOR);
    ck_assert_str_eq(try_save(bench, VK_SPACE_SHUTDOWN, 0, NULL), "");
}

/* Each save needs only as much free space as in 0.6.0, although the host stays short of space. */
static void saves_that_add_no_shortage_need_only_fit(struct provider_bench *bench) {
    make_two(bench);
    provider_bench_make(bench, "third-0", OTHER_POD "=third," CC_KEY_MODE "=run");
    expect_save_needs(bench, VK_SPACE_SUSPEND, 2 * IN_USE + GIB);
    expect_save_needs(bench, VK_SPACE_LEAVE, 2 * IN_USE + GIB);
    expect_save_needs(bench, VK_SPACE_CAPTURE, 2 * IN_USE + GIB);
    bench->provider->options.has_local_registry = true;
    disk.memory_bytes = GUEST / 2;
    expect_save_needs(bench, VK_SPACE_SUSPEND, GUEST + GIB);
}

/* A deleted guest's files only move to the local registry, so their space is credited, unless another guest shares
 * them. */
static void deleted_guest_is_credited_with_its_own_files(struct provider_bench *bench) {
    const int64_t pushed = IN_USE + 2 * GIB + 4 * GIB;

    make_two(bench);
    provider_bench_make(bench, "third-0", OTHER_POD "=third," CC_KEY_MODE "=run");
    provider_bench_make(bench, "fourth-0", OTHER_POD "=fourth," CC_KEY_MODE "=run");
    disk = (struct vk_guest_disk){.memory_bytes = IN_USE, .bytes = 2 * GIB, .base_bytes = 4 * GIB, .bases = 1};
    bench->provider->options.has_local_registry = true;
    expect_save_needs(bench, VK_SPACE_DELETE, pushed - disk.bytes + 3 * GUEST + FLOOR);
    disk.own_base_bytes = disk.base_bytes;
    expect_save_needs(bench, VK_SPACE_DELETE, IN_USE + pushed + GIB);
}

static void upload_of_a_capture_is_admitted_like_any_push(struct provider_bench *bench) {
    const struct vk_snapshot_record snapshot = {.id = "s"};
    struct vk_space_claim claim cc_cleanup(vk_space_release) = {0};

    make(bench);
    for (int is_local = 0; is_local < 2; is_local++) {
        bench->provider->options.has_local_registry = is_local;
        leave_free(IN_USE + (is_local ? GUEST + FLOOR : GIB) - MIB);
        ck_assert_int_eq(vk_space_admit_push(bench->provider, &snapshot, &claim, &(struct cc_err){0}), CC_LIMIT);
        free_without_snapshots += MIB;
        ck_assert_int_eq(vk_space_admit_push(bench->provider, &snapshot, &claim, &(struct cc_err){0}), 0);
    }
}

static void push_counts_only_what_is_left_of_a_base(struct provider_bench *bench) {
    make(bench);
    disk.base_bytes = 50 * GIB;
    disk.bases = 1;
    used_base_bytes = GIB;
    ck_assert_str_eq(try_save(bench, VK_SPACE_SUSPEND, 100 * GIB, NULL), "");
    ck_assert_int_eq(compactions, 0);
    expect_save_needs(bench, VK_SPACE_SUSPEND, 2 * IN_USE + used_base_bytes + GIB);
}

static bool allows_base(struct provider_bench *bench, enum vk_space_save kind, int64_t free_bytes) {
    bool allows = false;

    ck_assert_str_eq(try_save(bench, kind, free_bytes, &allows), "");
    return allows;
}

static void new_base_leaves_the_reserve_and_other_claims(struct provider_bench *bench) {
    static const enum vk_space_save kinds[] = {VK_SPACE_SUSPEND, VK_SPACE_CAPTURE, VK_SPACE_LOCAL_CAPTURE};
    const int64_t enough = IN_USE + 10 * GIB + GUEST + GIB;
    struct vk_space_claim download = {0};

    make(bench);
    disk.base_bytes = 10 * GIB;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(kinds); i++) {
        ck_assert(allows_base(bench, kinds[i], enough) && !allows_base(bench, kinds[i], enough - 1));
        vk_space_grant(bench->provider, &(struct vk_space_demand){.bytes = 1}, &download);
        ck_assert(!allows_base(bench, kinds[i], enough));
        vk_space_release(&download);
    }
    ck_assert(!allows_base(bench, VK_SPACE_LEAVE, 500 * GIB) && !allows_base(bench, VK_SPACE_SHUTDOWN, 500 * GIB));
}

static void release_soon(void *claim) {
    provider_bench_sleep(VK_SPACE_SHUTDOWN_WAIT_MS / 2);
    ck_assert_uint_eq(fake_host_calls(world->host, "vm hibernate"), 0);
    vk_space_release(claim);
}

static void shutdown_waits_for_the_space_of_a_checkpoint(struct provider_bench *bench) {
    struct vk_space_claim claim = {0};

    make(bench);
    leave_free(2 * IN_USE + GIB);
    ck_assert_int_eq(vk_space_admit_save(bench->provider, vm_of(bench), VK_SPACE_CAPTURE, &claim, NULL), 0);
    struct cc_fiber *checkpoint = cc_fiber_start(bench->loop, "checkpoint", release_soon, &claim);

    ck_assert_uint_eq(vk_provider_hibernate_for_shutdown(bench->provider), 0);
    cc_fiber_join(checkpoint);
}

static void shutdown_repeats_a_save_that_a_long_checkpoint_has_crowded_out(struct provider_bench *bench) {
    struct vk_space_claim claim cc_cleanup(vk_space_release) = {0};

    make(bench);
    leave_free(2 * IN_USE + GIB);
    ck_assert_int_eq(vk_space_admit_save(bench->provider, vm_of(bench), VK_SPACE_CAPTURE, &claim, NULL), 0);
    fake_host_fail_nth(bench->host, "vm hibernate", 1, (struct fake_fault){.kind = FAKE_FAIL});
    ck_assert_uint_eq(vk_provider_hibernate_for_shutdown(bench->provider), 0);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm hibernate"), 2);
}

static void create_clone(void *pod) {
    ck_assert_int_eq(provider_bench_create(world, pod, NULL), 0);
}

static void pods_that_share_a_download_share_its_admission(struct provider_bench *bench) {
    static char *const pods[] = {"a-0", "b-0", "c-0"};
    struct cc_fiber *creates[CC_ARRAY_LENGTH(pods)];
    char annotations[256];

    world = bench;
    provider_bench_publish(bench, "r/y", "1", MEMORY, NULL, NULL, false);
    fake_host_set_latency(bench->host, "snapshot import", 1000);
    cc_memory_registry_forget_calls(bench->store);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(pods); i++) {
        snprintf(annotations, sizeof annotations, OTHER_POD "=%s," CC_KEY_MODE "=clone", pods[i]);
        fake_kube_put_pod(bench->server, "ns", pods[i], "n1", NULL, annotations);
        creates[i] = cc_fiber_start(bench->loop, "create", create_clone, pods[i]);
    }
    for (size_t i = 0; i < CC_ARRAY_LENGTH(pods); i++)
        cc_fiber_join(creates[i]);
    ck_assert_int_eq(downloads, 1);
}

/* --- resumes ------------------------------------------------------------------------------------------------------ */

static void resume_leaves_a_shutdown_its_space(struct provider_bench *bench) {
    make_two(bench);
    ask(bench, true);
    leave_free(2 * GUEST + FLOOR - IN_USE - MIB);
    ask(bench, false);
    ck_assert(provider_bench_has_event(bench, "; 1 MiB are missing"));
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm clone"), 0);
    free_without_snapshots += MIB;
    expect_state(bench, "ready");
    ck_assert(!fake_host_has_snapshot(bench->host, N));
}

static void guest_resumes_with_the_space_that_its_pause_left(struct provider_bench *bench) {
    make_two(bench);
    leave_free(2 * IN_USE + GIB);
    ask(bench, true);
    expect_state(bench, "hibernated");
    provider_bench_restart(bench);
    free_without_snapshots -= GIB;
    ask(bench, false);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm clone"), 0);
    free_without_snapshots += GIB;
    expect_state(bench, "ready");
    ck_assert_uint_eq(json_object_size(journal), 0);
}

static void resumes_do_not_share_the_space_that_a_pause_left(struct provider_bench *bench) {
    const struct vk_snapshot_record snapshot = {.id = "s", .memory_bytes = GUEST};
    const struct vk_space_guest guest = {N, VK_SPACE_RESUME};
    struct vk_space_claim other cc_cleanup(vk_space_release) = {0}, claim cc_cleanup(vk_space_release) = {0};

    make_two(bench);
    leave_free(2 * IN_USE + GIB);
    ask(bench, true);
    expect_state(bench, "hibernated");
    vk_space_grant(bench->provider, &(struct vk_space_demand){.memory_bytes = GUEST}, &other);
    ck_assert_int_eq(vk_space_admit_clone(bench->provider, guest, &snapshot, "", &claim, &(struct cc_err){0}),
                     CC_LIMIT);
    vk_space_release(&other);
    ck_assert_int_eq(vk_space_admit_clone(bench->provider, guest, &snapshot, "", &claim, &(struct cc_err){0}), 0);
}

/* --- giving space back -------------------------------------------------------------------------------------------- */

static void restore_is_never_refused_and_frees_its_snapshot(struct provider_bench *bench) {
    make(bench);
    ck_assert_uint_eq(vk_provider_hibernate_for_shutdown(bench->provider), 0);
    leave_free(0);
    provider_bench_restart(bench);
    expect_state(bench, "ready");
    ck_assert(!fake_host_has_snapshot(bench->host, N));
}

static void host_with_space_keeps_everything(struct provider_bench *bench) {
    make(bench);
    disk.base_bytes = GIB;
    ask(bench, true);
    ask(bench, false);
    leave_free(GUEST + GIB);
    expect_state(bench, "ready");
    ck_assert(fake_host_has_snapshot(bench->host, N) && compactions == 0);
    leave_free(GUEST + GIB - 1);
    provider_bench_sleep(VK_RELIEF_INTERVAL_MS);
    ck_assert(!fake_host_has_snapshot(bench->host, N) && compactions == 1);
}

/* The snapshot looks as if a hibernate of the agent's previous process had written it, and was about to stop the VM. */
static void snapshot_of_the_present_run_is_kept(struct provider_bench *bench) {
    make(bench);
    char *description = vk_save_describe(VK_SAVE_FINAL, vm_of(bench)->id, vm_of(bench)->started);

    ck_assert_int_eq(
        fake_host_runtime(bench->host).ops->snapshot_save(bench->host, N, vm_of(bench)->id, description, NULL), 0);
    free(description);
    leave_free(GIB);
    provider_bench_sleep(3 * VK_RELIEF_INTERVAL_MS);
    ck_assert(fake_host_has_snapshot(bench->host, N));
}

static void snapshot_is_kept_until_the_pod_has_its_vm(struct provider_bench *bench) {
    make(bench);
    ask(bench, true);
    leave_free(GUEST + FLOOR - IN_USE);
    provider_bench_annotate(bench, "demo-0", CC_KEY_HIBERNATE);
    /* The daemon dies at each call of the wake in turn, and the host loses a VM that no pod knows of. */
    for (size_t call = 1; !*provider_bench_annotation(bench, "demo-0", CC_KEY_VM_ID); call++) {
        ck_assert_msg(call < 200 && fake_host_has_snapshot(bench->host, N), "call %zu: %s", call, bench->events.data);
        bench->calls = 0;
        bench->die_at = call;
        provider_bench_drive(bench, 4 * VK_RELIEF_INTERVAL_MS);
        provider_bench_stop(bench);
        if (!*provider_bench_annotation(bench, "demo-0", CC_KEY_VM_ID) && fake_host_has_vm(bench->host, N))
            fake_host_lose_vm(bench->host, N, false);
        ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    }
    expect_state(bench, "ready");
}

static void (*const STORIES[])(struct provider_bench *) = {
    boot_leaves_a_shutdown_its_space,
    saves_leave_a_shutdown_its_space,
    saves_that_add_no_shortage_need_only_fit,
    deleted_guest_is_credited_with_its_own_files,
    upload_of_a_capture_is_admitted_like_any_push,
    push_counts_only_what_is_left_of_a_base,
    new_base_leaves_the_reserve_and_other_claims,
    shutdown_waits_for_the_space_of_a_checkpoint,
    shutdown_repeats_a_save_that_a_long_checkpoint_has_crowded_out,
    pods_that_share_a_download_share_its_admission,
    resume_leaves_a_shutdown_its_space,
    guest_resumes_with_the_space_that_its_pause_left,
    resumes_do_not_share_the_space_that_a_pause_left,
    restore_is_never_refused_and_frees_its_snapshot,
    host_with_space_keeps_everything,
    snapshot_of_the_present_run_is_kept,
    snapshot_is_kept_until_the_pod_has_its_vm};

START_TEST(space_rule__stories) {
    static const struct vk_disk_space_ops ops = {.measure = measure,
                                                 .describe = describe,
                                                 .set_paused = set_paused,
                                                 .set_ballast = set_ballast,
                                                 .clone_cost = clone_cost,
                                                 .download_cost = download_cost,
                                                 .compact = compact};

    world = NULL;
    free_without_snapshots = 500 * GIB;
    used_base_bytes = INT64_MAX;
    compactions = downloads = 0;
    disk = (struct vk_guest_disk){.memory_bytes = IN_USE};
    provider_bench_run(&(struct provider_bench_options){.disk_space = {&ops, NULL},
                                                        .pause_journal = {load_journal, store_journal, NULL}},
                       STORIES[_i]);
    json_decref(cc_take(journal));
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("space rule");

    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, space_rule__stories, 0, (int)CC_ARRAY_LENGTH(STORIES));
    return cc_test_main("provider space rule", tcase);
}
