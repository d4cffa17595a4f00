/* Goal: the Node says what the installed cocoon lacks, and calls adapt to the host: its networks and its consoles.
 * Method: a shell script plays cocoon. */
#include <check.h>
#include <string.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "cli_check.h"
#include "obs/log.h"
#include "qemu_check.h"
#include "runtime/cli_platform.h"
#include "runtime/cli_records.h"
#include "support/fake_kube.h"
#include "support/fiber_cases.h"
#include "support/node/cocoon_script.h"
#include "support/runner.h"

#define RECORD(fields) "echo '{\"id\":\"A1\",\"pid\":7," fields "}'"
#define RUNNING "\"state\":\"running\""

static struct vk_cocoon_cli *cli;
static json_t *node;

static void open_cli(const char *default_network) {
    vk_cocoon_cli_free(cli);
    cli = vk_cocoon_cli_new(
        &(struct vk_cocoon_cli_options){.binary = cocoon_script_path("cocoon"), .default_network = default_network});
}

static void set_up(void) {
    cocoon_script_set_up();
    open_cli("");
    cc_log_set_level(CC_LOG_ERROR);
}

static void tear_down(void) {
    json_decref(cc_take(node));
    vk_cocoon_cli_free(cc_take(cli));
    cocoon_script_tear_down();
}

START_TEST(check__reads_the_help_format) {
    static const char verb[] =
        "Start it, unlike vm stop\n\nUsage:\n  cocoon vm run [flags] IMAGE\n\nAliases:\n  run, r\n\n"
        "Flags:\n      --bridge string    excludes --network\n      --cpu-weight int   weight\n"
        "  -o, --output string    format\n\nGlobal Flags:\n      --root-dir string   root\n";
    static const char group[] = "Usage:\n  cocoon vm [command]\n\nAvailable Commands:\n  run   like vm run\n";
    char version[VK_CLI_VERSION_BYTES];

    ck_assert(vk_help_has_verb(verb, "vm run"));
    ck_assert(!vk_help_has_verb(verb, "vm ru") && !vk_help_has_verb(verb, "vm stop"));
    ck_assert(!vk_help_has_verb(group, "vm run"));
    ck_assert(vk_help_has_flag(verb, "--cpu-weight") && vk_help_has_flag(verb, "-o") &&
              vk_help_has_flag(verb, "--output"));
    ck_assert(!vk_help_has_flag(verb, "--cpu") && !vk_help_has_flag(verb, "--network"));
    vk_version_parse("noise\nVersion:        v0.7.7\nGolang version: go1.26\n", version);
    ck_assert_str_eq(version, "v0.7.7");
    vk_version_parse("Version: \xff", version);
    ck_assert_str_eq(version, "unknown");
}
END_TEST

/* Checks, and brings the Node's status up to date as the controller does. Returns whether that took a write. */
static bool publish(struct vk_cli_check *check, const char *lacks) {
    const struct vk_node_identity identity = {
        .name = "n", .ip = "10.0.0.1", .pool = "p", .cpu_class = "", .version = "v1", .runtime = &check->status};
    const struct vk_capacity capacity = {0};

    cocoon_script_write(lacks, "exit 1");
    vk_cli_check_run(check);
    ck_assert_str_eq(cocoon_script_read("log"), "");
    if (!node)
        node = vk_node_build(&identity, &capacity, cc_now_wall());
    json_t *patch cc_cleanup(cc_json_decref_p) = vk_node_status_patch(&identity, &capacity, node, false, cc_now_wall());
    if (patch)
        ck_assert_int_eq(json_object_update_recursive(node, patch), 0);
    return patch != NULL;
}

static const char *condition(const char *type, const char *field) {
    size_t index;
    const json_t *item;

    json_array_foreach (cc_json_path(node, "status", "conditions", NULL), index, item)
        if (cc_text_equal(cc_json_text(item, "type"), type))
            return cc_json_text(item, field);
    return "";
}

REAL_TEST(check__node_says_what_cocoon_lacks) {
    struct vk_cli_check check = {.cli = cli, .binary = "/bin/cocoon"};

    publish(&check, "help");
    ck_assert_str_eq(condition("Ready", "status"), "True");
    ck_assert_str_eq(condition("VMHibernateAvailable", "status"), "Unknown");

    ck_assert(publish(&check, "net --cpu-weight -i"));
    ck_assert_str_eq(condition("Ready", "status"), "True");
    ck_assert_str_eq(condition("CLIFeaturesAvailable", "status"), "False");
    ck_assert_str_eq(condition("CLIFeaturesAvailable", "message"),
                     "cocoon lacks `vm run --cpu-weight` (CPU limits and weights are not enforced), `vm net` (Windows "
                     "guests cannot hibernate or resume); install cocoon v0.6.2 or later");

    ck_assert(publish(&check, "import net --cpu-weight"));
    ck_assert(!vk_cli_check_has_passed(&check));
    ck_assert_str_eq(condition("Ready", "status"), "False");
    ck_assert_str_eq(condition("Ready", "message"),
                     "cocoon v0.6.1 (/bin/cocoon) lacks `snapshot import` (no guest is started); install cocoon v0.6.2 "
                     "or later on this host, it is detected without a restart");
    ck_assert_str_eq(cc_json_text(cc_json_path(node, "status", "nodeInfo", NULL), "containerRuntimeVersion"),
                     "cocoon://v0.6.1");
    ck_assert(!publish(&check, "help"));

    check.status.is_starting = true;
    ck_assert(publish(&check, "hibernate"));
    ck_assert(vk_cli_check_has_passed(&check));
    ck_assert_str_eq(condition("Ready", "status"), "False");
    check.status.is_starting = false;
    ck_assert(publish(&check, "hibernate"));
    ck_assert_str_eq(condition("Ready", "status"), "True");
    ck_assert_str_eq(condition("VMHibernateAvailable", "reason"), "CocoonLacksHibernate");

    ck_assert(publish(&check, ""));
    ck_assert_str_eq(condition("VMHibernateAvailable", "status"), "True");
    ck_assert_str_eq(condition("CLIFeaturesAvailable", "status"), "True");
    ck_assert(!publish(&check, "help"));
    check.saves_only = true;
    ck_assert(publish(&check, ""));
    ck_assert_str_eq(condition("VMHibernateAvailable", "reason"), "DisabledBySetting");
}

REAL_TEST(check__node_says_why_cocoon_qemu_does_not_run) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct fake_kube *fake = fake_kube_new(cc_loop_current());
    const struct cc_kube kube = {.transport = fake_kube_transport(fake)};
    struct vk_cli_check check = {.cli = cli, .binary = "/bin/cocoon"};
    struct vk_qemu_check qemu = {.cli_check = &check, .kube = &kube, .node = "n", .requires_kvm = true};
    static const char script[] = "#!/bin/sh\necho 'Error: mount a root: Permission denied' >&2; exit 1\n";

    ck_assert_int_eq(cc_file_replace(cocoon_script_path("cocoon"), script, strlen(script), 0755, NULL), 0);
    vk_cli_check_run(&check);
    struct vk_node_condition found = vk_qemu_check_run(&qemu, "/", &arena);

    ck_assert_str_eq(found.reason, "NoHypervisor");
    ck_assert_msg(cc_text_contains(found.message, "mount a root: Permission denied"), "%s", found.message);
    fake_kube_free(fake);
}

#define DESCRIPTION "{\"version\":\"v1\",\"hypervisor\":\"qemu-tcg\",\"platform\":\"qemu-tcg,boots-disks\"}"

/* Without the trait, an edit of a guest's size would rebuild it. */
REAL_TEST(check__a_failed_description_keeps_the_traits) {
    static const char *const outputs[] = {"", "Usage:", "{\"hypervisor\":\"qemu-tcg\"}",
                                          "{\"hypervisor\":\"qemu-tcg\",\"platform\":\"\"}"};
    struct vk_cli_features features;

    cocoon_script_write("", "");
    for (size_t i = 0; i < CC_ARRAY_LENGTH(outputs); i++) {
        cocoon_script_describe(outputs[i]);
        ck_assert_int_eq(vk_cocoon_cli_check(cli, &features, NULL), CC_PROTOCOL);
        if (i == 0)
            ck_assert_ptr_null(vk_cli_platform(cli));
        else
            ck_assert(cc_text_contains(vk_cli_platform(cli), "boots-disks"));
        cocoon_script_describe(DESCRIPTION);
        ck_assert_int_eq(vk_cocoon_cli_check(cli, &features, NULL), 0);
        ck_assert_str_eq(features.version, "v1");
    }
}

REAL_TEST(check__each_runtime_has_its_remedy_for_cpu_limits) {
    struct vk_cli_check check = {.cli = cli, .binary = "/bin/cocoon"};
    const struct vk_runtime runtime = vk_cocoon_cli_port(cli);
    struct cc_err of_cli = {0}, of_qemu = {0};

    publish(&check, "--cpu-weight");
    ck_assert_int_eq(vk_runtime_require(&runtime, VK_FEATURE_CPU_LIMITS, &of_cli), CC_UNSUPPORTED);
    ck_assert(cc_text_contains(of_cli.msg, "install cocoon"));
    cocoon_script_describe(DESCRIPTION);
    vk_cli_check_run(&check);
    ck_assert_int_eq(vk_runtime_require(&runtime, VK_FEATURE_CPU_LIMITS, &of_qemu), CC_UNSUPPORTED);
    ck_assert_msg(cc_text_contains(of_qemu.msg, "cgroup v2"), "%s", of_qemu.msg);
}

#define RUN "vm run --output json --name a "
#define IMAGE "--password RANDOM i\n"
#define NO_NETWORKS "[ $6 = a -a $7 = --network ] && { echo \"Error: conflist \\\"$8\\\" not found\" >&2; exit 1; }; "

static void expect_run(const char *default_network, const char *network, const char *script, int rc,
                       const char *calls) {
    const struct vk_run_options options = {.name = "a", .image = "i", .network = network};
    const struct vk_vm *vm = NULL;

    open_cli(default_network);
    cocoon_script_write("", script);
    struct vk_runtime runtime = vk_cocoon_cli_port(cli);
    ck_assert_int_eq(runtime.ops->run(runtime.ctx, &options, &vm, NULL), rc);
    vk_vm_unref(vm);
    ck_assert_str_eq(cocoon_script_read("log"), calls);
}

REAL_TEST(check__default_network) {
    expect_run("", "", RECORD(RUNNING), 0, RUN IMAGE);
    expect_run("vms", "", RECORD(RUNNING), 0, RUN "--network vms " IMAGE);
    expect_run("vms", "own", RECORD(RUNNING), 0, RUN "--network own " IMAGE);
    expect_run("auto", "", RECORD(RUNNING), 0, RUN "--network cocoon-dhcp " IMAGE);
    expect_run("auto", "", NO_NETWORKS RECORD(RUNNING), 0, RUN "--network cocoon-dhcp " IMAGE RUN IMAGE);
    /* A network that was asked for by name is never replaced: it may be what isolates the guest. */
    expect_run("cocoon-dhcp", "", NO_NETWORKS RECORD(RUNNING), CC_IO, RUN "--network cocoon-dhcp " IMAGE);
    expect_run("auto", "cocoon-dhcp", NO_NETWORKS RECORD(RUNNING), CC_IO, RUN "--network cocoon-dhcp " IMAGE);
    expect_run("auto", "", "exit 1", CC_IO, RUN "--network cocoon-dhcp " IMAGE);
}

static void expect_console(const char *script, const char *wanted) {
    char *path cc_cleanup(cc_free_p) = NULL;

    cocoon_script_write("", script);
    ck_assert_int_eq(vk_cocoon_cli_console(cli, "A1", &path, NULL), 0);
    ck_assert_str_eq(path, wanted);
}

REAL_TEST(check__console_path) {
    char *through_init cc_cleanup(cc_free_p) = vk_host_path(&(struct vk_host_namespaces_options){0}, "/dev/pts/3");

    expect_console(RECORD(RUNNING ",\"console_path\":\"/dev/pts/3\""), "/dev/pts/3");
    expect_console(RECORD(RUNNING), "");
    expect_console(RECORD("\"state\":\"stopped\",\"console_path\":\"/dev/pts/3\""), "");
    ck_assert_str_eq(through_init, "/proc/1/ns/../root/dev/pts/3");
}

START_TEST(check__hypervisor_names_only_a_pty) {
    static const struct {
        const char *file, *wanted;
    } rows[] = {{"\"/dev/pts/12\"", "/dev/pts/12"},
                {"null", ""},
                {"\"/dev/pts/ptmx\"", NULL},
                {"\"/dev/pts/../tty\"", NULL},
                {"\"/run/other.sock\"", NULL}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        char *info cc_cleanup(cc_free_p) = cc_xasprintf("{\"config\":{\"console\":{\"file\":%s}}}", rows[i].file);
        char *path cc_cleanup(cc_free_p) = NULL;

        ck_assert_int_eq(vk_console_pty_parse(info, strlen(info), &path, NULL), rows[i].wanted ? 0 : CC_PROTOCOL);
        ck_assert_pstr_eq(path, rows[i].wanted);
    }
}
END_TEST

static struct vk_runtime checked_runtime(const char *lacks, const char *script) {
    struct vk_cli_features features;

    cocoon_script_write(lacks, script);
    ck_assert_int_eq(vk_cocoon_cli_check(cli, &features, NULL), 0);
    return vk_cocoon_cli_port(cli);
}

REAL_TEST(check__missing_feature_is_refused) {
    struct vk_runtime runtime = checked_runtime("net reconcile-stale-create --from-dir", "exit 0");
    const struct vk_clone_options from_dir = {.name = "a", .from_dir = "/d", .nics = -1};
    const struct vk_clone_options with_nic = {.name = "a", .snapshot = "s", .nics = 1};
    enum vk_reclaim_outcome outcome;
    const struct vk_vm *vm = NULL;
    struct cc_err err;

    ck_assert_int_eq(runtime.ops->clone(runtime.ctx, &from_dir, &vm, NULL), CC_UNSUPPORTED);
    ck_assert_int_eq(runtime.ops->clone(runtime.ctx, &with_nic, &vm, NULL), CC_UNSUPPORTED);
    ck_assert_int_eq(runtime.ops->resize_nics(runtime.ctx, "A1", 0, NULL), CC_UNSUPPORTED);
    ck_assert_int_eq(runtime.ops->reclaim_stale_create(runtime.ctx, "A1", &outcome, &err), CC_UNSUPPORTED);
    ck_assert(cc_text_contains(err.msg, "`cocoon vm rm`"));
    ck_assert_str_eq(cocoon_script_read("log"), "");
}

REAL_TEST(check__input_survives_an_upgrade_between_checks) {
    const struct vk_exec_options options = {
        .vm_id = "A1", .argv = (const char *[]){"cat"}, .argc = 1, .input = "text", .input_bytes = 4};
    struct vk_runtime runtime = checked_runtime("-i", "cat >>$D/log");
    int exit_code;

    ck_assert_int_eq(runtime.ops->exec(runtime.ctx, &options, NULL, &exit_code, NULL), 0);
    ck_assert_str_eq(cocoon_script_read("log"), "vm exec A1 -- cat\ntext");
    cocoon_script_write("", "cat >>$D/log");
    ck_assert_int_eq(runtime.ops->exec(runtime.ctx, &options, NULL, &exit_code, NULL), 0);
    ck_assert_str_eq(cocoon_script_read("log"), "vm exec -i A1 -- cat\ntext");
}

REAL_TEST(check__clone_has_its_pid_after_a_failed_inspect) {
    const struct vk_clone_options options = {.name = "a", .snapshot = "s", .nics = -1};
    struct vk_runtime runtime =
        checked_runtime("", "[ $2 = clone ] && { echo '{\"id\":\"A1\",\"pid\":0," RUNNING "}'; exit; }; "
                            "mkdir $D/failed && exit 1; " RECORD(RUNNING));
    const struct vk_vm *vm = NULL;

    ck_assert_int_eq(runtime.ops->clone(runtime.ctx, &options, &vm, NULL), 0);
    ck_assert_int_eq(vm->pid, 7);
    vk_vm_unref(vm);
}

int main(void) {
    TCase *cases = tcase_create("check");

    tcase_set_timeout(cases, 60);
    tcase_add_checked_fixture(cases, set_up, tear_down);
    tcase_add_test(cases, check__reads_the_help_format);
    tcase_add_test(cases, check__node_says_what_cocoon_lacks);
    tcase_add_test(cases, check__node_says_why_cocoon_qemu_does_not_run);
    tcase_add_test(cases, check__each_runtime_has_its_remedy_for_cpu_limits);
    tcase_add_test(cases, check__a_failed_description_keeps_the_traits);
    tcase_add_test(cases, check__default_network);
    tcase_add_test(cases, check__console_path);
    tcase_add_test(cases, check__hypervisor_names_only_a_pty);
    tcase_add_test(cases, check__missing_feature_is_refused);
    tcase_add_test(cases, check__input_survives_an_upgrade_between_checks);
    tcase_add_test(cases, check__clone_has_its_pid_after_a_failed_inspect);
    return cc_test_main("cli_check", cases);
}
