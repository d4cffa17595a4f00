/* Goal: a nearly full disk pauses only a guest that keeps writing, which never fails for that and continues later.
 * What does not fit is not begun. */
#include <check.h>
#include <stdlib.h>

#include "base/text.h"
#include "provider/host/space.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define MIB (INT64_C(1) << 20)
#define GIB (1024 * MIB)
#define RESERVE (2 * GIB) /* for the servers, and the guest's memory */
#define MEMORY 7

static int64_t free_bytes, ballast;
static struct vk_guest_disk disk, neighbour;
static const char *neighbour_id;
static bool has_pressure, is_of_cli;
static int failures, unpauses;

static bool measure(void *ctx CC_UNUSED, int64_t *ret_size, int64_t *ret_free) {
    *ret_size = 100 * GIB;
    *ret_free = free_bytes;
    return true;
}

static bool describe(void *ctx CC_UNUSED, const struct vk_vm *vm, struct vk_guest_disk *ret) {
    *ret = cc_text_equal(vm->id, neighbour_id) ? neighbour : disk;
    return !is_of_cli;
}

static int set_paused(void *ctx CC_UNUSED, const char *vm_id, bool is_paused, struct cc_err *err) {
    if (cc_sleep_ms(500, err) != 0 || failures-- > 0)
        return cc_err_set(err, CC_IO, "failed");
    (cc_text_equal(vm_id, neighbour_id) ? &neighbour : &disk)->is_paused = is_paused;
    unpauses += !is_paused;
    return 0;
}

static void set_ballast(void *ctx CC_UNUSED, int64_t bytes) {
    ck_assert(bytes > 0 || disk.bytes == 0 || disk.is_paused);
    free_bytes += ballast - bytes;
    ballast = bytes;
}

static struct vk_clone_cost clone_cost(void *ctx CC_UNUSED, const struct vk_snapshot_record *snapshot CC_UNUSED,
                                       const char *directory CC_UNUSED) {
    return (struct vk_clone_cost){.sharing_bytes = disk.resume_bytes};
}

/* The fake host's files are tiny, so each that has a size counts as the disk. */
static struct vk_clone_cost download_cost(void *ctx CC_UNUSED, const char *hypervisor CC_UNUSED,
                                          const struct cc_snapshot_file *files, size_t count) {
    return (struct vk_clone_cost){.sharing_bytes = count > 0 && files[0].size > 0 ? disk.bytes : 0};
}

static int compact(void *ctx CC_UNUSED, const char *vm_id CC_UNUSED, int64_t *ret_used_bytes,
                   struct cc_err *err CC_UNUSED) {
    *ret_used_bytes = disk.base_bytes;
    return 0;
}

static int run_in_guest(void *ctx CC_UNUSED, const char *vm_name CC_UNUSED, const char *const *argv CC_UNUSED,
                        size_t argc CC_UNUSED, struct cc_buf *output CC_UNUSED) {
    return disk.is_paused;
}

static void become(int64_t now_free, int64_t written) {
    free_bytes = now_free;
    disk.bytes += written;
    provider_bench_sleep(8000);
}

static void make(struct provider_bench *bench) {
    fake_host_set_can_hibernate(bench->host, true);
    fake_host_set_vm_size(bench->host, 1, GIB);
    fake_host_on_agent(bench->host, run_in_guest, NULL);
    provider_bench_make(bench, "demo-0", RUN_POD "," CC_KEY_LOCK_ROOT "=true");
    fake_host_set_vm_memory(bench->host, N, MEMORY);
    provider_bench_sleep(5000);
}

static void expect_paused(struct provider_bench *bench, bool is_paused) {
    ck_assert_int_eq(disk.is_paused, is_paused);
    ck_assert_str_eq(provider_bench_condition(bench, "demo-0", "Ready"), is_paused ? "False" : "True");
    ck_assert_int_eq(vk_provider_guest_state(bench->provider, "ns", "demo-0"),
                     is_paused ? VK_GUEST_LACKS_SPACE : VK_GUEST_RUNS);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), MEMORY);
}

static void pauses_for_growth_below_the_reserve(struct provider_bench *bench) {
    make(bench);
    become(RESERVE, 5 * GIB);
    ck_assert(!has_pressure);
    become(RESERVE - MIB, 64 * MIB);
    ck_assert(has_pressure);
    expect_paused(bench, false);
    failures = 2;
    become(RESERVE - MIB, MIB);
    ck_assert(provider_bench_has_event(bench, "Warning DiskFull"));
    become(RESERVE + MIB, 0);
    expect_paused(bench, true);
    become(RESERVE + GIB, 0);
    expect_paused(bench, false);
    ck_assert(!has_pressure);
}

static void pauses_for_rewrites_that_take_new_space(struct provider_bench *bench) {
    make(bench);
    disk.rewritten_bytes = 9 * GIB;
    become(RESERVE, 5 * GIB);
    disk.rewritten_bytes = MIB; /* of a new process */
    become(RESERVE - MIB, 0);
    disk.rewritten_bytes += 64 * MIB;
    become(RESERVE - MIB, 0);
    expect_paused(bench, false);
    disk.rewritten_bytes += MIB;
    become(RESERVE - MIB, 0);
    expect_paused(bench, true);
}

static void spares_a_smaller_guest_while_it_can(struct provider_bench *bench) {
    make(bench);
    provider_bench_make(bench, "other-0",
                        CC_KEY_VM_NAME "=other," CC_KEY_MANAGED "=true," CC_KEY_IMAGE "=r/y:1," CC_KEY_MODE "=run");
    neighbour_id = fake_host_vm_id(bench->host, "other");
    become(2 * GIB, 5 * GIB);
    neighbour.bytes += 500 * MIB;
    become(1500 * MIB, 0);
    ck_assert(disk.is_paused && !neighbour.is_paused);
    neighbour.bytes += 500 * MIB;
    become(1000 * MIB, 0);
    ck_assert(neighbour.is_paused);
}

static void outlasts_a_shutdown_and_the_limits_of_setup(struct provider_bench *bench) {
    make(bench);
    become(GIB, 5 * GIB);
    ck_assert_uint_eq(vk_provider_hibernate_for_shutdown(bench->provider), 0);
    provider_bench_restart(bench);
    provider_bench_drive(bench, 700000);
    expect_paused(bench, true);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "creating");
    provider_bench_stop(bench);
    free_bytes = 10 * GIB;
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    provider_bench_drive(bench, 20000);
    expect_paused(bench, false);
}

static void frees_the_ballast_after_the_pause(struct provider_bench *bench) {
    make(bench);
    become(0, 50 * GIB);
    ck_assert_int_eq(free_bytes, 256 * MIB);
    expect_paused(bench, true);
}

static void continues_a_guest_that_qemu_may_have_stopped(struct provider_bench *bench) {
    make(bench);
    become(0, 0);
    provider_bench_sleep(60000);
    ck_assert_int_eq(unpauses, 1);
}

static void refuses_a_hibernate_that_does_not_fit(struct provider_bench *bench) {
    make(bench);
    become(GIB, 5 * GIB);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    provider_bench_drive(bench, 5000);
    ck_assert(provider_bench_has_event(bench, "needs 6544 MiB"));
    free_bytes = 10 * GIB;
    provider_bench_drive(bench, 60000);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "hibernate"), MEMORY);
}

static void only_reports_with_the_cocoon_cli(struct provider_bench *bench) {
    is_of_cli = true;
    make(bench);
    become(GIB - MIB, 5 * GIB);
    ck_assert(has_pressure && ballast == 0);
    expect_paused(bench, false);
}

/* --- the account -------------------------------------------------------------------------------------------------- */

static void ask(struct provider_bench *bench, const char *pod, bool hibernates) {
    ck_assert_int_eq(provider_bench_change(bench, pod, hibernates ? CC_KEY_HIBERNATE "=true" : CC_KEY_HIBERNATE, NULL),
                     0);
}

static void expect_resumed_with(struct provider_bench *bench, int64_t now_free) {
    free_bytes = now_free;
    provider_bench_drive(bench, 30000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "ready");
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), MEMORY);
}

static void suspend_leaves_space_for_its_resume(struct provider_bench *bench) {
    make(bench);
    disk.bytes = disk.resume_bytes = 5 * GIB;
    free_bytes = 10 * GIB;
    ask(bench, "demo-0", true);
    ck_assert(provider_bench_has_event(bench, "needs 10832 MiB, of which 5312 must stay free; 592 MiB are missing"));
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm hibernate"), 0);
    free_bytes += 592 * MIB;
    provider_bench_drive(bench, 60000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
    free_bytes = 5311 * MIB;
    ask(bench, "demo-0", false);
    ck_assert(provider_bench_has_event(bench, "; 1 MiB are missing"));
    ck_assert(cc_text_starts_with(provider_bench_annotation(bench, "demo-0", CC_KEY_LIFECYCLE_REASON), "DiskFull "));
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm clone"), 0);
    expect_resumed_with(bench, 5312 * MIB);
}

static void eviction_needs_no_space_for_a_resume(struct provider_bench *bench) {
    make(bench);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_DISRUPTION_POLICY "=hibernate", NULL), 0);
    provider_bench_own(bench, "demo-0");
    disk.bytes = disk.resume_bytes = 5 * GIB;
    free_bytes = 6544 * MIB;
    provider_bench_evict(bench, "demo-0");
    provider_bench_drive(bench, 60000);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "hibernate"), MEMORY);
}

static void download_that_does_not_fit_is_not_begun(struct provider_bench *bench) {
    make(bench);
    ask(bench, "demo-0", true);
    provider_bench_drop_local(bench, N);
    disk.bytes = 5 * GIB;
    free_bytes = 5 * GIB;
    ask(bench, "demo-0", false);
    provider_bench_drive(bench, 300000);
    ck_assert(provider_bench_has_event(bench, "the guest with its download needs 5312 MiB"));
    ck_assert_uint_eq(fake_host_calls(bench->host, "snapshot import"), 0);
    expect_resumed_with(bench, 6 * GIB);
}

static void hibernate_with_a_claim_of(struct provider_bench *bench, struct vk_space_claim *claim) {
    make(bench);
    disk.bytes = 5 * GIB;
    free_bytes = 12 * GIB;
    const struct vk_vm *vm = vk_entry_find(bench->provider, "ns", "demo-0")->vm;

    ck_assert_int_eq(vk_space_admit_save(bench->provider, vm, VK_SPACE_CAPTURE, claim, &(struct cc_err){0}), 0);
    ask(bench, "demo-0", true);
}

static void work_in_progress_is_counted(struct provider_bench *bench) {
    struct vk_space_claim claim = {0};

    hibernate_with_a_claim_of(bench, &claim);
    ck_assert(provider_bench_has_event(bench, "are missing while other snapshots are written"));
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm hibernate"), 0);
    vk_space_release(&claim);
    provider_bench_drive(bench, 60000);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "hibernate"), MEMORY);
}

static void release_soon(void *claim) {
    provider_bench_sleep(VK_SPACE_WAIT_MS / 2);
    vk_space_release(claim);
}

static void work_in_progress_is_waited_for(struct provider_bench *bench) {
    struct vk_space_claim claim = {0};
    struct cc_fiber *other = cc_fiber_start(bench->loop, "other save", release_soon, &claim);

    hibernate_with_a_claim_of(bench, &claim);
    ck_assert_ptr_null(claim.provider);
    cc_fiber_join(other);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
    ck_assert(!provider_bench_has_event(bench, "Warning"));
}

static void shutdown_is_never_refused(struct provider_bench *bench) {
    make(bench);
    become(MIB, 5 * GIB);
    free_bytes = MIB;
    ck_assert_uint_eq(vk_provider_hibernate_for_shutdown(bench->provider), 0);
    ck_assert(fake_host_has_snapshot(bench->host, N));
}

static void guest_of_the_cocoon_cli_is_not_refused(struct provider_bench *bench) {
    is_of_cli = true;
    make(bench);
    become(MIB, 0);
    disk.memory_bytes = GIB;
    ask(bench, "demo-0", true);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
    ask(bench, "demo-0", false);
    expect_resumed_with(bench, MIB);
}

static void new_overlay_gets_no_credit_for_the_old(struct provider_bench *bench) {
    make(bench);
    become(RESERVE, 5 * GIB);
    become(RESERVE - MIB, 0);
    disk.file++;
    become(RESERVE - MIB, -5 * GIB);
    expect_paused(bench, false);
    become(RESERVE - MIB, 65 * MIB);
    expect_paused(bench, true);
}

static void expect_bases_counted(struct provider_bench *bench) {
    size_t saves = fake_host_calls(bench->host, "vm hibernate");

    free_bytes = 4 * GIB;
    ask(bench, "demo-0", true);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm hibernate"), saves);
    ck_assert(provider_bench_has_event(bench, "needs 6544 MiB, of which 1024 must stay free"));
    free_bytes = 7 * GIB;
    provider_bench_drive(bench, 60000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
    ask(bench, "demo-0", false);
    expect_resumed_with(bench, 4 * GIB);
}

/* As after a fork from a local capture, which gives the guest a base and pushes nothing. */
static void push_counts_the_bases_that_it_uploads(struct provider_bench *bench) {
    fake_host_set_can_hibernate(bench->host, true);
    provider_bench_make(bench, "demo-0", RUN_POD "," CC_KEY_CLUSTER "=here," CC_KEY_EPOCH "=1");
    provider_bench_own(bench, "demo-0");
    ck_assert_int_eq(provider_bench_update(bench, "demo-0", NULL), 0);
    fake_host_set_vm_memory(bench->host, N, MEMORY);
    disk.base_bytes = 5 * GIB;
    disk.bases = 1;
    expect_bases_counted(bench);
    ask(bench, "demo-0", true);
    provider_bench_drive(bench, 60000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
    ask(bench, "demo-0", false);
    expect_resumed_with(bench, 4 * GIB);
    disk.bases = 2;
    expect_bases_counted(bench);
}

static void (*const STORIES[])(struct provider_bench *) = {
    pauses_for_growth_below_the_reserve,     pauses_for_rewrites_that_take_new_space,
    spares_a_smaller_guest_while_it_can,     outlasts_a_shutdown_and_the_limits_of_setup,
    frees_the_ballast_after_the_pause,       continues_a_guest_that_qemu_may_have_stopped,
    refuses_a_hibernate_that_does_not_fit,   only_reports_with_the_cocoon_cli,
    suspend_leaves_space_for_its_resume,     eviction_needs_no_space_for_a_resume,
    download_that_does_not_fit_is_not_begun, work_in_progress_is_counted,
    work_in_progress_is_waited_for,          shutdown_is_never_refused,
    guest_of_the_cocoon_cli_is_not_refused,  new_overlay_gets_no_credit_for_the_old,
    push_counts_the_bases_that_it_uploads};

START_TEST(free_space__stories) {
    static const struct vk_disk_space_ops ops = {measure,    describe,      set_paused, set_ballast,
                                                 clone_cost, download_cost, compact};

    free_bytes = 50 * GIB;
    ballast = failures = unpauses = 0;
    disk = (struct vk_guest_disk){.memory_bytes = 200 * MIB};
    is_of_cli = false;
    neighbour_id = "";
    provider_bench_run(&(struct provider_bench_options){.disk_space = {&ops, NULL}, .has_disk_pressure = &has_pressure},
                       STORIES[_i]);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("free space");

    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, free_space__stories, 0, (int)CC_ARRAY_LENGTH(STORIES));
    return cc_test_main("provider free space", tcase);
}
