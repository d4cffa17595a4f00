/* Goal: a node reports the true result of a guest's sync, however long the save takes, and a guest cannot block its
 * hibernate by not completing the sync. */
#include <check.h>
#include <stdlib.h>

#include "base/text.h"
#include "meta/reboot.h"
#include "meta/synced.h"
#include "provider/ops/reboot.h"
#include "runtime/guest_calls.h"
#include "runtime/image_name.h"
#include "support/fiber_test.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define DIGEST "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define PLAIN_IMAGE VK_PLAIN_IMAGE_PREFIX ":" DIGEST
#define NOT_FOUND 127
#define KILLED 137
#define SLOW_SAVE_MS INT64_C(90000)

static const struct guest {
    bool is_plain, hangs, syncs_only_once;
    int verb_code, program_code; /* of `cocoon-guest sync`, and of the image's `sync` */
    const char *result;
} guests[] = {
    {.is_plain = true, .program_code = NOT_FOUND, .result = "r1 true"},
    {.is_plain = true, .verb_code = VK_GUEST_EXIT_USAGE, .result = "r1 old"},
    {.is_plain = true, .verb_code = VK_GUEST_EXIT_USAGE, .program_code = NOT_FOUND, .result = "r1 false"},
    {.is_plain = true, .verb_code = 1, .result = "r1 false"},
    {.is_plain = true, .hangs = true, .result = "r1 false"},
    {.is_plain = true, .syncs_only_once = true, .result = "r1 false"},
    {.verb_code = NOT_FOUND, .result = "r1 true"},
    {.program_code = NOT_FOUND, .result = "r1 false"},
};
static const struct guest *guest;
static int syncs;

static int run_in_guest(void *host, const char *vm_name CC_UNUSED, const char *const *argv, size_t argc,
                        struct cc_buf *output CC_UNUSED) {
    if (!cc_text_equal(argv[argc - 1], "sync"))
        return 0;
    ck_assert_uint_eq(fake_host_calls(host, "vm hibernate"), 0);
    if (guest->syncs_only_once && ++syncs > 1)
        return 1;
    return argc == 2 ? guest->verb_code : guest->program_code;
}

static void make_and_request_sync(struct provider_bench *bench, bool is_plain, fake_exec_fn run) {
    fake_host_set_can_hibernate(bench->host, true);
    fake_host_on_exec(bench->host, run, bench->host);
    fake_host_add_image(bench->host, PLAIN_IMAGE, "sha256:" DIGEST);
    fake_host_add_snapshot(bench->host,
                           &(struct fake_snapshot_spec){
                               .name = "r/y:1", .image = PLAIN_IMAGE, .image_digest = "sha256:" DIGEST, .nics = 1});
    provider_bench_make(bench, "demo-0", is_plain ? CLONE_POD : RUN_POD);
    provider_bench_own(bench, "demo-0");
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_SYNC_REQUEST "=r1", NULL), 0);
    provider_bench_sleep(20000);
}

static void expect_hibernated(struct provider_bench *bench, const char *result, bool is_proven) {
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_SYNC_RESULT), result);
    ck_assert_str_eq(provider_bench_tag_annotation(bench, N, "hibernate", CC_ANNOTATION_SYNCED_FOR),
                     is_proven ? "r1" : "");
}

static void hibernate(struct provider_bench *bench) {
    make_and_request_sync(bench, guest->is_plain, run_in_guest);
    if (guest->hangs)
        fake_host_fail_always(bench->host, "vm exec", (struct fake_fault){.kind = FAKE_HANG});
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    provider_bench_sleep(VK_SYNC_RESPONSE_MS + 1000);
    /* If only the second sync fails, the freeze of the first still holds. */
    expect_hibernated(bench, guest->result, guest->is_plain && guest->verb_code == 0 && !guest->hangs);
}

/* Each save begins 90 seconds before it stops the VM. */
static const struct slow_save {
    size_t unextended_saves; /* during so many saves, each sync exits with `code` */
    int code;
    size_t saves;
    const char *result;
} slow_saves[] = {
    {0, 0, 1, "r1 true"},
    {1, KILLED, 2, "r1 true"},
    {VK_SYNCED_SAVE_ATTEMPTS, KILLED, VK_SYNCED_SAVE_ATTEMPTS, "r1 false"},
    {1, 1, 1, "r1 false"},
};
static const struct slow_save *slow_save;

static int run_during_slow_save(void *host, const char *vm_name CC_UNUSED, const char *const *argv CC_UNUSED,
                                size_t argc CC_UNUSED, struct cc_buf *output CC_UNUSED) {
    size_t saves = fake_host_calls(host, "vm hibernate");

    return saves > fake_host_calls(host, "vm restore") && saves <= slow_save->unextended_saves ? slow_save->code : 0;
}

static void hibernate_slowly(struct provider_bench *bench) {
    make_and_request_sync(bench, true, run_during_slow_save);
    fake_host_set_latency(bench->host, "vm hibernate", SLOW_SAVE_MS);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    provider_bench_sleep((VK_SYNCED_SAVE_ATTEMPTS + 1) * SLOW_SAVE_MS);
    expect_hibernated(bench, slow_save->result, cc_text_equal(slow_save->result, "r1 true"));
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm hibernate"), slow_save->saves);
}

/* --- the stop of the command -------------------------------------------------------------------------------------- */

static const struct stop {
    int64_t takes_ms;
    bool follows_cancel; /* of an earlier reboot, which has frozen the guest */
    const char *result;
} stops[] = {{0, false, "r1 true"}, {10000, false, "r1 true"}, {0, true, "r1 true"}, {3600000, false, "r1 false"}};
static const struct stop *stop;
static struct cc_mono signalled;
static bool is_running, ran_at_sync;

static int run_program(void *host CC_UNUSED, const char *vm_name CC_UNUSED, const char *const *argv, size_t argc,
                       struct cc_buf *output CC_UNUSED) {
    ran_at_sync |= is_running && cc_text_equal(argv[argc - 1], "sync");
    if (argc < 2 || !cc_text_equal(argv[1], "ensure"))
        return 0;
    if (!cc_text_equal(argv[argc - 1], "none")) {
        is_running = true;
        return VK_COMMAND_RUNNING;
    }
    signalled = signalled.ns != 0 ? signalled : cc_now_mono();
    is_running = cc_mono_diff_ms(cc_now_mono(), signalled) < stop->takes_ms;
    return is_running ? VK_COMMAND_STARTING : VK_COMMAND_RUNNING;
}

static void stop_and_cancel(struct provider_bench *bench) {
    signalled = (struct cc_mono){};
    ran_at_sync = false;
    make_and_request_sync(bench, true, run_program);
    ck_assert(is_running);
    if (stop->follows_cancel)
        ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_SYNC_RESULT "=r0 true", NULL), 0);
    struct cc_mono began = cc_now_mono();

    fake_host_fail_always(bench->host, "vm hibernate", (struct fake_fault){.kind = FAKE_FAIL});
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    provider_bench_sleep(120000);
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_SYNC_RESULT), stop->result);
    ck_assert(signalled.ns != 0 && ran_at_sync == cc_text_equal(stop->result, "r1 false"));
    ck_assert((cc_mono_diff_ms(signalled, began) >= VK_FREEZE_MS) == stop->follows_cancel);
    is_running = false;
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE, NULL), 0);
    provider_bench_sleep(5000);
    ck_assert(is_running);
}

#define OWN_COMMAND CC_KEY_COMMAND "={\\'command\\':[\\'serve\\']}"

/* As cocoon-guest, which leaves a pod's earlier command running when the pod asks for the image's program. */
static const char *running;

static int follow_orders(void *host CC_UNUSED, const char *vm_name CC_UNUSED, const char *const *argv, size_t argc,
                         struct cc_buf *output CC_UNUSED) {
    if (argc < 2 || !cc_text_equal(argv[1], "ensure"))
        return 0;
    if (cc_text_equal(argv[argc - 1], "none"))
        running = "nothing";
    else if (cc_text_equal(argv[argc - 1], "serve"))
        running = "the command";
    else if (!cc_text_equal(running, "the command"))
        running = "the image's program";
    return VK_COMMAND_RUNNING;
}

static bool is_reverted;

static void remove_command_and_cancel(struct provider_bench *bench) {
    running = "nothing";
    make_and_request_sync(bench, true, follow_orders);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", OWN_COMMAND, NULL), 0);
    provider_bench_sleep(5000);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_COMMAND, NULL), 0);
    provider_bench_sleep(5000);
    ck_assert_str_eq(running, "the command");
    fake_host_fail_always(bench->host, "vm hibernate", (struct fake_fault){.kind = FAKE_FAIL});
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    provider_bench_sleep(120000);
    ck_assert_str_eq(running, "nothing");
    if (is_reverted)
        ck_assert_int_eq(provider_bench_change(bench, "demo-0", OWN_COMMAND, NULL), 0);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE, NULL), 0);
    provider_bench_sleep(5000);
    ck_assert_str_eq(running, is_reverted ? "the command" : "the image's program");
}

START_TEST(command__after_a_cancel_is_what_the_spec_says_then) {
    is_reverted = _i;
    provider_bench_run(&(struct provider_bench_options){0}, remove_command_and_cancel);
}
END_TEST

START_TEST(command__ends_before_the_sync_and_returns_after_a_cancel) {
    stop = &stops[_i];
    provider_bench_run(&(struct provider_bench_options){0}, stop_and_cancel);
}
END_TEST

START_TEST(slow_save__keeps_the_freeze_or_is_repeated) {
    slow_save = &slow_saves[_i];
    provider_bench_run(&(struct provider_bench_options){0}, hibernate_slowly);
}
END_TEST

START_TEST(sync__precedes_the_save_and_is_reported) {
    guest = &guests[_i];
    provider_bench_run(&(struct provider_bench_options){0}, hibernate);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, sync__precedes_the_save_and_is_reported, 0, CC_ARRAY_LENGTH(guests));
    tcase_add_loop_test(tcase, slow_save__keeps_the_freeze_or_is_repeated, 0, CC_ARRAY_LENGTH(slow_saves));
    tcase_add_loop_test(tcase, command__ends_before_the_sync_and_returns_after_a_cancel, 0, CC_ARRAY_LENGTH(stops));
    tcase_add_loop_test(tcase, command__after_a_cancel_is_what_the_spec_says_then, 0, 2);
    return cc_test_main("provider reboot", tcase);
}
