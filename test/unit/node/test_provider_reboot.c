/* Goal: a node reports the true result of a guest's sync, and a guest cannot block its hibernate by not completing the
 * sync. */
#include <check.h>
#include <stdlib.h>

#include "base/text.h"
#include "meta/reboot.h"
#include "provider/ops/reboot.h"
#include "runtime/guest_calls.h"
#include "runtime/image_name.h"
#include "support/fiber_test.h"
#include "support/node/provider_bench.h"

#define DIGEST "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define PLAIN_IMAGE VK_PLAIN_IMAGE_PREFIX ":" DIGEST
#define NOT_FOUND 127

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

static void hibernate(struct provider_bench *bench) {
    fake_host_set_can_hibernate(bench->host, true);
    fake_host_on_exec(bench->host, run_in_guest, bench->host);
    fake_host_add_image(bench->host, PLAIN_IMAGE, "sha256:" DIGEST);
    fake_host_add_snapshot(bench->host,
                           &(struct fake_snapshot_spec){
                               .name = "r/y:1", .image = PLAIN_IMAGE, .image_digest = "sha256:" DIGEST, .nics = 1});
    provider_bench_make(bench, "demo-0", guest->is_plain ? CLONE_POD : RUN_POD);
    provider_bench_own(bench, "demo-0");
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_SYNC_REQUEST "=r1", NULL), 0);
    provider_bench_sleep(20000);
    if (guest->hangs)
        fake_host_fail_always(bench->host, "vm exec", (struct fake_fault){.kind = FAKE_HANG});
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    provider_bench_sleep(VK_SYNC_RESPONSE_MS + 1000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_SYNC_RESULT), guest->result);
}

START_TEST(sync__precedes_the_save_and_is_reported) {
    guest = &guests[_i];
    provider_bench_run(&(struct provider_bench_options){0}, hibernate);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("provider reboot");
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, sync__precedes_the_save_and_is_reported, 0, CC_ARRAY_LENGTH(guests));
    suite_add_tcase(suite, tcase);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
