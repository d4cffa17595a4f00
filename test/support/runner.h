/* Runs the tests of a file with Check, whose CK_ variables apply. Both functions free their argument, and return the
 * program's exit status. */
#ifndef CC_TEST_RUNNER_H
#define CC_TEST_RUNNER_H

#include <check.h>

int cc_test_main(const char *name, TCase *tests);
/* For a file with several TCases. */
int cc_test_suite_main(Suite *suite);

#endif
