/* Goal: a guest that its host has stopped shows the cause on its pod, keeps its memory and continues afterwards, and a
 * healthy guest costs no call. */
#include <check.h>
#include <stdlib.h>

#include "base/json.h"
#include "base/text.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define GIB (INT64_C(1) << 30)
#define MEMORY 7

static struct {
    bool has_excess, is_limited, can_lift, is_failing, hangs;
    enum vk_stop stop;
    int checks, unpauses;
} host;

static bool measure(void *ctx CC_UNUSED, int64_t *ret_size, int64_t *ret_free) {
    *ret_size = *ret_free = 100 * GIB;
    return true;
}

static bool describe(void *ctx CC_UNUSED, const struct vk_vm *vm CC_UNUSED, struct vk_guest_disk *ret) {
    *ret = (struct vk_guest_disk){0};
    return true;
}

static int set_paused(void *ctx CC_UNUSED, const char *vm_id CC_UNUSED, bool is_paused, struct cc_err *err CC_UNUSED) {
    ck_assert(!is_paused);
    host.unpauses++;
    if (!host.is_failing && host.stop != VK_STOP_FROZEN)
        host.stop = VK_STOP_NONE;
    return 0;
}

static void set_ballast(void *ctx CC_UNUSED, int64_t bytes CC_UNUSED) {}

static struct vk_clone_cost download_cost(void *ctx CC_UNUSED, const char *hypervisor CC_UNUSED,
                                          const struct cc_snapshot_file *files CC_UNUSED, size_t count CC_UNUSED) {
    return (struct vk_clone_cost){.can_be_paused = true};
}

static bool applies(void *ctx CC_UNUSED, const struct vk_vm *vm CC_UNUSED) {
    return true;
}

static bool has_excess(void *ctx CC_UNUSED, const struct vk_vm *vm CC_UNUSED) {
    return host.has_excess;
}

static bool is_limited(void *ctx CC_UNUSED, const struct vk_vm *vm CC_UNUSED) {
    return host.is_limited;
}

static int check(void *ctx CC_UNUSED, const char *vm_id CC_UNUSED, struct vk_guard_result *ret, struct cc_err *err) {
    host.checks++;
    if (host.hangs && !host.has_excess)
        return cc_sleep_ms(INT32_MAX, err);
    host.is_limited = host.is_limited && !host.can_lift;
    if (host.has_excess || host.stop == VK_STOP_FROZEN)
        host.stop = host.has_excess ? VK_STOP_FROZEN : VK_STOP_NONE;
    *ret = (struct vk_guard_result){host.stop, host.is_limited};
    return 0;
}

static void make(struct provider_bench *bench) {
    provider_bench_make(bench, "demo-0", RUN_POD);
    fake_host_set_vm_memory(bench->host, N, MEMORY);
    provider_bench_sleep(30000);
}

static const char *ready_reason(struct provider_bench *bench) {
    json_t *conditions =
        cc_json_path(fake_kube_get(bench->server, "pods", "ns", "demo-0"), "status", "conditions", NULL);
    json_t *condition;
    size_t index;

    json_array_foreach (conditions, index, condition)
        if (cc_text_equal(cc_json_text(condition, "type"), "Ready"))
            return cc_text_or(cc_json_text(condition, "reason"), "");
    return "absent";
}

static void expect(struct provider_bench *bench, int64_t after_ms, const char *reason, enum vk_guest_state state) {
    provider_bench_drive(bench, after_ms);
    ck_assert_str_eq(provider_bench_condition(bench, "demo-0", "Ready"), *reason ? "False" : "True");
    ck_assert_str_eq(ready_reason(bench), reason);
    ck_assert_int_eq(vk_provider_guest_state(bench->provider, "ns", "demo-0"), state);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), MEMORY);
}

static void leaves_a_healthy_guest_alone(struct provider_bench *bench) {
    make(bench);
    expect(bench, 600000, "", VK_GUEST_RUNS);
    ck_assert_int_eq(host.checks + host.unpauses, 0);
}

static void stop_at_an_error(struct provider_bench *bench, enum vk_stop stop) {
    make(bench);
    host.is_failing = true;
    host.stop = stop;
    fake_host_set_vm_answers(bench->host, N, false);
}

static void reports_an_error_until_the_host_recovers(struct provider_bench *bench) {
    stop_at_an_error(bench, VK_STOP_DISK_ERROR);
    expect(bench, 20000, "DiskError", VK_GUEST_HELD);
    expect(bench, 900000, "DiskError", VK_GUEST_HELD);
    ck_assert_uint_eq(provider_bench_count_events(bench, "Warning DiskError"), 1);
    provider_bench_restart(bench);
    expect(bench, 20000, "DiskError", VK_GUEST_HELD);
    host.is_failing = false;
    fake_host_set_vm_answers(bench->host, N, true);
    expect(bench, 30000, "", VK_GUEST_RUNS);
}

static void finds_an_error_where_no_ping_is_sent(struct provider_bench *bench) {
    bench->provider->options.network.skips_ping = true;
    make(bench);
    host.is_failing = true;
    host.stop = VK_STOP_DISK_ERROR;
    expect(bench, 20000, "DiskError", VK_GUEST_HELD);
    host.is_failing = false;
    expect(bench, 30000, "", VK_GUEST_RUNS);
}

/* A write fails although the disk has free space, as when the file system has no inode left. */
static void reports_a_lack_of_space_that_it_cannot_measure(struct provider_bench *bench) {
    stop_at_an_error(bench, VK_STOP_DISK_FULL);
    expect(bench, 20000, "DiskFull", VK_GUEST_LACKS_SPACE);
}

static void freezes_and_thaws(struct provider_bench *bench) {
    make(bench);
    host.has_excess = true;
    expect(bench, 5000, "VMFrozen", VK_GUEST_HELD);
    ck_assert(provider_bench_has_event(bench, "Warning VMFrozen"));
    fake_host_set_vm_answers(bench->host, N, false);
    expect(bench, 900000, "VMFrozen", VK_GUEST_HELD);
    ck_assert_int_eq(host.unpauses, 0);
    provider_bench_restart(bench);
    expect(bench, 10000, "VMFrozen", VK_GUEST_HELD);
    host.has_excess = false;
    fake_host_set_vm_answers(bench->host, N, true);
    expect(bench, 30000, "", VK_GUEST_RUNS);
}

static void freezes_a_hypervisor_that_does_not_respond(struct provider_bench *bench) {
    make(bench);
    host.hangs = true;
    fake_host_set_vm_answers(bench->host, N, false);
    provider_bench_sleep(60000);
    host.has_excess = true;
    expect(bench, 10000, "VMFrozen", VK_GUEST_HELD);
}

static void lifts_the_limit_once_after_an_upgrade(struct provider_bench *bench) {
    make(bench);
    host.is_limited = true;
    for (int restarts = 1; restarts <= 3; restarts++) {
        host.can_lift = restarts > 1;
        provider_bench_restart(bench);
        expect(bench, 60000, "", VK_GUEST_RUNS);
        ck_assert_int_eq(host.is_limited, restarts == 1);
        ck_assert_int_eq(host.checks, restarts == 1 ? 1 : 2);
    }
}

static void (*const STORIES[])(struct provider_bench *) = {leaves_a_healthy_guest_alone,
                                                           reports_an_error_until_the_host_recovers,
                                                           finds_an_error_where_no_ping_is_sent,
                                                           reports_a_lack_of_space_that_it_cannot_measure,
                                                           freezes_and_thaws,
                                                           freezes_a_hypervisor_that_does_not_respond,
                                                           lifts_the_limit_once_after_an_upgrade};

START_TEST(guard__stories) {
    static const struct vk_disk_space_ops space = {.measure = measure,
                                                   .describe = describe,
                                                   .set_paused = set_paused,
                                                   .set_ballast = set_ballast,
                                                   .download_cost = download_cost};
    static const struct vk_guard_ops guard = {applies, has_excess, is_limited, check};

    host = (typeof(host)){0};
    provider_bench_run(&(struct provider_bench_options){.disk_space = {&space, NULL}, .guard = {&guard, NULL}},
                       STORIES[_i]);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("guard");

    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, guard__stories, 0, (int)CC_ARRAY_LENGTH(STORIES));
    return cc_test_main("provider guard", tcase);
}
