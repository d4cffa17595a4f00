/* Goal: the node asks a plain guest for nothing but cocoon-guest, and starts its image's program by Kubernetes' rules.
 */
#include <check.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/claim.h"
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

static int run_in_guest(void *ctx CC_UNUSED, const char *vm_name CC_UNUSED, const char *const *argv, size_t argc,
                        struct cc_buf *output CC_UNUSED) {
    ck_assert_str_eq(argv[0], VK_GUEST_PROGRAM);
    bool is_ensure = cc_text_equal(argv[1], "ensure");

    for (size_t i = 1; i < argc; i++) {
        if (!is_ensure || i != 2)
            cc_buf_printf(&calls, "%s%c", argv[i], i + 1 < argc ? '|' : '\n');
    }
    return is_ensure ? ensure_code : 0;
}

static void make(struct provider_bench *bench, const char *annotations) {
    fake_host_on_exec(bench->host, run_in_guest, NULL);
    fake_host_on_agent(bench->host, run_in_guest, NULL);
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

static void (*const STORIES[])(struct provider_bench *) = {missing_entrypoint_is_named, program_waits_for_the_claim};

START_TEST(plain__stories) {
    provider_bench_run(NULL, STORIES[_i]);
}
END_TEST

static void set_up(void) {
    ensure_code = 0;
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
