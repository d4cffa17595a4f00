/* What the deletion of a set leaves in the registry: decision 87. */
#include "op_restart.h"

#include "meta/position.h"
#include "oci/media_types.h"
#include "oci/snapshot.h"

#define ASLEEP "'suspend':true,'agent':{'image':'" IMG "','replicas':1}"
#define RECORD "{\"generation\":0,\"vms\":[\"" VM_M "\",\"" VM_S1 "\"],\"suspended\":[\"" VM_M "\",\"" VM_S1 "\"]}"

/* A suspended set without pods. */
static void begin(struct op_test *t, const char *policy) {
    char *spec cc_cleanup(cc_free_p) = cc_xasprintf("{'snapshotPolicy':'%s'," ASLEEP "}", policy);

    op_test_begin(t, true);
    op_put_set(t, 2, spec, NULL);
    op_annotate_set(t, CC_KEY_HIBERNATE_RECLAIM, RECORD);
    op_put_tag(t, VM_M, "hibernate", IMG);
    op_put_tag(t, VM_S1, "hibernate", IMG);
}

static void mark_deleted(struct op_test *t, bool has_orphan_finalizer) {
    json_t *set = op_copy(t, "cocoonsets", "demo");
    json_t *metadata = json_object_get(set, "metadata");

    cc_json_set_new(metadata, "finalizers",
                    has_orphan_finalizer ? json_pack("[ss]", CC_FINALIZER_SET, "orphan")
                                         : json_pack("[s]", CC_FINALIZER_SET));
    cc_json_set_text(metadata, "deletionTimestamp", "2026-09-02T12:00:00Z");
    op_put(t, set);
}

static bool is_held(const struct op_test *t) {
    const json_t *set = fake_kube_get(t->api, "cocoonsets", "ns", "demo");

    return cc_text_equal(json_string_value(json_array_get(cc_json_path(set, "metadata", "finalizers", NULL), 0)),
                         CC_FINALIZER_SET);
}

static char *digest_of(const struct op_test *t, const char *vm, const char *tag) {
    return cc_xstrdup(cc_text_or(cc_memory_registry_tag(t->store, vm, tag), ""));
}

static void by_policy(void *arg) {
    static const char *const policies[] = {"always", "main-only", "never"};

    (void)arg;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(policies); i++) {
        struct op_test t;

        begin(&t, policies[i]);
        char *main cc_cleanup(cc_free_p) = digest_of(&t, VM_M, "hibernate");
        mark_deleted(&t, false);
        ck_assert_int_eq(op_pass(&t), 0);
        ck_assert(!is_held(&t));
        ck_assert_pstr_eq(cc_memory_registry_tag(t.store, VM_M, "latest"), i < 2 ? main : NULL);
        ck_assert(op_has_tag(&t, VM_S1, "latest") == (i == 0));
        ck_assert(!op_has_tag(&t, VM_M, "hibernate") && !op_has_tag(&t, VM_S1, "hibernate"));
        op_test_end(&t);
    }
}

START_TEST(latest__by_policy) {
    cc_test_run_virtual(by_policy, NULL);
}
END_TEST

static int die_after(void *ctx, enum cc_registry_op op, const char *repository, const char *reference,
                     struct cc_err *err) {
    int *calls_left = ctx;

    (void)op;
    (void)repository;
    (void)reference;
    return (*calls_left)-- > 0 ? 0 : cc_err_set(err, CC_UNAVAILABLE, "the operator has died");
}

/* Goal: one of the two tags names the snapshot at every moment. Method: the operator dies before each registry call in
 * turn, on a registry that deletes tags and on one where the shared digest needs a tombstone. */
static void crashes(void *arg) {
    bool refuses_tag_delete = *(const bool *)arg;
    bool has_crashed = true;
    bool saw_both = false;

    for (int calls = 0; has_crashed; calls++) {
        struct op_test t;
        int calls_left = calls;

        begin(&t, "main-only");
        cc_memory_registry_manner(t.store)->refuse_tag_delete = refuses_tag_delete;
        char *digest cc_cleanup(cc_free_p) = digest_of(&t, VM_M, "hibernate");
        mark_deleted(&t, false);
        cc_memory_registry_set_hook(t.store, die_after, &calls_left);
        has_crashed = op_pass(&t) != 0;
        bool is_hibernate = cc_text_equal(cc_memory_registry_tag(t.store, VM_M, "hibernate"), digest);
        bool is_latest = cc_text_equal(cc_memory_registry_tag(t.store, VM_M, "latest"), digest);
        ck_assert_msg(is_hibernate || is_latest, "lost after %d calls", calls);
        saw_both |= is_hibernate && is_latest;
        cc_memory_registry_heal(t.store);
        op_restart_sets(&t);
        ck_assert_int_eq(op_pass(&t), 0);
        ck_assert(!is_held(&t) && !op_has_tag(&t, VM_M, "hibernate"));
        ck_assert_pstr_eq(cc_memory_registry_tag(t.store, VM_M, "latest"), digest);
        ck_assert_ptr_nonnull(cc_memory_registry_manifest(t.store, VM_M, digest, NULL));
        op_test_end(&t);
    }
    ck_assert(saw_both);
}

START_TEST(latest__survives_a_crash_at_every_call) {
    for (int i = 0; i < 2; i++)
        cc_test_run_virtual(crashes, &(bool){i == 1});
}
END_TEST

static int forget_latest(void *ctx, enum cc_registry_op op, const char *repository, const char *reference,
                         struct cc_err *err) {
    (void)op;
    (void)reference;
    (void)err;
    cc_memory_registry_drop_tag(((struct op_test *)ctx)->store, repository, "latest");
    return 0;
}

/* Goal: a registry that refuses the tag, or accepts and forgets it, holds the deletion; the error names the way out. */
static void unverified(void *arg) {
    (void)arg;
    for (int forgets = 0; forgets < 2; forgets++) {
        struct op_test t;

        begin(&t, "always");
        mark_deleted(&t, false);
        if (forgets)
            cc_memory_registry_set_hook(t.store, forget_latest, &t);
        else
            cc_memory_registry_fail(t.store, CC_REGISTRY_PUT_MANIFEST, 1, -1, CC_DENIED, 403, NULL, false);
        ck_assert_int_ne(op_pass(&t), 0);
        ck_assert(is_held(&t) && op_has_tag(&t, VM_M, "hibernate"));
        ck_assert_ptr_nonnull(strstr(t.err.msg, "snapshotPolicy: never"));
        op_edit_spec(&t, 3, "{'snapshotPolicy':'never'," ASLEEP "}");
        ck_assert_int_eq(op_pass(&t), 0);
        ck_assert(!is_held(&t) && !op_has_tag(&t, VM_M, "hibernate"));
        op_test_end(&t);
    }
}

START_TEST(latest__is_verified_first) {
    cc_test_run_virtual(unverified, NULL);
}
END_TEST

static void put_latest_of(struct op_test *t, const char *vm, const char *created) {
    char *manifest cc_cleanup(cc_free_p) =
        cc_xasprintf("{\"schemaVersion\":2,\"annotations\":{\"" CC_ANNOTATION_CREATED "\":\"%s\"}}", created);

    cc_memory_registry_put_tag(t->store, vm, "latest", manifest);
}

/* Goal: `:latest` stays only when it is clearly a later save of this deletion. Method: the harness's snapshots are of
 * 2026-09-01T08:30:00Z, and the set is deleted on the next day. */
static void newer_wins(void *arg) {
    static const struct {
        const char *created;
        bool stays;
    } rows[] = {{"2026-09-01T08:29:59Z", false}, /* of an earlier pod */
                {"2026-09-01T08:31:00Z", false}, /* the same, by a clock that is ahead */
                {"2026-09-01T20:00:00Z", false}, /* of a force-deleted pod whose node came back */
                {"2026-09-02T11:59:00Z", true},
                {"2026-09-02T12:00:20Z", true}};

    (void)arg;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct op_test t;

        begin(&t, "always");
        put_latest_of(&t, VM_M, rows[i].created);
        char *wanted cc_cleanup(cc_free_p) = digest_of(&t, VM_M, rows[i].stays ? "latest" : "hibernate");
        mark_deleted(&t, false);
        ck_assert_int_eq(op_pass(&t), 0);
        ck_assert_pstr_eq(cc_memory_registry_tag(t.store, VM_M, "latest"), wanted);
        ck_assert(!op_has_tag(&t, VM_M, "hibernate") && !op_has_tag(&t, VM_M, "previous"));
        op_test_end(&t);
    }
}

/* An older node has saved the guest two minutes after a tag that its resume left behind, by another clock. */
static void unclear_order_keeps_both(void *arg) {
    struct op_test t;

    (void)arg;
    begin(&t, "always");
    put_latest_of(&t, VM_M, "2026-09-02T11:59:00Z");
    cc_memory_registry_put_tag(t.store, VM_M, "hibernate",
                               "{\"annotations\":{\"" CC_ANNOTATION_CREATED "\":\"2026-09-02T11:57:00Z\"}}");
    char *saved cc_cleanup(cc_free_p) = digest_of(&t, VM_M, "latest");
    char *leftover cc_cleanup(cc_free_p) = digest_of(&t, VM_M, "hibernate");
    mark_deleted(&t, false);
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_pstr_eq(cc_memory_registry_tag(t.store, VM_M, "latest"), leftover);
    ck_assert_pstr_eq(cc_memory_registry_tag(t.store, VM_M, "previous"), saved);
    char *own cc_cleanup(cc_free_p) = cc_xasprintf("previous-%.16s", saved + strlen("sha256:"));
    ck_assert_pstr_eq(cc_memory_registry_tag(t.store, VM_M, own), saved);
    ck_assert(op_has_event(&t, own));
    op_test_end(&t);
}

/* A Node of a release that does not update leftover tags. */
static void put_node(struct op_test *t, const char *ready) {
    op_put(t, json_pack("{s:s, s:s, s:{s:s}, s:{s:[{s:s, s:s}]}}", "apiVersion", "v1", "kind", "Node", "metadata",
                        "name", "node-a", "status", "conditions", "type", "Ready", "status", ready));
}

/* The pod still looks Ready, but its Node is not, or has been deleted. */
static void lost_node_keeps_its_tag(void *arg) {
    struct op_test t;

    begin(&t, "always");
    op_put_agent(&t, 0, P_RUNS);
    if (arg)
        put_node(&t, arg);
    char *leftover cc_cleanup(cc_free_p) = digest_of(&t, VM_M, "hibernate");
    mark_deleted(&t, false);
    ck_assert_int_eq(op_pass(&t), 0);
    op_drop_pod(&t, "demo-0");
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert(!is_held(&t));
    ck_assert_pstr_eq(cc_memory_registry_tag(t.store, VM_M, "latest"), leftover);
    op_test_end(&t);
}

/* Its node is down and its VM gone, so nothing is saved for this deletion. */
static void terminating_pod_keeps_its_tag(void *arg) {
    struct op_test t;

    (void)arg;
    begin(&t, "always");
    op_put_agent(&t, 0, P_RUNS);
    char *tagged cc_cleanup(cc_free_p) = digest_of(&t, VM_M, "hibernate");
    json_t *pod = op_copy(&t, "pods", "demo-0");
    cc_json_set_text(json_object_get(pod, "metadata"), "deletionTimestamp", "2026-09-01T08:00:00Z");
    op_put(&t, pod);
    mark_deleted(&t, false);
    ck_assert_int_eq(op_pass(&t), 0);
    op_drop_pod(&t, "demo-0");
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_pstr_eq(cc_memory_registry_tag(t.store, VM_M, "latest"), tagged);
    op_test_end(&t);
}

START_TEST(latest__the_newer_snapshot_wins) {
    cc_test_run_virtual(terminating_pod_keeps_its_tag, NULL);
    cc_test_run_virtual(newer_wins, NULL);
    cc_test_run_virtual(lost_node_keeps_its_tag, NULL);
    cc_test_run_virtual(lost_node_keeps_its_tag, (char[]){"Unknown"});
    cc_test_run_virtual(unclear_order_keeps_both, NULL);
}
END_TEST

enum orphan_view { FINALIZER_PRESENT, FINALIZER_WATCHED, FINALIZER_ONLY_LIVE, POD_DISOWNED };

static void orphaned(void *arg) {
    enum orphan_view view = *(const enum orphan_view *)arg;
    struct op_test t;

    begin(&t, "never");
    op_put_tag(&t, VM_M, "latest", IMG);
    if (view == POD_DISOWNED) {
        op_put_agent(&t, 0, P_SLEEPS);
        ck_assert_int_eq(op_pass(&t), 0);
        json_t *pod = op_copy(&t, "pods", "demo-0");
        json_object_del(json_object_get(pod, "metadata"), "ownerReferences");
        op_put(&t, pod);
    }
    mark_deleted(&t, view == FINALIZER_PRESENT || view == FINALIZER_WATCHED);
    op_settle();
    if (view == FINALIZER_WATCHED)
        mark_deleted(&t, false);
    else
        op_restart_sets(&t);
    if (view == FINALIZER_ONLY_LIVE) {
        op_annotate_set(&t, CC_KEY_DELETE_VM_NAMES, VM_M "," VM_S1);
        op_settle();
        fake_kube_hold_watches(t.api, true);
        mark_deleted(&t, true);
    }
    ck_assert_int_eq(op_pass(&t), 0);
    fake_kube_hold_watches(t.api, false);
    ck_assert(!is_held(&t));
    ck_assert_msg(cc_memory_registry_tag_count(t.store) == 3, "view %d", (int)view);
    op_test_end(&t);
}

/* Goal: `--cascade=orphan` deletes no snapshot, also of VMs that have no pod, however the operator learns of it. */
START_TEST(orphan__deletes_no_snapshot) {
    for (enum orphan_view view = FINALIZER_PRESENT; view <= POD_DISOWNED; view++)
        cc_test_run_virtual(orphaned, &view);
}
END_TEST

static void damaged(void *arg) {
    bool is_copy = *(bool *)arg;
    struct op_test t;

    begin(&t, "always");
    put_latest_of(&t, VM_M, "2026-09-01T08:00:00Z");
    char *intact cc_cleanup(cc_free_p) = digest_of(&t, VM_M, "latest");
    json_t *manifest cc_cleanup(cc_json_decref_p) = json_loads(
        cc_memory_registry_manifest(t.store, VM_M, cc_memory_registry_tag(t.store, VM_M, "hibernate"), NULL), 0, NULL);
    cc_json_set_text(json_object_get(manifest, "config"), "digest", intact); /* which no blob has */
    cc_json_set_text(json_object_get(manifest, "annotations"),
                     is_copy ? CC_ANNOTATION_COPIED_FROM : CC_ANNOTATION_POSITION,
                     is_copy ? "fork" : "1.1 hibernated 1 uid");
    char *text cc_cleanup(cc_free_p) = cc_json_dump(manifest);
    cc_memory_registry_put_tag(t.store, VM_M, "hibernate", text);
    mark_deleted(&t, false);
    op_passes(&t, 1);
    ck_assert(!is_copy || (!is_held(&t) && !op_has_tag(&t, VM_M, "hibernate")));
    ck_assert_pstr_eq(cc_memory_registry_tag(t.store, VM_M, is_copy ? "latest" : "previous"), intact);
    op_test_end(&t);
}

START_TEST(latest__outlasts_a_damaged_snapshot) {
    cc_test_run_virtual(damaged, &(bool){true});
    cc_test_run_virtual(damaged, &(bool){false});
}
END_TEST

OP_SUITE_MAIN("keep_latest", latest__outlasts_a_damaged_snapshot, latest__by_policy,
              latest__survives_a_crash_at_every_call, latest__is_verified_first, latest__the_newer_snapshot_wins,
              orphan__deletes_no_snapshot)
