/* What the sweep for late bases costs the API server, the registry and a standby. The simulator tests what it deletes.
 */
#include "op_harness.h"
#include "retention/base_sweeper.h"

#define BATCH_MS CC_REGISTRY_CALL_MS

struct rig {
    struct op_test t;
    struct op_base_sweeper sweeper;
    struct cc_group group;
    int deleted;
};

static void begin(struct rig *rig) {
    struct op_test *t = &rig->t;

    *rig = (struct rig){0};
    op_test_begin(t, true);
    struct cc_cache *sets = op_new_cache(t, &cc_cocoonset_resource), *pods = op_new_cache(t, &cc_pod_resource);
    struct cc_cache *snapshots = op_new_cache(t, &cc_cocoonsnapshot_resource);

    rig->sweeper = (struct op_base_sweeper){.registry = &t->registry,
                                            .cluster_id = "here",
                                            .sets = sets,
                                            .snapshots = snapshots,
                                            .pods = pods,
                                            .kube = &t->kube,
                                            .retention = {.namespace = "system"}};
    op_base_sweeper_watch(&rig->sweeper);
    cc_cache_start(sets);
    ck_assert_int_eq(cc_cache_wait_synced(sets, NULL), 0);
    cc_group_init(&rig->group, 0);
}

static void lead(struct rig *rig) {
    ck_assert_int_eq(cc_group_go(&rig->group, "bases", op_base_sweeper_run, &rig->sweeper, NULL), 0);
}

static void end(struct rig *rig) {
    cc_group_cancel(&rig->group);
    cc_ignore(cc_group_wait(&rig->group, &rig->t.err), "it was cancelled");
    cc_cache_free(rig->sweeper.sets);
    cc_cache_free(rig->sweeper.snapshots);
    cc_cache_free(rig->sweeper.pods);
    op_base_sweeper_done(&rig->sweeper);
    op_test_end(&rig->t);
}

static void pass_ms(int64_t ms) {
    ck_assert_int_eq(cc_sleep_ms(ms, NULL), 0);
}

/* Creates a set with a new UID, and ends it as its deletion does. */
static void delete_set(struct rig *rig, const char *name) {
    char *uid cc_cleanup(cc_free_p) = cc_xasprintf("uid-%d", ++rig->deleted);
    json_t *json = api_json("{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSet',"
                            "'metadata':{'namespace':'ns'},'spec':{'agent':{'image':'" IMG "'}}}");

    cc_json_set_text(json_object_get(json, "metadata"), "name", name);
    cc_json_set_text(json_object_get(json, "metadata"), "uid", uid);
    op_put(&rig->t, json);
    pass_ms(10);
    const struct cc_object *set = cc_cache_get(rig->sweeper.sets, "ns", name);

    ck_assert_int_eq(op_base_sweep_record(&rig->sweeper.retention, &rig->t.kube, set, &rig->t.err), 0);
    cc_object_unref(set);
    ck_assert(fake_kube_drop(rig->t.api, "cocoonsets", "ns", name));
    pass_ms(10);
}

static void delete_sets(struct rig *rig, int count) {
    for (int i = 0; i < count; i++) {
        char *name cc_cleanup(cc_free_p) = cc_xasprintf("set%d", i);

        delete_set(rig, name);
    }
}

static size_t records(const struct rig *rig) {
    return fake_kube_count(rig->t.api, "configmaps");
}

static int lists(const struct rig *rig) {
    return cc_memory_registry_calls(rig->t.store, CC_REGISTRY_LIST_TAGS);
}

static void a_name_that_is_reused_piles_up_no_records(void *arg CC_UNUSED) {
    struct rig rig;

    begin(&rig);
    lead(&rig);
    for (int i = 0; i < 30; i++) {
        delete_set(&rig, "demo");
        pass_ms(BATCH_MS / 2);
    }
    ck_assert_uint_le(records(&rig), 5);
    pass_ms(3 * BATCH_MS);
    ck_assert_uint_eq(records(&rig), 0);
    end(&rig);
}

static void a_standby_keeps_no_records(void *arg CC_UNUSED) {
    struct rig rig;

    begin(&rig);
    delete_sets(&rig, 3);
    ck_assert_uint_eq(json_object_size(rig.sweeper.records), 0);
    lead(&rig);
    pass_ms(BATCH_MS + 1000);
    ck_assert(records(&rig) == 0 && lists(&rig) == 3);
    end(&rig);
}

static void a_failing_registry_is_asked_little(void *arg CC_UNUSED) {
    struct rig rig;

    begin(&rig);
    delete_sets(&rig, 100);
    cc_memory_registry_fail(rig.t.store, CC_REGISTRY_LIST_TAGS, 1, -1, CC_THROTTLED, 429, NULL, false);
    lead(&rig);
    pass_ms(8 * BATCH_MS + 1000);
    ck_assert_int_eq(lists(&rig), 80);
    ck_assert_uint_eq(records(&rig), 100);
    cc_memory_registry_heal(rig.t.store);
    pass_ms(BATCH_MS);
    ck_assert(records(&rig) == 0 && lists(&rig) == 180);
    end(&rig);
}

CC_YIELDS static int fail_first_sets(void *ctx CC_UNUSED, enum cc_registry_op op CC_UNUSED, const char *repository,
                                     const char *reference CC_UNUSED, struct cc_err *err) {
    return cc_text_contains(repository, "-set") ? cc_err_set(err, CC_UNAVAILABLE, "it fails") : 0;
}

static void failing_repositories_hold_up_no_other(void *arg CC_UNUSED) {
    struct rig rig;

    begin(&rig);
    delete_sets(&rig, 15);
    delete_set(&rig, "last");
    cc_memory_registry_set_hook(rig.t.store, fail_first_sets, NULL);
    lead(&rig);
    pass_ms(2 * BATCH_MS + 1000);
    ck_assert_uint_eq(records(&rig), 15);
    end(&rig);
}

/* A late write can bring a kept tag back after the last leader has noted its repository. */
static void a_new_leader_sweeps_a_hibernated_slot_that_has_left_the_spec(void *arg CC_UNUSED) {
    struct rig rig;
    json_t *json = api_json("{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSet','spec':{'agent':{}},"
                            "'metadata':{'namespace':'ns','name':'demo','uid':'u','annotations':{}}}");
    char *record cc_cleanup(cc_free_p) =
        cc_xasprintf("{\"uid\":\"u\",\"guests\":{\"1\":\"pinned 1.3 sha256:%064d\"}}", 0);

    begin(&rig);
    cc_json_set_text(cc_json_path(json, "metadata", "annotations", NULL), CC_KEY_SNAPSHOTS, record);
    op_put(&rig.t, json);
    pass_ms(10);
    lead(&rig);
    pass_ms(BATCH_MS + 1000);
    ck_assert_int_eq(lists(&rig), 2);
    end(&rig);
}

static void (*const cases[])(void *) = {a_name_that_is_reused_piles_up_no_records, a_standby_keeps_no_records,
                                        a_failing_registry_is_asked_little, failing_repositories_hold_up_no_other,
                                        a_new_leader_sweeps_a_hibernated_slot_that_has_left_the_spec};

START_TEST(base_sweeper__cases) {
    cc_test_run_virtual(cases[_i], NULL);
}
END_TEST

OP_LOOP_MAIN("operator base sweeper", base_sweeper__cases, cases)
