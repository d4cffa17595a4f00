/* The controllers of pools and claims on the fake API server. The tests play the set's controller and the node. */
#include "op_harness.h"

#include "meta/claim.h"
#include "meta/credentials.h"
#include "meta/env_report.h"
#include "meta/guest_network.h"
#include "pool/claim.h"
#include "pool/controller.h"
#include "pool/narrowing.h"
#include "pool/sizing.h"
#include "support/api_objects.h"
#include "support/observed.h"

#define GROUP "cocoonset.cocoonstack.io"
#define OBJECT(kind) "{'apiVersion':'" GROUP "/v1','kind':'" kind "','metadata':{'namespace':'ns','name':'%s'"
#define SETS "cocoonsets"
#define CLAIMS "cocoonclaims"
#define POOLS "cocoonpools"

static struct {
    struct cc_loop *loop;
    struct fake_kube *api;
    struct cc_kube kube;
    struct cc_cache *caches[5];
    struct cc_event_recorder *events;
    struct cc_metrics *metrics;
    struct op_pool *controller;
    struct cc_fiber *fiber;
    struct cc_arena arena;
    struct cc_strlist reasons;
} t;

#define TEXT(...) cc_arena_printf(&t.arena, __VA_ARGS__)

static void pass_ms(int64_t ms) {
    ck_assert_int_eq(cc_sleep_ms(ms, NULL), 0);
}

static void run_controller(void *arg CC_UNUSED) {
    ck_assert_int_eq(op_pool_run(t.controller, &(struct cc_err){0}), CC_CANCELED);
}

static void start(void) {
    const struct cc_kube_resource *kinds[] = {&cc_cocoonset_resource, &cc_pod_resource, &cc_cocoonpool_resource,
                                              &cc_cocoonclaim_resource, &cc_cocoonsnapshot_resource};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(kinds); i++)
        t.caches[i] = cc_cache_new(
            t.loop, &(struct cc_cache_options){.kube = &t.kube, .selection = {.resource = kinds[i], .namespace = ""}});
    t.metrics = cc_metrics_new();
    t.controller =
        op_pool_new(t.loop, &(struct op_pool_options){&t.kube, NULL, t.caches[0], t.caches[1], t.caches[2], t.caches[3],
                                                      t.caches[4], t.events, .metrics = t.metrics});
    for (size_t i = 0; i < CC_ARRAY_LENGTH(kinds); i++)
        cc_cache_start(t.caches[i]);
    pass_ms(1);
    t.fiber = cc_fiber_start(t.loop, "pools", run_controller, NULL);
    pass_ms(1);
}

static void stop(void) {
    cc_fiber_join_p(&t.fiber);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(t.caches); i++)
        cc_cache_free(t.caches[i]);
    op_pool_free(t.controller);
    cc_observed_metrics("operator", t.metrics);
    cc_metrics_free(t.metrics);
}

static const char *field(const char *plural, const char *name, const char *path) {
    return TEXT("%s", cc_text_or(fake_kube_text(t.api, plural, "ns", name, path), ""));
}

static void edit(const char *plural, const char *name, const char *patch) {
    ck_assert(fake_kube_touch(t.api, plural, "ns", name, patch));
}

static void drop(const char *plural, const char *name) {
    ck_assert(fake_kube_drop(t.api, plural, "ns", name));
}

static bool exists(const char *plural, const char *name) {
    return fake_kube_get(t.api, plural, "ns", name) != NULL;
}

static const char *set_of(const char *claim) {
    return field(CLAIMS, claim, "status/setName");
}

static const char *reason_of(const char *plural, const char *name) {
    return cc_text_or(
        cc_json_text(
            json_array_get(cc_json_path(fake_kube_get(t.api, plural, "ns", name), "status", "conditions", NULL), 0),
            "reason"),
        "");
}

static size_t requests(const char *method, const char *path) {
    return fake_kube_requests(t.api, method, path);
}

static void fault(enum fake_kube_fault_kind kind, const char *method, const char *path) {
    fake_kube_fail(t.api, &(struct fake_kube_fault){.kind = kind, .method = method, .path = path});
}

/* The name in the operator's k-th create. */
static const char *created(size_t k) {
    ck_assert_uint_gt(requests("POST", SETS), k);
    return cc_json_text_dup(cc_json_member(fake_kube_request_at(t.api, "POST", SETS, k)->body, "metadata"), "name",
                            &t.arena);
}

static void boot(const char *set) {
    fake_kube_put_text(t.api,
                       TEXT("{'apiVersion':'v1','kind':'Pod','metadata':{'namespace':'ns','name':'%s-0',"
                            "'ownerReferences':[{'kind':'CocoonSet','name':'%s','uid':'%s','controller':true}],"
                            "'annotations':{'" CC_KEY_POOLED "':'Ahead','" CC_KEY_MANAGED "':'true','" CC_KEY_VM_ID
                            "':'vm','" CC_KEY_IDENTITY "':'confirmed','" CC_KEY_LIFECYCLE_STATE "':'ready'}},"
                            "'status':{'phase':'Running','conditions':[{'type':'Ready','status':'True'}]}}",
                            set, set, field(SETS, set, "metadata/uid")));
    edit(SETS, set, "{'status':{'phase':'Running','agents':[{'vmID':'vm'}]}}");
    pass_ms(1);
}

/* more: further fields of the spec, each after a comma. */
static void fill(size_t replicas, const char *more) {
    fake_kube_put_text(
        t.api, TEXT(OBJECT("CocoonPool") "},'spec':{'replicas':%zu,'template':{'spec':{'agent':{'image':'i'}}}%s}}",
                    "pool", replicas, more));
    pass_ms(2000);
    for (size_t i = 0; i < replicas; i++)
        boot(created(i));
    pass_ms(2000);
}

static void put_claim(const char *name, const char *more) {
    fake_kube_put_text(t.api, TEXT(OBJECT("CocoonClaim") "},'spec':{'poolRef':{'name':'pool'}%s}}", name, more));
}

static void claim(const char *name, const char *more) {
    put_claim(name, more);
    pass_ms(1);
}

/* Only a claim with labels waits for its node to install the rules. */
static void a_restricted_claim_without_labels_waits_for_its_node(void) {
    fill(2, "");
    claim("open", "");
    claim("closed", ",'denyIngress':true");
    pass_ms(2000);
    const char *record = field(SETS, set_of("closed"), "metadata/annotations/cocoonset.cocoonstack.io~1claim-record");
    ck_assert_ptr_nonnull(strstr(record, CC_LABEL_RESTRICTED_CLAIM));
    ck_assert_str_eq(field(CLAIMS, "open", "status/conditions/0/status"), "True");
    ck_assert_str_eq(field(CLAIMS, "closed", "status/conditions/0/status"), "False");
}

static bool denies_ingress(const char *set) {
    return cc_json_bool(cc_json_member(fake_kube_get(t.api, SETS, "ns", set), "spec"), "denyIngress");
}

static void guests_deny_ingress_unless_the_template_says_otherwise(void) {
    fill(2, "");
    ck_assert(denies_ingress(created(0)) && denies_ingress(created(1)));
    claim("plain", "");
    ck_assert(denies_ingress(set_of("plain")));
    edit(POOLS, "pool", "{'spec':{'template':{'spec':{'service':{'ports':[{'port':80}]}}}}}");
    pass_ms(2000);
    ck_assert(denies_ingress(created(2)));
    claim("served", "");
    pass_ms(2000);
    ck_assert(*set_of("served") && !denies_ingress(set_of("served")));
    ck_assert(cc_json_bool(cc_json_path(fake_kube_get(t.api, SETS, "ns", set_of("served")), "spec", "service", NULL),
                           "exclusive"));
    claim("narrowed", ",'denyIngress':true");
    pass_ms(2000);
    ck_assert(denies_ingress(set_of("narrowed")));
    edit(POOLS, "pool", "{'spec':{'template':{'spec':{'service':null,'denyIngress':false}}}}");
    pass_ms(2000);
    claim("open", "");
    pass_ms(2000);
    ck_assert(*set_of("open") && !denies_ingress(set_of("open")));
}

/* As a backup has it. New reference. */
static json_t *exported(const char *plural, const char *name) {
    json_t *object = json_deep_copy(fake_kube_get(t.api, plural, "ns", name));
    json_object_del(object, "status");
    json_object_del(json_object_get(object, "metadata"), "uid");
    json_object_del(json_object_get(object, "metadata"), "ownerReferences");
    return object;
}

static void burst_takes_two_writes_each_and_no_time(void) {
    fill(30, "");
    size_t writes = fake_kube_writes(t.api);
    fake_kube_set_latency(t.api, 10);
    for (size_t i = 0; i < 20; i++)
        put_claim(TEXT("c%zu", i), "");
    pass_ms(31);
    for (size_t i = 0; i < 20; i++) {
        ck_assert_str_eq(set_of(TEXT("c%zu", i)), created(i));
        ck_assert_str_eq(reason_of(CLAIMS, TEXT("c%zu", i)), "Claimed");
    }
    ck_assert_uint_eq(fake_kube_writes(t.api) - writes, 40);
    pass_ms(3000);
    ck_assert_uint_eq(requests("POST", SETS), 50);
}

static void status_waits_for_the_node(void) {
    fill(1, "");
    claim("c", ",'env':[{'name':'A'}]");
    ck_assert_uint_eq(requests("PATCH", "/pods/"), 1);
    ck_assert_uint_eq(requests("PATCH", CLAIMS), 0);
    pass_ms(2000);
    ck_assert_str_eq(set_of("c"), created(0));
    ck_assert_str_eq(reason_of(CLAIMS, "c"), "Pending");
}

static void hold_watches(void *ctx CC_UNUSED, const char *method CC_UNUSED, const char *path CC_UNUSED) {
    fake_kube_hold_watches(t.api, true);
}

static void lost_response_with_a_stale_cache(void) {
    fill(2, "");
    fault(FAKE_KUBE_LOST_AFTER, "PATCH", SETS);
    fake_kube_on_request(t.api, hold_watches, NULL);
    claim("c", "");
    pass_ms(100000);
    ck_assert_str_eq(set_of("c"), created(0));
    ck_assert_uint_eq(requests("PATCH", SETS), 1);
    ck_assert_uint_eq(requests("POST", SETS), 3);
}

static void lost_create_with_a_stale_cache(void) {
    fill(0, "");
    fault(FAKE_KUBE_LOST_AFTER, "POST", SETS);
    fake_kube_on_request(t.api, hold_watches, NULL);
    claim("c", "");
    pass_ms(5000);
    ck_assert_str_eq(set_of("c"), created(0));
    ck_assert_str_eq(reason_of(CLAIMS, "c"), "Pending");
    ck_assert_uint_eq(requests("POST", SETS), 1);
}

static void crash_between_the_writes(void) {
    fill(2, "");
    fault(FAKE_KUBE_HANG, "PATCH", CLAIMS);
    claim("c", "");
    stop();
    start();
    ck_assert_str_eq(set_of("c"), created(0));
    ck_assert_uint_eq(requests("PATCH", SETS), 1);
}

static void late_create_is_no_second_guest(void) {
    fill(0, "");
    claim("c", "");
    stop();
    drop(SETS, created(0));
    fake_kube_put(t.api, fake_kube_request_at(t.api, "POST", SETS, 0)->body);
    start();
    pass_ms(5000);
    ck_assert_str_eq(reason_of(CLAIMS, "c"), "SetDeleted");
    ck_assert_uint_eq(fake_kube_count(t.api, SETS), 0);
}

static void pool_deleted_during_the_hand_over(void) {
    fill(2, "");
    fake_kube_set_latency(t.api, 10);
    claim("collected", "");
    claim("kept", "");
    fake_kube_hold_watches(t.api, true);
    drop(POOLS, "pool");
    pass_ms(60000);
    ck_assert_str_eq(set_of("kept"), "");
    drop(SETS, created(0));
    fake_kube_hold_watches(t.api, false);
    pass_ms(OP_CLAIM_COLLECTOR_MS);
    ck_assert_str_eq(reason_of(CLAIMS, "collected"), "PoolNotFound");
    ck_assert_str_eq(set_of("kept"), created(1));
}

static void scale_down_spares_a_set_that_another_leader_took(void) {
    fill(1, "");
    fake_kube_set_latency(t.api, 10);
    edit(POOLS, "pool", "{'spec':{'replicas':0}}");
    pass_ms(1);
    edit(SETS, created(0),
         "{'metadata':{'ownerReferences':[{'kind':'CocoonClaim','name':'c','uid':'u','controller':true}]}}");
    pass_ms(5000);
    ck_assert_uint_eq(requests("DELETE", SETS), 1);
    ck_assert(exists(SETS, created(0)));
}

static void forged_set_has_the_name(void) {
    claim("c", "");
    const char *uid = field(CLAIMS, "c", "metadata/uid"), *name = op_pool_set_name("pool", uid, &t.arena);
    fake_kube_put_text(t.api, TEXT(OBJECT("CocoonSet") ",'labels':{'" CC_KEY_CLAIM_UID "':'%s'}}}", name, uid));
    boot(name);
    fill(0, "");
    ck_assert_str_eq(set_of("c"), created(1));
    ck_assert_uint_eq(requests("PATCH", name) + requests("DELETE", name), 0);
}

static void restore_in_both_orders(void) {
    fill(1, ",'whenEmpty':'Wait'");
    claim("c", "");
    pass_ms(2000);
    json_t *backup[] = {exported(CLAIMS, "c"), exported(SETS, created(0))};
    boot(created(1));
    for (int first = 0; first < 2; first++) {
        drop(CLAIMS, "c");
        drop(SETS, created(0));
        fake_kube_put(t.api, backup[first]);
        pass_ms(5000);
        ck_assert_str_eq(reason_of(CLAIMS, "c"), first == 0 ? "SetNotRestored" : "");
        fake_kube_put(t.api, backup[1 - first]);
        pass_ms(1);
        ck_assert_str_eq(set_of("c"), created(0));
    }
    drop(CLAIMS, "c");
    fake_kube_put(t.api, backup[1]);
    claim("c", "");
    ck_assert_str_eq(set_of("c"), created(1));
    ck_assert(exists(SETS, created(0)));
    json_decref(backup[0]);
    json_decref(backup[1]);
}

static void expiry_needs_the_present_time_and_a_readable_one(void) {
    const char *in_a_minute = ",'lifecycle':{'shutdownTime':'2026-08-30T12:01:00Z'}";
    fill(0, ",'maxClaimDuration':'soon'");
    claim("expires", in_a_minute);
    claim("extended", in_a_minute);
    claim("unreadable", ",'lifecycle':{'shutdownTime':'2020'}");
    pass_ms(50000);
    ck_assert(exists(CLAIMS, "expires"));
    fake_kube_hold_watches(t.api, true);
    edit(CLAIMS, "extended", "{'spec':{'lifecycle':null}}");
    pass_ms(10000);
    ck_assert(!exists(CLAIMS, "expires") && exists(CLAIMS, "extended") && exists(CLAIMS, "unreadable"));
    ck_assert(cc_strlist_has(&t.reasons, "ClaimExpired") && cc_strlist_has(&t.reasons, "ExpiryIgnored"));
}

static void oldest_first_after_a_restart(void) {
    fill(0, ",'whenEmpty':'Wait'");
    claim("z", "");
    pass_ms(1000);
    claim("a", "");
    edit(POOLS, "pool", "{'spec':{'replicas':1}}");
    pass_ms(1000);
    stop();
    boot(created(0));
    start();
    ck_assert_str_eq(set_of("z"), created(0));
    ck_assert_str_eq(reason_of(CLAIMS, "a"), "PoolEmpty");
}

static double gauge(const char *name) {
    return cc_metric_value(cc_metrics_find(t.metrics, TEXT("cocoon_operator_pool_%s", name)),
                           (const char *[]){"ns", "pool"});
}

static void gauges_show_a_pool_that_runs_empty(void) {
    fill(2, ",'whenEmpty':'Wait'");
    ck_assert_double_eq(gauge("ready_sets"), 2);
    for (int i = 0; i < 3; i++)
        claim(TEXT("c%d", i), "");
    pass_ms(5000);
    ck_assert_double_eq(gauge("desired_sets"), 2);
    ck_assert_double_eq(gauge("ready_sets"), 0);
    ck_assert_double_eq(gauge("waiting_claims"), 1);
}

static void refused_claims_back_off(void) {
    fill(5, "");
    fake_kube_set_latency(t.api, 10);
    fake_kube_fail(t.api, &(struct fake_kube_fault){.method = "PATCH", .path = SETS, .count = -1, .status = 403});
    for (int i = 0; i < 5; i++)
        claim(TEXT("c%d", i), "");
    pass_ms(60000);
    ck_assert_str_eq(reason_of(CLAIMS, "c0"), "Blocked");
    ck_assert_uint_lt(requests("PATCH", SETS), 100);
}

static void unfit_sets_are_replaced_and_not_handed_out(void) {
    fill(4, ",'whenEmpty':'Wait'");
    edit(SETS, created(0), "{'spec':{'nodeName':'edited'}}");
    edit(SETS, created(1), "{'status':{'stateLosses':[{'podName':'p','cause':'VMGone'}]}}");
    edit(SETS, created(2), "{'status':{'conditions':[{'type':'Reconciling','reason':'NodeNotResponding'}]}}");
    edit("pods", TEXT("%s-0", created(3)), "{'metadata':{'annotations':{'" CC_KEY_IDENTITY "':null}}}");
    pass_ms(1);
    claim("c", "");
    pass_ms(3000);
    ck_assert_str_eq(reason_of(CLAIMS, "c"), "PoolEmpty");
    ck_assert_uint_eq(requests("DELETE", SETS), 4);
    ck_assert(cc_strlist_has(&t.reasons, "WarmSetFailed"));
    edit(SETS, created(4), "{'status':{'conditions':[{'type':'Stalled'}]}}");
    pass_ms(4000);
    ck_assert(exists(SETS, created(4)));
    ck_assert_str_eq(reason_of(CLAIMS, "c"), "TemplateFailed");
}

static void new_template_rolls_even_with_a_full_quota(void) {
    fill(12, ",'whenEmpty':'Wait'");
    fake_kube_put_text(t.api, TEXT(OBJECT("CocoonSnapshot") "},'status':{'phase':'Ready','tag':'t','members':[{}],'"
                                                            "setSpec':{'agent':{'env':[{}]}}}}",
                                   "s"));
    edit(POOLS, "pool", "{'spec':{'template':{'spec':{'fromSnapshot':'s'}}}}");
    pass_ms(5000);
    claim("c", "");
    ck_assert_str_eq(reason_of(CLAIMS, "c"), "PoolEmpty");
    ck_assert_uint_eq(requests("DELETE", SETS), OP_POOL_ROLLING_MAX);
    ck_assert(cc_strlist_has(&t.reasons, "TemplateHadVariables"));
    fake_kube_fail(t.api, &(struct fake_kube_fault){.method = "POST", .path = SETS, .count = -1, .status = 403});
    edit(POOLS, "pool", "{'spec':{'replicas':1000,'template':{'spec':{'fromSnapshot':null,'nodePool':'b'}}}}");
    pass_ms(10000);
    ck_assert_uint_eq(fake_kube_count(t.api, SETS), 0);
    fake_kube_heal(t.api);
    pass_ms(60000);
    ck_assert_uint_eq(fake_kube_count(t.api, SETS), OP_POOL_STARTING_MAX);
}

static void annotate_boot_snapshot(const char *value) {
    edit(POOLS, "pool", TEXT("{'metadata':{'annotations':{'" CC_KEY_BOOT_SNAPSHOT "':'%s'}}}", value));
    pass_ms(1);
}

/* The fromSnapshot of the set that replaces the newest one. */
static const char *source_of_refill(void) {
    size_t count = requests("POST", SETS);
    drop(SETS, created(count - 1));
    pass_ms(3000);
    return field(SETS, created(count), "spec/fromSnapshot");
}

static void boot_snapshot_serves_only_its_template(void) {
    const char *record = "{\\'name\\':\\'s\\',\\'spec\\':{\\'agent\\':{\\'image\\':\\'i\\'}}}";
    fill(1, "");
    annotate_boot_snapshot(record);
    ck_assert_str_eq(source_of_refill(), "");
    fake_kube_put_text(t.api,
                       TEXT(OBJECT("CocoonSnapshot") "},'status':{'phase':'Ready','tag':'t','members':[{}]}}", "s"));
    pass_ms(3000);
    ck_assert_uint_eq(requests("DELETE", SETS), 0);
    ck_assert_str_eq(source_of_refill(), "s");

    edit(SETS, created(2), "{'status':{'conditions':[{'type':'Stalled'}]}}");
    pass_ms(4000);
    ck_assert_str_eq(field(SETS, created(3), "spec/fromSnapshot"), "");
    boot(created(3));
    claim("ready", "");
    pass_ms(3000);
    ck_assert_str_eq(field(SETS, created(4), "spec/fromSnapshot"), "s");

    annotate_boot_snapshot("[");
    ck_assert_str_eq(source_of_refill(), "");
    annotate_boot_snapshot(record);
    ck_assert_str_eq(source_of_refill(), "s");
    edit(POOLS, "pool", "{'spec':{'template':{'spec':{'agent':{'image':'other'}}}}}");
    pass_ms(3000);
    ck_assert_str_eq(source_of_refill(), "");
}

static void guest_gives_way_with_an_event(void) {
    fill(1, "");
    const char *warm = created(0);
    edit("pods", TEXT("%s-0", warm), "{'spec':{'nodeName':'n1'}}");
    fake_kube_put_text(t.api, TEXT(OBJECT("CocoonSet") "},'spec':{'agent':{'image':'i'}}}", "waits"));
    edit(SETS, "waits",
         "{'status':{'conditions':[{'type':'Reconciling','status':'True','reason':'PodUnschedulable'}]}}");
    pass_ms(5000);
    ck_assert(!exists(SETS, warm));
    ck_assert(cc_strlist_has(&t.reasons, "GaveWay"));
}

#define POOL_EGRESS "'egress':{'domains':[{'name':'a','credential':{'secretName':'shared'}},{'name':'b'}]}"
#define OWN_KEY(domain) ",'credentials':[{'domain':'" domain "','secretName':'own'}]"

/* Returns a ready set whose template has a credential. */
static const char *fill_with_credential(int sub_agents) {
    fill(0, "");
    edit(POOLS, "pool",
         TEXT("{'spec':{'replicas':1,'template':{'spec':{'agent':{'replicas':%d}," POOL_EGRESS "}}}}", sub_agents));
    pass_ms(2000);
    edit(SETS, created(0), "{'status':{'readyAgents':2}}");
    boot(created(0));
    return created(0);
}

/* reason NULL: as an older node, which has no such condition. */
static void report_credentials(const char *set, const char *reason) {
    const char *condition = reason ? TEXT(",{'type':'" CC_POD_CONDITION_CREDENTIALS "','status':'%s','reason':'%s'}",
                                          cc_text_equal(reason, "Ready") ? "True" : "False", reason)
                                   : "";
    edit("pods", TEXT("%s-0", set),
         TEXT("{'status':{'containerStatuses':[{'state':{'running':{}}}],'conditions':[{'type':'Ready','status':'True'}"
              "%s]}}",
              condition));
    pass_ms(2000);
}

static void report_claim(const char *name, const char *reason) {
    json_t *pod cc_cleanup(cc_json_decref_p) =
        json_deep_copy(fake_kube_get(t.api, "pods", "ns", TEXT("%s-0", set_of(name))));
    const struct cc_env_report report = {.reason = reason, .vm_id = "vm", .claim = field(CLAIMS, name, "metadata/uid")};
    cc_json_set_text(cc_json_path(pod, "metadata", "annotations", NULL), CC_KEY_ENVIRONMENT,
                     cc_env_report_encode(&report, &t.arena));
    fake_kube_put(t.api, pod);
    pass_ms(2000);
}

static void claim_is_ready_only_with_its_own_credential(void) {
    const char *set = fill_with_credential(0);
    report_credentials(set, CC_CREDENTIALS_SECRET_NOT_FOUND);
    claim("c", OWN_KEY("a"));
    const json_t *written =
        cc_json_path(fake_kube_request_at(t.api, "PATCH", "pods", 0)->body, "metadata", "annotations", NULL);
    ck_assert_ptr_nonnull(cc_json_text(written, CC_KEY_CLAIM_RECORD));
    ck_assert_pstr_eq(cc_json_text(written, CC_KEY_EGRESS),
                      "{\"domains\":[{\"credential\":{\"secretName\":\"own\"},\"name\":\"a\"},{\"name\":\"b\"}]}");
    report_credentials(set, "Ready"); /* which may still be about the pool's Secret */
    ck_assert_str_eq(set_of("c"), set);
    ck_assert_str_eq(reason_of(CLAIMS, "c"), CC_CLAIM_PENDING);
    report_claim("c", CC_CLAIM_CREDENTIALS_NOT_READY);
    ck_assert_str_eq(reason_of(CLAIMS, "c"), CC_CLAIM_CREDENTIALS_NOT_READY);
    report_claim("c", CC_ENV_DELIVERED);
    ck_assert_str_eq(reason_of(CLAIMS, "c"), CC_CLAIM_READY);
    ck_assert(cc_json_bool(cc_json_member(fake_kube_get(t.api, CLAIMS, "ns", "c"), "status"), "credentialsReplaced"));
    for (int is_older_node = 0; is_older_node < 2; is_older_node++) {
        report_credentials(set, is_older_node ? NULL : CC_CREDENTIALS_SECRET_NOT_FOUND);
        pass_ms(600000);
        ck_assert_str_eq(reason_of(CLAIMS, "c"), CC_CLAIM_CREDENTIALS_NOT_READY);
    }
    report_credentials(set, "Ready");
    ck_assert_str_eq(reason_of(CLAIMS, "c"), CC_CLAIM_READY);
    edit(SETS, set, "{'spec':{'egress':{'domains':[]}}}"); /* as set_domains([]) does */
    pass_ms(2000);
    ck_assert_str_eq(reason_of(CLAIMS, "c"), CC_CLAIM_READY);
    ck_assert(!cc_json_bool(cc_json_member(fake_kube_get(t.api, CLAIMS, "ns", "c"), "status"), "credentialsReplaced"));
}

static bool claim_mentions(const char *name, const char *part) {
    char *status cc_cleanup(cc_free_p) =
        cc_json_dump(cc_json_member(fake_kube_get(t.api, CLAIMS, "ns", name), "status"));
    return cc_text_contains(status, part);
}

static void claim_explains_a_missing_secret(void) {
    const char *set = fill_with_credential(0);
    claim("c", ",'env':[{'name':'A','value':'1'}]");
    report_credentials(set, CC_CREDENTIALS_UNAVAILABLE);
    report_claim("c", CC_CLAIM_CREDENTIALS_NOT_READY);
    ck_assert(!claim_mentions("c", "--credential"));
    report_credentials(set, CC_CREDENTIALS_SECRET_NOT_FOUND);
    ck_assert(claim_mentions("c", "spec.credentials or with --credential"));
    edit("pods", TEXT("%s-0", set), "{'status':{'conditions':[{'type':'Ready','status':'False'}]}}");
    pass_ms(2000);
    ck_assert_str_eq(reason_of(CLAIMS, "c"), CC_CLAIM_PENDING);
    ck_assert(claim_mentions("c", "its credentials are not ready"));
}

/* The edit stands for a hand-over by an operator that did not know the field. */
static void claim_whose_credentials_were_ignored_is_not_ready(void) {
    const char *set = fill_with_credential(0);
    claim("c", ",'env':[{'name':'A','value':'1'}]");
    report_credentials(set, "Ready");
    report_claim("c", CC_ENV_DELIVERED);
    ck_assert_str_eq(reason_of(CLAIMS, "c"), CC_CLAIM_READY);
    edit(CLAIMS, "c", "{'spec':{'poolRef':{}" OWN_KEY("a") "}}");
    pass_ms(1);
    ck_assert_str_eq(reason_of(CLAIMS, "c"), CC_CLAIM_CREDENTIALS_NOT_READY);
}

static void claim_cannot_add_a_credential(void) {
    fill_with_credential(0);
    claim("listed", OWN_KEY("b"));
    claim("unlisted", OWN_KEY("c"));
    pass_ms(2000);
    ck_assert_str_eq(reason_of(CLAIMS, "listed"), CC_CLAIM_INVALID);
    ck_assert_str_eq(reason_of(CLAIMS, "unlisted"), CC_CLAIM_INVALID);
}

static void expect_new_set_for_own_credential(void) {
    claim("own", OWN_KEY("a"));
    claim("shared", "");
    pass_ms(2000);
    ck_assert_str_eq(set_of("shared"), created(0));
    char *set cc_cleanup(cc_free_p) = cc_json_dump(fake_kube_get(t.api, SETS, "ns", set_of("own")));
    ck_assert(cc_text_contains(set, "\"secretName\":\"own\""));
}

static void credentials_of_several_guests_need_a_new_set(void) {
    fill_with_credential(1);
    expect_new_set_for_own_credential();
    edit(POOLS, "pool", "{'spec':{'whenEmpty':'Wait'}}");
    pass_ms(1);
    claim("c", OWN_KEY("a"));
    pass_ms(2000);
    ck_assert_str_eq(reason_of(CLAIMS, "c"), CC_CLAIM_POOL_EMPTY);
    edit(SETS, created(2), "{'status':{'readyAgents':2}}");
    boot(created(2));
    pass_ms(2000);
    ck_assert_str_eq(set_of("c"), created(3));
}

static void credentials_need_the_current_template(void) {
    fill(1, ",'updateStrategy':'Rolling'");
    edit(POOLS, "pool", "{'spec':{'template':{'spec':{" POOL_EGRESS "}}}}");
    pass_ms(1);
    expect_new_set_for_own_credential();
}

#define KEYED "{'name':'k.x','ports':[443],'credential':{'secretName':'s'}}"
#define WIDE "{'name':'*.x','ports':[80,443]}"
static const struct {
    const char *pool, *claim, *result; /* NULL: no list, or refused */
} NARROWINGS[] = {
    {NULL, "{'name':'a'},{'name':'b','ports':[1]}", "{'name':'a','ports':[443]},{'name':'b','ports':[1]}"},
    {NULL, KEYED, "{'name':'k.x','ports':[443]}"},
    {WIDE "," KEYED, "", ""},
    {WIDE "," KEYED, "{'name':'*.x'}", WIDE "," KEYED},
    {WIDE "," KEYED, "{'name':'k.x','ports':[443]}", KEYED},
    {WIDE "," KEYED, "{'name':'k.x','ports':[80]}", "{'name':'k.x','ports':[80]}"},
    {WIDE "," KEYED, "{'name':'*.k.x'}", "{'name':'*.k.x','ports':[80,443]}"},
    {"", "{'name':'a'}", NULL},
    {WIDE, "{'name':'x'}", NULL},
    {WIDE, "{'name':'ax'}", NULL},
    {WIDE, "{'name':'a.x','ports':[80,22]}", NULL},
    {KEYED, "{'name':'*.x'}", NULL},
    {KEYED, "{'name':'*.k.x'}", NULL},
};

static json_t *list_of(const char *domains) {
    return domains ? api_json(TEXT("{'domains':[%s]}", domains)) : NULL;
}

static void a_claims_list_is_within_its_pools(void) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(NARROWINGS); i++) {
        json_t *allowed cc_cleanup(cc_json_decref_p) = list_of(NARROWINGS[i].pool);
        json_t *wanted cc_cleanup(cc_json_decref_p) = list_of(NARROWINGS[i].claim);
        json_t *expected cc_cleanup(cc_json_decref_p) = list_of(NARROWINGS[i].result);
        json_t *result cc_cleanup(cc_json_decref_p) = NULL;
        int rc = op_narrow_egress(allowed, wanted, &result, &(struct cc_err){0});
        ck_assert_msg(expected ? rc == 0 && json_equal(result, expected) : rc == CC_INVALID, "row %zu", i);
    }
}

static void restore_claim(const char *name, int seconds) {
    fake_kube_put_text(t.api,
                       TEXT(OBJECT("CocoonClaim") ",'annotations':{'" CC_KEY_CLAIMED_SET "':'set/%s/uid'}},"
                                                  "'spec':{'poolRef':{'name':'pool'},'lifecycle':{"
                                                  "'shutdownTime':'2020-01-01T00:00:00Z','durationSeconds':%d}}}",
                            name, name, seconds));
}

static void restored_claim_starts_its_limit_again(void) {
    fault(FAKE_KUBE_HANG, "PATCH", CLAIMS);
    restore_claim("duration", 60);
    pass_ms(1);
    stop();
    start();
    restore_claim("time", 0);
    pass_ms(58000);
    ck_assert(exists(CLAIMS, "duration") && !exists(CLAIMS, "time"));
    pass_ms(3000);
    ck_assert(!exists(CLAIMS, "duration"));
}

static void boot_snapshot_with_sources_restarts_its_command(void) {
    static const struct {
        const char *agent, *start, *snapshot;
    } rows[] = {{"'env':[{'name':'A'}]", CC_POOLED_AHEAD, "s"},
                {"'env':[{'valueFrom':{'configMapKeyRef':{}}}]", CC_POOLED_RESTART, "s"},
                {"'envFrom':[{'secretRef':{}}]", CC_POOLED_RESTART, "s"},
                {"'envFrom':[{'secretRef':{}}],'replicas':1", CC_POOLED_AHEAD, NULL}};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        json_t *json cc_cleanup(cc_json_decref_p) =
            api_json(TEXT(OBJECT("CocoonPool") "},'spec':{'template':{'spec':{'agent':{%s}}}}}", "p", rows[i].agent));
        struct cc_object *pool = NULL;
        ck_assert_int_eq(cc_cocoonpool_decode(json, &pool, NULL), 0);
        json_t *set cc_cleanup(cc_json_decref_p) =
            op_warm_set(&(struct op_template){cc_cocoonpool_of(pool), "r", .boot_snapshot = "s"}, "set");
        ck_assert_pstr_eq(cc_json_text(cc_json_path(set, "metadata", "annotations", NULL), CC_KEY_POOLED),
                          rows[i].start);
        ck_assert_pstr_eq(cc_json_text(cc_json_member(set, "spec"), "fromSnapshot"), rows[i].snapshot);
        cc_object_unref(pool);
    }
}

static void (*const cases[])(void) = {
    a_restricted_claim_without_labels_waits_for_its_node,
    guests_deny_ingress_unless_the_template_says_otherwise,
    a_claims_list_is_within_its_pools,
    restored_claim_starts_its_limit_again,
    boot_snapshot_with_sources_restarts_its_command,
    burst_takes_two_writes_each_and_no_time,
    status_waits_for_the_node,
    lost_response_with_a_stale_cache,
    lost_create_with_a_stale_cache,
    crash_between_the_writes,
    late_create_is_no_second_guest,
    pool_deleted_during_the_hand_over,
    scale_down_spares_a_set_that_another_leader_took,
    forged_set_has_the_name,
    restore_in_both_orders,
    expiry_needs_the_present_time_and_a_readable_one,
    oldest_first_after_a_restart,
    gauges_show_a_pool_that_runs_empty,
    refused_claims_back_off,
    unfit_sets_are_replaced_and_not_handed_out,
    new_template_rolls_even_with_a_full_quota,
    boot_snapshot_serves_only_its_template,
    guest_gives_way_with_an_event,
    claim_is_ready_only_with_its_own_credential,
    claim_whose_credentials_were_ignored_is_not_ready,
    claim_cannot_add_a_credential,
    claim_explains_a_missing_secret,
    credentials_of_several_guests_need_a_new_set,
    credentials_need_the_current_template,
};

static void note_event(void *ctx CC_UNUSED, const struct cc_event_object *object CC_UNUSED, enum cc_event_type type,
                       const char *reason, const char *message CC_UNUSED) {
    cc_observed_event("operator", type, reason);
    cc_strlist_add_unique(&t.reasons, &t.arena, reason);
}

static void run_case(void *index) {
    t.api = fake_kube_new(t.loop);
    t.kube.transport = fake_kube_transport(t.api);
    t.events = cc_event_recorder_new(t.loop, &t.kube, "test", "");
    cc_event_recorder_set_tap(t.events, note_event, NULL);
    start();
    cases[*(int *)index]();
    stop();
    cc_event_recorder_free(t.events);
    fake_kube_free(t.api);
    cc_arena_done(&t.arena);
}

START_TEST(pool__cases) {
    memset(&t, 0, sizeof t);
    t.loop = cc_test_loop_virtual();
    cc_test_run_on(t.loop, run_case, &_i);
    cc_loop_free(t.loop);
}
END_TEST

OP_LOOP_MAIN("operator pool", pool__cases, cases)
