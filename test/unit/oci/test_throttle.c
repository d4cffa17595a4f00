#include "oci/throttle.h"

#include <check.h>

#include "aio/fiber.h"
#include "http/retry_after.h"
#include "support/fiber_cases.h"
#include "support/memory_registry.h"
#include "support/runner.h"

#define DATE "Sun, 06 Nov 1994 08:49:37 GMT"

START_TEST(throttle__a_date_counts_from_the_servers_own) {
    static const struct {
        const char *value, *date;
        int64_t ms;
    } rows[] = {{"60", NULL, 60000},
                {"60", DATE, 60000},
                {"9223372036854775807", NULL, 86400000},
                {"Sun, 06 Nov 1994 08:50:07 GMT", DATE, 30000},
                {"Sunday, 06-Nov-94 08:50:07 GMT", DATE, 30000},
                {"Sun Nov  6 08:50:07 1994", DATE, 30000},
                {"Fri, 01 Jan 2100 00:00:00 GMT", DATE, 86400000},
                {"Fri, 01 Jan 2100 00:00:00 GMT", NULL, 0},
                {"Fri, 01 Jan 2100 00:00:00 GMT", "today", 0},
                {"Sun, 06 Nov 1994 08:49:00 GMT", DATE, 0},
                {"-5", DATE, 0},
                {"soon", DATE, 0},
                {NULL, DATE, 0}};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++)
        ck_assert_msg(cc_retry_after_ms(rows[i].value, rows[i].date) == rows[i].ms, "row %zu", i);
}
END_TEST

FIBER_TEST(throttle__waits_are_spread_and_bounded) {
    int64_t least = INT64_MAX, most = 0, total = 0;
    for (int i = 0; i < 100; i++) {
        int64_t ms = cc_throttle_next_ms(&(struct cc_throttle){.base_ms = 1000}, 60000);
        least = ms < least ? ms : least;
        most = ms > most ? ms : most;
    }
    ck_assert(least >= 60000 && most <= 70000 && most - least > 5000);
    struct cc_throttle throttle = {.base_ms = 1000};
    for (int64_t ms, backoff_ms = 1000; (ms = cc_throttle_next_ms(&throttle, 0)) > 0; total += ms) {
        ck_assert(ms >= backoff_ms && ms <= backoff_ms * 3 / 2);
        backoff_ms *= backoff_ms < 16000 ? 2 : 1;
        ck_assert_int_eq(cc_sleep_ms(ms, NULL), 0);
    }
    ck_assert(total <= CC_THROTTLE_MS && total >= CC_THROTTLE_MS - 24000);
    CC_DEADLINE_MS(45000);
    ck_assert_int_gt(cc_throttle_next_ms(&(struct cc_throttle){.base_ms = 1000}, 30000), 0);
    ck_assert_int_eq(cc_throttle_next_ms(&(struct cc_throttle){.base_ms = 1000}, 43000), 0);
}

struct scene {
    struct cc_mono began, checked;
    int64_t throttled_ms, allowed_ms;
};

static CC_NO_YIELD int check(void *ctx, struct cc_err *err) {
    struct scene *scene = ctx;
    scene->checked = cc_now_mono();
    return cc_mono_diff_ms(scene->checked, scene->began) < scene->allowed_ms ? 0 : cc_err_set(err, CC_CONFLICT, "gone");
}

static CC_NO_YIELD int refuse(void *ctx, enum cc_registry_op op CC_UNUSED, const char *repository CC_UNUSED,
                              const char *reference CC_UNUSED, struct cc_err *err) {
    const struct scene *scene = ctx;
    ck_assert_int_eq(cc_mono_diff_ms(cc_now_mono(), scene->checked), 0);
    if (cc_mono_diff_ms(cc_now_mono(), scene->began) >= scene->throttled_ms)
        return 0;
    cc_err_set(err, CC_THROTTLED, "slow down");
    err->retry_after_ms = 60000;
    return CC_THROTTLED;
}

FIBER_TEST(throttle__each_write_of_a_manifest_follows_its_own_check) {
    static const struct {
        int64_t throttled_ms, allowed_ms, ended_by_ms;
        int code, writes;
    } rows[] = {{60000, INT64_MAX, 70000, 0, 2},
                {60000, 15000, 20000, CC_CONFLICT, 1},
                {INT64_MAX, INT64_MAX, CC_THROTTLE_MS, CC_THROTTLED, 5}};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct cc_memory_registry *store = cc_memory_registry_new();
        struct cc_registry port = cc_memory_registry_port(store);
        struct scene scene = {cc_now_mono(), {0}, rows[i].throttled_ms, rows[i].allowed_ms};
        const struct cc_manifest_write write = {"vm", "hibernate", "{}", 2, check, &scene};
        cc_memory_registry_manner(store)->accept_dangling = true;
        cc_memory_registry_set_hook(store, refuse, &scene);
        ck_assert_int_eq(cc_throttle_put_manifest(&port, &write, NULL), rows[i].code);
        ck_assert_int_eq(cc_memory_registry_calls(store, CC_REGISTRY_PUT_MANIFEST), rows[i].writes);
        ck_assert_int_eq(cc_memory_registry_tag_count(store), rows[i].code == 0);
        ck_assert_int_le(cc_mono_diff_ms(cc_now_mono(), scene.began), rows[i].ended_by_ms);
        cc_memory_registry_free(store);
    }
}

static void end_waits_soon(void *arg CC_UNUSED) {
    ck_assert_int_eq(cc_sleep_ms(2500, NULL), 0);
    cc_throttle_end_waits();
}

FIBER_TEST(throttle__a_shutdown_ends_the_waits) {
    struct cc_memory_registry *store = cc_memory_registry_new();
    struct cc_registry port = cc_memory_registry_port(store);
    struct scene scene = {cc_now_mono(), {0}, INT64_MAX, INT64_MAX};
    const struct cc_manifest_write write = {"vm", "hibernate", "{}", 2, check, &scene};
    struct cc_fiber *shutdown = cc_fiber_start(cc_loop_current(), "shutdown", end_waits_soon, NULL);
    cc_memory_registry_set_hook(store, refuse, &scene);
    ck_assert_int_eq(cc_throttle_put_manifest(&port, &write, NULL), CC_THROTTLED);
    ck_assert_int_eq(cc_mono_diff_ms(cc_now_mono(), scene.began), 3000);
    ck_assert_int_eq(cc_memory_registry_calls(store, CC_REGISTRY_PUT_MANIFEST), 2);
    cc_fiber_join_p(&shutdown);
    cc_memory_registry_free(store);
}

int main(void) {
    TCase *tests = tcase_create("all");
    tcase_add_test(tests, throttle__a_date_counts_from_the_servers_own);
    tcase_add_test(tests, throttle__waits_are_spread_and_bounded);
    tcase_add_test(tests, throttle__each_write_of_a_manifest_follows_its_own_check);
    tcase_add_test(tests, throttle__a_shutdown_ends_the_waits); /* last, because it lasts for the process */
    return cc_test_main("throttle", tests);
}
