/* Goal: a guest's clock is right after everything that stops the guest.
 * Method: the guest's clock falls behind by each stop, and moves only by the node's calls. */
#include <check.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/text.h"
#include "runtime/guest_calls.h"
#include "runtime/image_name.h"
#include "support/fiber_test.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define DIGEST "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define PLAIN_IMAGE VK_PLAIN_IMAGE_PREFIX ":" DIGEST
#define STOP_MS 7000

static struct {
    int64_t behind_ms, next_delay_ms;
    int calls;
    bool lacks_verb, refuses;
} guest;

static int run_in_guest(void *ctx CC_UNUSED, const char *vm_name, const char *const *argv, size_t argc,
                        struct cc_buf *output CC_UNUSED) {
    bool is_verb = argc == 3 && cc_text_equal(argv[1], "clock");

    if (!cc_text_equal(vm_name, N) || !(is_verb || (argc == 5 && cc_text_equal(argv[3], "cocoon-clock"))))
        return 0;
    guest.calls++;
    if (guest.next_delay_ms > 0)
        provider_bench_sleep(guest.next_delay_ms);
    guest.next_delay_ms = 0;
    if (guest.refuses || (is_verb && guest.lacks_verb))
        return guest.refuses ? 1 : VK_GUEST_EXIT_USAGE;
    guest.behind_ms = cc_now_wall().ns / CC_NS_PER_MS - (int64_t)(strtod(argv[argc - 1], NULL) * 1000);
    return 0;
}

static void start(struct provider_bench *bench, const char *annotations) {
    fake_host_set_can_hibernate(bench->host, true);
    fake_host_on_agent(bench->host, run_in_guest, NULL);
    fake_host_add_image(bench->host, PLAIN_IMAGE, "sha256:" DIGEST);
    fake_host_add_snapshot(bench->host,
                           &(struct fake_snapshot_spec){
                               .name = "r/y:1", .image = PLAIN_IMAGE, .image_digest = "sha256:" DIGEST, .nics = 1});
    fake_host_set_latency(bench->host, "snapshot save", STOP_MS);
    provider_bench_make(bench, "demo-0", annotations);
    provider_bench_own(bench, "demo-0");
    ck_assert_int_eq(provider_bench_update(bench, "demo-0", NULL), 0);
    provider_bench_sleep(20000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "ready");
    ck_assert_int_eq(guest.calls, 0);
    guest.behind_ms = STOP_MS;
}

static void capture(struct provider_bench *bench, int64_t wait_ms) {
    char *text cc_cleanup(cc_free_p) =
        cc_xasprintf(CC_KEY_CAPTURE_PREFIX "snapshot-1=%s", provider_bench_annotation(bench, "demo-0", CC_KEY_VM_ID));

    ck_assert_int_eq(provider_bench_change(bench, "demo-0", text, NULL), 0);
    provider_bench_sleep(wait_ms);
}

static void expect_right(int calls) {
    ck_assert_int_le(guest.behind_ms, 1);
    ck_assert_int_eq(guest.calls, calls);
}

static void capture_sets_it_before_the_push_ends(struct provider_bench *bench) {
    start(bench, RUN_POD);
    fake_host_set_latency(bench->host, "snapshot export", 60000);
    capture(bench, STOP_MS + 1000);
    expect_right(1);
}

static void older_plain_guest_gets_the_script(struct provider_bench *bench) {
    guest.lacks_verb = true;
    start(bench, CLONE_POD);
    capture(bench, STOP_MS + 1000);
    expect_right(2);
}

static void slow_call_is_repeated(struct provider_bench *bench) {
    start(bench, CLONE_POD);
    guest.next_delay_ms = 3000;
    capture(bench, STOP_MS + 4000);
    expect_right(2);
}

static void refusal_fails_nothing_else(struct provider_bench *bench) {
    guest.refuses = true;
    start(bench, RUN_POD);
    capture(bench, 50000);
    ck_assert_int_eq(guest.calls, 3);
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_CAPTURE_RESULT), "snapshot-1");
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "ready");
}

static void restart_during_a_capture_sets_it(struct provider_bench *bench) {
    start(bench, RUN_POD);
    capture(bench, STOP_MS / 2);
    guest.refuses = true;
    provider_bench_stop(bench);
    guest.refuses = false;
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    provider_bench_drive(bench, 20000);
    ck_assert_int_le(guest.behind_ms, 1);
}

static void baseline_for_a_sub_agent_sets_it(struct provider_bench *bench) {
    start(bench, RUN_POD);
    provider_bench_make(bench, "demo-1",
                        CC_KEY_VM_NAME "=vk-ns-demo-1," CC_KEY_MANAGED "=true," CC_KEY_FORK_FROM "=" N);
    provider_bench_sleep(STOP_MS + 1000);
    expect_right(1);
}

static void failed_hibernate_sets_it(struct provider_bench *bench) {
    start(bench, RUN_POD);
    fake_host_fail_always(bench->host, "snapshot export", (struct fake_fault){.kind = FAKE_FAIL});
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    provider_bench_sleep(100);
    expect_right(1);
}

static void sleep_of_the_host_sets_it(struct provider_bench *bench) {
    start(bench, RUN_POD);
    cc_test_sleep_host(STOP_MS);
    provider_bench_sleep(60000);
    expect_right(1);
}

static void (*const cases[])(struct provider_bench *bench) = {
    capture_sets_it_before_the_push_ends,
    older_plain_guest_gets_the_script,
    slow_call_is_repeated,
    refusal_fails_nothing_else,
    restart_during_a_capture_sets_it,
    baseline_for_a_sub_agent_sets_it,
    failed_hibernate_sets_it,
    sleep_of_the_host_sets_it,
};

START_TEST(guest_clock__holds) {
    guest = (typeof(guest)){0};
    provider_bench_run(&(struct provider_bench_options){0}, cases[_i]);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, guest_clock__holds, 0, CC_ARRAY_LENGTH(cases));
    return cc_test_main("provider guest clock", tcase);
}
