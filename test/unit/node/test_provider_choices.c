/* Goal: every choice that decides over a guest is a table, and each row gives the expected choice. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "provider/guest/guest.h"
#include "provider/guest/linux.h"
#include "provider/guest/windows.h"
#include "provider/host/evidence.h"
#include "provider/ops/bring_up_path.h"
#include "provider/ops/recover.h"
#include "support/api_objects.h"
#include "support/runner.h"
#include "support/vectors.h"

static const struct cc_pod *pod_with(const char *annotations, const char *rest) {
    char *text cc_cleanup(cc_free_p) = cc_xasprintf(
        "{'metadata':{'name':'demo-0','namespace':'ns','uid':'u','annotations':{%s}}%s}", annotations, rest);

    return api_pod(text);
}

START_TEST(gate__compares_classes) {
    static const struct {
        const char *own, *phase;
        bool passes;
        const char *word;
    } rows[] = {{"a", "Running", true, NULL},
                {"", "Running", false, "unclassified"},
                {"b", "Running", false, "class"},
                {"b", "Succeeded", true, NULL},
                {"", "Failed", true, NULL}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        char *rest cc_cleanup(cc_free_p) =
            cc_xasprintf(",'spec':{'nodeSelector':{'cocoonstack.io/snapshot-cpu-class':'a'}},'status':{'phase':'%s'}",
                         rows[i].phase);
        const struct cc_pod *pod = pod_with("", rest);
        struct cc_err err = {0};

        ck_assert_int_eq(vk_cpu_class_check(pod, rows[i].own, "n1", &err) == 0, rows[i].passes);
        if (rows[i].word)
            ck_assert_ptr_nonnull(strstr(err.msg, rows[i].word));
        cc_pod_unref(pod);
    }
}
END_TEST

START_TEST(evidence__follows_the_table) {
    static const struct {
        bool marked;
        enum vk_evidence_kind kind;
        bool explicit_source;
        const char *recorded, *pod;
        enum vk_verdict verdict;
    } rows[] = {
        {false, VK_EVIDENCE_NONE, true, "", "i:1", VK_VERDICT_FRESH},
        {false, VK_EVIDENCE_NONE, false, "", "i:1", VK_VERDICT_FRESH},
        {false, VK_EVIDENCE_UNAVAILABLE, false, "", "i:1", VK_VERDICT_UNAVAILABLE},
        {false, VK_EVIDENCE_FOUND, true, "", "i:1", VK_VERDICT_SOURCE_CONFLICT},
        {false, VK_EVIDENCE_FOUND, false, "i:1", "i:2", VK_VERDICT_IMAGE_CONFLICT},
        {false, VK_EVIDENCE_FOUND, false, "i:1", "i:1", VK_VERDICT_RESTORE_FOUND},
        {false, VK_EVIDENCE_FOUND, false, "", "i:2", VK_VERDICT_RESTORE_FOUND},
        {true, VK_EVIDENCE_UNAVAILABLE, false, "", "i:1", VK_VERDICT_UNAVAILABLE},
        {true, VK_EVIDENCE_FOUND, true, "i:1", "i:2", VK_VERDICT_IMAGE_CONFLICT},
        {true, VK_EVIDENCE_FOUND, true, "i:1", "i:1", VK_VERDICT_RESTORE_MARKED},
        {true, VK_EVIDENCE_FOUND, true, "", "i:2", VK_VERDICT_RESTORE_MARKED},
        {true, VK_EVIDENCE_NONE, true, "", "i:1", VK_VERDICT_RESTORE_MARKED},
    };

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++)
        ck_assert_int_eq(
            vk_evidence_judge(rows[i].marked, rows[i].kind, rows[i].explicit_source, rows[i].recorded, rows[i].pod),
            rows[i].verdict);
}
END_TEST

START_TEST(path__follows_the_order) {
    static const struct {
        const char *mode, *fork, *dir;
        bool restore;
        int rc;
        enum vk_path path;
    } rows[] = {
        {"run", "s", "", true, 0, VK_PATH_RESTORE},
        {"run", "", "", false, 0, VK_PATH_RUN},
        {"RUN", "", "", false, 0, VK_PATH_RUN},
        {"", "", "", false, 0, VK_PATH_CLONE},
        {"odd", "", "", false, 0, VK_PATH_CLONE},
        {"run", "s", "", false, 0, VK_PATH_FORK},
        {"clone", "", " /var/lib/x ", false, 0, VK_PATH_FROM_DIR},
        {"clone", "", "  ", false, 0, VK_PATH_CLONE},
        {"run", "", "/var/lib/x", false, CC_INVALID, 0},
        {"clone", "s", "/var/lib/x", false, CC_INVALID, 0},
        {"clone", "", "rel/p", false, CC_INVALID, 0},
        {"clone", "", "/a/../b", false, CC_INVALID, 0},
        {"clone", "", "/a//b", false, CC_INVALID, 0},
        {"clone", "", "/a/", false, CC_INVALID, 0},
        {"clone", "", "/a/./b", false, CC_INVALID, 0},
        {"clone", "", "/a/...", false, 0, VK_PATH_FROM_DIR},
        {"clone", "", "/a/../b", true, CC_INVALID, 0},
    };

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct cc_vm_spec spec = {.managed = true, .mode = rows[i].mode, .fork_from = rows[i].fork};
        struct cc_arena arena = {0};
        enum vk_path path = VK_PATH_CLONE;
        const char *dir = "";

        ck_assert_int_eq(vk_path_choose(&spec, rows[i].dir, rows[i].restore, &arena, &path, &dir, NULL), rows[i].rc);
        if (rows[i].rc == 0)
            ck_assert_int_eq(path, rows[i].path);
        if (rows[i].rc == 0 && path == VK_PATH_FROM_DIR)
            ck_assert_int_eq(dir[0], '/');
        cc_arena_done(&arena);
    }
    CC_VECTOR("07-P2");
}
END_TEST

#define MANAGED "'cocoonset.cocoonstack.io/managed':'true','vm.cocoonstack.io/name':'v',"
#define STATE(text) "'vm.cocoonstack.io/lifecycle-state':'" text "'"
#define MARK(text) "'vm.cocoonstack.io/post-clone-state':'" text "'"
#define GENERATIONS(observed, wanted)                                                                                  \
    "'vm.cocoonstack.io/lifecycle-observed-generation':'" observed "','cocoonset.cocoonstack.io/generation':'" wanted  \
    "'"
#define WINDOWS "'cocoonset.cocoonstack.io/os':'windows','vm.cocoonstack.io/backend':'cloud-hypervisor'"
#define SLEEP "'vm.cocoonstack.io/hibernate':'true'"

static const char *resumed_op(const struct cc_pod *pod, const struct vk_vm *vm) {
    const struct vk_guest_type *type = vk_guest_type_of(pod, NULL);
    struct vk_state state = {.vm = VK_VM_UP, .phase = vk_pod_phase(pod), .setup = vk_setup_of_found(pod, vm)};
    struct vk_desired desired = {cc_pod_is_hibernating(pod) ? VK_GOAL_HIBERNATE : VK_GOAL_RUN, type->control};
    enum vk_action action = vk_next_action(&state, desired, VK_ON_RESTART);

    if (action == VK_ACTION_RESUME_HIBERNATE)
        return "hibernate";
    return action == VK_ACTION_RESUME_SETUP ? vk_resumed_setup_name(state.setup, type) : NULL;
}

START_TEST(resume__follows_the_table) {
    static const struct {
        const char *annotations;
        const char *op; /* of the resumed operation; NULL = none */
    } rows[] = {
        {MANAGED STATE("ready") "," SLEEP, "hibernate"},
        {MANAGED STATE("ready"), NULL},
        {MANAGED STATE("failed"), "ready_wait"}, /* decision 93 */
        /* A hibernate that failed and was then taken back. */
        {MANAGED STATE("failed") "," GENERATIONS("1", "2"), "ready_wait"},
        {MANAGED STATE("failed") "," GENERATIONS("2", "2"), "ready_wait"},
        {MANAGED STATE("failed") "," MARK("failed") "," GENERATIONS("1", "2"), "post_clone"},
        {MANAGED MARK("failed") "," STATE("creating"), "post_clone"},
        {MANAGED MARK("running") "," STATE("ready"), "post_clone"},
        {MANAGED MARK("running") "," STATE("creating"), "post_clone"},
        {MANAGED MARK("done") "," STATE("creating"), "ready_wait"},
        {MANAGED MARK("done"), "ready_wait"},
        {MANAGED STATE("creating") "," WINDOWS, "classify_drop_nic"},
        {MANAGED STATE("creating") ",'vm.cocoonstack.io/backend':'firecracker'", "post_clone"},
        {MANAGED STATE("creating"), "ready_wait"},
        {MANAGED STATE("hibernating"), "ready_wait"},
        /* Adopted by name before any state was written. */
        {MANAGED "'cocoonset.cocoonstack.io/mode':'run'", "ready_wait"},
        {MANAGED "'vm.cocoonstack.io/backend':'firecracker'", "post_clone"},
        {"'vm.cocoonstack.io/name':'v'," STATE("creating"), NULL},
        {MANAGED STATE("creating") ",'cocoonset.cocoonstack.io/os':'macos'", NULL},
    };
    struct vk_vm *vm = vk_vm_new();

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        const struct cc_pod *pod = pod_with(rows[i].annotations, "");

        ck_assert_msg(cc_text_equal(resumed_op(pod, vm), rows[i].op), "row %zu", i);
        cc_pod_unref(pod);
    }
    vk_vm_unref(vm);
}
END_TEST

static struct vk_nic nics[] = {
    {.mac = "02:00:00:00:00:01", .is_static = true, .ip = "10.0.0.2", .gateway = "10.0.0.1", .prefix = 24},
    {.mac = "02:00:00:00:00:02", .ip = "", .gateway = ""},
};

/* test_guest_setup.py checks what the script does with its arguments. */
static const char *arguments_of(const char *backend, bool is_cloud_image, struct cc_arena *arena) {
    struct cc_vm_spec spec = {.managed = true, .vm_name = "vk-a;$( )'", .backend = backend, .os = "linux"};
    struct vk_vm vm = {.id = "i", .name = "vk-a", .nics = nics, .nic_count = 2};
    struct vk_setup_request request = {.spec = &spec,
                                       .vm = &vm,
                                       .origin = VK_ORIGIN_FORK,
                                       .sets_network = true,
                                       .is_cloud_image = is_cloud_image,
                                       .now = {7 * CC_NS_PER_S + 5},
                                       .random = {0xabc, 2, 3, 4, 5, 6}};
    struct vk_setup_command command;
    const char *words = "";

    vk_linux_guest.setup_command(&request, arena, &command);
    ck_assert_str_eq(command.argv[0], "sh");
    ck_assert_str_eq(command.argv[1], "-c");
    ck_assert_str_eq(command.argv[command.argc - 1], "time=7.000000005");
    for (size_t i = 4; i < command.argc - 1; i++)
        words = cc_arena_printf(arena, "%s %s", words, command.argv[i]);
    ck_assert(cc_text_starts_with(command.input, "seed=0000000000000abc"));
    ck_assert(cc_text_contains(command.input, " new_id=00000000000000050000000000000006\n#!/bin/sh\n"));
    ck_assert(cc_text_equal(command.hint,
                            cc_arena_printf(arena, "sh -s --%s <<'END'%sEND\n", words, strchr(command.input, '\n'))));
    return words;
}

#define ARGUMENTS                                                                                                      \
    " name=vk-a vm=i origin=fork nic=02:00:00:00:00:01,10.0.0.2/24,10.0.0.1 nic=02:00:00:00:00:02,, network"

START_TEST(post_clone__linux_scripts) {
    struct cc_arena arena = {0};

    ck_assert_str_eq(arguments_of("firecracker", false, &arena), ARGUMENTS " keeps-nics");
    ck_assert_str_eq(arguments_of("cloud-hypervisor", false, &arena), ARGUMENTS);
    ck_assert_str_eq(arguments_of("cloud-hypervisor", true, &arena), ARGUMENTS " cloud-image");
    cc_arena_done(&arena);
    CC_VECTOR("06-77");
    CC_VECTOR("06-78");
    CC_VECTOR("06-79");
}
END_TEST

START_TEST(post_clone__windows_argv) {
    struct cc_vm_spec spec = {.managed = true, .vm_name = "vk-a", .backend = "cloud-hypervisor", .os = "windows"};
    struct vk_vm vm = {.id = "i", .name = "vk-a", .nics = &nics[1], .nic_count = 1};
    struct cc_arena arena = {0};
    struct vk_setup_command command;

    ck_assert(vk_post_clone_is_needed(&spec, &vm));
    vk_windows_guest.setup_command(&(struct vk_setup_request){.spec = &spec, .vm = &vm}, &arena, &command);
    ck_assert_uint_eq(command.argc, 4);
    ck_assert_str_eq(command.argv[0], "powershell");
    ck_assert_str_eq(command.argv[1], "-nop");
    ck_assert_str_eq(command.argv[2], "-c");
    ck_assert_str_eq(command.argv[3], "$x=Get-PnpDevice -Class Net -PresentOnly;$x|Disable-PnpDevice -Confirm:$false;"
                                      "$x|Enable-PnpDevice -Confirm:$false");
    ck_assert_str_eq(command.hint, "powershell -nop -c '$x=Get-PnpDevice -Class Net -PresentOnly;$x|Disable-PnpDevice "
                                   "-Confirm:$false;$x|Enable-PnpDevice -Confirm:$false'");
    cc_arena_done(&arena);
    CC_VECTOR("07-L3");
    CC_VECTOR("06-80");
}
END_TEST

START_TEST(post_clone__needed_only_where_the_network_must_change) {
    static const struct {
        const char *os, *backend;
        size_t first, count;
        bool is_needed;
        const char *kind;
    } rows[] = {
        {"linux", "cloud-hypervisor", 1, 1, false, "linux_static"},
        {"linux", "", 1, 0, false, "linux_static"},
        {"linux", "cloud-hypervisor", 0, 2, true, "linux_static"},
        {"linux", "firecracker", 1, 1, true, "linux_fc"},
        {"windows", "", 1, 1, true, "windows"},
        {"windows", "firecracker", 1, 0, true, "windows"},
    };

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct cc_vm_spec spec = {.managed = true, .os = rows[i].os, .backend = rows[i].backend};
        struct vk_vm vm = {.nics = &nics[rows[i].first], .nic_count = rows[i].count};

        ck_assert_int_eq(vk_post_clone_is_needed(&spec, &vm), rows[i].is_needed);
        ck_assert_str_eq(vk_post_clone_kind(&spec), rows[i].kind);
    }
    CC_VECTOR("06-76"); /* the image plays no part in it */
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("tables");

    tcase_add_test(tcase, gate__compares_classes);
    tcase_add_test(tcase, evidence__follows_the_table);
    tcase_add_test(tcase, path__follows_the_order);
    tcase_add_test(tcase, resume__follows_the_table);
    tcase_add_test(tcase, post_clone__linux_scripts);
    tcase_add_test(tcase, post_clone__windows_argv);
    tcase_add_test(tcase, post_clone__needed_only_where_the_network_must_change);
    return cc_test_main("provider choices", tcase);
}
