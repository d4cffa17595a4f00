/* The credential proxy leaves the agent's cgroup for one with a memory limit. Files stand in for the cgroups, unless
 * CC_TEST_REAL_CGROUPS is set, which only the emulated host of test/kvm/shutdown_check.py does. */
#include <check.h>
#include <sched.h>
#include <stdlib.h>

#include "aio/process.h"
#include "aio/io.h"
#include "base/alloc.h"
#include "credentials/proxy_process.h"
#include "support/fiber_test.h"
#include "support/privileges.h"
#include "support/runner.h"

#define LEAF "cocoon.slice/vk-cocoon-proxy.scope"

static void shell(const char *directory, const char *script) {
    const char *const argv[] = {"/bin/sh", "-exc", "cd \"$0\"; eval \"$1\"", directory, script, NULL};
    struct cc_buf output cc_cleanup(cc_buf_done) = {0};
    struct cc_exit exit;

    cc_buf_init(&output, 2048);
    ck_assert_int_eq(cc_process_run(argv, NULL, 0, &output, NULL, &exit, NULL), 0);
    ck_assert_msg(exit.status == 0, "%s", output.data);
}

static void on_exit_of_proxy(void *ctx CC_UNUSED) {
    ck_abort_msg("the proxy has ended");
}

static void check_while_it_runs(const char *root, const char *script) {
    const struct vk_host_namespaces_options host = {"/proc/self/ns", root, NULL};
    const struct cc_strlist headers = {0};
    const struct vk_proxy_options options = {cc_loop_current(), &headers, on_exit_of_proxy, NULL, &host};
    struct vk_proxy_process *process = NULL;
    struct cc_err err = {0};

    ck_assert_msg(vk_proxy_process_start(&options, &process, &err) == 0, "%s", err.msg);
    shell(root, script);
    vk_proxy_process_free(process);
}

static void with_files(void *arg CC_UNUSED) {
    char root[] = "/tmp/vk-proxy-cgroup-XXXXXX";

    ck_assert_ptr_nonnull(mkdtemp(root));
    shell(root, "mkdir -p " LEAF "; touch " LEAF "/cgroup.procs");
    check_while_it_runs(root, "[ -s " LEAF "/cgroup.procs ]"); /* a host without the memory controller */
    shell(root, "touch cgroup.subtree_control cocoon.slice/cgroup.subtree_control " LEAF "/memory.max");
    check_while_it_runs(root,
                        "grep -x +memory cgroup.subtree_control; grep -x +memory cocoon.slice/cgroup.subtree_control;"
                        "grep -x 1610612736 " LEAF "/memory.max");
    shell(root, "rm -r \"$PWD\"");
}

static void with_the_kernel(void *arg CC_UNUSED) {
    check_while_it_runs("/sys/fs/cgroup",
                        "grep -x haproxy /proc/$(cat " LEAF "/cgroup.procs)/comm;"
                        "grep -x 1610612736 " LEAF "/memory.max; grep -x 0 " LEAF "/memory.oom.group");
}

START_TEST(proxy__has_its_own_cgroup) {
    ck_assert_int_eq(unshare(CLONE_NEWNET), 0);
    cc_test_run(getenv("CC_TEST_REAL_CGROUPS") ? with_the_kernel : with_files, NULL);
    cc_work_shutdown();
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("credentials_cgroup");

    tcase_set_timeout(tests, 120);
    if (cc_test_needs(cc_test_can_unshare_network(), "CAP_SYS_ADMIN and CAP_NET_ADMIN, to run the proxy") &&
        cc_test_needs(!cc_test_is_slow(), "to set the proxy's descriptor limit, which valgrind prevents"))
        tcase_add_test(tests, proxy__has_its_own_cgroup);
    return cc_test_main("credentials_cgroup", tests);
}
