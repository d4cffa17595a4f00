/* Goal: a pod is Ready only while its command runs and its probe passes, and neither holds up its lifecycle. */
#include <check.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/claim.h"
#include "meta/idle.h"
#include "provider/monitor/readiness_probe.h"
#include "runtime/command_calls.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define COMMAND CC_KEY_COMMAND "={'command':['serve']}"
#define PROBE CC_KEY_READINESS_PROBE "="
#define EXEC "'exec':{'command':['check']}"
#define CLAIM CC_KEY_CLAIM_RECORD "={'uid':'u','env':[{'name':'A','value':'b'}]}"
#define ON_CLAIM_POD RUN_POD "," CC_KEY_POOLED "=" CC_POOLED_ON_CLAIM
#define ENSURE_WORDS 9

static struct provider_bench *bench;
static size_t row;
static struct {
    uint64_t id;
    unsigned starts, probes, deliveries;
    int command_code, probe_code;
} guest;

static int run_in_guest(void *ctx CC_UNUSED, const char *vm_name CC_UNUSED, const char *const *argv, size_t argc,
                        struct cc_buf *output CC_UNUSED) {
    guest.deliveries += cc_text_equal(argv[3], "cocoon-env-write");
    if (cc_text_equal(argv[3], "cocoon-probe"))
        return guest.probes++, guest.probe_code;
    if (!cc_text_equal(argv[3], "cocoon-command"))
        return 0;
    if (guest.command_code != 0 || guest.id == cc_text_hash(argv[6], 0))
        return guest.command_code;
    guest.id = cc_text_hash(argv[6], 0);
    guest.starts += argc > ENSURE_WORDS;
    return VK_COMMAND_STARTED;
}

/* Single quotes stand for double ones. */
static void change_pod(const char *name, const char *annotation) {
    struct cc_buf text cc_cleanup(cc_buf_done);

    cc_buf_init(&text, 1024);
    for (const char *at = annotation; *at; at++)
        cc_buf_printf(&text, "%s%c", strchr("'\\", *at) ? "\\" : "", *at);
    ck_assert(provider_bench_change(bench, name, text.data, NULL) == 0 || bench->is_dead);
}

static void change(const char *annotation) {
    change_pod("demo-0", annotation);
    provider_bench_sleep(100);
}

static void make(struct provider_bench *new_bench, const char *annotations) {
    bench = new_bench;
    memset(&guest, 0, sizeof guest);
    fake_host_on_exec(bench->host, run_in_guest, NULL);
    provider_bench_make(bench, "demo-0", annotations);
    provider_bench_sleep(1000);
}

static void expect_after(int64_t ms, const char *reason, const char *part) {
    provider_bench_sleep(ms);
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");
    const struct cc_condition *ready = cc_condition_find(pod->conditions, pod->condition_count, "Ready");

    ck_assert_str_eq(ready->reason, reason);
    ck_assert_msg(strstr(ready->message, part), "%s", ready->message);
    ck_assert(cc_pod_program_is_ready(pod) == (!*reason || cc_text_equal(reason, CC_READY_PROGRAM)));
    ck_assert(cc_pod_guest_is_ready(pod));
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "ready");
    cc_pod_unref(pod);
}

static void delay_and_thresholds(struct provider_bench *b) {
    make(b, RUN_POD);
    change(PROBE "{" EXEC ",'initialDelaySeconds':30,'successThreshold':2}");
    expect_after(35000, CC_READY_PROBE_FAILED, "not passed yet");
    ck_assert_uint_eq(guest.probes, 1);
    expect_after(10000, CC_READY_PROGRAM, "");
    guest.probe_code = 7;
    expect_after(20000, CC_READY_PROGRAM, "");
    expect_after(10000, CC_READY_PROBE_FAILED, "code 7");
    ck_assert_uint_eq(provider_bench_count_events(bench, "Unhealthy"), 1);
    change(CC_KEY_READINESS_PROBE);
    expect_after(0, "", "ping ok");
}

static void restart_and_resume_keep_the_program(struct provider_bench *b) {
    make(b, RUN_POD);
    change(PROBE "{" EXEC ",'initialDelaySeconds':30}");
    change(COMMAND);
    expect_after(31000, CC_READY_PROGRAM, "");
    fake_host_set_latency(bench->host, "vm exec", 2000);
    provider_bench_restart(bench);
    for (int i = 0; i < 30; i++)
        expect_after(500, CC_READY_PROGRAM, "");
    change(CC_KEY_HIBERNATE "=true");
    change(CC_KEY_HIBERNATE);
    expect_after(1000, CC_READY_COMMAND_PENDING, "");
    expect_after(5000, CC_READY_PROGRAM, "");
    ck_assert_uint_eq(guest.starts, 1);
}

static void stopped_vm_is_not_ready_before_its_command(struct provider_bench *b) {
    make(b, RUN_POD);
    change(COMMAND);
    expect_after(1000, CC_READY_PROGRAM, "");
    fake_host_set_latency(bench->host, "vm start", 2000);
    guest.id = 0;
    fake_host_set_vm_state(bench->host, N, "stopped", true);
    provider_bench_sleep(500);
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");

    ck_assert(!cc_pod_is_ready(pod));
    cc_pod_unref(pod);
    expect_after(20000, CC_READY_PROGRAM, "");
    ck_assert_uint_eq(guest.starts, 2);
}

static void hanging_guest_delays_nothing(struct provider_bench *b) {
    make(b, RUN_POD);
    change(COMMAND);
    change(PROBE "{" EXEC ",'timeoutSeconds':60,'periodSeconds':1}");
    fake_host_fail_always(bench->host, "vm exec", (struct fake_fault){.kind = FAKE_HANG});
    expect_after(15000, CC_READY_PROGRAM, "");
    struct cc_mono began = cc_now_mono();

    change(CC_KEY_HIBERNATE "=true");
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
    change(CC_KEY_HIBERNATE);
    expect_after(500, CC_READY_COMMAND_PENDING, "");
    ck_assert_int_lt(cc_mono_diff_ms(cc_now_mono(), began), 1000);
    expect_after(35000, CC_READY_COMMAND_FAILED, "cocoon-agent");
    ck_assert(provider_bench_has_event(bench, "CommandFailed"));
    began = cc_now_mono();
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    ck_assert_int_lt(cc_mono_diff_ms(cc_now_mono(), began), 1000);
}

static void guest_cannot_flood_deliveries(struct provider_bench *b) {
    make(b, ON_CLAIM_POD);
    change(COMMAND);
    guest.command_code = VK_COMMAND_NO_VARIABLES;
    change(CLAIM);
    expect_after(50000, CC_READY_COMMAND_PENDING, "variables");
    ck_assert_uint_eq(guest.deliveries, 5);
    guest.command_code = 0;
    expect_after(15000, CC_READY_PROGRAM, "");
}

static void only_an_unclaimed_guest_restarts_its_command(struct provider_bench *b) {
    make(b, RUN_POD);
    change(COMMAND);
    change(CC_KEY_POOLED "=" CC_POOLED_RESTART);
    expect_after(60000, CC_READY_PROGRAM, "");
    ck_assert_uint_eq(guest.starts, 2);
    provider_bench_restart(bench);
    expect_after(60000, CC_READY_PROGRAM, "");
    change(CLAIM);
    change(CC_KEY_HIBERNATE "=true");
    provider_bench_restart(bench);
    change(CC_KEY_HIBERNATE);
    expect_after(60000, CC_READY_PROGRAM, "");
    ck_assert_uint_eq(guest.starts, 2);
}

static void exec_probes_are_paced(struct provider_bench *b) {
    make(b, RUN_POD);
    for (int i = 0; i < 2 * VK_EXEC_PROBES_PER_S; i++) {
        char *name cc_cleanup(cc_free_p) = cc_xasprintf("pod-%d", i);
        char *annotations cc_cleanup(cc_free_p) = cc_xasprintf(RUN_POD "," CC_KEY_VM_NAME "=vm-%d", i);

        provider_bench_make(bench, name, annotations);
        change_pod(name, PROBE "{" EXEC ",'periodSeconds':1}");
    }
    guest.probes = 0;
    provider_bench_sleep(10000);
    ck_assert_int_le(abs((int)guest.probes - 10 * VK_EXEC_PROBES_PER_S), 2);
}

/* Each probe takes half a second of processor time. */
static bool measure(void *work_us, const struct vk_vm *vm CC_UNUSED, struct vk_usage *ret) {
    *ret = (struct vk_usage){.cpu_us = *(int64_t *)work_us + (int64_t)guest.probes * 500000};
    return true;
}

static void only_other_work_is_use(struct provider_bench *b) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    static int64_t work_us;

    make(b, RUN_POD);
    bench->provider->options.usage = (struct vk_usage_port){.measure = measure, .ctx = &work_us};
    change(PROBE "{" EXEC ",'periodSeconds':1}");
    change(cc_arena_printf(&arena, CC_KEY_IDLE_POLICY "=%s",
                           cc_idle_policy_encode(&(struct cc_idle_spec){10, 50, 1024}, &arena)));
    provider_bench_sleep(20000);
    ck_assert(cc_idle_report_parse(provider_bench_annotation(bench, "demo-0", CC_KEY_ACTIVITY),
                                   fake_host_vm_id(bench->host, N), NULL));
    work_us += 500000;
    provider_bench_sleep(5000);
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_ACTIVITY), CC_ACTIVITY_IN_USE);
}

static void node_that_ignores_it_is_seen(struct provider_bench *b) {
    make(b, RUN_POD);
    provider_bench_annotate(bench, "demo-0", CC_KEY_COMMAND "={}");
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");

    ck_assert(cc_pod_is_ready(pod) && !cc_pod_program_is_ready(pod));
    cc_pod_unref(pod);
}

static void (*const STORIES[])(struct provider_bench *) = {stopped_vm_is_not_ready_before_its_command,
                                                           delay_and_thresholds,
                                                           only_an_unclaimed_guest_restarts_its_command,
                                                           restart_and_resume_keep_the_program,
                                                           hanging_guest_delays_nothing,
                                                           guest_cannot_flood_deliveries,
                                                           exec_probes_are_paced,
                                                           only_other_work_is_use,
                                                           node_that_ignores_it_is_seen};

START_TEST(command__stories) {
    provider_bench_run(NULL, STORIES[_i]);
}
END_TEST

static void claim_starts_it_once(struct provider_bench *b) {
    make(b, ON_CLAIM_POD);
    guest.probe_code = 1;
    change(COMMAND);
    change(PROBE "{" EXEC "}");
    expect_after(0, CC_READY_PROGRAM, "");
    ck_assert(guest.id != 0 && guest.starts == 0 && guest.probes == 0);
    bench->die_at = bench->calls + 1 + row / 2;
    bench->die_after = row % 2;
    change(CLAIM);
    ck_assert(bench->is_dead);
    if (*provider_bench_annotation(bench, "demo-0", CC_KEY_ENVIRONMENT))
        ck_assert_str_eq(provider_bench_condition(bench, "demo-0", "Ready"), "False");
    bench->die_at = 0;
    provider_bench_restart(bench);
    expect_after(1000, CC_READY_PROBE_FAILED, "");
    guest.probe_code = 0;
    expect_after(2000, CC_READY_PROGRAM, "");
    ck_assert_uint_eq(guest.starts, 1);
}

START_TEST(command__claim_starts_it_once_despite_a_crash) {
    row = (size_t)_i;
    provider_bench_run(NULL, claim_starts_it_once);
}
END_TEST

static const struct {
    const char *pod, *annotation, *cause;
} REFUSED[] = {
    {WINDOWS_RUN_POD, COMMAND, "only Linux"},
    {WINDOWS_RUN_POD, PROBE "{" EXEC "}", "Linux guest"},
    {RUN_POD, CC_KEY_COMMAND "=[", "JSON object"},
    {RUN_POD, CC_KEY_COMMAND "={'command':['']}", "must begin"},
    {RUN_POD, CC_KEY_COMMAND "={'args':['x']}", "require command"},
    {RUN_POD, PROBE "{'tcpSocket':{'port':1,'host':'other.invalid'}}", "host must be empty"},
    {RUN_POD, PROBE "{'tcpSocket':{'port':'web'}}", "spec.agent.ports"},
    {RUN_POD, PROBE "{'httpGet':{'port':1,'httpHeaders':[{'name':'A','value':'b\\nC: d'}]}}", "httpHeaders"},
    {RUN_POD, PROBE "{" EXEC ",'periodSeconds':0}", "periodSeconds"},
};

static void refusal_names_its_cause(struct provider_bench *b) {
    make(b, REFUSED[row].pod);
    change(REFUSED[row].annotation);
    expect_after(5000,
                 cc_text_starts_with(REFUSED[row].annotation, PROBE) ? CC_READY_PROBE_FAILED : CC_READY_COMMAND_FAILED,
                 REFUSED[row].cause);
    ck_assert_uint_eq(guest.starts + guest.probes + fake_host_calls(bench->host, "tcp"), 0);
}

START_TEST(command__refusal_names_its_cause) {
    row = (size_t)_i;
    provider_bench_run(NULL, refusal_names_its_cause);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("command");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, command__stories, 0, (int)CC_ARRAY_LENGTH(STORIES));
    tcase_add_loop_test(tcase, command__claim_starts_it_once_despite_a_crash, 0, 10);
    tcase_add_loop_test(tcase, command__refusal_names_its_cause, 0, (int)CC_ARRAY_LENGTH(REFUSED));
    return cc_test_main("provider command", tcase);
}
