/* For tests that not every machine or user can run. Root in a container may lack capabilities, so a test asks for the
 * capability and not for the user id. Nothing here yields. */
#ifndef CC_TEST_PRIVILEGES_H
#define CC_TEST_PRIVILEGES_H

#include <stdbool.h>

/* Returns is_met. If it is false, prints the line by which hack/check reports a skip, and fails in CI. `need` completes
 * "it needs ...". The line names the running test; outside of a test, it stands for those that main() leaves out. */
bool cc_test_needs(bool is_met, const char *need);
/* Whether this process may create and configure a network namespace. It stays in its own. */
bool cc_test_can_unshare_network(void);

#endif
