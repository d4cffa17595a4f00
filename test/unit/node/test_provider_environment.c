/* Goal: a Linux guest has the variables of its pod before it is ready and keeps none of another pod, and no failure to
 * deliver them stops the guest or shows a value. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/claim.h"
#include "meta/env_report.h"
#include "provider/ops/environment.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define VALUE "hunter2"
#define SECRET "'secretRef':{'name':'keys'}"
#define FROM_SECRET "'envFrom':[{" SECRET "}]"
#define FILE_OF_SECRET "export KEY='" VALUE "'\n"
#define MINUTE_MS 60000

#define BENCH_TEST(body)                                                                                               \
    START_TEST(environment__##body) {                                                                                  \
        provider_bench_run(&(struct provider_bench_options){0}, body);                                                 \
    }                                                                                                                  \
    END_TEST

static struct {
    int exit_code;
    unsigned writes, writes_while_ready, removes; /* that succeeded */
    char file[512];
} guest;

static int run_in_guest(void *ctx, const char *vm_name, const char *const *argv, size_t argc, struct cc_buf *output) {
    struct provider_bench *bench = ctx;
    const char *input = fake_host_exec_input(bench->host);

    (void)vm_name;
    for (size_t i = 0; i < argc; i++)
        ck_assert(!strstr(argv[i], VALUE));
    if (output)
        cc_buf_puts(output, input);
    if (guest.exit_code != 0)
        return guest.exit_code;
    if (cc_text_equal(argv[3], "cocoon-env-remove")) {
        guest.removes++;
        return 0;
    }
    guest.writes++;
    guest.writes_while_ready += cc_text_equal(provider_bench_state(bench, "demo-0"), "ready");
    ck_assert_int_ge(snprintf(guest.file, sizeof guest.file, "%s", input + strcspn(input, "\n") + 1), 0);
    return 0;
}

static void put_source(struct provider_bench *bench, const char *kind, const char *name, const char *data) {
    char *text cc_cleanup(cc_free_p) = cc_xasprintf(
        "{'apiVersion':'v1','kind':'%s','metadata':{'namespace':'ns','name':'%s'},'data':{%s}}", kind, name, data);

    fake_kube_put_text(bench->server, text);
}

static void prepare(struct provider_bench *bench) {
    memset(&guest, 0, sizeof guest);
    fake_host_on_exec(bench->host, run_in_guest, bench);
    fake_kube_add_resource(bench->server, "v1", "Secret", "secrets", true);
    fake_kube_add_resource(bench->server, "v1", "ConfigMap", "configmaps", true);
    put_source(bench, "Secret", "keys", "'KEY':'aHVudGVyMg=='");
}

/* members: of the container. */
static void put_pod(struct provider_bench *bench, const char *name, const char *annotations, const char *members) {
    char *patch cc_cleanup(cc_free_p) =
        cc_xasprintf("{'spec':{'containers':[{'name':'agent'%s%s}]}}", *members ? "," : "", members);

    fake_kube_put_pod(bench->server, "ns", name, "n1", NULL, annotations);
    ck_assert(fake_kube_touch(bench->server, "pods", "ns", name, patch));
}

static void make(struct provider_bench *bench, const char *annotations, const char *members) {
    put_pod(bench, "demo-0", annotations, members);
    ck_assert_int_eq(provider_bench_create(bench, "demo-0", NULL), 0);
    provider_bench_sleep(1000);
}

static void change(struct provider_bench *bench, const char *annotation) {
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", annotation, NULL), 0);
    provider_bench_sleep(1000);
}

static void expect_state(struct provider_bench *bench, const char *state) {
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), state);
}

static const char *ready_condition(struct provider_bench *bench, const char *field) {
    const json_t *conditions =
        cc_json_path(fake_kube_get(bench->server, "pods", "ns", "demo-0"), "status", "conditions", NULL);

    for (size_t i = 0; i < json_array_size(conditions); i++)
        if (cc_text_equal(cc_json_text(json_array_get(conditions, i), "type"), "Ready"))
            return cc_json_text(json_array_get(conditions, i), field);
    return "";
}

/* The pod's lifecycle is ready, with this report about its present VM. */
static void expect_report(struct provider_bench *bench, const char *reason, const char *part) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_env_report report;

    expect_state(bench, "ready");
    ck_assert(cc_env_report_parse(provider_bench_annotation(bench, "demo-0", CC_KEY_ENVIRONMENT), &arena, &report));
    ck_assert_str_eq(report.reason, reason);
    ck_assert_msg(strstr(report.message, part), "%s", report.message);
    ck_assert_str_eq(report.vm_id, fake_host_vm_id(bench->host, N));
    ck_assert(!strstr(report.message, VALUE) && !provider_bench_has_event(bench, VALUE));
}

static void fail_reads(struct provider_bench *bench, int status) {
    fake_kube_fail(bench->server, &(struct fake_kube_fault){
                                      .path = "/secrets/", .count = -1, .status = status, .message = "has " VALUE});
}

/* --- resolution --------------------------------------------------------------------------------------------------- */

static void later_values_win(struct provider_bench *bench) {
    prepare(bench);
    put_source(bench, "ConfigMap", "map", "'KEY':'map','A':'map','B':'map','C':'map'");
    make(bench, RUN_POD,
         "'envFrom':[{'configMapRef':{'name':'map'}},{" SECRET "},{'prefix':'P_'," SECRET "},"
         "{'secretRef':{'name':'absent','optional':true}}],"
         "'env':[{'name':'A','value':'first'},{'name':'A','value':'$(B)'},{'name':'EMPTY'},"
         "{'name':'B','valueFrom':{'secretKeyRef':{'name':'keys','key':'KEY'}}},"
         "{'name':'C','valueFrom':{'secretKeyRef':{'name':'keys','key':'absent','optional':true}}},"
         "{'name':'D','valueFrom':{'configMapKeyRef':{'name':'absent','key':'A','optional':true}}},"
         "{'name':'E','valueFrom':{'configMapKeyRef':{'name':'map','key':'A'}}}]");
    expect_report(bench, CC_ENV_DELIVERED, "");
    ck_assert_str_eq(guest.file, "export A='$(B)'\nexport B='" VALUE "'\nexport C='map'\nexport E='map'\n"
                                 "export EMPTY=''\n" FILE_OF_SECRET "export P_KEY='" VALUE "'\n");
    ck_assert_uint_eq(fake_kube_requests(bench->server, "GET", "/secrets/keys"), 1);
    ck_assert(provider_bench_has_event(bench, "Warning EnvironmentNotExpanded: A refers"));
    ck_assert(!provider_bench_has_event(bench, "Skipped") && !provider_bench_has_event(bench, "Failed"));
}
BENCH_TEST(later_values_win)

/* Of a new pod. */
static const char *digest_of_sources(struct provider_bench *bench, const char *pod, struct cc_arena *arena) {
    struct cc_env_report report;

    put_pod(bench, pod, cc_arena_printf(arena, RUN_POD "," CC_KEY_VM_NAME "=vk-ns-%s", pod),
            "'envFrom':[{'configMapRef':{'name':'map','optional':true}},{" SECRET "}]");
    ck_assert_int_eq(provider_bench_create(bench, pod, NULL), 0);
    provider_bench_sleep(1000);
    ck_assert(cc_env_report_parse(provider_bench_annotation(bench, pod, CC_KEY_ENVIRONMENT), arena, &report));
    ck_assert_str_ne(report.sources, "");
    return report.sources;
}

static void sources_count_by_data_and_secrets_by_version(struct provider_bench *bench) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    prepare(bench);
    const char *absent = digest_of_sources(bench, "a-0", &arena);

    put_source(bench, "ConfigMap", "map", "'A':'1','B':'2'");
    const char *first = digest_of_sources(bench, "b-0", &arena);

    ck_assert_str_ne(first, absent);
    put_source(bench, "ConfigMap", "map", "'A':'1','B':'3'");
    ck_assert_str_ne(digest_of_sources(bench, "c-0", &arena), first);
    put_source(bench, "ConfigMap", "map", "'B':'2','A':'1'");
    ck_assert_str_eq(digest_of_sources(bench, "d-0", &arena), first);
    /* The same value gives another digest, so the digest confirms no guess of it. */
    ck_assert(fake_kube_touch(bench->server, "secrets", "ns", "keys", "{'metadata':{'labels':{'a':'b'}}}"));
    ck_assert_str_ne(digest_of_sources(bench, "e-0", &arena), first);
}
BENCH_TEST(sources_count_by_data_and_secrets_by_version)

static void references_are_expanded_on_request(struct provider_bench *bench) {
    prepare(bench);
    put_source(bench, "ConfigMap", "map", "'M':'$(KEY)'");
    make(bench, RUN_POD "," CC_KEY_EXPAND_ENV "=true",
         "'envFrom':[{" SECRET "},{'configMapRef':{'name':'map'}}],"
         "'env':[{'name':'A','valueFrom':{'fieldRef':{'fieldPath':'metadata.name'}}},"
         "{'name':'A','value':'$(A):$(KEY)'},{'name':'B','value':'$$(A) $$$(KEY) $(C) $(M) $() $A $(A $'},"
         "{'name':'C'},{'name':'D','value':'$(C)'}]");
    ck_assert_str_eq(guest.file, "export A='demo-0:" VALUE "'\nexport B='$(A) $" VALUE " $(C) $(KEY) $() $A $(A $'\n"
                                 "export C=''\nexport D=''\n" FILE_OF_SECRET "export M='$(KEY)'\n");
    expect_report(bench, CC_ENV_DELIVERED, "");
    ck_assert(!provider_bench_has_event(bench, "Warning"));
}
BENCH_TEST(references_are_expanded_on_request)

#define TENFOLD ",{'name':'KEY','value':'$(KEY)$(KEY)$(KEY)$(KEY)$(KEY)$(KEY)$(KEY)$(KEY)$(KEY)$(KEY)'}"
static void expansion_is_bounded(struct provider_bench *bench) {
    prepare(bench);
    make(bench, RUN_POD "," CC_KEY_EXPAND_ENV "=true",
         FROM_SECRET ",'env':[{'name':'A'}" TENFOLD TENFOLD TENFOLD TENFOLD TENFOLD TENFOLD TENFOLD "]");
    expect_report(bench, CC_ENV_TOO_LARGE, "an expanded value");
}
BENCH_TEST(expansion_is_bounded)

static void unusable_variables_are_skipped(struct provider_bench *bench) {
    prepare(bench);
    put_source(bench, "Secret", "odd", "'tls.crt':'eA==','KEY':'aHVudGVyMgB4','GOOD':'/w=='");
    make(bench, RUN_POD,
         "'envFrom':[{" SECRET "},{'secretRef':{'name':'odd'}}],'env':[{'name':'NUL','value':'a\\u0000b'},"
         "{'name':'POD','valueFrom':{'resourceFieldRef':{'resource':'limits.cpu'}}}]");
    ck_assert_str_eq(guest.file, "export GOOD='\xff'\n");
    expect_report(bench, CC_ENV_DELIVERED,
                  "skipped KEY (the value contains a NUL byte), NUL (the value contains a NUL byte), POD (only "
                  "configMapKeyRef, secretKeyRef and fieldRef are supported), tls.crt (a shell cannot export the name; "
                  "rename it, or use a plain image)");
    ck_assert(provider_bench_has_event(bench, "Warning EnvironmentVariablesSkipped: skipped KEY"));
}
BENCH_TEST(unusable_variables_are_skipped)

/* Each has `count` items that are made from the two texts with a number between them. */
static const struct {
    const char *list, *before, *after;
    int count;
    const char *reason, *message;
} REFUSED[] = {
    {"envFrom", "{'secretRef':{'name':'s", "'}}", 1, CC_ENV_SOURCE_NOT_FOUND, "Secret ns/s0: not found; create it"},
    {"envFrom", "{'prefix':'P", "','secretRef':{'name':''}}", 1, CC_ENV_SOURCE_NOT_FOUND, "Secret ns/: not found"},
    {"env", "{'name':'V", "','valueFrom':{'secretKeyRef':{'name':'keys','key':'k'}}}", 1, CC_ENV_SOURCE_NOT_FOUND,
     "Secret ns/keys: it has no key k"},
    {"envFrom", "{'secretRef':{'optional':true,'name':'s", "'}}", 65, CC_ENV_TOO_LARGE, "more than 64 Secrets"},
    {"env", "{'name':'V", "'}", 4097, CC_ENV_TOO_LARGE, "more than 4096 variables"},
    {"envFrom", "{'prefix':'P", "','configMapRef':{'name':'large'}}", 2, CC_ENV_TOO_LARGE, "more than 131072 bytes"},
    {"envFrom", "{'prefix':'P", "','configMapRef':{'name':'large'}}", 50, CC_ENV_TOO_LARGE, "more than 4194304 bytes"},
};
static size_t row;

static void all_or_nothing(struct provider_bench *bench) {
    char *large cc_cleanup(cc_free_p) = cc_xasprintf("'K':'%0100000d'", 0);
    struct cc_buf members cc_cleanup(cc_buf_done);

    prepare(bench);
    put_source(bench, "ConfigMap", "large", large);
    cc_buf_init(&members, (size_t)1 << 20);
    cc_buf_printf(&members, "'%s':[", REFUSED[row].list);
    for (int i = 0; i < REFUSED[row].count; i++)
        cc_buf_printf(&members, "%s%s%d%s", i ? "," : "", REFUSED[row].before, i, REFUSED[row].after);
    cc_buf_puts(&members, "]");
    make(bench, RUN_POD, members.data);
    expect_report(bench, REFUSED[row].reason, REFUSED[row].message);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm exec"), 0);
}
START_TEST(environment__all_or_nothing) {
    row = (size_t)_i;
    provider_bench_run(&(struct provider_bench_options){0}, all_or_nothing);
}
END_TEST

/* --- when it is delivered ----------------------------------------------------------------------------------------- */

static void before_ready_after_boot_wake_and_cold_boot(struct provider_bench *bench) {
    prepare(bench);
    make(bench, RUN_POD, FROM_SECRET);
    ck_assert_str_eq(guest.file, FILE_OF_SECRET);
    change(bench, CC_KEY_HIBERNATE "=true");
    expect_state(bench, "hibernated");
    put_source(bench, "Secret", "keys", "'KEY':'bmV3'");
    change(bench, CC_KEY_HIBERNATE);
    expect_report(bench, CC_ENV_DELIVERED, "");
    ck_assert_str_eq(guest.file, "export KEY='new'\n");
    fake_host_set_vm_state(bench->host, N, "stopped", true);
    provider_bench_sleep(5000);
    expect_report(bench, CC_ENV_DELIVERED, "");
    provider_bench_restart(bench);
    provider_bench_sleep(10 * MINUTE_MS);
    ck_assert_uint_eq(guest.writes, 3);
    ck_assert_uint_eq(guest.writes_while_ready + guest.removes, 0);
    ck_assert_uint_eq(fake_kube_requests(bench->server, "GET", "/secrets/"), 3);
}
BENCH_TEST(before_ready_after_boot_wake_and_cold_boot)

static void other_pods_cost_nothing(struct provider_bench *bench) {
    prepare(bench);
    make(bench, row == 0 ? RUN_POD : WINDOWS_RUN_POD, row == 0 ? "" : FROM_SECRET);
    provider_bench_sleep(MINUTE_MS);
    expect_state(bench, "ready");
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm exec"), 0);
    ck_assert_uint_eq(fake_kube_requests(bench->server, "GET", "/secrets/"), 0);
    ck_assert_int_eq(provider_bench_patch_position(bench, false, CC_KEY_ENVIRONMENT), -1);
}
START_TEST(environment__other_pods_cost_nothing) {
    row = (size_t)_i;
    provider_bench_run(&(struct provider_bench_options){0}, other_pods_cost_nothing);
}
END_TEST

static void restart_continues_the_wait_for_the_agent(struct provider_bench *bench) {
    prepare(bench);
    guest.exit_code = 1;
    make(bench, RUN_POD, FROM_SECRET);
    provider_bench_restart(bench);
    provider_bench_sleep(10000);
    expect_state(bench, "creating");
    guest.exit_code = 0;
    provider_bench_sleep(3000);
    expect_report(bench, CC_ENV_DELIVERED, "");
    ck_assert(guest.writes == 1 && guest.writes_while_ready == 0);
}
BENCH_TEST(restart_continues_the_wait_for_the_agent)

static void pod_of_an_older_release_stays_ready(struct provider_bench *bench) {
    prepare(bench);
    make(bench, RUN_POD, "");
    ck_assert(fake_kube_touch(bench->server, "pods", "ns", "demo-0",
                              "{'spec':{'containers':[{'name':'agent'," FROM_SECRET "}]}}"));
    fake_kube_forget_requests(bench->server);
    provider_bench_restart(bench);
    provider_bench_sleep(1000);
    expect_report(bench, CC_ENV_DELIVERED, "");
    ck_assert_int_eq(provider_bench_patch_position(bench, false, "creating"), -1);
}
BENCH_TEST(pod_of_an_older_release_stays_ready)

/* --- failures ----------------------------------------------------------------------------------------------------- */

static void right_is_granted_later(struct provider_bench *bench) {
    prepare(bench);
    fail_reads(bench, 403);
    make(bench, RUN_POD, FROM_SECRET);
    expect_report(bench, CC_ENV_FORBIDDEN, "node.environmentNamespaces");
    provider_bench_sleep(60 * MINUTE_MS);
    ck_assert_uint_le(fake_kube_requests(bench->server, "GET", "/secrets/"), 17);
    ck_assert_uint_eq(provider_bench_count_events(bench, "Warning EnvironmentDeliveryFailed"), 1);
    change(bench, CC_KEY_HIBERNATE "=true");
    change(bench, CC_KEY_HIBERNATE);
    expect_report(bench, CC_ENV_FORBIDDEN, "");
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm exec"), 0);
    ck_assert_str_eq(ready_condition(bench, "status"), "False");
    ck_assert_str_eq(ready_condition(bench, "reason"), "VariablesPending");
    fake_kube_heal(bench->server);
    provider_bench_sleep(5 * MINUTE_MS);
    expect_report(bench, CC_ENV_DELIVERED, "");
    ck_assert_str_eq(ready_condition(bench, "status"), "True");
}
BENCH_TEST(right_is_granted_later)

static void guest_without_an_agent_does_not_fail(struct provider_bench *bench) {
    prepare(bench);
    guest.exit_code = 1;
    make(bench, RUN_POD, FROM_SECRET);
    provider_bench_sleep(VK_ENV_WAIT_MS + 2000);
    expect_report(bench, CC_ENV_GUEST_FAILED, "cocoon-agent");
    ck_assert_int_eq(provider_bench_patch_position(bench, false, "\"failed\""), -1);
    guest.exit_code = 0;
    provider_bench_sleep(MINUTE_MS);
    expect_report(bench, CC_ENV_DELIVERED, "");
}
BENCH_TEST(guest_without_an_agent_does_not_fail)

/* Before the pod is ready, after a restart, and in the background. */
static void hanging_command_does_not_delay_a_hibernate(struct provider_bench *bench) {
    prepare(bench);
    fake_host_fail_always(bench->host, "vm exec", (struct fake_fault){.kind = FAKE_HANG});
    make(bench, RUN_POD, FROM_SECRET);
    if (row == 1)
        provider_bench_restart(bench);
    provider_bench_sleep(row == 2 ? 70000 : 3000);
    expect_state(bench, row == 2 ? "ready" : "creating");
    struct cc_mono began = cc_now_mono();

    change(bench, CC_KEY_HIBERNATE "=true");
    expect_state(bench, "hibernated");
    ck_assert_int_lt(cc_mono_diff_ms(cc_now_mono(), began), 2000);
}
START_TEST(environment__hanging_command_does_not_delay_a_hibernate) {
    row = (size_t)_i;
    provider_bench_run(&(struct provider_bench_options){0}, hanging_command_does_not_delay_a_hibernate);
}
END_TEST

static void lost_report_is_written_again(struct provider_bench *bench) {
    prepare(bench);
    fail_reads(bench, 403);
    make(bench, RUN_POD, FROM_SECRET);
    fake_kube_heal(bench->server);
    fake_kube_fail(bench->server, &(struct fake_kube_fault){.method = "PATCH", .count = -1, .status = 500});
    provider_bench_sleep(20000);
    expect_report(bench, CC_ENV_FORBIDDEN, "");
    fake_kube_heal(bench->server);
    provider_bench_sleep(MINUTE_MS);
    expect_report(bench, CC_ENV_DELIVERED, "");
    ck_assert_uint_eq(guest.writes, 1);
}
BENCH_TEST(lost_report_is_written_again)

/* --- old values --------------------------------------------------------------------------------------------------- */

static void outage_keeps_the_file_and_a_deleted_source_does_not(struct provider_bench *bench) {
    prepare(bench);
    make(bench, RUN_POD, FROM_SECRET);
    change(bench, CC_KEY_HIBERNATE "=true");
    fail_reads(bench, 500);
    change(bench, CC_KEY_HIBERNATE);
    provider_bench_sleep(VK_ENV_WAKE_WAIT_MS + 2000);
    expect_report(bench, CC_ENV_SOURCE_UNAVAILABLE, "HTTP status 500");
    ck_assert_uint_eq(guest.removes, 0);
    fake_kube_heal(bench->server);
    ck_assert(fake_kube_drop(bench->server, "secrets", "ns", "keys"));
    provider_bench_sleep(10 * MINUTE_MS);
    expect_report(bench, CC_ENV_SOURCE_NOT_FOUND, "");
    ck_assert_uint_eq(guest.removes, 1);
}
BENCH_TEST(outage_keeps_the_file_and_a_deleted_source_does_not)

/* The successor has no variables, the same with a restart before the file is removed, or others that cannot be read. */
static void successor_does_not_keep_the_file(struct provider_bench *bench) {
    prepare(bench);
    make(bench, RUN_POD, FROM_SECRET);
    change(bench, CC_KEY_HIBERNATE "=true");
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    fail_reads(bench, 500);
    guest.exit_code = row == 1;
    make(bench, RUN_POD "," CC_KEY_RESTORE "=true", row == 2 ? FROM_SECRET : "");
    if (row == 1)
        provider_bench_restart(bench);
    guest.exit_code = 0;
    provider_bench_sleep(MINUTE_MS);
    expect_state(bench, "ready");
    ck_assert(guest.removes >= 1 && guest.writes == 1);
    if (row != 2)
        ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_ENVIRONMENT), "");
}
START_TEST(environment__successor_does_not_keep_the_file) {
    row = (size_t)_i;
    provider_bench_run(&(struct provider_bench_options){0}, successor_does_not_keep_the_file);
}
END_TEST

static void forks_do_not_keep_the_file(struct provider_bench *bench) {
    prepare(bench);
    make(bench, RUN_POD, FROM_SECRET);
    for (unsigned slot = 1; slot <= 2; slot++) {
        char *name cc_cleanup(cc_free_p) = cc_xasprintf("demo-%u", slot);
        char *annotations cc_cleanup(cc_free_p) =
            cc_xasprintf(RUN_POD "," CC_KEY_FORK_FROM "=" N "," CC_KEY_VM_NAME "=vk-ns-%s", name);

        provider_bench_make(bench, name, annotations);
        provider_bench_sleep(1000);
        ck_assert_str_eq(provider_bench_state(bench, name), "ready");
        ck_assert_uint_eq(guest.removes, slot);
    }
}
BENCH_TEST(forks_do_not_keep_the_file)

static void clone_does_not_keep_the_file(struct provider_bench *bench) {
    prepare(bench);
    make(bench, RUN_POD, FROM_SECRET);
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    provider_bench_make(bench, "other", CLONE_POD "," CC_KEY_VM_NAME "=vk-ns-other," CC_KEY_IMAGE "=" N ":latest");
    provider_bench_sleep(1000);
    ck_assert_str_eq(provider_bench_state(bench, "other"), "ready");
    ck_assert_uint_eq(guest.removes, 1);
}
BENCH_TEST(clone_does_not_keep_the_file)

/* A snapshot that is not recognised as the VM's own would be cold-booted over. */
static void marked_snapshot_is_restored_in_place(struct provider_bench *bench) {
    fake_host_set_can_hibernate(bench->host, true);
    prepare(bench);
    make(bench, RUN_POD, FROM_SECRET);
    fake_host_set_vm_memory(bench->host, N, 4711);
    ck_assert_uint_eq(vk_provider_hibernate_for_shutdown(bench->provider), 0);
    ck_assert_str_eq(fake_host_vm_state(bench->host, N), "stopped");
    provider_bench_restart(bench);
    provider_bench_sleep(MINUTE_MS);
    expect_report(bench, CC_ENV_DELIVERED, "");
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 4711);
}
BENCH_TEST(marked_snapshot_is_restored_in_place)

/* --- claims ------------------------------------------------------------------------------------------------------- */

#define POOLED_POD RUN_POD "," CC_KEY_POOLED "=" CC_POOLED_AHEAD

/* Only the watch reports it, as when all workers of the pod controller are busy. */
static void claim(struct provider_bench *bench, const char *members) {
    struct cc_buf patch cc_cleanup(cc_buf_done);

    cc_buf_init(&patch, 1024);
    cc_buf_puts(&patch, "{'metadata':{'annotations':{'" CC_KEY_CLAIM_RECORD "':'{\\'uid\\':\\'u\\',");
    for (const char *at = members; *at; at++)
        cc_buf_printf(&patch, "%s%c", *at == '\'' ? "\\" : "", *at);
    cc_buf_puts(&patch, "}'}}}");
    ck_assert(fake_kube_touch(bench->server, "pods", "ns", "demo-0", patch.data));
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");

    vk_provider_observe(bench->provider, pod);
    cc_pod_unref(pod);
    provider_bench_sleep(1);
}

static void expect_claim(struct provider_bench *bench, const char *reason) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");

    ck_assert_str_eq(cc_claim_judge(&pod->base.meta, pod, &arena).reason, reason);
    cc_pod_unref(pod);
}

static void claim_costs_one_call_of_each_kind(struct provider_bench *bench) {
    prepare(bench);
    make(bench, POOLED_POD, "'env':[{'name':'A','value':'template'},{'name':'KEY','value':'template'}]");
    size_t calls = bench->calls;

    claim(bench, FROM_SECRET);
    expect_claim(bench, CC_ENV_DELIVERED);
    ck_assert_str_eq(guest.file, "export A='template'\n" FILE_OF_SECRET);
    ck_assert_int_eq(provider_bench_update(bench, "demo-0", NULL), 0);
    provider_bench_sleep(100);
    ck_assert_uint_eq(bench->calls - calls, 3);
}
BENCH_TEST(claim_costs_one_call_of_each_kind)

static void claim_follows_the_guest(struct provider_bench *bench) {
    prepare(bench);
    make(bench, POOLED_POD, "");
    claim(bench, FROM_SECRET);
    change(bench, CC_KEY_HIBERNATE "=true");
    expect_claim(bench, CC_ENV_PENDING);
    change(bench, CC_KEY_HIBERNATE);
    fake_host_set_vm_state(bench->host, N, "stopped", true);
    provider_bench_sleep(5000);
    provider_bench_restart(bench);
    provider_bench_sleep(MINUTE_MS);
    expect_claim(bench, CC_ENV_DELIVERED);
    ck_assert(guest.writes == 3 && guest.writes_while_ready == 1 && guest.removes == 0);
    provider_bench_make(bench, "fork", RUN_POD "," CC_KEY_FORK_FROM "=" N "," CC_KEY_VM_NAME "=vk-ns-fork");
    provider_bench_sleep(1000);
    ck_assert(guest.writes == 3 && guest.removes == 1);
}
BENCH_TEST(claim_follows_the_guest)

static void claim_waits_for_its_secret(struct provider_bench *bench) {
    prepare(bench);
    make(bench, POOLED_POD, "");
    fake_host_set_vm_memory(bench->host, N, 4711);
    claim(bench, "'envFrom':[{'secretRef':{'name':'late'}}]");
    expect_claim(bench, CC_ENV_SOURCE_NOT_FOUND);
    put_source(bench, "Secret", "late", "'KEY':'bmV3'");
    provider_bench_sleep(500);
    expect_claim(bench, CC_ENV_DELIVERED);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 4711);
}
BENCH_TEST(claim_waits_for_its_secret)

static void claim_of_labels_runs_nothing(struct provider_bench *bench) {
    prepare(bench);
    make(bench, POOLED_POD "," CC_KEY_EXPAND_ENV "=true", "");
    claim(bench, "'labels':{'tier':'open'}");
    expect_claim(bench, CC_ENV_DELIVERED);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm exec"), 0);
}
BENCH_TEST(claim_of_labels_runs_nothing)

/* Before and after each of its three calls. */
static void claim_survives_a_crash(struct provider_bench *bench) {
    prepare(bench);
    make(bench, POOLED_POD, "");
    bench->die_at = bench->calls + 1 + row / 2;
    bench->die_after = row % 2;
    claim(bench, FROM_SECRET);
    ck_assert(bench->is_dead);
    bench->die_at = 0;
    provider_bench_restart(bench);
    provider_bench_sleep(1000);
    expect_claim(bench, CC_ENV_DELIVERED);
    ck_assert_str_eq(guest.file, FILE_OF_SECRET);
}
START_TEST(environment__claim_survives_a_crash) {
    row = (size_t)_i;
    provider_bench_run(NULL, claim_survives_a_crash);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("provider environment");
    TCase *tcase = tcase_create("environment");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, environment__later_values_win);
    tcase_add_test(tcase, environment__sources_count_by_data_and_secrets_by_version);
    tcase_add_test(tcase, environment__references_are_expanded_on_request);
    tcase_add_test(tcase, environment__expansion_is_bounded);
    tcase_add_test(tcase, environment__unusable_variables_are_skipped);
    tcase_add_loop_test(tcase, environment__all_or_nothing, 0, CC_ARRAY_LENGTH(REFUSED));
    tcase_add_test(tcase, environment__before_ready_after_boot_wake_and_cold_boot);
    tcase_add_loop_test(tcase, environment__other_pods_cost_nothing, 0, 2);
    tcase_add_test(tcase, environment__restart_continues_the_wait_for_the_agent);
    tcase_add_test(tcase, environment__pod_of_an_older_release_stays_ready);
    tcase_add_test(tcase, environment__right_is_granted_later);
    tcase_add_test(tcase, environment__guest_without_an_agent_does_not_fail);
    tcase_add_loop_test(tcase, environment__hanging_command_does_not_delay_a_hibernate, 0, 3);
    tcase_add_test(tcase, environment__lost_report_is_written_again);
    tcase_add_test(tcase, environment__outage_keeps_the_file_and_a_deleted_source_does_not);
    tcase_add_loop_test(tcase, environment__successor_does_not_keep_the_file, 0, 3);
    tcase_add_test(tcase, environment__forks_do_not_keep_the_file);
    tcase_add_test(tcase, environment__clone_does_not_keep_the_file);
    tcase_add_test(tcase, environment__marked_snapshot_is_restored_in_place);
    tcase_add_test(tcase, environment__claim_costs_one_call_of_each_kind);
    tcase_add_test(tcase, environment__claim_follows_the_guest);
    tcase_add_test(tcase, environment__claim_waits_for_its_secret);
    tcase_add_test(tcase, environment__claim_of_labels_runs_nothing);
    tcase_add_loop_test(tcase, environment__claim_survives_a_crash, 0, 6);
    suite_add_tcase(suite, tcase);
    return cc_test_suite_main(suite);
}
