/* A request to the API server that has timed out cannot take effect after a later one. */
#include <check.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "kube/patch.h"
#include "meta/keys.h"
#include "provider/publish/patch.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define POD "/pods/demo-0"

static void make(struct provider_bench *bench) {
    provider_bench_make(bench, "demo-0", RUN_POD);
    provider_bench_sleep(2000);
    fake_kube_forget_requests(bench->server);
}

static void time_out(struct provider_bench *bench, const char *method, int count) {
    fake_kube_fail(bench->server,
                   &(struct fake_kube_fault){
                       .kind = FAKE_KUBE_STATUS, .status = 504, .method = method, .path = POD, .count = count});
}

/* Sends the logged request again, and gives the status. */
static int deliver(struct provider_bench *bench, const char *method, size_t index) {
    struct fake_kube_request_log request = *fake_kube_request_at(bench->server, method, POD, index);

    return fake_kube_request(bench->server, method, request.path, request.content_type, request.body, NULL);
}

static int write_state(struct provider_bench *bench, const char *state) {
    struct vk_entry *entry = vk_entry_find(bench->provider, "ns", "demo-0");
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(entry->pod->base.meta.uid);

    cc_patch_annotation(patch, CC_KEY_LIFECYCLE_STATE, state);
    return vk_patch_pod(entry, NULL, patch, NULL, &(struct cc_err){0});
}

static void no_patch_of_a_hibernate_applies_after_the_resume(struct provider_bench *bench) {
    make(bench);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    provider_bench_sleep(5000);
    size_t count = fake_kube_requests(bench->server, "PATCH", POD);

    ck_assert_uint_ge(count, 4);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE, NULL), 0);
    provider_bench_sleep(5000);
    for (size_t i = 0; i < fake_kube_requests(bench->server, "PATCH", POD); i++)
        ck_assert_int_eq(fake_kube_request_at(bench->server, "PATCH", POD, i)->status, 200);
    ck_assert_int_eq(provider_bench_patch_position(bench, false, "write-fence"), -1);
    for (size_t i = 0; i < count; i++)
        ck_assert_int_eq(deliver(bench, "PATCH", i), 409);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "ready");
}

static void patch_that_changes_nothing_still_overtakes(struct provider_bench *bench) {
    make(bench);
    for (int restarts = 0; restarts < 2; restarts++) {
        fake_kube_forget_requests(bench->server);
        time_out(bench, "PATCH", 1);
        ck_assert_int_ne(write_state(bench, "failed"), 0);
        if (restarts)
            provider_bench_restart(bench);
        ck_assert_int_eq(write_state(bench, "ready"), 0);
        ck_assert_int_eq(deliver(bench, "PATCH", 0), 409);
    }
}

static void change_pod(void *ctx, const char *method, const char *path) {
    struct provider_bench *bench = ctx;
    char *patch cc_cleanup(cc_free_p) = cc_xasprintf("{'metadata':{'annotations':{'other':'%zu'}}}", bench->calls);

    if (cc_text_equal(method, "PATCH") && cc_text_ends_with(path, POD))
        fake_kube_touch(bench->server, "pods", "ns", "demo-0", patch);
}

static void another_writer_only_delays_the_node(struct provider_bench *bench) {
    make(bench);
    fake_kube_on_request(bench->server, change_pod, bench);
    ck_assert_int_eq(write_state(bench, "failed"), CC_UNAVAILABLE);
    ck_assert_uint_eq(fake_kube_requests(bench->server, "PATCH", POD), CC_ORDERED_PATCH_CONFLICTS);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    fake_kube_on_request(bench->server, NULL, NULL);
    provider_bench_sleep(60000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
    for (size_t i = 0; i < CC_ORDERED_PATCH_CONFLICTS; i++)
        ck_assert_int_eq(deliver(bench, "PATCH", i), 409);
}

static void versions_may_go_back(struct provider_bench *bench) {
    make(bench);
    struct fake_kube_backup *backup = fake_kube_backup(bench->server);

    ck_assert_int_eq(write_state(bench, "creating"), 0);
    fake_kube_restore(bench->server, backup, 0);
    ck_assert_int_eq(write_state(bench, "failed"), 0);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "failed");
}

static void delete_for_a_lost_vm_spares_the_next_guest(struct provider_bench *bench) {
    make(bench);
    vk_provider_start(bench->provider);
    provider_bench_sleep(1000);
    time_out(bench, "DELETE", -1);
    fake_host_lose_vm(bench->host, N, true);
    provider_bench_sleep(5000);
    ck_assert_uint_gt(fake_kube_requests(bench->server, "DELETE", POD), 0);
    provider_bench_restart(bench);
    provider_bench_drive(bench, 10000);
    ck_assert(fake_host_has_vm(bench->host, N));
    ck_assert_int_eq(deliver(bench, "DELETE", 0), 409);
}

static void delete_for_a_lost_vm_spares_a_pod_that_is_to_hibernate(struct provider_bench *bench) {
    make(bench);
    provider_bench_annotate(bench, "demo-0", CC_KEY_HIBERNATE "=true");
    fake_host_lose_vm(bench->host, N, true);
    provider_bench_sleep(5000);
    ck_assert_str_ne(provider_bench_annotation(bench, "demo-0", CC_KEY_STATE_LOSS), "");
    ck_assert_uint_eq(fake_kube_requests(bench->server, "DELETE", POD), 0);
}

static void (*const cases[])(struct provider_bench *) = {
    no_patch_of_a_hibernate_applies_after_the_resume,
    patch_that_changes_nothing_still_overtakes,
    another_writer_only_delays_the_node,
    versions_may_go_back,
    delete_for_a_lost_vm_spares_the_next_guest,
    delete_for_a_lost_vm_spares_a_pod_that_is_to_hibernate,
};

START_TEST(late_patches__are_refused) {
    provider_bench_run(NULL, cases[_i]);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("late patches");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, late_patches__are_refused, 0, CC_ARRAY_LENGTH(cases));
    return cc_test_main("provider late patches", tcase);
}
