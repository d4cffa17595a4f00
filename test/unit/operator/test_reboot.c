/* What a reboot checks before it touches the guest, and what it does beside an older node. The simulator has the rest.
 */
#include "op_restart.h"

#include "api/node.h"
#include "guest/kept_spec.h"
#include "guest/reboot.h"
#include "meta/discarded.h"
#include "meta/guest_size.h"
#include "meta/mounts.h"
#include "meta/pod_reason.h"
#include "meta/reboot.h"
#include "meta/state_loss.h"
#include "meta/synced.h"
#include "oci/manifest.h"

#define AGENT(memory, more)                                                                                            \
    "{'agent':{'image':'" IMG "','mode':'run','storage':'20Gi'," more "'resources':{'requests':{'cpu':'500m'},"        \
    "'limits':{'cpu':'2','memory':'" memory "'}}}}"
#define SPEC AGENT("1Gi", "")
#define REQUEST(more) "{'id':'r1','uid':'" SET_UID "','generation':1" more "}"
#define OBJECT(kind, more) "{'apiVersion':'v1','kind':'" kind "','metadata':{'name':'q','namespace':'ns'}," more "}"
#define QUOTA(key, used, hard)                                                                                         \
    OBJECT("ResourceQuota", "'status':{'used':{'" key "':'" used "'},'hard':{'" key "':'" hard "'}}")
#define CPU_RATIO(most)                                                                                                \
    OBJECT("LimitRange", "'spec':{'limits':[{'type':'Container','maxLimitRequestRatio':{'cpu':'" most "'}}]}")

static void put_node(struct op_test *t, bool boots_disks) {
    json_t *node = api_json("{'apiVersion':'v1','kind':'Node','metadata':{'name':'node-a','labels':{'" CC_KEY_POOL
                            "':'default'}},'status':{'conditions':[{'type':'Ready','status':'True'}],'allocatable':{'"
                            "cpu':'300','pods':'9','memory':'600Gi',"
                            "'ephemeral-storage':'2Ti'}}}");

    if (boots_disks)
        cc_json_set_text(cc_json_path(node, "metadata", "labels", NULL), CC_KEY_BOOTS_DISKS, "true");
    op_put_supported_node(t, node);
}

static void begin(struct op_test *t, const char *spec, bool boots_disks) {
    op_test_begin(t, true);
    put_node(t, boots_disks);
    t->controller->options.cluster_id = "cluster";
    t->controller->options.virtual_nodes = op_new_cache(t, &cc_node_resource);
    cc_cache_start(t->controller->options.virtual_nodes);
    op_put_set(t, 1, spec, NULL);
    op_put_agent(t, 0, P_RUNS);
    op_passes(t, 3);
}

static void end(struct op_test *t) {
    cc_cache_free(cc_take(t->controller->options.virtual_nodes));
    op_test_end(t);
}

static void reconcile(struct op_test *t) {
    for (int i = 0; i < 5; i++)
        op_pass(t);
}

static void request(struct op_test *t, const char *single_quoted) {
    json_t *json cc_cleanup(cc_json_decref_p) = api_json(single_quoted);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(json);

    op_annotate(t, "cocoonsets", "demo", CC_KEY_REBOOT_REQUEST, text);
    reconcile(t);
}

static void expect_status(const struct op_test *t, const char *phase, const char *reason) {
    ck_assert_msg(cc_text_equal(op_set_text(t, "status/reboot/phase"), phase) &&
                      cc_text_equal(op_set_text(t, "status/reboot/reason"), reason),
                  "expected %s, found %s: %s%s", reason, op_set_text(t, "status/reboot/reason"),
                  op_set_text(t, "status/reboot/message"), t->err.msg);
}

static const struct check {
    const char *request, *reason; /* NULL = it is accepted */
    const char *object, *spec;    /* in the namespace; NULL = none, and SPEC */
    bool is_forbidden;            /* the API server refuses a second pod */
} checks[] = {
    {.request = REQUEST(",'cpu':'255','memory':'512Gi','storage':'1Ti'")},
    {.request = REQUEST(",'memory':'512Mi','storage':'20Gi'")},
    {.request = REQUEST(",'cpu':'256'"), .reason = "InvalidSize"},
    {.request = REQUEST(",'memory':'511Mi'"), .reason = "InvalidSize"},
    {.request = REQUEST(",'memory':'513Gi'"), .reason = "InvalidSize"},
    {.request = REQUEST(",'storage':'1025Gi'"), .reason = "InvalidSize"},
    {.request = REQUEST(",'storage':'20G'"), .reason = "SmallerDisk"},
    {.request = REQUEST(",'memory':4"), .reason = "InvalidRequest"},
    {.request = REQUEST(",'memory':'-4Gi'"), .reason = "InvalidRequest"},
    {.request = REQUEST(",'memroy':'4Gi'"), .reason = "InvalidRequest"},
    {.request = "{'id':'edit-1','uid':'" SET_UID "','generation':1}", .reason = "InvalidRequest"},
    {.request = "[]", .reason = "InvalidRequest"},
    {.request = "{'id':'r1','uid':'of-a-backup','generation':1}", .reason = "Outdated"},
    {.request = "{'id':'r1','uid':'" SET_UID "','generation':2}", .reason = "Outdated"},
    {.request = REQUEST(""), .reason = "Unsupported", .spec = AGENT("1Gi", "'replicas':1,")},
    {.request = REQUEST(""), .reason = "Forbidden", .is_forbidden = true},
    {.request = REQUEST(",'memory':'2Gi'"), .object = QUOTA("limits.memory", "3Gi", "4Gi"), .is_forbidden = true},
    {.request = REQUEST(",'memory':'2049Mi'"), .reason = "Forbidden", .object = QUOTA("limits.memory", "3Gi", "4Gi")},
    {.request = REQUEST(",'storage':'31Gi'"),
     .reason = "Forbidden",
     .object = QUOTA("requests.ephemeral-storage", "20Gi", "30Gi")},
    {.request = REQUEST(",'cpu':'5'"),
     .reason = "Forbidden",
     .object = OBJECT("LimitRange", "'spec':{'limits':[{'type':'Container','max':{'cpu':'4'}}]}")},
    {.request = REQUEST(",'cpu':'5'"), .object = CPU_RATIO("10")},
    {.request = REQUEST(",'cpu':'5001m'"), .reason = "Forbidden", .object = CPU_RATIO("10")},
};

static void check_request(void *arg) {
    const struct check *row = arg;
    struct op_test t;

    begin(&t, cc_text_or(row->spec, SPEC), true);
    if (row->object)
        op_put(&t, api_json(row->object));
    if (row->is_forbidden)
        op_exhaust_quota(&t);
    request(&t, row->request);
    expect_status(&t, row->reason ? "Refused" : "Rebooting", cc_text_or(row->reason, "Syncing"));
    ck_assert_ptr_null(op_set_annotation(&t, CC_KEY_REBOOT_REQUEST));
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_HIBERNATE) == !row->reason);
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", "/pods/"), 0);
    if (row->reason) {
        ck_assert(op_has_event(&t, "Warning RebootRefused"));
        ck_assert_str_eq(op_set_text(&t, "spec/agent/resources/limits/memory"), "1Gi");
        ck_assert_str_eq(op_set_text(&t, "spec/agent/storage"), "20Gi");
    }
    end(&t);
}

/* The reboot is refused, because the guest would be saved and then find no host, not even with its old size. */
static void host_takes_no_pods(void *node_patch) {
    struct op_test t;

    begin(&t, SPEC, true);
    ck_assert(fake_kube_touch(t.api, "nodes", "", "node-a", node_patch));
    request(&t, REQUEST(""));
    expect_status(&t, "Refused", "NoHost");
    ck_assert(!op_is_flagged(&t, "demo-0", CC_KEY_HIBERNATE));
    end(&t);
}

START_TEST(request__is_refused_while_no_host_takes_pods) {
    cc_test_run_virtual(host_takes_no_pods, (char[]){"{'spec':{'unschedulable':true}}"});
    cc_test_run_virtual(host_takes_no_pods,
                        (char[]){"{'status':{'conditions':[{'type':'MemoryPressure','status':'True'}]}}"});
    cc_test_run_virtual(host_takes_no_pods, (char[]){"{'spec':{'taints':[{'key':'k','effect':'NoSchedule'}]}}"});
    cc_test_run_virtual(host_takes_no_pods, (char[]){"{'status':{'conditions':[{'type':'Ready','status':'False'}]}}"});
}
END_TEST

static void host_is_too_small(void *resource) {
    char patch[80], cause[80];
    struct op_test t;

    snprintf(patch, sizeof(patch), "{'status':{'allocatable':{'%s':'100m'}}}", (char *)resource);
    snprintf(cause, sizeof(cause), "would request more %s than", (char *)resource);
    begin(&t, SPEC, true);
    ck_assert(fake_kube_touch(t.api, "nodes", "", "node-a", patch));
    request(&t, REQUEST(",'cpu':'8','memory':'2Gi'"));
    expect_status(&t, "Refused", "NoHost");
    ck_assert_ptr_nonnull(strstr(op_set_text(&t, "status/reboot/message"), cause));
    end(&t);
}

START_TEST(request__names_the_resource_that_the_host_lacks) {
    cc_test_run_virtual(host_is_too_small, (char[]){"cpu"});
    cc_test_run_virtual(host_is_too_small, (char[]){"memory"});
}
END_TEST

START_TEST(request__is_refused_before_the_guest_is_touched) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(checks); i++) {
        struct check row = checks[i];

        cc_test_run_virtual(check_request, &row);
    }
}
END_TEST

static const struct cpu_change {
    struct cc_compute present; /* the limit, then the request */
    const char *size;
    struct cc_compute next;
} cpu_changes[] = {
    {{"", "100m"}, "2", {"2", "100m"}}, {{"", "1500m"}, "4", {"4", "1500m"}}, {{"", "1500m"}, "1", {"", "1"}},
    {{"", "100m"}, "", {"", "100m"}},   {{"", "2"}, "4", {"", "4"}},          {{"2", "500m"}, "4", {"4", "500m"}},
    {{"4", "2"}, "1", {"1", "1"}},      {{"500m", "500m"}, "2", {"2", "2"}},  {{"2", ""}, "4", {"4", ""}},
    {{"", "0"}, "2", {"2", "0"}},       {{"", ""}, "2", {"2", ""}},           {{"2", "500m"}, "", {"2", "500m"}},
};

START_TEST(request__keeps_the_cpu_request_of_a_guest_that_shares_cores) {
    for (const struct cpu_change *row = cpu_changes; row < cpu_changes + CC_ARRAY_LENGTH(cpu_changes); row++) {
        const struct op_reboot_request wanted = {.cpu = row->size, .memory = "", .storage = ""};
        struct op_sizes next = op_sizes_requested((struct op_sizes){row->present, {"", ""}, "", ""}, &wanted);

        ck_assert_str_eq(next.cpu.limit, row->next.limit);
        ck_assert_str_eq(next.cpu.request, row->next.request);
    }
}
END_TEST

static void node_does_not_sync(void *arg CC_UNUSED) {
    struct op_test t;

    begin(&t, SPEC, true);
    request(&t, REQUEST(",'cpu':'4','memory':'2Gi'"));
    ck_assert_str_eq(op_set_text(&t, "spec/agent/resources/limits/cpu"), "4");
    ck_assert_str_eq(op_set_text(&t, "spec/agent/resources/requests/cpu"), "500m");
    ck_assert_str_eq(op_set_text(&t, "spec/agent/resources/limits/memory"), "2Gi");
    op_put_tag(&t, VM_M, "hibernate", IMG);
    op_set_state(&t, "demo-0", P_SLEEPS, 2);
    reconcile(&t);
    expect_status(&t, "Failed", "NotSynced");
    ck_assert_str_eq(op_set_text(&t, "spec/agent/resources/limits/memory"), "1Gi");
    ck_assert(!op_is_flagged(&t, "demo-0", CC_KEY_HIBERNATE) && op_has_tag(&t, VM_M, "hibernate"));
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", "/pods/"), 0);
    end(&t);
}

static void annotate_snapshot(struct op_test *t, const char *key, const char *value) {
    const char *digest = cc_memory_registry_tag(t->store, VM_M, "hibernate");
    json_t *manifest cc_cleanup(cc_json_decref_p) =
        json_loads(cc_memory_registry_manifest(t->store, VM_M, digest, NULL), 0, NULL);

    cc_json_set_text(json_object_get(manifest, "annotations"), key, value);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(manifest);

    cc_memory_registry_put_tag(t->store, VM_M, "hibernate", text);
}

/* The node saves the guest, with that annotation on the manifest unless key is NULL, and its pod goes. */
static void save(struct op_test *t, const char *key, const char *value) {
    op_put_tag(t, VM_M, "hibernate", IMG);
    if (key)
        annotate_snapshot(t, key, value);
    op_set_state(t, "demo-0", P_SLEEPS, 2);
    reconcile(t);
    ck_assert_uint_eq(fake_kube_requests(t->api, "DELETE", "/pods/"), 1);
    fake_kube_drop(t->api, "pods", "ns", "demo-0");
    reconcile(t);
}

static void begin_booting(struct op_test *t) {
    begin(t, SPEC, true);
    request(t, REQUEST(",'memory':'2Gi'"));
    op_annotate(t, "pods", "demo-0", CC_KEY_SYNC_RESULT, "r1 true");
    save(t, CC_ANNOTATION_SYNCED_FOR, "r1");
    ck_assert_pstr_eq(op_annotation(t, "pods", "demo-0", CC_KEY_BOOT_FROM),
                      cc_memory_registry_tag(t->store, VM_M, "hibernate"));
}

static void start_new_pod(struct op_test *t, bool has_booted, int state) {
    json_t *pod = op_copy(t, "pods", "demo-0");

    ck_assert_ptr_nonnull(cc_json_path(pod, "spec", "nodeSelector", CC_KEY_BOOTS_DISKS, NULL));
    if (has_booted)
        cc_json_set_text(cc_json_path(pod, "metadata", "annotations", NULL), CC_KEY_BOOTED_FROM,
                         cc_memory_registry_tag(t->store, VM_M, "hibernate"));
    op_put_built_pod(t, pod, "node-a", state, 2);
}

/* The spec keeps the new pod's size. Reverting it would be another edit. */
static void node_resumes(void *arg) {
    bool has_booted = *(const bool *)arg;
    struct op_test t;

    begin_booting(&t);
    start_new_pod(&t, has_booted, P_RUNS);
    put_node(&t, has_booted);
    reconcile(&t);
    expect_status(&t, has_booted ? "Completed" : "Failed", has_booted ? "Rebooted" : "NotBooted");
    ck_assert_int_eq(op_count_events(&t, "GuestStateLost"), has_booted);
    ck_assert_str_eq(op_set_text(&t, "spec/agent/resources/limits/memory"), "2Gi");
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", "/pods/"), 1);
    end(&t);
}

START_TEST(node__that_does_not_sync_loses_nothing) {
    cc_test_run_virtual(node_does_not_sync, NULL);
    cc_test_run_virtual(node_resumes, &(bool){false});
    cc_test_run_virtual(node_resumes, &(bool){true});
}
END_TEST

static bool is_synced(const struct op_test *t) {
    return json_is_true(
        cc_json_path(fake_kube_get(t->api, "cocoonsets", "ns", "demo"), "status", "reboot", "synced", NULL));
}

static const char *memory_of_pod(const struct op_test *t) {
    const json_t *containers = cc_json_path(fake_kube_get(t->api, "pods", "ns", "demo-0"), "spec", "containers", NULL);

    return cc_json_text(cc_json_path(json_array_get(containers, 0), "resources", "limits", NULL), "memory");
}

static void expect_resume_with_old_size(const struct op_test *t) {
    ck_assert(op_is_flagged(t, "demo-0", CC_KEY_RESTORE) && !op_annotation(t, "pods", "demo-0", CC_KEY_BOOT_FROM));
    ck_assert_pstr_eq(memory_of_pod(t), "1Gi");
}

static void vm_starts_before_its_guest(void *arg) {
    bool becomes_ready = *(const bool *)arg;
    struct op_test t;

    begin_booting(&t);
    start_new_pod(&t, true, P_LIVE);
    reconcile(&t);
    expect_status(&t, "Rebooting", "Booting");
    if (becomes_ready)
        op_set_state(&t, "demo-0", P_RUNS, 2);
    else
        ck_assert_int_eq(cc_sleep_ms(180000, NULL), 0);
    reconcile(&t);
    expect_status(&t, becomes_ready ? "Completed" : "Failed", becomes_ready ? "Rebooted" : "NotReady");
    ck_assert(is_synced(&t) == becomes_ready);
    end(&t);
}

static void guest_does_not_boot(void *arg CC_UNUSED) {
    struct op_test t;

    begin_booting(&t);
    start_new_pod(&t, true, P_STATE_FAILED);
    op_annotate(&t, "pods", "demo-0", CC_KEY_LIFECYCLE_MESSAGE, "no free inode");
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_lifecycle failed = {.state = CC_STATE_FAILED, .observed_generation = 2, .message = "no free inode"};

    op_annotate(&t, "pods", "demo-0", CC_KEY_LIFECYCLE_REASON,
                cc_pod_reason_encode(CC_POD_REASON_NOT_BOOTED, &failed, &arena));
    reconcile(&t);
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", "/pods/"), 2);
    fake_kube_drop(t.api, "pods", "ns", "demo-0");
    reconcile(&t);
    expect_status(&t, "Failed", "NotBooted");
    ck_assert_ptr_nonnull(strstr(op_set_text(&t, "status/reboot/message"), "no free inode"));
    expect_resume_with_old_size(&t);
    end(&t);
}

START_TEST(reboot__is_complete_only_when_the_guest_has_booted) {
    cc_test_run_virtual(vm_starts_before_its_guest, &(bool){true});
    cc_test_run_virtual(vm_starts_before_its_guest, &(bool){false});
    cc_test_run_virtual(guest_does_not_boot, NULL);
}
END_TEST

static void snapshot_is_of_failover(void *arg CC_UNUSED) {
    struct op_test t;

    begin(&t, SPEC, true);
    request(&t, REQUEST(",'memory':'2Gi'"));
    op_annotate(&t, "pods", "demo-0", CC_KEY_SYNC_RESULT, "r1 true");
    save(&t, CC_ANNOTATION_COPIED_FROM, "id-1/base");
    expect_status(&t, "Failed", "Interrupted");
    ck_assert(!is_synced(&t));
    expect_resume_with_old_size(&t);
    end(&t);
}

static void vm_stops_during_reboot(void *arg CC_UNUSED) {
    struct op_test t;

    begin_booting(&t);
    start_new_pod(&t, true, P_RUNS);
    op_annotate(&t, "pods", "demo-0", CC_KEY_STATE_LOSS,
                "{\"cause\":\"VMStopped\",\"time\":\"2026-01-01T00:00:00Z\",\"message\":\"it stopped\"}");
    reconcile(&t);
    expect_status(&t, "Completed", "Rebooted");
    const json_t *losses =
        cc_json_path(fake_kube_get(t.api, "cocoonsets", "ns", "demo"), "status", "stateLosses", NULL);

    ck_assert_pstr_eq(cc_json_text(json_array_get(losses, 0), "cause"), CC_LOSS_VM_STOPPED);
    ck_assert(!is_synced(&t));
    end(&t);
}

START_TEST(reboot__hides_no_other_loss) {
    cc_test_run_virtual(snapshot_is_of_failover, NULL);
    cc_test_run_virtual(vm_stops_during_reboot, NULL);
}
END_TEST

static void snapshot_is_not_frozen(void *arg) {
    bool is_edit = *(const bool *)arg;
    struct op_test t;

    begin(&t, SPEC, true);
    if (is_edit)
        op_edit_spec(&t, 2, AGENT("2Gi", ""));
    else
        request(&t, REQUEST(",'memory':'2Gi'"));
    reconcile(&t);
    op_annotate(&t, "pods", "demo-0", CC_KEY_SYNC_RESULT, is_edit ? "edit-2 true" : "r1 true");
    save(&t, NULL, NULL);
    expect_status(&t, is_edit ? "Failed" : "Rebooting", is_edit ? "NotSynced" : "Booting");
    ck_assert(!is_synced(&t));
    if (is_edit)
        expect_resume_with_old_size(&t);
    end(&t);
}

START_TEST(reboot__is_synced_only_if_its_snapshot_says_so) {
    cc_test_run_virtual(snapshot_is_not_frozen, &(bool){false});
    cc_test_run_virtual(snapshot_is_not_frozen, &(bool){true});
}
END_TEST

static void host_pauses_guest(void *arg) {
    bool has_begun = *(const bool *)arg;
    struct op_test t;

    begin(&t, SPEC, true);
    if (has_begun)
        request(&t, REQUEST(",'memory':'2Gi'"));
    ck_assert(fake_kube_touch(t.api, "pods", "ns", "demo-0",
                              "{'status':{'conditions':[{'type':'Ready','status':'False','reason':'MemoryPressure',"
                              "'message':'paused'}]}}"));
    if (has_begun)
        op_annotate(&t, "pods", "demo-0", CC_KEY_SYNC_RESULT, "r1 false");
    else
        request(&t, REQUEST(",'memory':'2Gi'"));
    reconcile(&t);
    expect_status(&t, has_begun ? "Failed" : "Refused", has_begun ? "NotSynced" : "MemoryPressure");
    ck_assert_str_eq(op_set_text(&t, "spec/agent/resources/limits/memory"), "1Gi");
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", "/pods/"), 0);
    end(&t);
}

START_TEST(guest__that_is_paused_for_memory_keeps_its_writes) {
    cc_test_run_virtual(host_pauses_guest, &(bool){false});
    cc_test_run_virtual(host_pauses_guest, &(bool){true});
}
END_TEST

static void respond(struct op_test *t, const char *sync_result) {
    op_annotate(t, "pods", "demo-0", CC_KEY_SYNC_RESULT, sync_result);
    reconcile(t);
}

static void expect_guest_stays(const struct op_test *t, const char *reason) {
    expect_status(t, "Failed", reason);
    ck_assert(!op_is_flagged(t, "demo-0", CC_KEY_HIBERNATE));
    ck_assert_uint_eq(fake_kube_requests(t->api, "DELETE", "/pods/"), 0);
}

static void old_guest_grows(void *arg) {
    bool grows_disk = *(const bool *)arg;
    struct op_test t;

    begin(&t, SPEC, true);
    request(&t, grows_disk ? REQUEST(",'storage':'30Gi'") : REQUEST(",'memory':'2Gi'"));
    respond(&t, "r1 old");
    if (grows_disk)
        expect_guest_stays(&t, "OldGuest");
    else
        expect_status(&t, "Rebooting", "Stopping");
    ck_assert_str_eq(op_set_text(&t, "spec/agent/storage"), "20Gi");
    end(&t);
}

START_TEST(old_guest__does_not_wait_for_a_disk_that_cannot_grow) {
    cc_test_run_virtual(old_guest_grows, &(bool){true});
    cc_test_run_virtual(old_guest_grows, &(bool){false});
}
END_TEST

static void begin_stopping_for_edit(struct op_test *t) {
    begin(t, SPEC, true);
    op_edit_spec(t, 2, AGENT("2Gi", ""));
    reconcile(t);
    respond(t, "edit-2 true");
    expect_status(t, "Rebooting", "Stopping");
}

static void last_sync_fails(void *arg CC_UNUSED) {
    struct op_test t;

    begin_stopping_for_edit(&t);
    respond(&t, "edit-2 false");
    expect_guest_stays(&t, "NotSynced");
    end(&t);
}

START_TEST(edit__is_not_applied_if_the_last_sync_fails) {
    cc_test_run_virtual(last_sync_fails, NULL);
}
END_TEST

static void edit_is_reverted(void *arg CC_UNUSED) {
    struct op_test t;

    begin_stopping_for_edit(&t);
    op_edit_spec(&t, 3, SPEC);
    reconcile(&t);
    expect_guest_stays(&t, "Interrupted");
    end(&t);
}

START_TEST(edit__that_is_reverted_during_the_save_keeps_the_memory) {
    cc_test_run_virtual(edit_is_reverted, NULL);
}
END_TEST

#define SIZED(requests, limits)                                                                                        \
    "{'agent':{'image':'" IMG "','mode':'run','resources':{'requests':{" requests "},'limits':{" limits "}}}}"

static const struct resources_edit {
    const char *spec, *phase; /* of status.reboot */
    const char *guest_size;   /* of a fork; NULL = the guest has booted */
    bool is_after_move;       /* the set's phase is still Migrating when the guest is hibernated */
} resources_edits[] = {
    {SIZED("'cpu':'1','memory':'1Gi'", "'cpu':'2','memory':'2Gi'"), "", NULL, false},
    {SIZED("'cpu':'1','memory':'1Gi'", "'cpu':'2','memory':'2Gi'"), "", NULL, true},
    {SIZED("'cpu':'500m','memory':'1Gi'", "'cpu':'1500m','memory':'4Gi'"), "", NULL, false},
    {SIZED("'cpu':'500m','memory':'512Mi'", "'cpu':'2','memory':'1Gi'"), "", NULL, false},
    {SIZED("'cpu':'500m','memory':'2Gi'", "'cpu':'2','memory':'2Gi'"), "", "2147483648/2", false},
    {SIZED("'cpu':'500m','memory':'2Gi'", "'cpu':'2','memory':'2Gi'"), "Rebooting", NULL, false},
    {SIZED("'cpu':'500m','memory':'1Gi'", "'cpu':'2','memory':'1Gi'"), "Rebooting", "2147483648/2", false},
    {SIZED("'cpu':'500m','memory':'1Gi'", "'cpu':'1','memory':'2Gi'"), "Rebooting", NULL, false},
    {SIZED("'cpu':'500m','memory':'1Gi'", "'cpu':'2','memory':'1Ti'"), "Refused", NULL, false},
};

static void check_resources_edit(void *arg) {
    const struct resources_edit *row = arg;
    struct op_test t;

    begin(&t, SIZED("'cpu':'500m','memory':'1Gi'", "'cpu':'2','memory':'2Gi'"), true);
    if (row->guest_size)
        op_annotate(&t, "pods", "demo-0", CC_KEY_GUEST_SIZE, row->guest_size);
    op_edit_spec(&t, 2, row->spec);
    reconcile(&t);
    ck_assert_msg(cc_text_equal(op_set_text(&t, "status/reboot/phase"), row->phase), "%s", row->spec);
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_HIBERNATE) == !cc_text_equal(row->phase, "Refused"));
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", "/pods/"), 0);
    if (!*row->phase) {
        op_put_tag(&t, VM_M, "hibernate", IMG);
        op_set_state(&t, "demo-0", P_SLEEPS, 2);
        if (row->is_after_move) {
            json_t *set = op_copy(&t, "cocoonsets", "demo");

            cc_json_set_text(json_object_get(set, "status"), "phase", "Migrating");
            op_put(&t, set);
        }
        reconcile(&t);
        ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", "/pods/"), 1);
        fake_kube_drop(t.api, "pods", "ns", "demo-0");
        reconcile(&t);
        ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_RESTORE) &&
                  !op_annotation(&t, "pods", "demo-0", CC_KEY_BOOT_FROM));
    }
    end(&t);
}

START_TEST(edit__that_leaves_the_size_keeps_the_memory) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(resources_edits); i++) {
        struct resources_edit row = resources_edits[i];

        cc_test_run_virtual(check_resources_edit, &row);
    }
}
END_TEST

static void edit_is_refused(void *arg CC_UNUSED) {
    struct op_test t;

    begin(&t, AGENT("1Gi", "'env':[{'name':'A','value':'a'}],"), true);
    op_edit_spec(&t, 2, AGENT("1Ti", "'env':[{'name':'A','value':'a'}],"));
    reconcile(&t);
    expect_status(&t, "Refused", "InvalidSize");
    char *conditions cc_cleanup(cc_free_p) =
        cc_json_dump(cc_json_path(fake_kube_get(t.api, "cocoonsets", "ns", "demo"), "status", "conditions", NULL));

    ck_assert_msg(cc_text_contains(conditions, "EnvironmentDelivered") &&
                      !cc_text_contains(conditions, "being replaced"),
                  "%s", conditions);
    end(&t);
}

START_TEST(edit__that_is_refused_leaves_the_variables_as_they_are) {
    cc_test_run_virtual(edit_is_refused, NULL);
}
END_TEST

static void expect_not_applied(const struct op_test *t, const char *cause) {
    const struct cc_cocoonset *set = op_stored_set(t);
    const struct cc_condition *found =
        cc_condition_find(set->status.conditions, set->status.condition_count, "Progressing");

    ck_assert_msg(cc_text_equal(found->reason, "EditNotApplied") && cc_text_contains(found->message, cause), "%s: %s",
                  found->reason, found->message);
    ck_assert(!op_is_flagged(t, "demo-0", CC_KEY_HIBERNATE));
    ck_assert_uint_eq(fake_kube_requests(t->api, "DELETE", "/pods/"), 0);
    api_set_free(set);
}

static void sub_agent_follows_refusal(void *arg CC_UNUSED) {
    struct op_test t;

    begin(&t, SPEC, true);
    op_edit_spec(&t, 2, AGENT("1Ti", ""));
    request(&t, "{'id':'r1','uid':'" SET_UID "','generation':2}");
    ck_assert_str_eq(op_set_text(&t, "status/reboot/id"), "r1");
    op_edit_spec(&t, 3, AGENT("1Ti", "'replicas':1,"));
    reconcile(&t);
    ck_assert_ptr_nonnull(strstr(op_annotation(&t, "pods", "demo-1", CC_KEY_BUILT_FROM), "1Gi"));
    op_set_state(&t, "demo-1", P_RUNS, 3);
    reconcile(&t);
    expect_not_applied(&t, "up to 255 CPUs");
    end(&t);
}

/* A host may have been added in between. */
static void refused_size_returns(void *arg CC_UNUSED) {
    struct op_test t;

    begin(&t, SPEC, false);
    op_edit_spec(&t, 2, AGENT("2Gi", ""));
    reconcile(&t);
    put_node(&t, true);
    op_edit_spec(&t, 3, AGENT("2Gi", "'probePort':80,"));
    reconcile(&t);
    expect_not_applied(&t, "lacks the label");
    op_edit_spec(&t, 4, SPEC);
    reconcile(&t);
    op_edit_spec(&t, 5, AGENT("2Gi", ""));
    reconcile(&t);
    expect_status(&t, "Rebooting", "Syncing");
    end(&t);
}

static void refusal_of_0_7(void *arg CC_UNUSED) {
    struct op_test t;

    begin(&t, SPEC, true);
    op_annotate_set(&t, CC_KEY_REBOOT,
                    "{\"uid\":\"" SET_UID "\",\"id\":\"edit-2\",\"stage\":\"Failed\",\"generation\":2,"
                    "\"reason\":\"NotSynced\",\"message\":\"it hung\",\"previous\":{\"memoryLimit\":\"1Gi\"}}");
    op_edit_spec(&t, 2, AGENT("2Gi", ""));
    reconcile(&t);
    expect_not_applied(&t, "it hung");
    end(&t);
}

START_TEST(edit__that_was_refused_never_rebuilds_later) {
    cc_test_run_virtual(sub_agent_follows_refusal, NULL);
    cc_test_run_virtual(refused_size_returns, NULL);
    cc_test_run_virtual(refusal_of_0_7, NULL);
}
END_TEST

static void node_is_starting(void *arg CC_UNUSED) {
    struct op_test t;

    begin(&t, SPEC, false);
    ck_assert(fake_kube_touch(t.api, "nodes", "", "node-a", "{'status':{'conditions':null}}"));
    op_edit_spec(&t, 2, AGENT("2Gi", ""));
    reconcile(&t);
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", "/pods/"), 0);
    put_node(&t, true);
    reconcile(&t);
    expect_status(&t, "Rebooting", "Syncing");
    end(&t);
}

START_TEST(edit__waits_for_a_node_that_is_starting) {
    cc_test_run_virtual(node_is_starting, NULL);
}
END_TEST

#define MOUNTING(image) AGENT("1Gi", "'mounts':[{'image':'" image "','mountPath':'/data'}],")
#define MOUNTS(image) "[{\"image\":\"" image "\",\"mountPath\":\"/data\"}]"

/* mounted: what the node reports, or NULL for a guest that cannot mount. */
static void begin_mounting(struct op_test *t, const char *spec, const char *mounted) {
    begin(t, spec, true);
    ck_assert(
        fake_kube_touch(t->api, "nodes", "", "node-a", "{'metadata':{'labels':{'" CC_KEY_MOUNTS_IMAGES "':'true'}}}"));
    if (mounted)
        op_annotate(t, "pods", "demo-0", CC_KEY_MOUNTED, mounted);
    reconcile(t);
}

static void expect_pod_with(const struct op_test *t, const char *mounts, const char *boot_mounts) {
    const json_t *pod = fake_kube_get(t->api, "pods", "ns", "demo-0");

    ck_assert_pstr_eq(op_annotation(t, "pods", "demo-0", CC_KEY_MOUNTS), mounts);
    ck_assert_pstr_eq(op_annotation(t, "pods", "demo-0", CC_KEY_BOOT_MOUNTS), boot_mounts);
    ck_assert_ptr_nonnull(cc_json_path(pod, "spec", "nodeSelector", CC_KEY_MOUNTS_IMAGES, NULL));
}

static const struct mounts_edit {
    const char *from, *mounted, *to, *mounts, *boot_mounts;
} mounts_edits[] = {
    {SPEC, "[]", MOUNTING("a:1"), MOUNTS("a:1"), MOUNTS("a:1")},
    {MOUNTING("a:1"), MOUNTS("a:1"), MOUNTING("a:2"), MOUNTS("a:2"), MOUNTS("a:2")},
    {MOUNTING("a:1"), MOUNTS("a:1"), SPEC, NULL, "[]"},
};

static void mounts_are_edited(void *arg) {
    const struct mounts_edit *row = arg;
    struct op_test t;

    begin_mounting(&t, row->from, row->mounted);
    op_edit_spec(&t, 2, row->to);
    reconcile(&t);
    op_annotate(&t, "pods", "demo-0", CC_KEY_SYNC_RESULT, "edit-2 true");
    save(&t, CC_ANNOTATION_SYNCED_FOR, "edit-2");
    expect_pod_with(&t, row->mounts, row->boot_mounts);
    start_new_pod(&t, true, P_RUNS);
    op_annotate(&t, "pods", "demo-0", CC_KEY_MOUNTED, row->boot_mounts);
    reconcile(&t);
    expect_status(&t, "Completed", "Rebooted");
    ck_assert(!op_is_flagged(&t, "demo-0", CC_KEY_HIBERNATE));
    end(&t);
}

static void reboot_for_mounts_fails(void *arg CC_UNUSED) {
    struct op_test t;

    begin_mounting(&t, MOUNTING("a:1"), MOUNTS("a:1"));
    op_edit_spec(&t, 2, MOUNTING("a:2"));
    reconcile(&t);
    op_annotate(&t, "pods", "demo-0", CC_KEY_SYNC_RESULT, "edit-2 true");
    save(&t, NULL, NULL);
    expect_status(&t, "Failed", "NotSynced");
    expect_resume_with_old_size(&t);
    expect_pod_with(&t, MOUNTS("a:1"), NULL);

    const struct cc_cocoonset *set = op_stored_set(&t);
    json_t *of_fork cc_cleanup(cc_json_decref_p) = api_json(MOUNTING("a:2"));

    op_spec_drop_unapplied_sizes(of_fork, set);
    ck_assert_pstr_eq(cc_json_text(json_array_get(cc_json_path(of_fork, "agent", "mounts", NULL), 0), "image"), "a:1");
    api_set_free(set);
    end(&t);
}

/* The sizes of the request are reverted, which must not turn the user's mounts into a new edit. */
static void request_with_unapplied_mounts_fails(void *arg CC_UNUSED) {
    struct op_test t;

    begin_mounting(&t, SPEC, NULL);
    op_edit_spec(&t, 2, MOUNTING("a:1"));
    reconcile(&t);
    op_annotate(&t, "pods", "demo-0", CC_KEY_MOUNTED, "[]");
    request(&t, "{'id':'r1','uid':'" SET_UID "','generation':2,'memory':'2Gi'}");
    op_put_tag(&t, VM_M, "hibernate", IMG);
    op_set_state(&t, "demo-0", P_SLEEPS, 3);
    reconcile(&t);
    op_set_state(&t, "demo-0", P_RUNS, 4);
    reconcile(&t);
    expect_status(&t, "Failed", "NotSynced");
    expect_not_applied(&t, "keeps its old mounts");
    end(&t);
}

static void snapshot_has_mounts_that_the_spec_lacks(void *arg CC_UNUSED) {
    struct op_test t;

    begin_mounting(&t, SPEC, MOUNTS("a:1"));
    request(&t, REQUEST(""));
    op_annotate(&t, "pods", "demo-0", CC_KEY_SYNC_RESULT, "r1 true");
    save(&t, "cocoonstack.snapshot.platform", "qemu-kvm," CC_TRAIT_MOUNTS);
    expect_status(&t, "Rebooting", "Booting");
    expect_pod_with(&t, NULL, NULL);
    end(&t);
}

START_TEST(mounts__change_in_a_reboot_or_not_at_all) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(mounts_edits); i++) {
        struct mounts_edit row = mounts_edits[i];

        cc_test_run_virtual(mounts_are_edited, &row);
    }
    cc_test_run_virtual(reboot_for_mounts_fails, NULL);
    cc_test_run_virtual(request_with_unapplied_mounts_fails, NULL);
    cc_test_run_virtual(snapshot_has_mounts_that_the_spec_lacks, NULL);
}
END_TEST

static void guest_cannot_mount(void *arg CC_UNUSED) {
    struct op_test t;

    begin_mounting(&t, SPEC, NULL);
    op_edit_spec(&t, 2, MOUNTING("a:1"));
    reconcile(&t);
    expect_not_applied(&t, "keeps its old mounts and its guest: the guest cannot mount images");
    request(&t, "{'id':'r1','uid':'" SET_UID "','generation':2}");
    expect_status(&t, "Refused", "Unsupported");
    end(&t);
}

static void guest_has_resumed_other_mounts(void *arg CC_UNUSED) {
    struct op_test t;

    begin_mounting(&t, MOUNTING("a:2"), MOUNTS("a:1"));
    expect_not_applied(&t, "a snapshot with other mounts; request a reboot");
    request(&t, REQUEST(""));
    op_annotate(&t, "pods", "demo-0", CC_KEY_SYNC_RESULT, "r1 true");
    save(&t, CC_ANNOTATION_SYNCED_FOR, "r1");
    expect_pod_with(&t, MOUNTS("a:2"), MOUNTS("a:2"));
    end(&t);
}

static void spec_returns_to_the_resumed_mounts(void *arg CC_UNUSED) {
    struct op_test t;

    begin_mounting(&t, MOUNTING("a:2"), MOUNTS("a:1"));
    op_edit_spec(&t, 2, MOUNTING("a:1"));
    reconcile(&t);
    ck_assert_ptr_null(op_annotation(&t, "pods", "demo-0", CC_KEY_SYNC_REQUEST));
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_HIBERNATE));
    save(&t, NULL, NULL);
    expect_pod_with(&t, MOUNTS("a:1"), NULL);
    ck_assert_ptr_null(op_annotation(&t, "pods", "demo-0", CC_KEY_BOOT_FROM));
    end(&t);
}

START_TEST(mounts__that_are_not_applied_leave_the_guest_running) {
    cc_test_run_virtual(guest_cannot_mount, NULL);
    cc_test_run_virtual(guest_has_resumed_other_mounts, NULL);
    cc_test_run_virtual(spec_returns_to_the_resumed_mounts, NULL);
}
END_TEST

static void begin_with_undo(struct op_test *t, int refusal) {
    begin(t, SPEC, true);
    t->controller->options.discard_retention_s = 3600;
    if (refusal != 0)
        fake_kube_fail(t->api, &(struct fake_kube_fault){.kind = FAKE_KUBE_STATUS,
                                                         .method = "POST",
                                                         .path = "/cocoonsnapshots",
                                                         .count = -1,
                                                         .status = refusal,
                                                         .reason = "Refused",
                                                         .message = "no snapshots"});
    request(t, REQUEST(",'memory':'2Gi'"));
}

static void wait_and_reconcile(struct op_test *t, int64_t ms) {
    ck_assert_int_eq(cc_sleep_ms(ms, NULL), 0);
    reconcile(t);
}

/* No snapshot controller runs here, so neither the undo nor the copy of the save becomes ready. With the status 500,
 * they cannot even be created. */
static void nothing_can_be_kept(void *arg) {
    int status = *(const int *)arg;
    struct op_test t;

    begin_with_undo(&t, status);
    wait_and_reconcile(&t, 50000);
    expect_status(&t, "Rebooting", "SavingUndo");
    ck_assert(!op_is_flagged(&t, "demo-0", CC_KEY_HIBERNATE));
    wait_and_reconcile(&t, status ? 10000 : 1150000);
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_HIBERNATE));
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", "/cocoonsnapshots/"), status ? 0 : 1);
    op_annotate(&t, "pods", "demo-0", CC_KEY_SYNC_RESULT, "r1 true");
    save(&t, CC_ANNOTATION_SYNCED_FOR, "r1");
    wait_and_reconcile(&t, 170000);
    expect_status(&t, "Rebooting", "Keeping");
    wait_and_reconcile(&t, status ? 10000 : 730000);
    expect_status(&t, "Failed", "NotKept");
    expect_resume_with_old_size(&t);
    end(&t);
}

static void copy_for_an_edit_stays_pending(void *arg CC_UNUSED) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {};
    struct op_test t;

    begin(&t, SPEC, true);
    t.controller->options.discard_retention_s = 3600;
    op_put_tag(&t, VM_M, "hibernate", IMG);
    const char *kept = cc_discarded_tag(cc_memory_registry_tag(t.store, VM_M, "hibernate"), &arena);

    op_edit_spec(&t, 2, "{'agent':{'image':'other:1','mode':'run'}}");
    fake_kube_drop(t.api, "pods", "ns", "demo-0");
    reconcile(&t);
    wait_and_reconcile(&t, 2390000);
    ck_assert(!fake_kube_get(t.api, "pods", "ns", "demo-0") && op_has_tag(&t, VM_M, "hibernate"));
    wait_and_reconcile(&t, 10000);
    ck_assert_msg(fake_kube_get(t.api, "pods", "ns", "demo-0") && op_has_tag(&t, VM_M, kept), "%s", t.err.msg);
    end(&t);
}

START_TEST(edit__waits_for_its_copy_only_for_a_limited_time) {
    cc_test_run_virtual(copy_for_an_edit_stays_pending, NULL);
}
END_TEST

/* The stopped guest does not wait for a CocoonSnapshot, and a tag keeps its save. */
static void undo_is_refused(void *status) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {};
    struct op_test t;

    begin_with_undo(&t, *(const int *)status);
    reconcile(&t);
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_HIBERNATE));
    op_annotate(&t, "pods", "demo-0", CC_KEY_SYNC_RESULT, "r1 true");
    save(&t, CC_ANNOTATION_SYNCED_FOR, "r1");
    expect_status(&t, "Rebooting", "Booting");
    ck_assert(op_has_tag(&t, VM_M, cc_discarded_tag(cc_memory_registry_tag(t.store, VM_M, "hibernate"), &arena)));
    end(&t);
}

START_TEST(undo__holds_a_reboot_only_for_a_limited_time) {
    cc_test_run_virtual(nothing_can_be_kept, &(int){0});
    cc_test_run_virtual(nothing_can_be_kept, &(int){500});
    cc_test_run_virtual(undo_is_refused, &(int){400});
    cc_test_run_virtual(undo_is_refused, &(int){403});
    cc_test_run_virtual(undo_is_refused, &(int){422});
}
END_TEST

/* A node of 0.8.0 keeps whatever it boots after it has written `booted-from`. */
static void boot_is_reverted(void *arg) {
    bool has_booted_from = *(const bool *)arg;
    struct op_test t;

    begin_stopping_for_edit(&t);
    save(&t, CC_ANNOTATION_SYNCED_FOR, "edit-2");
    start_new_pod(&t, has_booted_from, P_STATE_CREATING);
    op_edit_spec(&t, 3, SPEC);
    reconcile(&t);
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", "/pods/"), has_booted_from ? 1 : 2);
    end(&t);
}

START_TEST(edit__that_is_reverted_withdraws_a_pod_that_has_not_booted) {
    cc_test_run_virtual(boot_is_reverted, &(bool){false});
    cc_test_run_virtual(boot_is_reverted, &(bool){true});
}
END_TEST

OP_SUITE_MAIN("reboot", edit__waits_for_its_copy_only_for_a_limited_time, undo__holds_a_reboot_only_for_a_limited_time,
              edit__that_is_reverted_withdraws_a_pod_that_has_not_booted, mounts__change_in_a_reboot_or_not_at_all,
              mounts__that_are_not_applied_leave_the_guest_running, request__is_refused_before_the_guest_is_touched,
              node__that_does_not_sync_loses_nothing, guest__that_is_paused_for_memory_keeps_its_writes,
              edit__waits_for_a_node_that_is_starting, reboot__is_complete_only_when_the_guest_has_booted,
              reboot__hides_no_other_loss, reboot__is_synced_only_if_its_snapshot_says_so,
              request__is_refused_while_no_host_takes_pods, old_guest__does_not_wait_for_a_disk_that_cannot_grow,
              edit__is_not_applied_if_the_last_sync_fails, edit__that_is_reverted_during_the_save_keeps_the_memory,
              edit__that_leaves_the_size_keeps_the_memory, edit__that_is_refused_leaves_the_variables_as_they_are,
              edit__that_was_refused_never_rebuilds_later, request__names_the_resource_that_the_host_lacks,
              request__keeps_the_cpu_request_of_a_guest_that_shares_cores)
