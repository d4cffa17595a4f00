/* Goal: a merge leaves the cgroup of the agent's container before it runs. Method: this process plays pid 1, a plain
 * directory the cgroups, and a script beside this program cocoon-image. */
#include <check.h>
#include <fcntl.h>
#include <libgen.h>
#include <sched.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "images/merger.h"
#include "support/fiber_cases.h"
#include "support/privileges.h"
#include "support/runner.h"

REAL_TEST(images_merger__leaves_the_cgroup) {
    /* It fails unless it has been added to the cgroup, which lies beside its boot layer. */
    static const char script[] = "#!/bin/sh\n[ -s \"${2%/*}/cocoon.slice/vk-cocoon-cli.scope/cgroup.procs\" ]\n";
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    char directory[] = "/tmp/vk-merger-XXXXXX", *self cc_cleanup(cc_free_p) = realpath("/proc/self/exe", NULL);
    const struct vk_host_namespaces_options host = {"/proc/self/ns", mkdtemp(directory), NULL};
    const char *program = cc_arena_printf(&arena, "%s/" CC_MERGE_PROGRAM, dirname(self));
    const char *boot_layer = cc_arena_printf(&arena, "%s/boot", directory);
    char *procs = cc_arena_printf(&arena, "%s/cocoon.slice/vk-cocoon-cli.scope/cgroup.procs", directory);
    int input cc_cleanup(cc_fd_close_p) = open("/proc/self/ns/cgroup", O_RDONLY | O_CLOEXEC);
    const struct vk_image_manifest manifest = {0};
    enum cc_merge_exit verdict;
    struct vk_merger merger;
    struct cc_err err;

    ck_assert_int_eq(cc_file_replace(program, script, sizeof script - 1, 0755, NULL), 0);
    ck_assert_int_eq(cc_file_replace(boot_layer, "", 0, 0644, NULL), 0);
    ck_assert_int_eq(vk_merger_open(boot_layer, &host, &arena, &merger, &err), 0);
    ck_assert_int_ne(merger.merge(merger.ctx, input, &manifest, NULL, &verdict, &err), 0);
    if (cc_test_needs(setns(input, CLONE_NEWCGROUP) == 0, "CAP_SYS_ADMIN, to enter namespaces")) {
        ck_assert_int_eq(cc_file_replace(procs, "", 0, 0644, NULL), 0);
        ck_assert_msg(merger.merge(merger.ctx, input, &manifest, NULL, &verdict, &err) == 0, "%s", err.msg);
        ck_assert(unlink(procs) == 0 && rmdir(dirname(procs)) == 0 && rmdir(dirname(procs)) == 0);
    }
    ck_assert(unlink(program) == 0 && unlink(boot_layer) == 0 && rmdir(directory) == 0);
}

int main(void) {
    TCase *cases = tcase_create("images_merger");

    tcase_set_timeout(cases, 60);
    tcase_add_test(cases, images_merger__leaves_the_cgroup);
    return cc_test_main("images_merger", cases);
}
