#include "support/runner.h"

int cc_test_suite_main(Suite *suite) {
    SRunner *runner = srunner_create(suite);

    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);

    srunner_free(runner);
    return failed > 0;
}

int cc_test_main(const char *name, TCase *tests) {
    Suite *suite = suite_create(name);

    suite_add_tcase(suite, tests);
    return cc_test_suite_main(suite);
}
