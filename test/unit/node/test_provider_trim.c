/* Goal: a guest is asked to drop its deleted files before it hibernates, and cannot hold the hibernate up that way. */
#include <check.h>
#include <stdlib.h>

#include "base/text.h"
#include "provider/ops/trim.h"
#include "runtime/guest_calls.h"
#include "runtime/image_name.h"
#include "support/fiber_test.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define DIGEST "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define PLAIN_IMAGE VK_PLAIN_IMAGE_PREFIX ":" DIGEST

static struct {
    int trims, exit_code;
} guest;

static int run_in_guest(void *host, const char *vm_name CC_UNUSED, const char *const *argv, size_t argc,
                        struct cc_buf *output CC_UNUSED) {
    if (argc != 2 || !cc_text_equal(argv[1], "trim"))
        return 0;
    ck_assert_uint_eq(fake_host_calls(host, "vm hibernate"), 0);
    guest.trims++;
    return guest.exit_code;
}

static void start(struct provider_bench *bench, const char *annotations) {
    fake_host_set_can_hibernate(bench->host, true);
    fake_host_on_agent(bench->host, run_in_guest, bench->host);
    fake_host_add_image(bench->host, PLAIN_IMAGE, "sha256:" DIGEST);
    fake_host_add_snapshot(bench->host,
                           &(struct fake_snapshot_spec){
                               .name = "r/y:1", .image = PLAIN_IMAGE, .image_digest = "sha256:" DIGEST, .nics = 1});
    provider_bench_make(bench, "demo-0", annotations);
    provider_bench_own(bench, "demo-0");
    ck_assert_int_eq(provider_bench_update(bench, "demo-0", NULL), 0);
    provider_bench_sleep(20000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "ready");
}

static void hibernate(struct provider_bench *bench, int trims) {
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    provider_bench_sleep(VK_TRIM_MS + 100);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm hibernate"), 1);
    ck_assert_int_eq(guest.trims, trims);
}

static void plain_guest_is_asked_first(struct provider_bench *bench) {
    start(bench, CLONE_POD);
    hibernate(bench, 1);
}

static void guest_without_the_verb_hibernates(struct provider_bench *bench) {
    guest.exit_code = VK_GUEST_EXIT_USAGE;
    start(bench, CLONE_POD);
    hibernate(bench, 1);
}

static void silent_guest_hibernates(struct provider_bench *bench) {
    start(bench, CLONE_POD);
    fake_host_fail_always(bench->host, "guest agent", (struct fake_fault){.kind = FAKE_HANG});
    hibernate(bench, 0);
}

static void other_guest_is_not_asked(struct provider_bench *bench) {
    start(bench, RUN_POD);
    hibernate(bench, 0);
}

static void (*const cases[])(struct provider_bench *bench) = {
    plain_guest_is_asked_first, guest_without_the_verb_hibernates, silent_guest_hibernates, other_guest_is_not_asked};

START_TEST(trim__precedes_a_hibernate) {
    guest = (typeof(guest)){0};
    provider_bench_run(&(struct provider_bench_options){0}, cases[_i]);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, trim__precedes_a_hibernate, 0, CC_ARRAY_LENGTH(cases));
    return cc_test_main("provider trim", tcase);
}
