/* A snapshot from its pin to its collection: docs/internals/snapshot-record.md. */
#include "cocoonset/pass/pass.h"
#include "hibernation/pass.h"
#include "meta/snapshot_owner.h"
#include "oci/late_write.h"
#include "oci/snapshot.h"
#include "op_harness.h"
#include "store/pins.h"

#define RETAIN "'agent':{'image':'" IMG "'}"
#define RELEASE RETAIN ",'hibernatePolicy':'release'"

static struct op_test t;
static struct cc_arena arena;

static void start(void) {
    op_start_operator(&t);
    t.controller->options.cluster_id = "here";
    t.controller->options.discard_retention_s = 3600;
}

static void restart(void) {
    op_stop_operator(&t);
    start();
}

static const char *digest_of(const char *tag) {
    const char *digest = cc_memory_registry_tag(t.store, VM_M, tag);
    return digest ? cc_arena_strdup(&arena, digest) : NULL;
}

static const char *pin_of(const char *digest) {
    return digest_of(cc_pin_tag(digest, &arena));
}

static const char *push(const char *tag, const char *epoch, const char *set) {
    cc_memory_registry_put_tag(t.store, VM_M, tag,
                               cc_arena_printf(&arena, "{\"annotations\":{\"%s\":\"%s\",\"%s\":\"%s\"}}",
                                               CC_ANNOTATION_EPOCH, epoch, CC_ANNOTATION_OWNER_SET, set));
    return digest_of(tag);
}

static const char *loss(const char *field) {
    const json_t *losses =
        cc_json_path(fake_kube_get(t.api, "cocoonsets", "ns", "demo"), "status", "stateLosses", NULL);
    return cc_json_text(json_array_get(losses, 0), field);
}

/* Returns the digest of the main's snapshot. The next reconcile resumes the set. */
static const char *hibernate(const char *spec) {
    op_put_set(&t, 1, cc_arena_printf(&arena, "{'suspend':true,%s}", spec), "{'phase':'Suspending'}");
    const char *digest = push("hibernate", "1.2", "demo");
    op_put_agent(&t, 0, P_SLEEPS);
    op_annotate(&t, "pods", "demo-0", CC_KEY_EPOCH, "1");
    op_annotate(&t, "pods", "demo-0", CC_KEY_SNAPSHOT, cc_arena_printf(&arena, "1.2 %s", digest));
    op_passes(&t, 3);
    if (strstr(spec, "release"))
        fake_kube_drop(t.api, "pods", "ns", "demo-0");
    op_passes(&t, 3);
    ck_assert_str_eq(op_phase(&t), "Suspended");
    op_edit_spec(&t, 2, cc_arena_printf(&arena, "{%s}", spec));
    return digest;
}

static void delete_set(void) {
    json_t *set = op_copy(&t, "cocoonsets", "demo");
    cc_json_set_text(json_object_get(set, "metadata"), "deletionTimestamp", "2026-09-02T12:00:00Z");
    op_put(&t, set);
}

static void resume(void) {
    op_passes(&t, 3);
    op_set_state(&t, "demo-0", P_RUNS, 2);
    op_passes(&t, 4);
}

static const char *name_of_copy(const char *digest) {
    char hash[CC_DIGEST_BYTES];
    cc_digest_of(digest, strlen(digest), hash);
    return cc_arena_printf(&arena, "demo-0-discarded-%.10s", hash + strlen("sha256:"));
}

/* Does the work of the CocoonSnapshot controller for the copy of that manifest. */
static const char *finish_copy(const char *digest) {
    const char *name = name_of_copy(digest);
    json_t *copy = op_copy(&t, "cocoonsnapshots", name);
    const char *members = op_annotation(&t, "cocoonsnapshots", name, CC_KEY_SNAPSHOT_MEMBERS);
    ck_assert(strstr(members, digest));
    ck_assert(cc_memory_registry_manifest(t.store, VM_M, digest, NULL));
    cc_json_set_new(copy, "status",
                    json_pack("{s:s, s:o}", "phase", CC_SNAPSHOT_READY, "members", json_loads(members, 0, NULL)));
    op_put(&t, copy);
    return name;
}

static void a_snapshot_is_pinned_until_its_guest_runs(void) {
    const char *digest = hibernate(RELEASE);
    ck_assert(pin_of(digest) && !cc_text_equal(pin_of(digest), digest));
    ck_assert(strstr(op_set_annotation(&t, CC_KEY_SNAPSHOTS), cc_arena_printf(&arena, "pinned 1.2 %s", digest)));
    ck_assert(strstr(op_set_annotation(&t, CC_KEY_SNAPSHOTS), "\"set\":\"ns/demo\""));
    op_passes(&t, 3);
    ck_assert(op_has_pod(&t, "demo-0") && pin_of(digest));
    resume();
    ck_assert_uint_eq(cc_memory_registry_tag_count(t.store), 0);
    ck_assert(!cc_memory_registry_manifest(t.store, VM_M, digest, NULL));
    ck_assert(!op_has_event(&t, "Warning"));
}

static void a_refused_pin_stops_nothing(void) {
    cc_memory_registry_fail(t.store, CC_REGISTRY_PUT_MANIFEST, 1, -1, CC_DENIED, 403, NULL, false);
    ck_assert(!pin_of(hibernate(RELEASE)));
    resume();
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_RESTORE));
    ck_assert_str_eq(op_phase(&t), "Running");
}

/* The registry fails from the second pin on, which follows the reading of the tag. */
static int fail_from_the_second_pin(void *ctx, enum cc_registry_op op, const char *repository CC_UNUSED,
                                    const char *reference CC_UNUSED, struct cc_err *err) {
    int *pins = ctx;
    *pins += op == CC_REGISTRY_PUT_MANIFEST;
    return op == CC_REGISTRY_PUT_MANIFEST || *pins > 1 ? cc_err_set(err, CC_TIMEOUT, "no response") : 0;
}

static void an_outage_during_the_pin_releases_no_pod(void) {
    int pins = 0;
    op_put_set(&t, 1, "{'suspend':true," RELEASE "}", "{'phase':'Suspending'}");
    const char *digest = push("hibernate", "1.2", "demo");
    op_put_agent(&t, 0, P_SLEEPS);
    op_annotate(&t, "pods", "demo-0", CC_KEY_EPOCH, "1");
    op_annotate(&t, "pods", "demo-0", CC_KEY_SNAPSHOT, cc_arena_printf(&arena, "1.2 %s", digest));
    cc_memory_registry_set_hook(t.store, fail_from_the_second_pin, &pins);
    op_pass(&t);
    ck_assert_int_eq(pins, 2);
    ck_assert(!op_is_flagged(&t, "demo-0", CC_KEY_KEEP_SNAPSHOT));
    cc_memory_registry_heal(t.store);
    op_passes(&t, 3);
    ck_assert(pin_of(digest) && op_is_flagged(&t, "demo-0", CC_KEY_KEEP_SNAPSHOT));
}

static void a_collected_manifest_returns_from_its_pin(void) {
    const char *digest = hibernate(RELEASE);
    push("hibernate", "1.1", "demo");
    cc_memory_registry_collect(t.store);
    ck_assert(!cc_memory_registry_manifest(t.store, VM_M, digest, NULL));
    op_passes(&t, 3);
    ck_assert_pstr_eq(digest_of("hibernate"), digest);
    ck_assert(strstr(op_annotation(&t, "pods", "demo-0", CC_KEY_RESUME_FROM), digest));
    ck_assert_pstr_eq(loss("cause"), NULL);
}

static void a_pod_with_the_only_copy_is_not_released(void) {
    op_put_set(&t, 1, "{'suspend':true," RELEASE "}", "{'phase':'Suspending'}");
    const char *digest = push("hibernate", "2.1", "demo");
    op_put_agent(&t, 0, P_SLEEPS);
    op_annotate(&t, "pods", "demo-0", CC_KEY_EPOCH, "2");
    op_annotate(&t, "pods", "demo-0", CC_KEY_SNAPSHOT, cc_arena_printf(&arena, "2.1 %s", digest));
    push("hibernate", "1.1", "demo");
    cc_memory_registry_collect(t.store);
    op_passes(&t, 3);
    ck_assert_str_eq(op_phase(&t), "Suspending");
    ck_assert(op_has_event(&t, "SnapshotTagOutdated") && !op_is_flagged(&t, "demo-0", CC_KEY_KEEP_SNAPSHOT));
    op_edit_spec(&t, 2, "{" RELEASE "}");
    op_passes(&t, 3);
    ck_assert(!op_is_flagged(&t, "demo-0", CC_KEY_HIBERNATE));
    ck_assert(strstr(op_annotation(&t, "pods", "demo-0", CC_KEY_SNAPSHOT), digest));
}

static void a_deleted_tag_is_kept_across_crashes(void) {
    const char *digest = hibernate(RELEASE);
    ck_assert_int_eq(t.registry.ops->delete_manifest(t.registry.ctx, VM_M, digest, &t.err), 0);
    op_passes(&t, 3);
    restart();
    op_passes(&t, 3);
    ck_assert(pin_of(digest) && !op_has_pod(&t, "demo-0"));
    const char *name = finish_copy(pin_of(digest));
    cc_memory_registry_fail(t.store, CC_REGISTRY_DELETE_MANIFEST, 1, -1, CC_CANCELED, 0, NULL, false);
    ck_assert_int_eq(op_pass(&t), CC_CANCELED);
    ck_assert(pin_of(digest) && !op_has_pod(&t, "demo-0"));
    cc_memory_registry_heal(t.store);
    restart();
    op_passes(&t, 3);
    ck_assert(!pin_of(digest) && op_has_pod(&t, "demo-0") && !op_is_flagged(&t, "demo-0", CC_KEY_RESTORE));
    ck_assert_pstr_eq(loss("cause"), "SnapshotGone");
    ck_assert_msg(strstr(loss("message"), name) && strstr(loss("message"), "node node-a"), "%s", loss("message"));
}

static void expect_own_tag_to_stay(const char *digest) {
    cc_memory_registry_manner(t.store)->refuse_tag_delete = true;
    cc_memory_registry_put_tag(t.store, VM_M, "mine",
                               cc_arena_strdup(&arena, cc_memory_registry_manifest(t.store, VM_M, digest, NULL)));
    resume();
    ck_assert_pstr_eq(digest_of("mine"), digest);
    ck_assert_uint_eq(cc_memory_registry_tag_count(t.store), 1);
}

static void a_users_tag_on_the_snapshot_stays(void) {
    ck_assert(!cc_is_pin_tag("hibernate-before-upgrade-2"));
    expect_own_tag_to_stay(hibernate(RETAIN));
}

static void a_users_tag_on_the_pin_stays(void) {
    expect_own_tag_to_stay(pin_of(hibernate(RETAIN)));
}

static void the_pin_of_another_owner_stays(void) {
    const char *foreign = push("hibernate", "1.1", "other");
    ck_assert_int_eq(op_pin(&t.registry,
                            &(struct cc_snapshot_owner){.cluster = "here", .namespace = "ns", .set = "other"}, VM_M,
                            foreign, &(struct op_pin){0}, &t.err),
                     0);
    /* As the only pin it is the one that a deletion by digest would take. */
    cc_memory_registry_drop_tag(t.store, VM_M, cc_pin_tag(hibernate(RETAIN), &arena));
    resume();
    ck_assert(pin_of(foreign) && cc_memory_registry_manifest(t.store, VM_M, foreign, NULL));
    ck_assert_uint_eq(cc_memory_registry_tag_count(t.store), 1);
}

static void a_tag_without_an_epoch_wins_and_the_pin_is_kept(void) {
    const char *pin = pin_of(hibernate(RELEASE)), *written = push("hibernate", "", "demo");
    resume();
    ck_assert(strstr(op_annotation(&t, "pods", "demo-0", CC_KEY_RESUME_FROM), written));
    ck_assert(op_has_event(&t, "Warning SnapshotTagOutdated"));
    ck_assert_str_eq(op_phase(&t), "Running");
    finish_copy(pin);
    op_passes(&t, 3);
    ck_assert_uint_eq(cc_memory_registry_tag_count(t.store), 0);
}

static void a_copy_that_the_cache_lacks_keeps_its_pin(void) {
    const char *digest = hibernate(RELEASE), *pin = pin_of(digest);
    push("hibernate", "", "demo");
    resume();
    json_t *copy = op_copy(&t, "cocoonsnapshots", name_of_copy(pin));
    fake_kube_drop(t.api, "cocoonsnapshots", "ns", name_of_copy(pin));
    op_settle();
    fake_kube_hold_watches(t.api, true);
    op_put(&t, copy);
    op_passes(&t, 2);
    ck_assert_pstr_eq(pin_of(digest), pin);
    fake_kube_hold_watches(t.api, false);
    finish_copy(pin);
    op_passes(&t, 3);
    ck_assert_uint_eq(cc_memory_registry_tag_count(t.store), 0);
}

static void a_deletion_waits_for_the_copy_of_a_pin(void) {
    const char *pin = pin_of(hibernate(RELEASE ",'snapshotPolicy':'always'")), *written = push("hibernate", "", "demo");
    delete_set();
    op_passes(&t, 3);
    restart();
    op_passes(&t, 3);
    cc_memory_registry_collect(t.store);
    finish_copy(pin);
    op_passes(&t, 3);
    ck_assert_pstr_eq(digest_of("latest"), written);
    ck_assert_uint_eq(cc_memory_registry_tag_count(t.store), 1);
}

static int write_late_at_latest(void *ctx, enum cc_registry_op op CC_UNUSED, const char *repository CC_UNUSED,
                                const char *reference, struct cc_err *err CC_UNUSED) {
    const char **written = ctx;
    if (!*written && cc_text_equal(reference, "latest"))
        *written = push("hibernate", "1.1", "demo");
    return 0;
}

static void a_late_write_during_a_deletion_does_not_become_latest(void) {
    const char *digest = hibernate(RELEASE ",'snapshotPolicy':'always'"), *written = NULL;
    delete_set();
    cc_memory_registry_set_hook(t.store, write_late_at_latest, (void *)&written);
    ck_assert_int_eq(op_pass(&t), CC_UNAVAILABLE);
    cc_memory_registry_heal(t.store);
    op_passes(&t, 3);
    ck_assert_pstr_eq(digest_of("latest"), digest);
}

static int save_at_first_delete(void *ctx, enum cc_registry_op op, const char *repository CC_UNUSED,
                                const char *reference CC_UNUSED, struct cc_err *err CC_UNUSED) {
    const char **written = ctx;
    if (!*written && op == CC_REGISTRY_DELETE_MANIFEST)
        *written = push("hibernate", "2.1", "demo");
    return 0;
}

/* The node of a pod that was deleted by force may still be writing. */
static void a_deletion_drops_only_the_snapshot_that_it_has_kept(void) {
    const char *written = NULL;
    hibernate(RELEASE ",'snapshotPolicy':'always'");
    delete_set();
    cc_memory_registry_set_hook(t.store, save_at_first_delete, (void *)&written);
    ck_assert_int_eq(op_pass(&t), CC_UNAVAILABLE);
    cc_memory_registry_heal(t.store);
    op_passes(&t, 3);
    ck_assert_pstr_eq(digest_of("latest"), written);
    ck_assert_ptr_null(digest_of("hibernate"));
}

static void expect_hibernation_to_wait(bool is_deleted) {
    const char *pin = pin_of(hibernate(RELEASE));
    push("hibernate", "", "demo");
    resume();
    t.hibernation->options.cluster_id = "here";
    op_put_hibernation(&t, "demo-0", "Wake", "Waking");
    for (int i = 0; i < 3; i++)
        ck_assert_int_eq(op_hibernation_pass(&t, "demo-0"), 0);
    json_t *hibernation = op_copy(&t, "cocoonhibernations", "demo-0");
    ck_assert_pstr_eq(cc_json_text(json_object_get(hibernation, "status"), "phase"), "Active");
    if (is_deleted)
        cc_json_set_text(json_object_get(hibernation, "metadata"), "deletionTimestamp", "2026-09-02T12:00:00Z");
    op_put(&t, hibernation);
    ck_assert_int_eq(op_hibernation_pass(&t, "demo-0"), 0);
    cc_memory_registry_collect(t.store);
    finish_copy(pin);
    ck_assert_int_gt(t.result.requeue_after_ms, 0);
    ck_assert_int_eq(op_hibernation_pass(&t, "demo-0"), 0);
    ck_assert_uint_eq(cc_memory_registry_tag_count(t.store), 0);
}

static void a_wake_waits_for_the_copy_of_a_pin(void) {
    expect_hibernation_to_wait(false);
}

static void a_deleted_hibernation_waits_for_the_copy_of_a_pin(void) {
    expect_hibernation_to_wait(true);
}

static void time_out_create(void) {
    t.controller->options.late_write_ms = CC_LATE_WRITE_MS;
    hibernate(RELEASE);
    fake_kube_fail(t.api, &(struct fake_kube_fault){.kind = FAKE_KUBE_STATUS,
                                                    .method = "POST",
                                                    .path = "/pods",
                                                    .count = 1,
                                                    .status = 504,
                                                    .reason = "Timeout",
                                                    .message = "timeout"});
    ck_assert_int_eq(op_pass(&t), CC_OUTCOME_UNKNOWN);
}

static void a_deleted_set_outlasts_a_create_that_timed_out(void) {
    time_out_create();
    ck_assert_int_eq(fake_kube_request(t.api, "DELETE",
                                       "/apis/cocoonset.cocoonstack.io/v1/namespaces/ns/cocoonsets/demo", NULL, NULL,
                                       NULL),
                     200);
    for (int i = 0; i < 3; i++)
        ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_uint_eq(fake_kube_count(t.api, "cocoonsets"), 1);
    ck_assert_int_eq(cc_sleep_ms(CC_LATE_WRITE_MS, NULL), 0);
    op_passes(&t, 3);
    ck_assert_uint_eq(fake_kube_count(t.api, "cocoonsets"), 0);
}

static void a_create_that_timed_out_is_not_repeated_while_it_can_arrive(void) {
    time_out_create();
    op_passes(&t, 3);
    ck_assert(!op_has_pod(&t, "demo-0"));
    ck_assert_int_eq(cc_sleep_ms(CC_LATE_WRITE_MS, NULL), 0);
    op_passes(&t, 3);
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_RESTORE));
}

static void a_damaged_snapshot_is_not_put_back_for_ever(void) {
    op_put_set(&t, 1, "{'suspend':true," RETAIN "}", "{'phase':'Suspending'}");
    cc_memory_registry_put_snapshot(t.store, VM_M, "hibernate", "id", NULL, NULL);
    const char *digest = digest_of("hibernate");
    json_t *manifest cc_cleanup(cc_json_decref_p) =
        json_loads(cc_memory_registry_manifest(t.store, VM_M, digest, NULL), 0, NULL);
    op_put_agent(&t, 0, P_SLEEPS);
    op_annotate(&t, "pods", "demo-0", CC_KEY_EPOCH, "1");
    op_annotate(&t, "pods", "demo-0", CC_KEY_SNAPSHOT, cc_arena_printf(&arena, "1.2 %s", digest));
    op_passes(&t, 3);
    cc_memory_registry_drop_blob(t.store, VM_M, cc_json_text(cc_json_member(manifest, "config"), "digest"));
    cc_memory_registry_drop_tag(t.store, VM_M, "hibernate");
    op_annotate(&t, "cocoonsets", "demo", OP_KEY_PENDING_TAG_WRITE, "true");
    op_passes(&t, 2);
    ck_assert(cc_text_is_empty(op_set_annotation(&t, OP_KEY_PENDING_TAG_WRITE)));
    ck_assert(pin_of(digest) && !digest_of("hibernate"));
}

static void a_lost_guest_keeps_only_its_newest_pin(void) {
    const char *earlier = push("hibernate", "1.1", "demo"), *digest = hibernate(RELEASE);
    const char *record = op_set_annotation(&t, CC_KEY_SNAPSHOTS);
    cc_memory_registry_put_tag(
        t.store, VM_M, cc_pin_tag(earlier, &arena),
        cc_arena_printf(&arena, "%s\n", cc_memory_registry_manifest(t.store, VM_M, earlier, NULL)));
    op_annotate(&t, "cocoonsets", "demo", CC_KEY_SNAPSHOTS,
                cc_arena_printf(&arena, "%.*s1.2\"}}", (int)(strstr(record, "pinned") - record), record));
    op_edit_spec(&t, 3, "{'suspend':true," RELEASE "}");
    op_passes(&t, 2);
    ck_assert(pin_of(digest) && !pin_of(earlier));
}

static void a_lost_guest_that_leaves_the_spec_is_remembered(void) {
    op_put_set(&t, 1, "{" RETAIN "}", "{'phase':'Pending','stateLosses':[{'podName':'demo-1','cause':'PodReplaced'}]}");
    op_passes(&t, 1);
    ck_assert_pstr_eq(op_set_annotation(&t, CC_KEY_DELETE_VM_NAMES), VM_S1);
}

static void a_discarded_snapshot_keeps_no_earlier_pin(void) {
    const char *earlier = hibernate(RELEASE), *digest = push("hibernate", "1.3", "demo");
    const char *record = op_set_annotation(&t, CC_KEY_SNAPSHOTS);
    op_annotate(&t, "cocoonsets", "demo", CC_KEY_SNAPSHOTS,
                cc_arena_printf(&arena, "%.*s1.3 %s\"}}", (int)(strstr(record, "pinned") - record), record, digest));
    op_annotate(&t, "cocoonsets", "demo", CC_KEY_HIBERNATE_RECLAIM,
                "{\"vms\":[\"" VM_M "\"],\"discard\":[\"" VM_M "\"],\"cluster\":\"here\"}");
    op_edit_spec(&t, 3, "{'suspend':true," RELEASE "}");
    op_passes(&t, 2);
    ck_assert(!pin_of(earlier) && !pin_of(digest));
    ck_assert_pstr_eq(digest_of("hibernate"), digest);
}

static void sweep_as_new_leader(void) {
    t.controller->takeover_ends = cc_mono_add_ms(cc_now_mono(), CC_LATE_WRITE_MS);
    op_passes(&t, 1);
    ck_assert_int_eq(cc_sleep_ms(CC_LATE_WRITE_MS, NULL), 0);
    op_passes(&t, 1);
}

static void a_late_pin_of_a_running_guest_is_deleted(void) {
    const char *digest = hibernate(RELEASE);
    const char *pin = cc_arena_strdup(&arena, cc_memory_registry_manifest(t.store, VM_M, pin_of(digest), NULL));
    resume();
    cc_memory_registry_put_tag(t.store, VM_M, cc_pin_tag(digest, &arena), pin);
    sweep_as_new_leader();
    ck_assert(!pin_of(digest));
}

static void expect_repeated_resume(void) {
    op_drop_pod(&t, "demo-0");
    start();
    op_passes(&t, 3);
    op_passes(&t, 3);
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_RESTORE));
    ck_assert_int_eq(op_count_events(&t, "Warning ResumeRepeated"), 1);
    ck_assert_pstr_eq(loss("cause"), NULL);
}

static void a_pod_that_no_operator_saw_is_reported(void) {
    hibernate(RELEASE);
    ck_assert_int_eq(op_pass(&t), 0);
    op_stop_operator(&t);
    expect_repeated_resume();
}

static void a_wake_that_the_set_did_not_see_is_reported(void) {
    hibernate(RETAIN);
    op_put_hibernation(&t, "demo-0", "Hibernate", "Hibernated");
    op_passes(&t, 3);
    op_stop_operator(&t);
    op_put_hibernation(&t, "demo-0", "Wake", "Waking");
    expect_repeated_resume();
}

static int delete_set_at_first_delete(void *ctx, enum cc_registry_op op, const char *repository, const char *reference,
                                      struct cc_err *err) {
    (void)ctx;
    (void)repository;
    (void)reference;
    (void)err;
    if (op != CC_REGISTRY_DELETE_MANIFEST)
        return 0;
    delete_set();
    cc_memory_registry_heal(t.store);
    return cc_sleep_ms(1000, NULL);
}

static void a_deletion_stops_the_clean_up_of_a_resume(void) {
    const char *digest = hibernate(RELEASE);
    cc_memory_registry_set_hook(t.store, delete_set_at_first_delete, NULL);
    op_passes(&t, 3);
    op_set_state(&t, "demo-0", P_RUNS, 2);
    while (pin_of(digest))
        cc_ignore(op_pass(&t), "its write of the set meets the deletion");
    op_drop_pod(&t, "demo-0");
    op_passes(&t, 2);
    ck_assert_pstr_eq(cc_memory_registry_tag(t.store, VM_M, "latest"), digest);
}

/* The backup's list of VMs is older than the guest. */
static void a_deletion_waits_for_the_pod_of_a_lost_set(void) {
    const char *digest = hibernate(RETAIN);
    json_t *pod = op_copy(&t, "pods", "demo-0");
    cc_json_set_text(json_array_get(cc_json_path(pod, "metadata", "ownerReferences", NULL), 0), "uid", "lost");
    op_put(&t, pod);
    op_annotate_set(&t, CC_KEY_HIBERNATE_RECLAIM, NULL);
    delete_set();
    op_passes(&t, 2);
    op_drop_pod(&t, "demo-0");
    op_passes(&t, 2);
    ck_assert_pstr_eq(cc_memory_registry_tag(t.store, VM_M, "latest"), digest);
    ck_assert(!op_has_tag(&t, VM_M, "hibernate"));
}

static int lose_pod_at_first_delete(void *ctx CC_UNUSED, enum cc_registry_op op, const char *repository CC_UNUSED,
                                    const char *reference CC_UNUSED, struct cc_err *err CC_UNUSED) {
    if (op != CC_REGISTRY_DELETE_MANIFEST)
        return 0;
    op_drop_pod(&t, "demo-0");
    cc_memory_registry_heal(t.store);
    return cc_sleep_ms(1000, NULL);
}

static void a_lost_pod_stops_the_clean_up_of_a_resume(void) {
    const char *digest = hibernate(RELEASE);
    cc_memory_registry_set_hook(t.store, lose_pod_at_first_delete, NULL);
    resume();
    ck_assert_pstr_eq(digest_of("hibernate"), digest);
}

static int write_late_at_delete(void *digest, enum cc_registry_op op, const char *repository CC_UNUSED,
                                const char *reference, struct cc_err *err CC_UNUSED) {
    if (op == CC_REGISTRY_DELETE_MANIFEST && cc_text_equal(reference, digest))
        push("hibernate", "1.1", "demo");
    return 0;
}

static void a_late_write_does_not_outlive_its_set(void) {
    cc_memory_registry_set_hook(t.store, write_late_at_delete, (void *)hibernate(RELEASE ",'snapshotPolicy':'never'"));
    delete_set();
    ck_assert_int_eq(op_pass(&t), CC_UNAVAILABLE);
    op_passes(&t, 2);
    ck_assert_uint_eq(cc_memory_registry_tag_count(t.store), 0);
}

/* uid: of the set that the record is from; NULL = this one. */
static void record_sub_agent(const char *uid, const char *digest) {
    const char *own = fake_kube_text(t.api, "cocoonsets", "ns", "demo", "metadata/uid");
    op_annotate(&t, "cocoonsets", "demo", CC_KEY_SNAPSHOTS,
                cc_arena_printf(&arena, "{\"uid\":\"%s\",\"guests\":{\"1\":\"1.1 %s\"},\"set\":\"ns/demo\"}",
                                uid ? uid : own, digest));
}

static void a_slot_that_only_the_record_knows_goes_with_its_set(void) {
    op_put_set(&t, 1, "{" RETAIN ",'snapshotPolicy':'always'}", "{'phase':'Pending'}");
    op_put_tag(&t, VM_S1, "hibernate", IMG);
    record_sub_agent(NULL, cc_memory_registry_tag(t.store, VM_S1, "hibernate"));
    delete_set();
    op_passes(&t, 3);
    ck_assert(!cc_memory_registry_tag(t.store, VM_S1, "hibernate") && cc_memory_registry_tag(t.store, VM_S1, "latest"));
}

static void a_guest_that_has_left_the_spec_is_pinned(void) {
    op_put_set(&t, 1, "{" RETAIN ",'snapshotPolicy':'always'}", "{'phase':'Pending'}");
    op_put_tag(&t, VM_S1, "hibernate", IMG);
    const char *digest = cc_arena_strdup(&arena, cc_memory_registry_tag(t.store, VM_S1, "hibernate"));
    record_sub_agent(NULL, digest);
    op_passes(&t, 3);
    cc_memory_registry_put_tag(t.store, VM_S1, "hibernate", "{\"annotations\":{\"" CC_ANNOTATION_EPOCH "\":\"1.1\"}}");
    cc_memory_registry_collect(t.store);
    fake_kube_drop(t.api, "pods", "ns", "demo-0");
    delete_set();
    op_passes(&t, 3);
    ck_assert_pstr_eq(cc_memory_registry_tag(t.store, VM_S1, "latest"), digest);
    ck_assert_uint_eq(cc_memory_registry_tag_count(t.store), 1);
}

static void a_guest_that_returns_to_a_suspended_set_is_pinned(void) {
    hibernate(RELEASE);
    op_edit_spec(&t, 3, "{'suspend':true,'hibernatePolicy':'release','agent':{'image':'" IMG "','replicas':1}}");
    op_passes(&t, 3);
    cc_memory_registry_put_tag(t.store, VM_S1, "hibernate", "{\"annotations\":{\"" CC_ANNOTATION_EPOCH "\":\"2.2\"}}");
    const char *digest = cc_arena_strdup(&arena, cc_memory_registry_tag(t.store, VM_S1, "hibernate"));
    op_annotate(&t, "cocoonsets", "demo", CC_KEY_HIBERNATE_RECLAIM,
                "{\"generation\":3,\"vms\":[\"" VM_M "\",\"" VM_S1 "\"],\"restore\":[\"" VM_S1
                "\"],\"suspended\":[\"" VM_M "\"]}");
    op_passes(&t, 3);
    ck_assert(cc_memory_registry_tag(t.store, VM_S1, cc_pin_tag(digest, &arena)));
    ck_assert(strstr(op_set_annotation(&t, CC_KEY_SNAPSHOTS), cc_arena_printf(&arena, "pinned 2.2 %s", digest)));
}

static void a_restored_slot_that_only_the_record_knows_is_missed(void) {
    const char *digest = hibernate(RELEASE);
    op_edit_spec(&t, 3, "{'agent':{'image':'" IMG "','replicas':1}}");
    record_sub_agent("earlier", digest);
    op_passes(&t, 2);
    ck_assert_pstr_eq(loss("podName"), "demo-1");
    ck_assert_pstr_eq(loss("cause"), "SnapshotGone");
}

/* A backup of a set whose main a CocoonHibernation has hibernated: no reclaim record lists its VM. */
static void restore_without_list(const char *key) {
    op_put_set(&t, 1, "{" RETAIN "}", "{}");
    const char *digest = push("hibernate", "1.2", "demo");
    cc_memory_registry_drop_tag(t.store, VM_M, "hibernate");
    op_annotate(&t, "cocoonsets", "demo", CC_KEY_SNAPSHOTS,
                cc_arena_printf(&arena, "{\"uid\":\"earlier\",\"guests\":{\"0\":\"pinned 1.2 %s\"},\"set\":\"%s\"}",
                                digest, key));
    op_passes(&t, 3);
    ck_assert(op_has_pod(&t, "demo-0"));
}

static void a_restored_main_that_only_the_record_knows_is_missed(void) {
    restore_without_list("ns/demo");
    ck_assert_pstr_eq(loss("cause"), "SnapshotGone");
}

static void a_copy_of_another_set_misses_no_guest(void) {
    restore_without_list("elsewhere/demo");
    ck_assert_ptr_null(loss("cause"));
}

static void a_restored_set_deletes_a_late_pin_of_its_predecessor(void) {
    const char *digest = hibernate(RELEASE);
    const char *pin = cc_arena_strdup(&arena, cc_memory_registry_manifest(t.store, VM_M, pin_of(digest), NULL));
    t.controller->options.late_write_ms = CC_LATE_WRITE_MS;
    record_sub_agent("earlier", digest);
    resume();
    cc_memory_registry_put_tag(t.store, VM_M, cc_pin_tag(digest, &arena), pin);
    ck_assert_int_eq(cc_sleep_ms(CC_LATE_WRITE_MS, NULL), 0);
    op_passes(&t, 1);
    ck_assert(!pin_of(digest));
}

static void a_late_delete_does_not_discard_the_next_snapshot(void) {
    t.controller->options.late_write_ms = CC_LATE_WRITE_MS;
    hibernate(RETAIN);
    cc_memory_registry_fail(t.store, CC_REGISTRY_DELETE_MANIFEST, 1, 1, CC_OUTCOME_UNKNOWN, 504, NULL, false);
    op_passes(&t, 3);
    op_set_state(&t, "demo-0", P_RUNS, 2);
    for (int i = 0; i < 4; i++)
        cc_ignore(op_pass(&t), "the one that deletes times out");
    op_edit_spec(&t, 3, "{'suspend':true," RETAIN "}");
    op_passes(&t, 1);
    const char *digest = push("hibernate", "1.3", "demo");
    op_set_state(&t, "demo-0", P_SLEEPS, 3);
    op_annotate(&t, "pods", "demo-0", CC_KEY_SNAPSHOT, cc_arena_printf(&arena, "1.3 %s", digest));
    op_passes(&t, 3);
    cc_memory_registry_drop_tag(t.store, VM_M, "hibernate");
    ck_assert_int_eq(cc_sleep_ms(CC_LATE_WRITE_MS, NULL), 0);
    op_passes(&t, 1);
    ck_assert_pstr_eq(digest_of("hibernate"), digest);
    /* From now on only a user can have deleted it. */
    cc_memory_registry_drop_tag(t.store, VM_M, "hibernate");
    op_passes(&t, 1);
    ck_assert(!digest_of("hibernate"));
}

static void a_fork_without_its_copy_says_so(void) {
    op_put_set(&t, 1, "{'fromSnapshot':'s'," RETAIN "}",
               "{'phase':'Pending','fromSnapshot':{'snapshotName':'s','phase':'" CC_RESTORE_COMPLETED "'}}");
    op_annotate(&t, "cocoonsets", "demo", CC_KEY_HIBERNATE_RECLAIM,
                "{\"generation\":0,\"vms\":[\"" VM_M "\"],\"restore\":[\"" VM_M "\"]}");
    op_passes(&t, 3);
    ck_assert(op_has_pod(&t, "demo-0"));
    ck_assert(op_has_event(&t, "Warning ForkCopyMissing"));
}

static void no_guest_boots_fresh_while_its_tag_may_arrive(void) {
    t.controller->options.late_write_ms = CC_LATE_WRITE_MS;
    cc_memory_registry_fail(t.store, CC_REGISTRY_PUT_MANIFEST, 1, -1, CC_OUTCOME_UNKNOWN, 504, NULL, false);
    hibernate(RELEASE);
    cc_memory_registry_heal(t.store);
    cc_memory_registry_drop_tag(t.store, VM_M, "hibernate");
    cc_memory_registry_collect(t.store);
    ck_assert_int_eq(op_pass(&t), CC_UNAVAILABLE);
    ck_assert(!op_has_pod(&t, "demo-0"));
    ck_assert_int_eq(cc_sleep_ms(CC_LATE_WRITE_MS, NULL), 0);
    op_passes(&t, 3);
    ck_assert(op_has_pod(&t, "demo-0"));
}

static void a_fresh_boot_is_reported_before_its_create(void) {
    cc_memory_registry_drop_tag(t.store, VM_M, cc_pin_tag(hibernate(RELEASE), &arena));
    cc_memory_registry_drop_tag(t.store, VM_M, "hibernate");
    fake_kube_fail(t.api,
                   &(struct fake_kube_fault){
                       .kind = FAKE_KUBE_STATUS, .method = "PATCH", .path = "/status", .count = 1, .status = 403});
    ck_assert_int_eq(op_pass(&t), CC_DENIED);
    ck_assert(!op_has_pod(&t, "demo-0"));
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert(op_has_pod(&t, "demo-0"));
    ck_assert_pstr_eq(loss("cause"), "SnapshotGone");
    op_passes(&t, 3);
    ck_assert_int_eq(op_count_events(&t, "Warning " OP_EVENT_STATE_LOST), 1);
}

static void a_slot_that_only_the_record_knows_is_remembered(void) {
    record_sub_agent(NULL, hibernate(RETAIN));
    op_passes(&t, 1);
    ck_assert(strstr(op_set_annotation(&t, CC_KEY_DELETE_VM_NAMES), VM_S1));
}

static void take_over_a_set_with_checkpoints(void) {
    hibernate(RELEASE ",'snapshotPolicy':'never','checkpoints':{'interval':'1h'}");
    restart();
    t.controller->takeover_ends = cc_mono_add_ms(cc_now_mono(), CC_LATE_WRITE_MS);
}

static void a_fresh_boot_outlasts_the_copy_of_an_earlier_leader(void) {
    cc_memory_registry_fail(t.store, CC_REGISTRY_PUT_MANIFEST, 1, -1, CC_DENIED, 403, NULL, false);
    take_over_a_set_with_checkpoints();
    cc_memory_registry_drop_tag(t.store, VM_M, "hibernate");
    op_passes(&t, 3);
    ck_assert(!op_has_pod(&t, "demo-0"));
    ck_assert_int_eq(cc_sleep_ms(CC_LATE_WRITE_MS, NULL), 0);
    op_passes(&t, 3);
    ck_assert(op_has_pod(&t, "demo-0"));
}

static void a_resume_does_not_wait_for_an_earlier_leader(void) {
    take_over_a_set_with_checkpoints();
    op_passes(&t, 3);
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_RESTORE));
}

static void a_clean_up_outlasts_the_copy_of_an_earlier_leader(void) {
    hibernate(RELEASE ",'snapshotPolicy':'never'");
    json_t *set = op_copy(&t, "cocoonsets", "demo");
    cc_json_set_new(json_object_get(set, "status"), "restore", json_pack("{s:s}", "phase", "Completed"));
    op_put(&t, set);
    restart();
    t.controller->takeover_ends = cc_mono_add_ms(cc_now_mono(), CC_LATE_WRITE_MS);
    resume();
    ck_assert_str_eq(op_phase(&t), "Running");
    ck_assert_ptr_nonnull(digest_of("hibernate"));
    ck_assert_int_eq(cc_sleep_ms(CC_LATE_WRITE_MS, NULL), 0);
    op_passes(&t, 3);
    ck_assert_ptr_null(digest_of("hibernate"));
}

static void a_create_is_not_repeated_with_checkpoints(void) {
    op_put_set(&t, 1, "{'agent':{'image':'" IMG "'},'checkpoints':{'interval':'1h'}}", NULL);
    op_settle();
    fake_kube_hold_watches(t.api, true);
    for (int i = 0; i < 4; i++)
        ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_uint_eq(fake_kube_requests(t.api, "POST", "/pods"), 1);
    fake_kube_hold_watches(t.api, false);
}

static void a_deletion_outlasts_the_copy_of_an_earlier_leader(void) {
    take_over_a_set_with_checkpoints();
    delete_set();
    op_passes(&t, 3);
    push("hibernate", "1.3", "demo");
    ck_assert_int_eq(cc_sleep_ms(CC_LATE_WRITE_MS, NULL), 0);
    op_passes(&t, 3);
    ck_assert_uint_eq(fake_kube_count(t.api, "cocoonsets"), 0);
    ck_assert_uint_eq(cc_memory_registry_tag_count(t.store), 0);
}

static void a_deletion_outlasts_the_recovery_of_an_earlier_leader(void) {
    record_sub_agent("earlier", hibernate(RELEASE ",'snapshotPolicy':'never'"));
    restart();
    t.controller->takeover_ends = cc_mono_add_ms(cc_now_mono(), CC_LATE_WRITE_MS);
    delete_set();
    op_passes(&t, 3);
    push("hibernate", "1.3", "demo");
    ck_assert_int_eq(cc_sleep_ms(CC_LATE_WRITE_MS, NULL), 0);
    op_passes(&t, 3);
    ck_assert_uint_eq(fake_kube_count(t.api, "cocoonsets"), 0);
    ck_assert_uint_eq(cc_memory_registry_tag_count(t.store), 0);
}

static void a_released_set_without_a_record_finds_its_guest(void) {
    const char *digest = push("hibernate", "2.2", "demo");
    op_put_set(&t, 1, "{'suspend':true," RELEASE "}", NULL);
    op_passes(&t, 3);
    ck_assert_str_eq(op_phase(&t), "Suspended");
    ck_assert(cc_text_contains(op_set_annotation(&t, CC_KEY_SNAPSHOTS), digest));
    ck_assert(cc_text_contains(op_set_annotation(&t, CC_KEY_HIBERNATE_RECLAIM), VM_M));
    ck_assert(!op_has_event(&t, "Warning"));
}

static void a_released_set_records_no_snapshot_of_another(void) {
    push("hibernate", "2.2", "other");
    op_put_set(&t, 1, "{'suspend':true," RELEASE "}", NULL);
    op_passes(&t, 3);
    ck_assert_str_eq(op_phase(&t), "Suspended");
    ck_assert(!op_set_annotation(&t, CC_KEY_SNAPSHOTS) && !op_set_annotation(&t, CC_KEY_HIBERNATE_RECLAIM));
}

static void a_refused_create_is_no_resume(void) {
    hibernate(RELEASE);
    op_exhaust_quota(&t);
    ck_assert_int_eq(op_pass(&t), CC_DENIED);
    fake_kube_heal(t.api);
    resume();
    ck_assert(!op_has_event(&t, "ResumeRepeated"));
}

static void suspend_during_the_create(void *ctx CC_UNUSED, const char *method, const char *path) {
    if (cc_text_equal(method, "POST") && strstr(path, "/pods"))
        op_edit_spec(&t, 3, "{'suspend':true," RELEASE "}");
}

/* The edit keeps the operator from taking `creating` back. */
static void wake_after_a_failed_create_and_an_edit(int status) {
    hibernate(RELEASE);
    fake_kube_fail(t.api,
                   &(struct fake_kube_fault){
                       .kind = FAKE_KUBE_STATUS, .method = "POST", .path = "/pods", .count = -1, .status = status});
    fake_kube_on_request(t.api, suspend_during_the_create, NULL);
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert(strstr(op_set_annotation(&t, CC_KEY_SNAPSHOTS), "creating "));
    fake_kube_heal(t.api);
    op_passes(&t, 3);
    op_edit_spec(&t, 4, "{" RELEASE "}");
}

static void a_refused_create_is_no_resume_after_an_edit(void) {
    wake_after_a_failed_create_and_an_edit(403);
    resume();
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_RESTORE));
    ck_assert(!op_has_event(&t, "ResumeRepeated"));
}

static void a_server_error_is_no_refusal(void) {
    wake_after_a_failed_create_and_an_edit(500);
    resume();
    ck_assert_int_eq(op_count_events(&t, "Warning ResumeRepeated"), 1);
}

static void a_refused_create_does_not_hide_an_uncertain_one(void) {
    wake_after_a_failed_create_and_an_edit(403);
    fake_kube_fail(t.api, &(struct fake_kube_fault){.kind = FAKE_KUBE_LOST_BEFORE, .method = "POST", .path = "/pods"});
    ck_assert_int_eq(op_pass(&t), CC_OUTCOME_UNKNOWN);
    ck_assert(!op_has_event(&t, "ResumeRepeated"));
    op_passes(&t, 3);
    ck_assert_int_eq(op_count_events(&t, "Warning ResumeRepeated"), 1);
}

/* The main is released, sub-agent 1 has lost its pod, and the others are hibernated in theirs. */
static void expect_sub_agents_to_resume(int replicas, const char *rest) {
    hibernate(RELEASE);
    op_edit_spec(&t, 2, cc_arena_printf(&arena, "{'agent':{'image':'" IMG "','replicas':%d}%s}", replicas, rest));
    for (int slot = 1; slot <= replicas; slot++) {
        op_put_tag(&t, cc_agent_vm_name("ns", "demo", slot, &arena), "hibernate", IMG);
        if (slot > 1)
            op_put_agent(&t, slot, P_SLEEPS);
    }
    op_passes(&t, 3);
    for (int slot = 2; slot <= replicas; slot++) {
        const char *name = cc_agent_pod_name("demo", slot, &arena);
        ck_assert(!op_is_flagged(&t, name, CC_KEY_HIBERNATE));
        op_set_state(&t, name, P_RUNS, 2);
    }
    resume();
    ck_assert(op_is_flagged(&t, "demo-1", CC_KEY_RESTORE));
    ck_assert(digest_of("hibernate"));
}

static void a_refused_checkpoint_holds_up_no_sub_agent(void) {
    fake_kube_fail(t.api, &(struct fake_kube_fault){.kind = FAKE_KUBE_STATUS,
                                                    .method = "POST",
                                                    .path = "/cocoonsnapshots",
                                                    .count = -1,
                                                    .status = 403,
                                                    .reason = "Forbidden",
                                                    .message = "exceeded quota"});
    expect_sub_agents_to_resume(2, ",'checkpoints':{'interval':'10s','keep':1}");
    ck_assert(op_has_event(&t, "Warning CheckpointFailed"));
}

static void a_refused_delete_holds_up_no_sub_agent(void) {
    op_refuse_deletes(&t);
    expect_sub_agents_to_resume(2, "");
    ck_assert_int_eq(op_pass(&t), CC_DENIED);
}

static void many_refused_deletes_hold_up_no_sub_agent(void) {
    op_refuse_deletes(&t);
    expect_sub_agents_to_resume(12, "");
    ck_assert_int_eq(op_pass(&t), CC_DENIED);
}

/* As Docker Hub, which deletes a manifest only once it has no tag. */
CC_YIELDS static int keep_tagged(void *ctx CC_UNUSED, enum cc_registry_op op, const char *repository,
                                 const char *reference, struct cc_err *err) {
    struct cc_strlist tags = {0};
    cc_memory_registry_tags(t.store, repository, &arena, &tags);
    for (size_t i = 0; i < tags.count && op == CC_REGISTRY_DELETE_MANIFEST; i++)
        if (cc_text_equal(reference, tags.items[i]) || cc_text_equal(reference, digest_of(tags.items[i])))
            return cc_err_set(err, CC_UNSUPPORTED, "the manifest has a tag");
    return 0;
}

static void tombstones_of_pins_do_not_pile_up(void) {
    cc_memory_registry_set_hook(t.store, keep_tagged, NULL);
    hibernate(RETAIN);
    resume();
    op_edit_spec(&t, 3, "{'suspend':true," RETAIN "}");
    op_passes(&t, 3);
    const char *digest = push("hibernate", "1.3", "demo");
    op_annotate(&t, "pods", "demo-0", CC_KEY_SNAPSHOT, cc_arena_printf(&arena, "1.3 %s", digest));
    op_set_state(&t, "demo-0", P_SLEEPS, 3);
    op_passes(&t, 3);
    ck_assert_str_eq(op_phase(&t), "Suspended");
    ck_assert(!pin_of(digest));
}

static void expect_requests(const char *spec, int count) {
    hibernate(spec);
    cc_memory_registry_forget_calls(t.store);
    resume();
    op_passes(&t, 3);
    ck_assert_uint_eq(cc_memory_registry_tag_count(t.store), 0);
    ck_assert_msg(cc_memory_registry_calls(t.store, CC_REGISTRY_OP_COUNT) == count, "%s",
                  cc_memory_registry_trace(t.store));
}

/* These snapshots have no base, so one of the requests reads the format of the snapshot. */
static void a_resume_takes_six_requests(void) {
    expect_requests(RETAIN, 6);
}

static void a_new_pod_takes_one_more(void) {
    expect_requests(RELEASE, 7);
}

static void (*const cases[])(void) = {
    a_snapshot_is_pinned_until_its_guest_runs,
    a_refused_pin_stops_nothing,
    an_outage_during_the_pin_releases_no_pod,
    a_collected_manifest_returns_from_its_pin,
    a_pod_with_the_only_copy_is_not_released,
    a_deleted_tag_is_kept_across_crashes,
    a_users_tag_on_the_snapshot_stays,
    a_users_tag_on_the_pin_stays,
    the_pin_of_another_owner_stays,
    a_tag_without_an_epoch_wins_and_the_pin_is_kept,
    a_copy_that_the_cache_lacks_keeps_its_pin,
    a_deletion_drops_only_the_snapshot_that_it_has_kept,
    a_deletion_waits_for_the_copy_of_a_pin,
    a_wake_waits_for_the_copy_of_a_pin,
    a_deleted_hibernation_waits_for_the_copy_of_a_pin,
    a_create_that_timed_out_is_not_repeated_while_it_can_arrive,
    a_deleted_set_outlasts_a_create_that_timed_out,
    a_pod_that_no_operator_saw_is_reported,
    a_wake_that_the_set_did_not_see_is_reported,
    a_released_set_without_a_record_finds_its_guest,
    a_released_set_records_no_snapshot_of_another,
    a_refused_create_is_no_resume,
    a_refused_create_is_no_resume_after_an_edit,
    a_server_error_is_no_refusal,
    a_refused_create_does_not_hide_an_uncertain_one,
    a_slot_that_only_the_record_knows_is_remembered,
    a_fresh_boot_is_reported_before_its_create,
    a_late_delete_does_not_discard_the_next_snapshot,
    a_fork_without_its_copy_says_so,
    no_guest_boots_fresh_while_its_tag_may_arrive,
    a_fresh_boot_outlasts_the_copy_of_an_earlier_leader,
    a_resume_does_not_wait_for_an_earlier_leader,
    a_create_is_not_repeated_with_checkpoints,
    a_clean_up_outlasts_the_copy_of_an_earlier_leader,
    a_deletion_outlasts_the_copy_of_an_earlier_leader,
    a_deletion_outlasts_the_recovery_of_an_earlier_leader,
    a_lost_pod_stops_the_clean_up_of_a_resume,
    a_late_write_does_not_outlive_its_set,
    a_slot_that_only_the_record_knows_goes_with_its_set,
    a_guest_that_has_left_the_spec_is_pinned,
    a_guest_that_returns_to_a_suspended_set_is_pinned,
    a_restored_slot_that_only_the_record_knows_is_missed,
    a_restored_main_that_only_the_record_knows_is_missed,
    a_copy_of_another_set_misses_no_guest,
    a_restored_set_deletes_a_late_pin_of_its_predecessor,
    a_deletion_stops_the_clean_up_of_a_resume,
    a_deletion_waits_for_the_pod_of_a_lost_set,
    a_discarded_snapshot_keeps_no_earlier_pin,
    a_late_pin_of_a_running_guest_is_deleted,
    a_lost_guest_that_leaves_the_spec_is_remembered,
    a_late_write_during_a_deletion_does_not_become_latest,
    a_lost_guest_keeps_only_its_newest_pin,
    a_damaged_snapshot_is_not_put_back_for_ever,
    a_refused_checkpoint_holds_up_no_sub_agent,
    a_refused_delete_holds_up_no_sub_agent,
    many_refused_deletes_hold_up_no_sub_agent,
    tombstones_of_pins_do_not_pile_up,
    a_resume_takes_six_requests,
    a_new_pod_takes_one_more,
};

static void run_case(void *arg) {
    op_test_begin(&t, true);
    fake_kube_add_resource(t.api, "apps/v1", "ControllerRevision", "controllerrevisions", true);
    restart();
    cases[*(int *)arg]();
    op_test_end(&t);
    cc_arena_done(&arena);
}

START_TEST(pins__cases) {
    cc_test_run_virtual(run_case, &_i);
}
END_TEST

OP_LOOP_MAIN("operator pins", pins__cases, cases)
