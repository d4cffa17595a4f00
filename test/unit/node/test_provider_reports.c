/* Goal: a pod shows its last use and the progress of its image, at the cost of few writes. */
#include <check.h>

#include "api/summary.h"
#include "base/text.h"
#include "meta/pod_reason.h"
#include "provider/monitor/last_use.h"
#include "snapshots/images.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

static struct vk_entry *begin_session(struct provider_bench *bench) {
    struct vk_entry *session = NULL;

    ck_assert_int_eq(vk_provider_begin_session(bench->provider, "ns", "demo-0", &session, NULL), 0);
    return session;
}

/* Seconds since the reported use; -1 = there is none. */
static int64_t unused_s(struct provider_bench *bench) {
    struct cc_wall use;

    if (!cc_rfc3339_parse(provider_bench_annotation(bench, "demo-0", CC_KEY_LAST_USE), &use))
        return -1;
    return cc_now_wall().ns / CC_NS_PER_S - use.ns / CC_NS_PER_S;
}

static void make(struct provider_bench *bench) {
    provider_bench_make(bench, "demo-0", RUN_POD);
    provider_bench_sleep(60000);
}

static void many_sessions_cost_one_write_a_period(struct provider_bench *bench) {
    make(bench);
    size_t writes = fake_kube_writes(bench->server);

    for (int second = 0; second < 100; second++) {
        vk_provider_end_session(begin_session(bench));
        if (second == 5)
            ck_assert_uint_eq(fake_kube_writes(bench->server), writes);
        provider_bench_sleep(1000);
    }
    provider_bench_sleep(599000);
    ck_assert_int_eq(unused_s(bench), 600);
    ck_assert_uint_eq(fake_kube_writes(bench->server) - writes, 3);
}

static void an_open_session_is_use(struct provider_bench *bench) {
    make(bench);
    struct vk_entry *session = begin_session(bench);

    provider_bench_sleep(600000);
    ck_assert(unused_s(bench) >= 0 && unused_s(bench) <= VK_LAST_USE_PERIOD_MS / 1000);
    vk_provider_end_session(session);
}

static void a_hibernate_reports_first_and_ends_the_use(struct provider_bench *bench) {
    make(bench);
    vk_provider_end_session(begin_session(bench));
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    provider_bench_sleep(200000);
    int position = provider_bench_patch_position(bench, false, CC_KEY_LAST_USE);

    ck_assert(position >= 0 && position < provider_bench_patch_position(bench, false, "hibernated"));
    vk_provider_end_session(begin_session(bench));
    provider_bench_sleep(200000);
    ck_assert_int_ge(unused_s(bench), 400);
}

static void a_failed_write_is_repeated(struct provider_bench *bench) {
    make(bench);
    vk_provider_end_session(begin_session(bench));
    fake_kube_fail(bench->server, &(struct fake_kube_fault){.method = "PATCH", .status = 503, .count = 1});
    provider_bench_sleep(200000);
    ck_assert_int_eq(unused_s(bench), 200);
}

static void a_successor_does_not_inherit_the_use(struct provider_bench *bench) {
    make(bench);
    vk_provider_end_session(begin_session(bench));
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    ck_assert(fake_kube_drop(bench->server, "pods", "ns", "demo-0"));
    make(bench);
    ck_assert_int_eq(unused_s(bench), -1);
}

static int resolve_slowly(void *ctx, const char *namespace CC_UNUSED, const char *image, bool force CC_UNUSED,
                          struct cc_arena *arena CC_UNUSED, struct vk_run_image *ret, struct cc_err *err) {
    struct provider_bench *bench = ctx;

    provider_bench_sleep(5000);
    size_t writes = fake_kube_writes(bench->server);
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");

    ck_assert_str_eq(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_MESSAGE), "in progress: image r/y:1: merging its layers");
    ck_assert_int_eq(cc_pod_reason(pod), CC_POD_REASON_PROGRESSING);
    cc_pod_unref(pod);
    ret->name = image;
    int rc = cc_sleep_ms(60000, err);

    ck_assert_uint_eq(fake_kube_writes(bench->server), writes);
    return rc;
}

static int pull_at_once(void *ctx CC_UNUSED, const struct vk_image_pull *pull, struct cc_err *err) {
    return pull->run(pull->arg, err);
}

static int remove_nothing(void *ctx CC_UNUSED, bool *has_garbage CC_UNUSED, struct cc_err *err CC_UNUSED) {
    return 0;
}

static const char *merging(void *ctx CC_UNUSED, const char *image CC_UNUSED, struct cc_arena *arena CC_UNUSED) {
    return "merging its layers";
}

static void the_progress_of_an_image_is_written_when_it_changes(struct provider_bench *bench) {
    vk_snapshots_set_preparer(bench->snapshots, (struct vk_image_preparer){.resolve = resolve_slowly,
                                                                           .pull = pull_at_once,
                                                                           .remove_unused = remove_nothing,
                                                                           .progress = merging,
                                                                           .ctx = bench});
    provider_bench_make(bench, "demo-0", RUN_POD);
    provider_bench_sleep(5000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "ready");
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_LIFECYCLE_MESSAGE), "");
}

static void (*const STORIES[])(struct provider_bench *bench) = {
    many_sessions_cost_one_write_a_period,      an_open_session_is_use,
    a_hibernate_reports_first_and_ends_the_use, a_failed_write_is_repeated,
    a_successor_does_not_inherit_the_use,       the_progress_of_an_image_is_written_when_it_changes,
};

START_TEST(reports__stories) {
    provider_bench_run(NULL, STORIES[_i]);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("reports");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, reports__stories, 0, (int)CC_ARRAY_LENGTH(STORIES));
    return cc_test_main("provider reports", tcase);
}
