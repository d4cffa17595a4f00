/* Goal: the node asks a plain guest for nothing but cocoon-guest, and starts its image's program by Kubernetes' rules.
 */
#include <check.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/claim.h"
#include "meta/env_report.h"
#include "runtime/guest_calls.h"
#include "runtime/image_name.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define DIGEST "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define IMAGE VK_PLAIN_IMAGE_PREFIX ":" DIGEST
#define COMMAND CC_KEY_COMMAND "="
#define CALLS_BYTES 65536

static size_t row;
static struct cc_buf calls; /* one line each, without the program and the command's id */
static int ensure_code;
static bool is_old_guest;
static char file[256]; /* the start of the variables' */

static int run_in_guest(void *ctx, const char *vm_name CC_UNUSED, const char *const *argv, size_t argc,
                        struct cc_buf *output CC_UNUSED) {
    struct provider_bench *bench = ctx;

    ck_assert_str_eq(argv[0], VK_GUEST_PROGRAM);
    bool is_ensure = cc_text_equal(argv[1], "ensure");

    for (size_t i = 1; i < argc; i++) {
        if (!is_ensure || i != 2)
            cc_buf_printf(&calls, "%s%c", argv[i], i + 1 < argc ? '|' : '\n');
    }
    if (is_old_guest && cc_text_equal(argv[1], "env-write-any"))
        return VK_GUEST_EXIT_USAGE;
    if (cc_text_starts_with(argv[1], "env-write"))
        ck_assert_int_ge(snprintf(file, sizeof file, "%s", strchr(fake_host_exec_input(bench->host), '\n') + 1), 0);
    return is_ensure ? ensure_code : 0;
}

static void make(struct provider_bench *bench, const char *annotations) {
    fake_host_on_exec(bench->host, run_in_guest, bench);
    fake_host_on_agent(bench->host, run_in_guest, bench);
    fake_host_add_image(bench->host, IMAGE, "sha256:" DIGEST);
    fake_host_add_snapshot(
        bench->host,
        &(struct fake_snapshot_spec){.name = "r/y:1", .image = IMAGE, .image_digest = "sha256:" DIGEST, .nics = 1});
    provider_bench_make(bench, "demo-0", annotations);
    provider_bench_sleep(1000);
}

/* Single quotes stand for double ones. */
static void change(struct provider_bench *bench, const char *annotation) {
    struct cc_buf text cc_cleanup(cc_buf_done);

    cc_buf_init(&text, 1024);
    for (const char *at = annotation; *at; at++)
        cc_buf_printf(&text, "%s%c", *at == '\'' ? "\\" : "", *at);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", text.data, NULL), 0);
    provider_bench_sleep(1000);
}

static void expect_call(const char *part) {
    ck_assert_msg(strstr(calls.data, part), "%s is not in %.900s", part, calls.data);
}

static const struct {
    const char *annotation, *call;
} RULES[] = {
    {COMMAND "{'command':['a'],'args':['b'],'workingDir':'/'}", "ensure|optional||own|a|b\n"},
    {COMMAND "{'command':['a'],'workingDir':'/','workingDirIsSet':true}", "ensure|optional|/|own|a\n"},
    {COMMAND "{'command':null,'args':['-b'],'workingDir':'/'}", "ensure|optional||image|-b\n"},
    {COMMAND "{'command':null,'args':[],'workingDir':'/srv'}", "ensure|optional|/srv|image\n"},
    {CC_KEY_READINESS_PROBE "={'exec':{'command':['check','it']},'timeoutSeconds':7}", "probe|7|check|it\n"},
};

static void fields_replace_the_images(struct provider_bench *bench) {
    make(bench, CLONE_POD "," CC_KEY_AGENT_TIMEOUT "=0");
    expect_call("setup|name=" N);
    expect_call("ensure|optional||default\n");
    change(bench, RULES[row].annotation);
    expect_call(RULES[row].call);
    ck_assert_str_eq(provider_bench_condition(bench, "demo-0", "Ready"), "True");
}

START_TEST(plain__fields_replace_the_images) {
    row = (size_t)_i;
    provider_bench_run(NULL, fields_replace_the_images);
}
END_TEST

static void missing_entrypoint_is_named(struct provider_bench *bench) {
    ensure_code = VK_COMMAND_NO_PROGRAM;
    make(bench, CLONE_POD);
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");

    ck_assert_ptr_nonnull(strstr(cc_pod_program_problem(pod)->message, "ENTRYPOINT"));
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "ready");
    cc_pod_unref(pod);
}

static void program_waits_for_the_claim(struct provider_bench *bench) {
    make(bench, CLONE_POD "," CC_KEY_POOLED "=" CC_POOLED_ON_CLAIM);
    change(bench, COMMAND "{'command':['a']}");
    expect_call("ensure|optional||none\n");
    ck_assert(!strstr(calls.data, "|own") && !strstr(calls.data, "|default"));
    change(bench, CC_KEY_CLAIM_RECORD "={'uid':'u','env':[{'name':'A','value':'b'}]}");
    expect_call("env-write\nensure|required||own|a\n");
}

static void claim_with(struct provider_bench *bench, const char *members) {
    char *annotation cc_cleanup(cc_free_p) = cc_xasprintf(CC_KEY_CLAIM_RECORD "={'uid':'u',%s}", members);

    make(bench, CLONE_POD "," CC_KEY_POOLED "=" CC_POOLED_ON_CLAIM);
    change(bench, annotation);
}

static void expect_delivery(struct provider_bench *bench, const char *content, const char *message) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_env_report report;

    ck_assert_str_eq(file, content);
    ck_assert(cc_env_report_parse(provider_bench_annotation(bench, "demo-0", CC_KEY_ENVIRONMENT), &arena, &report));
    ck_assert_str_eq(report.reason, CC_ENV_DELIVERED);
    ck_assert_str_eq(report.message, message);
    ck_assert_int_eq(provider_bench_has_event(bench, "Warning EnvironmentVariablesSkipped"), *message != '\0');
}

#define ODD_NAMES "'env':[{'name':'a.b','value':'1%'},{'name':'UID','value':'7'},{'name':'z','value':'2'}]"
#define TOO_OLD " (this guest's cocoon-guest is too old for the name; create a new guest from its image)"

static void any_name_is_delivered(struct provider_bench *bench) {
    claim_with(bench, ODD_NAMES);
    expect_call("env-write-any\nensure|required|");
    expect_delivery(bench, "export z='2'\n#variable UID=7\n#variable a.b=1%25\n", "");
}

static void old_guest_gets_the_other_variables(struct provider_bench *bench) {
    is_old_guest = true;
    claim_with(bench, ODD_NAMES);
    expect_call("env-write-any\nenv-write\nensure|required|");
    expect_delivery(bench, "export z='2'\n", "skipped UID" TOO_OLD ", a.b" TOO_OLD);
}

/* A ConfigMap's files were never a reason to withhold its variables. */
static void large_files_do_not_displace_variables(struct provider_bench *bench) {
    char *map cc_cleanup(cc_free_p) =
        cc_xasprintf("{'apiVersion':'v1','kind':'ConfigMap','metadata':{'namespace':'ns','name':'m'},"
                     "'data':{'a.json':'%0*d','b.c':'1','z':'2'}}",
                     900000, 0);

    fake_kube_add_resource(bench->server, "v1", "ConfigMap", "configmaps", true);
    fake_kube_put_text(bench->server, map);
#define MAP "{'configMapRef':{'name':'m'}}"
    claim_with(bench, "'envFrom':[" MAP "," MAP "," MAP "," MAP "," MAP "]");
    expect_delivery(bench, "export z='2'\n#variable b.c=1\n",
                    "skipped a.json (it does not fit in the limit of 128 KiB; make the variables smaller)");
}

static void (*const STORIES[])(struct provider_bench *) = {missing_entrypoint_is_named, program_waits_for_the_claim,
                                                           any_name_is_delivered, old_guest_gets_the_other_variables,
                                                           large_files_do_not_displace_variables};

START_TEST(plain__stories) {
    provider_bench_run(NULL, STORIES[_i]);
}
END_TEST

static void set_up(void) {
    ensure_code = 0;
    is_old_guest = false;
    file[0] = '\0';
    cc_buf_init(&calls, CALLS_BYTES);
}

static void tear_down(void) {
    cc_buf_done(&calls);
}

int main(void) {
    TCase *tcase = tcase_create("plain");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, plain__fields_replace_the_images, 0, (int)CC_ARRAY_LENGTH(RULES));
    tcase_add_loop_test(tcase, plain__stories, 0, (int)CC_ARRAY_LENGTH(STORIES));
    return cc_test_main("provider plain", tcase);
}
