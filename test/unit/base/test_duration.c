/* Durations as flags and custom resources write them. */
#include <check.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/time.h"
#include "support/runner.h"

static const struct {
    const char *text;
    int64_t seconds;
} valid[] = {{"0s", 0},
             {"90s", 90},
             {"10m", 600},
             {"24h", 86400},
             {"1h30m", 5400},
             {"1h0m5s", 3605},
             {"5s1h", 3605},
             {"1m1m", 120},
             {"0000000000000000000000007s", 7},
             {"87600h", CC_DURATION_SECONDS_MAX},
             {"315360000s", CC_DURATION_SECONDS_MAX}};

START_TEST(duration__is_the_sum_of_its_parts) {
    int64_t seconds = -1;

    ck_assert(cc_duration_parse(valid[_i].text, &seconds));
    ck_assert_int_eq(seconds, valid[_i].seconds);
}
END_TEST

static const char *const invalid[] = {NULL,
                                      "",
                                      "0",
                                      "10",
                                      "s",
                                      "1hm",
                                      "1h30",
                                      "-1s",
                                      "+1s",
                                      "1.5h",
                                      "500ms",
                                      "1d",
                                      "1H",
                                      " 1s",
                                      "1s ",
                                      "1h 5m",
                                      "315360001s",
                                      "87600h1s",
                                      "3153600009h",
                                      "9223372036854775807h",
                                      "18446744073709551626s"};

START_TEST(duration__a_refusal_leaves_the_result_alone) {
    int64_t seconds = 42;

    ck_assert(!cc_duration_parse(invalid[_i], &seconds));
    ck_assert_int_eq(seconds, 42);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, duration__is_the_sum_of_its_parts, 0, CC_ARRAY_LENGTH(valid));
    tcase_add_loop_test(tcase, duration__a_refusal_leaves_the_result_alone, 0, CC_ARRAY_LENGTH(invalid));
    return cc_test_main("duration", tcase);
}
