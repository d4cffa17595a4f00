/* Defines a test whose body runs in a fiber. Register it with tcase_add_test, like any other.
 *
 *     FIBER_TEST(thing__sleeps) {
 *         ck_assert_int_eq(cc_sleep_ms(60000, NULL), 0);
 *     }
 *
 * FIBER_TEST runs on virtual time. REAL_TEST runs on the real loop, which sockets, pipes and processes need. */
#ifndef CC_TEST_FIBER_CASES_H
#define CC_TEST_FIBER_CASES_H

#include <check.h>

#include "support/fiber_test.h"

#define TEST_IN_FIBER(name, run)                                                                                       \
    static void name##_body(void *arg);                                                                                \
    START_TEST(name) {                                                                                                 \
        run(name##_body, NULL);                                                                                        \
    }                                                                                                                  \
    END_TEST                                                                                                           \
    static void name##_body(void *arg CC_UNUSED)

#define FIBER_TEST(name) TEST_IN_FIBER(name, cc_test_run_virtual)
#define REAL_TEST(name) TEST_IN_FIBER(name, cc_test_run)

#endif
