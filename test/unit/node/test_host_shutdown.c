/* A shutdown of the host is told from a restart of the agent. The PATH holds only this test's two programs. */
#include "host_shutdown.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "aio/io.h"
#include "base/alloc.h"
#include "base/file.h"
#include "obs/log.h"
#include "support/fiber_test.h"
#include "support/runner.h"

static const struct {
    const char *systemctl, *busctl; /* shell commands; NULL = not installed */
    bool is_shutting_down;
} rows[] = {
    {"echo running", "echo b false", false},
    {"echo degraded; exit 1", "echo b false", false},
    {"[ \"$*\" = is-system-running ] && echo stopping; exit 1", NULL, true},
    {"echo running", "[ \"$5\" = PreparingForShutdown ] && echo b true", true},
    {"echo stopping >&2; exit 1", "exit 1", false},
    {"exec /bin/sleep 60", "echo b true", true},
    {NULL, NULL, false},
};

static char *install(const char *folder, const char *name, const char *command) {
    char *path = cc_xasprintf("%s/%s", folder, name);
    if (command) {
        char *text cc_cleanup(cc_free_p) = cc_xasprintf("#!/bin/sh\n%s\n", command);
        ck_assert_int_eq(cc_file_replace(path, text, strlen(text), 0700, NULL), 0);
    }
    return path;
}

static void ask(void *arg) {
    *(bool *)arg = vk_host_is_shutting_down(NULL);
}

START_TEST(host_shutdown__needs_a_clear_response) {
    char folder[] = "/tmp/vk-shutdown-XXXXXX";
    bool is_shutting_down = !rows[_i].is_shutting_down;

    ck_assert_ptr_nonnull(mkdtemp(folder));
    char *systemctl cc_cleanup(cc_free_p) = install(folder, "systemctl", rows[_i].systemctl);
    char *busctl cc_cleanup(cc_free_p) = install(folder, "busctl", rows[_i].busctl);
    setenv("PATH", folder, 1);
    cc_log_set_level(CC_LOG_ERROR);
    cc_test_run(ask, &is_shutting_down);
    cc_work_shutdown();
    unlink(systemctl);
    unlink(busctl);
    rmdir(folder);
    ck_assert_int_eq(is_shutting_down, rows[_i].is_shutting_down);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_set_timeout(tests, 30);
    tcase_add_loop_test(tests, host_shutdown__needs_a_clear_response, 0, (int)CC_ARRAY_LENGTH(rows));
    return cc_test_main("host_shutdown", tests);
}
