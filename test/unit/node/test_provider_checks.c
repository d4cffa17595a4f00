/* Goal: a push that skips the read-back keeps its local copy, and its host, until the registry's copy is known to be
 * intact, also over a crash. Method: a pack of the guest's base is damaged after the node has uploaded it. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/deferred_check.h"
#include "meta/epoch.h"
#include "oci/pack_check.h"
#include "provider/host/snapshot_cache.h"
#include "support/fiber_cases.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define TAG "snapshot-1"
#define MEMORY 77
#define SOON_MS 15000 /* for a check that is due, and its repair */
#define LATER_MS (VK_CHECK_DELAY_MS + SOON_MS)
#define CORDON "{'spec':{'unschedulable':true}}"

static struct provider_bench *bench;
static json_t *checks, *tag_writes;
static bool is_disk_full;

CC_NO_YIELD static json_t *load_journal(void *journal) {
    return json_deep_copy(*(json_t **)journal);
}

CC_NO_YIELD static int store_journal(void *journal, const json_t *document, struct cc_err *err) {
    if (is_disk_full || (bench && bench->is_dead))
        return cc_err_set(err, CC_IO, "no space left on device");
    json_decref(*(json_t **)journal);
    *(json_t **)journal = json_deep_copy(document);
    return 0;
}

static void change(const char *text) {
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", text, NULL), 0);
    provider_bench_sleep(1000);
}

static void hibernate(void) {
    change(CC_KEY_HIBERNATE "=true");
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
}

static void resume(void) {
    change(CC_KEY_HIBERNATE);
    provider_bench_sleep(SOON_MS);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), MEMORY);
}

static void request(const char *tag, bool is_for_fork) {
    char *mark cc_cleanup(cc_free_p) = cc_xasprintf(CC_KEY_FORK_CAPTURE_PREFIX "%s=true", tag);
    char *text cc_cleanup(cc_free_p) =
        cc_xasprintf(CC_KEY_CAPTURE_PREFIX "%s=%s", tag, provider_bench_annotation(bench, "demo-0", CC_KEY_VM_ID));

    if (is_for_fork)
        provider_bench_annotate(bench, "demo-0", mark);
    change(text);
}

static struct cc_manifest *manifest_of(const char *tag) {
    const char *digest = cc_memory_registry_tag(bench->store, N, tag);
    const char *text = digest ? cc_memory_registry_manifest(bench->store, N, digest, NULL) : NULL;
    struct cc_manifest *manifest = NULL;

    ck_assert_msg(text && cc_manifest_parse(text, strlen(text), &manifest, NULL) == 0, "no tag %s", tag);
    return manifest;
}

static bool is_intact(const char *tag) {
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = manifest_of(tag);

    for (size_t i = 0; i < manifest->layer_count; i++) {
        char digest[CC_DIGEST_BYTES];
        size_t count = 0;
        const char *blob = cc_memory_registry_blob(bench->store, N, manifest->layers[i].digest, &count);

        cc_digest_of(blob ? blob : "", count, digest);
        if (!cc_text_equal(digest, manifest->layers[i].digest))
            return false;
    }
    return true;
}

static void damage_base(void) {
    struct cc_manifest *base cc_cleanup(cc_manifest_free_p) = manifest_of("base");

    cc_memory_registry_damage_blob(bench->store, N, base->layers[2].digest, (size_t)base->layers[2].size - 1);
}

static bool is_announced(void) {
    return cc_json_path(fake_kube_get(bench->server, "nodes", "", "n1"), "metadata", "annotations",
                        CC_KEY_PENDING_CHECKS, NULL);
}

static void expect_pending(bool is_pending) {
    ck_assert_int_eq(is_announced(), is_pending);
    ck_assert_uint_eq(json_object_size(checks), is_pending);
}

static void expect_sound(const char *tag) {
    ck_assert_msg(is_intact(tag), "%s", bench->events.data);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, tag), MEMORY);
    expect_pending(false);
}

static double counted(const char *result) {
    return provider_bench_metric(bench, bench->provider->metrics.snapshot_check, result, NULL, NULL);
}

/* The guest runs, and the node trusts the packs of its base. */
static void begin(void) {
    fake_kube_put_text(bench->server, "{'apiVersion':'v1','kind':'Node','metadata':{'name':'n1'}}");
    fake_host_set_can_hibernate(bench->host, true);
    fake_host_set_memory_noise(bench->host, 20000);
    provider_bench_make(bench, "demo-0", RUN_POD "," CC_KEY_CLUSTER "=here," CC_KEY_EPOCH "=1");
    provider_bench_own(bench, "demo-0");
    ck_assert_int_eq(provider_bench_update(bench, "demo-0", NULL), 0);
    provider_bench_sleep(5000);
    fake_host_set_vm_memory(bench->host, N, MEMORY);
    hibernate();
    expect_pending(false);
    resume();
    cc_memory_registry_drop_tag(bench->store, N, "hibernate");
}

static void hibernate_on_damage(void) {
    damage_base();
    hibernate();
    ck_assert(!is_intact("hibernate"));
    expect_pending(true);
}

/* --- which pushes defer ------------------------------------------------------------------------------------------- */

static void intact_snapshot_is_read_later(void) {
    hibernate();
    provider_bench_sleep(VK_CHECK_DELAY_MS - SOON_MS);
    expect_pending(true);
    provider_bench_sleep(2 * SOON_MS);
    expect_sound("hibernate");
    ck_assert(counted("intact") == 1 && !provider_bench_has_event(bench, "Warning"));
}

static void resume_ends_the_check(void) {
    hibernate_on_damage();
    resume();
    expect_pending(false);
    ck_assert(counted("damaged") == 0);
}

static void expect_read_back_at_once(void) {
    damage_base();
    hibernate();
    ck_assert(is_intact("hibernate"));
}

static void trust_ends_with_the_process(void) {
    provider_bench_restart(bench);
    provider_bench_drive(bench, SOON_MS);
    expect_read_back_at_once();
}

static void full_disk_defers_nothing(void) {
    is_disk_full = true;
    expect_read_back_at_once();
}

static void unwritable_node_defers_nothing(void) {
    fake_kube_fail(bench->server,
                   &(struct fake_kube_fault){.method = "PATCH", .path = "/nodes/", .status = 403, .count = -1});
    expect_read_back_at_once();
}

static void eviction_defers_nothing(void) {
    damage_base();
    provider_bench_annotate(bench, "demo-0", CC_KEY_DISRUPTION_POLICY "=hibernate");
    provider_bench_evict(bench, "demo-0");
    provider_bench_drive(bench, SOON_MS);
    expect_sound("hibernate");
    ck_assert(counted("damaged") == 0);
}

static void named_snapshot_defers_nothing(void) {
    damage_base();
    request(TAG, false);
    expect_sound(TAG);
}

static void checkpoint_reads_back_after_a_day(void) {
    damage_base();
    provider_bench_sleep(CC_PACK_TRUST_MS);
    request("checkpoint-1", true);
    expect_sound("checkpoint-1");
}

/* --- repairs ------------------------------------------------------------------------------------------------------ */

static void damage_is_repaired(void) {
    hibernate_on_damage();
    provider_bench_sleep(LATER_MS);
    expect_sound("hibernate");
    ck_assert_uint_eq(provider_bench_count_events(bench, "Warning SnapshotDamaged"), 1);
    ck_assert_uint_eq(provider_bench_count_events(bench, "Normal SnapshotRepaired"), 1);
    ck_assert(counted("damaged") == 1 && counted("repaired") == 1 && counted("intact") == 1);
    provider_bench_drop_local(bench, N);
    resume();
}

static void cordon_makes_the_check_due(void) {
    hibernate_on_damage();
    fake_kube_touch(bench->server, "nodes", "", "n1", CORDON);
    provider_bench_sleep(SOON_MS);
    expect_sound("hibernate");
}

static void evicted_pod_waits_for_the_repair(void) {
    hibernate_on_damage();
    fake_kube_touch(bench->server, "cocoonsets", "ns", "demo",
                    "{'status':{'guests':[{'podName':'demo-0','hibernated':true}]}}");
    provider_bench_break_registry(bench, CC_REGISTRY_PUT_BLOB, -1);
    provider_bench_annotate(bench, "demo-0", CC_KEY_DISRUPTION_POLICY "=hibernate");
    provider_bench_evict(bench, "demo-0");
    provider_bench_drive(bench, SOON_MS);
    ck_assert(fake_kube_get(bench->server, "pods", "ns", "demo-0") && fake_host_has_snapshot(bench->host, N));
    ck_assert(provider_bench_has_event(bench, "is not yet repaired"));
    expect_pending(true);
    cc_memory_registry_heal(bench->store);
    provider_bench_drive(bench, 120000);
    ck_assert_ptr_null(fake_kube_get(bench->server, "pods", "ns", "demo-0"));
    expect_sound("hibernate");
}

static void unreachable_registry_keeps_the_check(void) {
    hibernate();
    provider_bench_break_registry(bench, CC_REGISTRY_GET_BLOB, -1);
    provider_bench_sleep(2 * LATER_MS);
    expect_pending(true);
    ck_assert(counted("damaged") == 0);
}

static void lost_copy_is_reported(void) {
    hibernate_on_damage();
    provider_bench_drop_local(bench, N);
    provider_bench_sleep(LATER_MS);
    ck_assert(provider_bench_has_event(bench, "cannot be repaired") && counted("unrepairable") == 1);
    expect_pending(false);
}

static void deleted_tag_is_not_brought_back(void) {
    hibernate_on_damage();
    fake_host_set_latency(bench->host, "snapshot export", 2 * SOON_MS);
    provider_bench_sleep(LATER_MS);
    ck_assert(counted("damaged") == 1);
    cc_memory_registry_drop_tag(bench->store, N, "hibernate");
    provider_bench_sleep(4 * SOON_MS);
    ck_assert_ptr_null(cc_memory_registry_tag(bench->store, N, "hibernate"));
    expect_pending(false);
}

static void deleted_key_prevents_the_repair(void) {
    hibernate_on_damage();
    ck_assert(fake_kube_drop(bench->server, "secrets", "keys",
                             provider_bench_tag_annotation(bench, N, "hibernate", CC_ANNOTATION_KEY)));
    provider_bench_sleep(LATER_MS);
    ck_assert(!is_intact("hibernate") && fake_host_has_snapshot(bench->host, N));
    ck_assert(provider_bench_has_event(bench, "is not yet repaired"));
}

CC_YIELDS static int put_slowly(void *ctx, const char *repository, const char *reference, const char *media_type,
                                const void *bytes, size_t count, struct cc_err *err) {
    int rc = cc_sleep_ms(SOON_MS, err);

    return rc != 0 ? rc
                   : bench->inner_registry_ops->put_manifest(ctx, repository, reference, media_type, bytes, count, err);
}

/* With the same epoch, the operator could take the later save for outdated. */
static void save_after_a_repair_has_a_higher_epoch(void) {
    hibernate_on_damage();
    bench->registry_ops.put_manifest = put_slowly;
    provider_bench_sleep(VK_CHECK_DELAY_MS + SOON_MS / 2);
    ck_assert(counted("damaged") == 1 && counted("repaired") == 0);
    bench->registry_ops.put_manifest = bench->inner_registry_ops->put_manifest;
    resume();
    ck_assert_str_eq(provider_bench_tag_annotation(bench, N, "hibernate", CC_ANNOTATION_EPOCH), "1.3");
    hibernate();
    ck_assert_str_eq(provider_bench_tag_annotation(bench, N, "hibernate", CC_ANNOTATION_EPOCH), "1.4");
}

/* --- a fork's capture --------------------------------------------------------------------------------------------- */

static void capture_on_damage(void) {
    damage_base();
    request(TAG, true);
    change(CC_KEY_CAPTURE_PREFIX TAG);
    ck_assert(!is_intact(TAG));
    expect_pending(true);
}

static void capture_is_repaired(void) {
    capture_on_damage();
    provider_bench_sleep(LATER_MS);
    expect_sound(TAG);
}

static void capture_outlasts_the_cache_and_the_process(void) {
    capture_on_damage();
    provider_bench_break_registry(bench, CC_REGISTRY_PUT_BLOB, -1);
    ck_assert(!vk_cache_clear(bench->provider));
    provider_bench_restart(bench);
    provider_bench_drive(bench, SOON_MS);
    cc_memory_registry_heal(bench->store);
    provider_bench_sleep(LATER_MS);
    expect_sound(TAG);
}

static void deleted_capture_needs_no_check(void) {
    capture_on_damage();
    cc_memory_registry_drop_tag(bench->store, N, TAG);
    provider_bench_sleep(VK_CACHE_PASS_MS + 1000);
    expect_pending(false);
    ck_assert(fake_host_snapshot_count(bench->host) == 1 && fake_host_has_snapshot(bench->host, N));
}

static void captures_do_not_outpace_their_checks(void) {
    capture_on_damage();
    fake_host_fail_nth(bench->host, "snapshot export", 1, (struct fake_fault){.kind = FAKE_HANG});
    vk_cache_keep_for_forks(bench->provider->cache.first, 0);
    ck_assert(!vk_cache_clear(bench->provider));
    provider_bench_sleep(1000);
    request("snapshot-2", true);
    ck_assert_str_eq(provider_bench_tag_annotation(bench, N, "snapshot-2", CC_ANNOTATION_DEFERRED_CHECK), "");
    request("snapshot-3", true);
    ck_assert(is_intact("snapshot-3"));
    expect_pending(true);
}

/* --- crashes ------------------------------------------------------------------------------------------------------ */

static size_t die_at;
static bool die_after, has_died;

static void idle(void *argument CC_UNUSED) {
    cc_ignore(cc_sleep_ms(60000, NULL), "the crash cancels it");
}

static void arm(void) {
    bench->calls = 0;
    bench->die_at = die_at;
    bench->die_after = die_after;
    bench->victim = cc_fiber_start(bench->loop, "victim", idle, NULL);
}

/* Wherever the agent has died, a damaged manifest has its record, its announcement and its copy. */
static void recover(void) {
    has_died = bench->is_dead;
    bench->is_dead = true;
    cc_fiber_join_p(&bench->victim);
    provider_bench_stop(bench);
    if (cc_memory_registry_tag(bench->store, N, "hibernate") && !is_intact("hibernate")) {
        expect_pending(true);
        ck_assert(fake_host_has_snapshot(bench->host, N));
    }
    ck_assert_int_eq(provider_bench_start(bench, &(struct cc_err){0}), 0);
    for (int i = 0; i < 10; i++) {
        provider_bench_drive(bench, 1000);
        provider_bench_sleep(SOON_MS);
    }
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
    expect_sound("hibernate");
}

static void crash_in_the_hibernate(void) {
    damage_base();
    arm();
    cc_ignore(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), "it may have crashed");
    recover();
}

static void crash_in_the_repair(void) {
    hibernate_on_damage();
    provider_bench_sleep(VK_CHECK_DELAY_MS - 2000);
    arm();
    provider_bench_sleep(SOON_MS);
    recover();
}

static const struct {
    void (*body)(void);
    bool encrypts;
} cases[] = {
    {.body = intact_snapshot_is_read_later},
    {.body = resume_ends_the_check},
    {.body = trust_ends_with_the_process},
    {.body = full_disk_defers_nothing},
    {.body = unwritable_node_defers_nothing},
    {.body = eviction_defers_nothing},
    {.body = named_snapshot_defers_nothing},
    {.body = checkpoint_reads_back_after_a_day},
    {.body = damage_is_repaired},
    {.body = damage_is_repaired, .encrypts = true},
    {.body = cordon_makes_the_check_due},
    {.body = evicted_pod_waits_for_the_repair},
    {.body = unreachable_registry_keeps_the_check},
    {.body = lost_copy_is_reported},
    {.body = deleted_tag_is_not_brought_back},
    {.body = deleted_key_prevents_the_repair, .encrypts = true},
    {.body = save_after_a_repair_has_a_higher_epoch},
    {.body = capture_is_repaired},
    {.body = capture_outlasts_the_cache_and_the_process},
    {.body = deleted_capture_needs_no_check},
    {.body = captures_do_not_outpace_their_checks},
};

static void (*current)(void);

static void run_current(struct provider_bench *started) {
    bench = started;
    begin();
    current();
}

static void run(void (*body)(void), bool encrypts) {
    const struct provider_bench_options options = {.encrypts = encrypts,
                                                   .cached_snapshots_max = 2,
                                                   .tag_journal = {load_journal, store_journal, &tag_writes},
                                                   .check_journal = {load_journal, store_journal, &checks}};

    current = body;
    is_disk_full = false;
    provider_bench_run(&options, run_current);
    bench = NULL;
    json_decref(cc_take(checks));
    json_decref(cc_take(tag_writes));
}

START_TEST(checks__hold) {
    run(cases[_i].body, cases[_i].encrypts);
}
END_TEST

START_TEST(checks__survive_a_crash_at_each_call) {
    die_after = _i % 2 == 1;
    for (die_at = 1, has_died = true; has_died; die_at++)
        run(_i < 2 ? crash_in_the_hibernate : crash_in_the_repair, false);
    ck_assert_uint_gt(die_at, 10);
}
END_TEST

FIBER_TEST(checks__trust_ends_after_a_day) {
    struct cc_checked_packs *packs = cc_checked_packs_new(CC_PACK_TRUST_MS);

    cc_checked_packs_put(packs, "one", "a", true);
    provider_bench_sleep(CC_PACK_TRUST_MS - 1);
    ck_assert(cc_checked_packs_trust(packs, NULL, "a") && !cc_checked_packs_trust(packs, NULL, "b"));
    ck_assert(cc_checked_packs_trust(packs, "one", "a") && !cc_checked_packs_trust(packs, "two", "a"));
    provider_bench_sleep(2);
    ck_assert(!cc_checked_packs_trust(packs, NULL, "a") && !cc_checked_packs_trust(packs, "one", "a"));
    cc_checked_packs_free(packs);
}

int main(void) {
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, checks__hold, 0, CC_ARRAY_LENGTH(cases));
    tcase_add_loop_test(tcase, checks__survive_a_crash_at_each_call, 0, 4);
    tcase_add_test(tcase, checks__trust_ends_after_a_day);
    return cc_test_main("provider checks", tcase);
}
