/* Goal: a save, hibernate or restore runs to its end whatever happens to its caller, and nothing else touches the VM
 * until then. Method: a shell script plays cocoon; it logs its arguments and can be held until the test releases it. */
#include <check.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "aio/sync.h"
#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"
#include "obs/log.h"
#include "runtime/cocoon_cli.h"
#include "support/fiber_cases.h"
#include "support/fiber_test.h"
#include "support/node/cocoon_script.h"
#include "support/runner.h"

/* Ends by itself, so that a failed test leaves nothing running. */
#define HOLD "echo $$ >$D/pid; i=0; until [ -e $D/go ] || [ $i = 3000 ]; do sleep 0.01; i=$((i+1)); done; "
#define INSPECT(record) "[ $2 = inspect ] && { echo '{\"id\":\"A1\"," record "}'; exit; }; "
#define STOPPED INSPECT("\"state\":\"stopped\"")

static struct vk_cocoon_cli *cli;
static struct vk_runtime runtime;

static void open_cli(bool saves_only) {
    vk_cocoon_cli_free(cli);
    cli = vk_cocoon_cli_new(&(struct vk_cocoon_cli_options){.binary = cocoon_script_path("cocoon"),
                                                            .restore_mode = "mmap",
                                                            .root_directory = cocoon_script_directory(),
                                                            .saves_only = saves_only});
    runtime = vk_cocoon_cli_port(cli);
}

static void set_up(void) {
    cocoon_script_set_up();
    open_cli(false);
    cc_log_set_level(CC_LOG_ERROR);
}

static void tear_down(void) {
    vk_cocoon_cli_free(cc_take(cli));
    cocoon_script_tear_down();
}

static const char *calls(void) {
    return cocoon_script_read("log");
}

static int hibernate(struct cc_err *err) {
    return runtime.ops->hibernate(runtime.ctx, "n", "A1", "d", err);
}

static int save(struct cc_err *err) {
    return runtime.ops->snapshot_save(runtime.ctx, "n", "A1", "d", err);
}

static int restore(struct cc_err *err) {
    return runtime.ops->restore(runtime.ctx, "A1", "n", err);
}

static int start(struct cc_err *err) {
    return runtime.ops->start(runtime.ctx, "A1", err);
}

static int remove_vm(struct cc_err *err) {
    return runtime.ops->remove(runtime.ctx, "A1", err);
}

static int await_save(struct cc_err *err) {
    return runtime.ops->await_save(runtime.ctx, "A1", err);
}

/* The first three are never killed. */
static int (*const operations[])(struct cc_err *err) = {hibernate, save, restore, start, remove_vm, await_save};

REAL_TEST(save__arguments) {
    cocoon_script_write("", "exit 0");
    ck_assert_int_eq(hibernate(NULL), 0);
    ck_assert_int_eq(save(NULL), 0);
    ck_assert_int_eq(runtime.ops->snapshot_save(runtime.ctx, "n", "A1", "", NULL), 0);
    ck_assert_int_eq(runtime.ops->hibernate(runtime.ctx, "n", "--all", "", NULL), CC_INVALID);
    ck_assert_str_eq(calls(), "vm hibernate --name n --description d A1\nsnapshot save --name n --description d A1\n"
                              "snapshot save --name n A1\n");
    /* The cocoon CLI, and cocoon-qemu of 0.6.0, would refuse --share. */
    cocoon_script_write("", "exit 0");
    ck_assert_int_eq(runtime.ops->hibernate_for_resume(runtime.ctx, "n", "A1", "d", NULL), 0);
    ck_assert_str_eq(calls(), "vm hibernate --name n --description d A1\n");
    cocoon_script_write("", "exit 0");
    ck_assert_int_eq(restore(NULL), CC_PROTOCOL);
    ck_assert_str_eq(calls(), "vm inspect A1\n");
    cocoon_script_write("", STOPPED "exit 0");
    ck_assert_int_eq(restore(NULL), 0);
    ck_assert_str_eq(calls(), "vm inspect A1\nvm restore --restore-mode mmap A1 n\n");
    cocoon_script_write("", INSPECT("\"config\":{\"windows\":true}") "exit 0");
    ck_assert_int_eq(restore(NULL), 0);
    ck_assert_str_eq(calls(), "vm inspect A1\nvm restore --restore-mode copy A1 n\n");
    cocoon_script_write("", INSPECT("\"hypervisor\":\"firecracker\"") "exit 0");
    ck_assert_int_eq(restore(NULL), 0);
    ck_assert_str_eq(calls(), "vm inspect A1\nvm restore A1 n\n");

    open_cli(false);
    cocoon_script_write("--description --restore-mode", STOPPED "exit 0");
    ck_assert_int_eq(save(NULL), 0);
    ck_assert_int_eq(restore(NULL), 0);
    ck_assert_str_eq(calls(), "snapshot save --name n A1\nvm inspect A1\nvm restore A1 n\n");
}

REAL_TEST(save__shares_if_the_runtime_can) {
    struct vk_cli_features features;
    const struct vk_vm *vm = NULL;

    for (int can_share = 0; can_share < 2; can_share++) {
        const char *flag = can_share ? " --share" : "";
        char *wanted cc_cleanup(cc_free_p) =
            cc_xasprintf("snapshot save --name n --description d A1\nsnapshot save%s --name n A1\n"
                         "vm inspect A1\nvm restore --restore-mode mmap%s A1 n\n"
                         "vm clone --output json --restore-mode mmap n\n"
                         "vm clone --output json --restore-mode mmap%s n\n",
                         flag, flag, flag);

        cocoon_script_write("", STOPPED "[ $2 != clone ]");
        ck_assert_int_eq(vk_cocoon_cli_check(cli, &features, NULL), 0);
        ck_assert_int_eq(save(NULL), 0);
        ck_assert_int_eq(runtime.ops->snapshot_save_for_forks(runtime.ctx, "n", "A1", "", NULL), 0);
        ck_assert_int_eq(restore(NULL), 0);
        for (int may_share = 0; may_share < 2; may_share++) {
            const struct vk_clone_options options = {.snapshot = "n", .nics = -1, .may_share = may_share};

            ck_assert_int_eq(runtime.ops->clone(runtime.ctx, &options, &vm, NULL), CC_IO);
        }
        ck_assert_str_eq(calls(), wanted);
        cocoon_script_describe("{\"hypervisor\":\"qemu-kvm\",\"platform\":\"qemu-kvm\",\"shares\":true}");
    }
}

REAL_TEST(save__hibernate_is_unsupported) {
    static const char *const lacks[] = {"hibernate", "restore"};
    struct cc_err err;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(lacks); i++) {
        open_cli(false);
        cocoon_script_write(lacks[i], "exit 0");
        ck_assert_int_eq(hibernate(&err), CC_UNSUPPORTED);
        ck_assert_str_eq(calls(), "");
    }
    open_cli(true);
    cocoon_script_write("", "exit 0");
    ck_assert_int_eq(hibernate(&err), CC_UNSUPPORTED);
    ck_assert_str_eq(calls(), "");

    open_cli(false);
    cocoon_script_write("", "echo 'Error: backend firecracker does not support hibernate' >&2; exit 1");
    ck_assert_int_eq(hibernate(&err), CC_UNSUPPORTED);
    ck_assert_int_eq(err.code, CC_UNSUPPORTED);
    ck_assert_str_eq(calls(), "vm hibernate --name n --description d A1\n");
    /* cocoon was replaced by an older one after the check. */
    cocoon_script_write("", "echo 'Error: unknown flag: --name' >&2; exit 1");
    ck_assert_int_eq(hibernate(&err), CC_UNSUPPORTED);
    cocoon_script_write("", "echo 'Error: disk full' >&2; exit 1");
    ck_assert_int_eq(hibernate(&err), CC_IO);
    ck_assert_str_eq(err.msg, "cocoon vm hibernate n: exit status 1 (output: Error: disk full)");

    /* A check that fails is no reason to let the guest run on after its snapshot. */
    open_cli(false);
    cocoon_script_write("help", "exit 0");
    ck_assert_int_eq(hibernate(&err), 0);
    ck_assert_str_eq(calls(), "vm hibernate --name n --description d A1\n");
}

static void falls_back(void *arg) {
    const struct vk_clone_options clone = {.name = "a", .snapshot = "s", .nics = -1};
    const struct vk_vm *vm = NULL;
    bool is_restore_first = *(bool *)arg;

    cocoon_script_write("", STOPPED "echo 'Error: invalid restore mode'; exit 1");
    ck_assert_int_eq(restore(NULL), CC_IO);
    ck_assert_str_eq(calls(),
                     "vm inspect A1\nvm restore --restore-mode mmap A1 n\nvm restore --restore-mode copy A1 n\n");
    cocoon_script_write("", STOPPED "echo 'warn: restore mode mmap degraded'; echo 'Error: disk full'; exit 1");
    ck_assert_int_eq(restore(NULL), CC_IO);
    ck_assert_str_eq(calls(), "vm inspect A1\nvm restore --restore-mode mmap A1 n\n");
    cocoon_script_write("",
                        STOPPED "case \"$*\" in *mmap*) echo 'Error: vm.restore: unknown variant `CopyOnWrite`' >&2; "
                                "exit 1;; esac; echo '{\"id\":\"A1\"}'");
    if (is_restore_first) {
        ck_assert_int_eq(restore(NULL), 0);
        ck_assert_str_eq(calls(),
                         "vm inspect A1\nvm restore --restore-mode mmap A1 n\nvm restore --restore-mode copy A1 n\n");
    }
    ck_assert_int_eq(runtime.ops->clone(runtime.ctx, &clone, &vm, NULL), 0);
    vk_vm_unref(vm);
    ck_assert_int_eq(restore(NULL), 0);
    const char *all = calls();

    ck_assert_int_eq(strstr(all, "--name a --restore-mode mmap s\n") == NULL, is_restore_first);
    ck_assert_pstr_eq(strstr(all, "copy s\n"),
                      "copy s\nvm inspect A1\nvm inspect A1\nvm restore --restore-mode copy A1 n\n");
}

START_TEST(save__refused_restore_mode_becomes_copy) {
    cc_test_run(falls_back, &(bool){_i == 0});
}
END_TEST

static pid_t await_held_child(void) {
    CC_DEADLINE_MS(30000);
    while (!cc_text_ends_with(cocoon_script_read("pid"), "\n"))
        ck_assert_int_eq(cc_sleep_ms(5, NULL), 0);
    return (pid_t)strtol(cocoon_script_read("pid"), NULL, 10);
}

static void release_child(void) {
    ck_assert_int_eq(cc_file_replace(cocoon_script_path("go"), "", 0, 0644, NULL), 0);
}

static void operate(void *arg) {
    ck_assert_int_eq(operations[*(int *)arg](NULL), CC_CANCELED);
}

/* While the child is held no call for its VM reaches cocoon; released, it can still write and finishes. */
static void finds_it_running(void *arg) {
    struct vk_cli_features features;

    (void)arg;
    ck_assert_int_eq(vk_cocoon_cli_check(cli, &features, NULL), 0);
    unlink(cocoon_script_path("log"));
    for (size_t i = 0; i < CC_ARRAY_LENGTH(operations); i++) {
        CC_DEADLINE_MS(60);
        ck_assert_int_eq(operations[i](NULL), CC_TIMEOUT);
    }
    ck_assert_str_eq(calls(), "");
    CC_DEADLINE_MS(30000);
    ck_assert_int_eq(runtime.ops->await_save(runtime.ctx, "B2", NULL), 0);
    release_child();
    ck_assert_int_eq(await_save(NULL), 0);
    ck_assert_str_eq(cocoon_script_read("data"), "finished\n");
}

#define HELD_CALL STOPPED HOLD "echo out && echo err >&2 && echo finished >$D/data"

static void cancels(void *arg) {
    cocoon_script_write("", HELD_CALL);
    struct cc_fiber *caller = cc_fiber_start(cc_loop_current(), "caller", operate, arg);
    pid_t child = await_held_child();

    cc_fiber_cancel(caller);
    cc_fiber_join(caller);
    finds_it_running(NULL);
    CC_DEADLINE_MS(30000);
    while (kill(child, 0) == 0) /* a zombie still takes signals */
        ck_assert_int_eq(cc_sleep_ms(5, NULL), 0);
}

START_TEST(save__outlives_a_cancel) {
    cc_test_run(cancels, &_i);
}
END_TEST

static void is_killed(void *arg) {
    cc_fiber_detach(cc_fiber_start(cc_loop_current(), "caller", operate, arg));
    await_held_child();
    kill(0, SIGKILL);
}

START_TEST(save__outlives_the_daemon_and_its_process_group) {
    int status = 0;

    cocoon_script_write("", HELD_CALL);
    pid_t daemon = fork();
    if (daemon == 0) {
        if (setpgid(0, 0) == 0)
            cc_test_run(is_killed, &_i);
        _exit(1);
    }
    ck_assert_int_eq(waitpid(daemon, &status, 0), daemon);
    ck_assert(WIFSIGNALED(status));
    cc_test_run(finds_it_running, NULL);
}
END_TEST

REAL_TEST(save__hypervisor_of_a_restore_is_not_waited_for) {
    CC_DEADLINE_MS(20000);
    cocoon_script_write("", STOPPED "exec 3<&0; (" HOLD "echo ended >$D/data) <&3 &");
    ck_assert_int_eq(restore(NULL), 0);
    ck_assert_int_eq(await_save(NULL), 0);
    ck_assert_str_eq(cocoon_script_read("data"), "");
    release_child();
    while (!*cocoon_script_read("data"))
        ck_assert_int_eq(cc_sleep_ms(5, NULL), 0);
}

static int hibernate_member(void *arg, struct cc_err *err) {
    *(int *)arg = hibernate(err);
    return 0;
}

/* The first call has stored its snapshot and has not yet stopped the VM when the second would find the name taken. */
REAL_TEST(save__second_hibernate_keeps_the_snapshot_of_the_first) {
    struct vk_cli_features features;
    struct cc_group group;
    int results[2];

    cocoon_script_write("", "case $2 in hibernate) mkdir $D/snapshot || { echo 'name already exists'; exit 1; }; "
                            "sleep 0.3; echo stopped >$D/state;; rm) rmdir $D/snapshot;; "
                            "inspect) echo '{\"id\":\"A1\",\"state\":\"'$(cat $D/state || echo running)'\"}';; esac");
    ck_assert_int_eq(vk_cocoon_cli_check(cli, &features, NULL), 0);
    cc_group_init(&group, 0);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(results); i++)
        cc_ignore(cc_group_go(&group, "hibernate", hibernate_member, &results[i], NULL), "the wait tells");
    ck_assert_int_eq(cc_group_wait(&group, NULL), 0);
    ck_assert_int_eq(results[0], 0);
    ck_assert_int_eq(results[1], CC_IO);
    ck_assert_ptr_null(strstr(calls(), "snapshot rm"));
}

REAL_TEST(save__output_is_bounded) {
    cocoon_script_write("", "head -c 3000000 /dev/zero; exit 0");
    ck_assert_int_eq(hibernate(NULL), 0);
}

int main(void) {
    TCase *cases = tcase_create("save");

    tcase_set_timeout(cases, 60);
    tcase_add_checked_fixture(cases, set_up, tear_down);
    tcase_add_test(cases, save__arguments);
    tcase_add_test(cases, save__shares_if_the_runtime_can);
    tcase_add_test(cases, save__hibernate_is_unsupported);
    tcase_add_loop_test(cases, save__refused_restore_mode_becomes_copy, 0, 2);
    tcase_add_loop_test(cases, save__outlives_a_cancel, 0, 3);
    tcase_add_loop_test(cases, save__outlives_the_daemon_and_its_process_group, 0, 3);
    tcase_add_test(cases, save__hypervisor_of_a_restore_is_not_waited_for);
    tcase_add_test(cases, save__second_hibernate_keeps_the_snapshot_of_the_first);
    tcase_add_test(cases, save__output_is_bounded);
    return cc_test_main("runtime_cli_save", cases);
}
