/* Goal: a guest whose pod names a credential trusts the egress CA before its command starts, no other guest is given
 * the CA, and a failure holds back only a claim. */
#include <check.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/claim.h"
#include "meta/credentials.h"
#include "meta/env_report.h"
#include "meta/guest_network.h"
#include "provider/ops/environment.h"
#include "runtime/env_file.h"
#include "runtime/guest_calls.h"
#include "runtime/image_name.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define LIST_OF(fields) CC_KEY_EGRESS "={\\'domains\\':[{\\'name\\':\\'api.example.com\\'" fields "}]}"
#define CREDENTIAL LIST_OF(",\\'credential\\':{\\'secretName\\':\\'key\\'}")
#define COMMAND CC_KEY_COMMAND "={\\'command\\':[\\'agent\\']}"
#define CLAIM(fields) CC_KEY_CLAIM_RECORD "={\\'uid\\':\\'u\\'" fields "}"
#define FROM_SECRET "'envFrom':[{'secretRef':{'name':'key'}}]"
#define DIGEST "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define IMAGE VK_PLAIN_IMAGE_PREFIX ":" DIGEST
#define MINUTE_MS 60000

static struct {
    const char *reason, *roots;
    int await_code, roots_code;
    int64_t await_ms;
    unsigned calls;
    vk_credentials_change_fn on_change;
    void *change_ctx;
} proxy;
static struct {
    int trust_code;
    unsigned trusts, writes, starts;
    const char *roots, *next_roots; /* the latter become the CA's during the next call */
} guest;
static struct cc_arena arena;

static void set_listener(void *ctx CC_UNUSED, vk_credentials_change_fn on_change, void *change_ctx) {
    proxy.on_change = on_change;
    proxy.change_ctx = change_ctx;
}

static struct vk_credentials_report report(void *ctx CC_UNUSED, const char *name, const struct cc_pod *pod CC_UNUSED) {
    ck_assert_str_eq(name, N);
    proxy.calls++;
    return (struct vk_credentials_report){proxy.reason, "from the proxy"};
}

static int await(void *ctx CC_UNUSED, const char *name CC_UNUSED, const struct cc_pod *pod CC_UNUSED,
                 struct cc_err *err) {
    int rc = cc_sleep_ms(proxy.await_ms, err);

    proxy.calls++;
    return rc == 0 && proxy.await_code != 0 ? cc_err_set(err, proxy.await_code, "from the proxy") : rc;
}

static int roots(void *ctx CC_UNUSED, struct cc_arena *into CC_UNUSED, const char **ret, struct cc_err *err) {
    proxy.calls++;
    *ret = proxy.roots_code == 0 ? proxy.roots : NULL;
    return *ret ? 0 : cc_err_set(err, proxy.roots_code, "no CA");
}

static void announce(struct provider_bench *bench) {
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");

    proxy.on_change(proxy.change_ctx, pod);
    cc_pod_unref(pod);
    provider_bench_sleep(100);
}

static int run_in_guest(void *ctx, const char *vm_name CC_UNUSED, const char *const *argv, size_t argc,
                        struct cc_buf *output CC_UNUSED) {
    struct provider_bench *bench = ctx;
    const char *call = cc_text_equal(argv[0], VK_GUEST_PROGRAM) ? argv[1] : argc > 3 ? argv[3] : "";

    guest.writes += cc_text_ends_with(call, "env-write");
    guest.starts += cc_text_equal(argv[argc - 1], "agent");
    if (!cc_text_ends_with(call, "trust"))
        return 0;
    guest.trusts++;
    if (guest.trust_code == 0)
        guest.roots = cc_arena_strdup(&arena, fake_host_exec_input(bench->host));
    if (guest.next_roots) {
        proxy.roots = cc_take(guest.next_roots);
        announce(bench);
    }
    return guest.trust_code;
}

static void put_secret(struct provider_bench *bench, const char *type) {
    fake_kube_put_text(bench->server,
                       cc_arena_printf(&arena,
                                       "{'apiVersion':'v1','kind':'Secret','type':'%s',"
                                       "'metadata':{'namespace':'ns','name':'key'},'data':{'value':'eA=='}}",
                                       type));
}

/* variables: fields of the container. */
static void make(struct provider_bench *bench, const char *annotations, const char *list, const char *variables) {
    fake_host_on_exec(bench->host, run_in_guest, bench);
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL, annotations);
    ck_assert(fake_kube_touch(
        bench->server, "pods", "ns", "demo-0",
        cc_arena_printf(&arena, "{'spec':{'containers':[{'name':'agent',%s}]}}", cc_text_or(variables, "'env':[]"))));
    provider_bench_annotate(bench, "demo-0", list);
    provider_bench_annotate(bench, "demo-0", COMMAND);
    ck_assert_int_eq(provider_bench_create(bench, "demo-0", NULL), 0);
    provider_bench_sleep(1000);
}

static void change(struct provider_bench *bench, const char *annotation) {
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", annotation, NULL), 0);
    provider_bench_sleep(1000);
}

static void expect_condition(struct provider_bench *bench, const char *reason, const char *part) {
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");
    const struct cc_condition *found =
        cc_condition_find(pod->conditions, pod->condition_count, CC_POD_CONDITION_CREDENTIALS);

    ck_assert_pstr_eq(found ? found->reason : NULL, reason);
    if (found) {
        ck_assert_str_eq(found->status, cc_text_equal(reason, CC_CREDENTIALS_READY) ? "True" : "False");
        ck_assert_msg(strstr(found->message, part), "%s", found->message);
    }
    cc_pod_unref(pod);
}

static struct cc_env_report environment(struct provider_bench *bench) {
    struct cc_env_report found;

    cc_env_report_parse(provider_bench_annotation(bench, "demo-0", CC_KEY_ENVIRONMENT), &arena, &found);
    return found;
}

static void expect_running(struct provider_bench *bench) {
    ck_assert_str_eq(provider_bench_condition(bench, "demo-0", "Ready"), "True");
    ck_assert_str_eq(environment(bench).reason, CC_ENV_DELIVERED);
    ck_assert_uint_gt(guest.starts, 0);
}

static void command_waits_for_the_ca_and_the_proxy(struct provider_bench *bench) {
    proxy.await_ms = 3000;
    make(bench, RUN_POD, CREDENTIAL, NULL);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "creating");
    ck_assert(guest.starts == 0 && cc_text_contains(guest.roots, "\nfirst\n"));
    provider_bench_sleep(3000);
    expect_running(bench);
    expect_condition(bench, CC_CREDENTIALS_READY, "");
    proxy.roots_code = CC_UNAVAILABLE;
    provider_bench_restart(bench);
    provider_bench_sleep(MINUTE_MS);
    proxy.roots_code = 0;
    announce(bench);
    ck_assert(guest.trusts == 1 && guest.writes == 0);
    change(bench, CC_KEY_HIBERNATE "=true");
    change(bench, CC_KEY_HIBERNATE);
    provider_bench_sleep(MINUTE_MS);
    ck_assert_uint_eq(guest.trusts, 2);
}

static void follows_edits_of_the_list(struct provider_bench *bench) {
    make(bench, RUN_POD, LIST_OF(""), NULL);
    provider_bench_restart(bench);
    provider_bench_sleep(MINUTE_MS);
    expect_condition(bench, NULL, "");
    ck_assert_uint_eq(proxy.calls + guest.trusts, 0);
    change(bench, CREDENTIAL);
    expect_condition(bench, CC_CREDENTIALS_READY, "");
    change(bench, LIST_OF(""));
    expect_condition(bench, NULL, "");
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_ENVIRONMENT), "");
    ck_assert_uint_eq(guest.trusts, 1);
}

static void new_roots_leave_the_variables_alone(struct provider_bench *bench) {
    put_secret(bench, "Opaque");
    make(bench, RUN_POD, CREDENTIAL, FROM_SECRET);
    ck_assert(fake_kube_drop(bench->server, "secrets", "ns", "key"));
    proxy.roots = "second\n";
    guest.next_roots = "third\n";
    announce(bench);
    provider_bench_sleep(1000);
    ck_assert(cc_text_contains(guest.roots, "third"));
    proxy.roots = "fourth\n";
    provider_bench_restart(bench);
    provider_bench_sleep(1000);
    ck_assert(cc_text_contains(guest.roots, "fourth"));
    expect_running(bench);
    ck_assert(guest.writes == 1 && environment(bench).file == CC_ENV_FILE_OWN);
}

static void failed_installation_is_retried(struct provider_bench *bench) {
    guest.trust_code = VK_ENV_EXIT_NOT_WRITTEN;
    make(bench, RUN_POD, CREDENTIAL, NULL);
    expect_running(bench);
    expect_condition(bench, CC_CREDENTIALS_NOT_TRUSTED, "free space");
    provider_bench_sleep(MINUTE_MS);
    ck_assert_uint_eq(guest.trusts, 3);
    guest.trust_code = 0;
    provider_bench_sleep(MINUTE_MS);
    expect_condition(bench, CC_CREDENTIALS_READY, "");
    ck_assert(!provider_bench_has_event(bench, "Environment"));
}

static void older_guest_gets_a_remedy(struct provider_bench *bench) {
    fake_host_add_image(bench->host, IMAGE, "sha256:" DIGEST);
    fake_host_add_snapshot(
        bench->host,
        &(struct fake_snapshot_spec){.name = "r/y:1", .image = IMAGE, .image_digest = "sha256:" DIGEST, .nics = 1});
    guest.trust_code = VK_GUEST_EXIT_USAGE;
    make(bench, CLONE_POD, CREDENTIAL, NULL);
    expect_running(bench);
    expect_condition(bench, CC_CREDENTIALS_NOT_TRUSTED, "0.4.0");
}

static void wait_for_an_outage_is_bounded(struct provider_bench *bench) {
    proxy.roots_code = CC_UNAVAILABLE;
    proxy.reason = CC_CREDENTIALS_UNAVAILABLE;
    make(bench, RUN_POD, CREDENTIAL, NULL);
    ck_assert_uint_eq(guest.starts, 0);
    provider_bench_sleep(VK_ENV_WAIT_MS + 3000);
    expect_running(bench);
    proxy.reason = NULL;
    announce(bench);
    expect_condition(bench, CC_CREDENTIALS_UNAVAILABLE, "from the proxy");
    proxy.roots_code = 0;
    proxy.reason = CC_CREDENTIALS_READY;
    announce(bench);
    expect_condition(bench, CC_CREDENTIALS_READY, "");
}

static void hibernate_interrupts_the_wait(struct provider_bench *bench) {
    proxy.await_ms = MINUTE_MS;
    make(bench, RUN_POD, CREDENTIAL, NULL);
    struct cc_mono began = cc_now_mono();

    change(bench, CC_KEY_HIBERNATE "=true");
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
    ck_assert(cc_mono_diff_ms(cc_now_mono(), began) < VK_ENV_WAKE_WAIT_MS);
}

static void claim_waits_for_its_secret(struct provider_bench *bench) {
    make(bench, RUN_POD "," CC_KEY_POOLED "=" CC_POOLED_ON_CLAIM, CREDENTIAL, NULL);
    proxy.await_code = CC_NOT_FOUND;
    proxy.await_ms = 1500;
    change(bench, CLAIM(""));
    ck_assert_uint_eq(guest.starts, 0);
    proxy.await_ms = 0;
    provider_bench_sleep(1000);
    ck_assert_str_eq(environment(bench).reason, CC_CLAIM_CREDENTIALS_NOT_READY);
    ck_assert_str_eq(environment(bench).message, "from the proxy");
    ck_assert_uint_gt(guest.starts, 0);
    proxy.await_code = 0;
    provider_bench_sleep(2000);
    expect_running(bench);
    ck_assert_uint_eq(guest.trusts, 1);
}

static void expect_running_without_key(struct provider_bench *bench) {
    provider_bench_sleep(MINUTE_MS);
    guest.starts = 0;
    provider_bench_sleep(MINUTE_MS);
    ck_assert_str_eq(provider_bench_condition(bench, "demo-0", "Ready"), "True");
    ck_assert_str_eq(environment(bench).reason, CC_CLAIM_CREDENTIALS_NOT_READY);
    ck_assert_uint_gt(guest.starts, 0);
}

static void revoked_key_stops_no_command(struct provider_bench *bench) {
    put_secret(bench, "Opaque");
    make(bench, RUN_POD "," CC_KEY_POOLED "=" CC_POOLED_ON_CLAIM, CREDENTIAL, FROM_SECRET);
    change(bench, CLAIM(""));
    change(bench, CC_KEY_HIBERNATE "=true");
    proxy.await_code = CC_NOT_FOUND;
    change(bench, CC_KEY_HIBERNATE);
    expect_running_without_key(bench);
    /* The retries must not read the variables again. */
    ck_assert(fake_kube_drop(bench->server, "secrets", "ns", "key"));
    provider_bench_restart(bench);
    expect_running_without_key(bench);
    proxy.await_code = 0;
    announce(bench);
    expect_running(bench);
}

static void node_without_the_port_refuses_a_claim(struct provider_bench *bench) {
    bench->options.credentials.ops = NULL;
    provider_bench_restart(bench);
    make(bench, RUN_POD "," CC_KEY_POOLED "=" CC_POOLED_AHEAD, CREDENTIAL, NULL);
    expect_running(bench);
    expect_condition(bench, CC_CREDENTIALS_UNSUPPORTED, "node.environmentNamespaces");
    change(bench, CLAIM(""));
    ck_assert_str_eq(environment(bench).reason, CC_CLAIM_CREDENTIALS_NOT_READY);
    ck_assert_uint_eq(guest.trusts, 0);
}

static void windows_is_unsupported(struct provider_bench *bench) {
    make(bench, WINDOWS_RUN_POD, CREDENTIAL, NULL);
    expect_condition(bench, CC_CREDENTIALS_UNSUPPORTED, "Linux");
    ck_assert_uint_eq(proxy.calls + guest.trusts, 0);
}

static void expect_refusal(struct provider_bench *bench, const char *type) {
    ck_assert_str_eq(environment(bench).reason, CC_ENV_FORBIDDEN);
    ck_assert(cc_text_contains(environment(bench).message, type));
    ck_assert_uint_eq(guest.writes, 0);
}

static void credential_is_no_variable(struct provider_bench *bench) {
    put_secret(bench, CC_SECRET_TYPE_CREDENTIAL);
    make(bench, RUN_POD, CREDENTIAL,
         "'env':[{'name':'A','valueFrom':{'secretKeyRef':{'name':'key','key':'value','optional':true}}}]");
    expect_refusal(bench, CC_SECRET_TYPE_CREDENTIAL);
    expect_condition(bench, CC_CREDENTIALS_READY, "");
}

static void ca_is_no_variable_of_a_claim(struct provider_bench *bench) {
    put_secret(bench, CC_SECRET_TYPE_EGRESS_CA);
    make(bench, RUN_POD "," CC_KEY_POOLED "=" CC_POOLED_AHEAD, LIST_OF(""), NULL);
    change(bench, CLAIM(",\\'envFrom\\':[{\\'secretRef\\':{\\'name\\':\\'key\\',\\'optional\\':true}}]"));
    expect_refusal(bench, CC_SECRET_TYPE_EGRESS_CA);
}

static void (*const CASES[])(struct provider_bench *) = {
    command_waits_for_the_ca_and_the_proxy, follows_edits_of_the_list,  new_roots_leave_the_variables_alone,
    failed_installation_is_retried,         older_guest_gets_a_remedy,  wait_for_an_outage_is_bounded,
    hibernate_interrupts_the_wait,          claim_waits_for_its_secret, revoked_key_stops_no_command,
    node_without_the_port_refuses_a_claim,  windows_is_unsupported,     credential_is_no_variable,
    ca_is_no_variable_of_a_claim,
};

START_TEST(trust__cases) {
    static const struct vk_credentials_ops ops = {set_listener, report, await, roots};

    proxy = (typeof(proxy)){.reason = CC_CREDENTIALS_READY, .roots = "first\n"};
    guest = (typeof(guest)){0};
    provider_bench_run(&(struct provider_bench_options){.credentials.ops = &ops}, CASES[_i]);
    ck_assert(!proxy.on_change);
    cc_arena_done(&arena);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("trust");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, trust__cases, 0, CC_ARRAY_LENGTH(CASES));
    return cc_test_main("provider_trust", tcase);
}
