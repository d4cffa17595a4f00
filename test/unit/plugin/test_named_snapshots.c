/* `kubectl cocoon snapshot`, `restore` and `fork`, and CocoonSnapshots in the other commands, against an API server in
 * memory that validates by the chart's CRDs. */
#include "app.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "aio/fiber.h"
#include "api/node.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "commands/commands.h"
#include "meta/deferred_check.h"
#include "support/fake_kube.h"
#include "support/fiber_test.h"
#include "view/output.h"

#define WORDS_MAX 12
#define STEP_MS 2500
#define GROUP "'apiVersion':'cocoonset.cocoonstack.io/v1'"
#define READY(message) "'conditions':[{'type':'Ready','status':'False','reason':'R','message':'" message "'}]"
#define MEMBER(pod) "{'podName':'" pod "','image':'old','os':'linux','backend':'cloud-hypervisor'}"
#define OF_ALL "'phase':'Ready','setName':'demo','members':[" MEMBER("demo-0") "," MEMBER("demo-1") "]"

/* A merge patch that the cluster applies while the command waits. "ID" stands for spec.restore.requestID of set demo.
 */
struct step {
    const char *plural, *name, *patch;
};
#define RESTORE(members)                                                                                               \
    {"cocoonsets", "demo", "{'status':{'restore':{'snapshotName':'s','requestID':'ID'," members "}}}"}
#define ORIGIN(set, members)                                                                                           \
    {"cocoonsets", set, "{'spec':{'agent':{'image':'i'}},'status':{'fromSnapshot':{'snapshotName':'s'," members "}}}"}
#define PHASE(set, generation, phase)                                                                                  \
    {"cocoonsets", set, "{'status':{'observedGeneration':" generation ",'phase':'" phase "'}}"}

static struct world {
    struct cc_loop *loop;
    struct fake_kube *kube;
    struct cc_arena arena;
    const char *line;
    const struct step *steps; /* ends with an empty one */
    int rc;
    struct cc_err err;
    char *out, *progress;
} the;

static void put_snapshot(const char *name, const char *metadata, const char *spec, const char *status) {
    fake_kube_put_text(
        the.kube,
        cc_arena_printf(
            &the.arena,
            "{" GROUP
            ",'kind':'CocoonSnapshot','metadata':{'name':'%s','namespace':'prod'%s},'spec':{%s},'status':{%s}}",
            name, metadata, cc_text_or(spec, "'source':{'kind':'CocoonSet','name':'demo'}"), status));
}

static void set_up(void) {
    the = (struct world){.loop = cc_test_loop_virtual()};
    the.kube = fake_kube_new(the.loop);
    fake_kube_put_text(the.kube,
                       "{" GROUP ",'kind':'CocoonSet','metadata':{'name':'demo','namespace':'prod'},"
                       "'spec':{'agent':{'image':'live'}},'status':{'observedGeneration':1,'phase':'Running'}}");
    fake_kube_put_text(the.kube, "{'apiVersion':'v1','kind':'Node','metadata':{'name':'n2'}}");
    fake_kube_put_pod(the.kube, "prod", "demo-0", "n1", "cocoonset.cocoonstack.io/name=demo", NULL);
    unsetenv("OCI_REGISTRY");
}

static void tear_down(void) {
    free(the.out);
    free(the.progress);
    fake_kube_free(the.kube);
    cc_arena_done(&the.arena);
    cc_loop_free(the.loop);
}

static int parse(const char *line, struct kc_arguments *ret) {
    char *argv[WORDS_MAX + 1] = {cc_arena_strdup(&the.arena, "kubectl-cocoon")};
    char *rest = cc_arena_strdup(&the.arena, line);
    int argc = 1;

    while (rest && argc < WORDS_MAX)
        argv[argc++] = strsep(&rest, " ");
    return kc_arguments_parse(argc, argv, ret, &the.err);
}

static const char *stored(const char *plural, const char *name, const char *path) {
    return fake_kube_text(the.kube, plural, "prod", name, path);
}

static void cluster_fiber(void *arg) {
    (void)arg;
    for (const struct step *step = the.steps; step && step->patch; step++) {
        const char *patch = step->patch, *id = strstr(patch, "'ID'");
        ck_assert_int_eq(cc_sleep_ms(STEP_MS, NULL), 0);
        if (id)
            patch = cc_arena_printf(&the.arena, "%.*s'%s'%s", (int)(id - patch), patch,
                                    stored("cocoonsets", "demo", "spec/restore/requestID"), id + strlen("'ID'"));
        ck_assert(fake_kube_touch(the.kube, step->plural, "prod", step->name, patch));
    }
}

static void command_fiber(void *arg) {
    struct kc_app app = {.loop = the.loop, .namespace = "prod", .kube.transport = fake_kube_transport(the.kube)};
    struct cc_fiber *cluster = cc_fiber_start(the.loop, "cluster", cluster_fiber, arg);
    size_t out_bytes, progress_bytes;

    ck_assert_msg(parse(the.line, &app.arguments) == 0, "%s", the.err.msg);
    app.out = open_memstream(&the.out, &out_bytes);
    app.progress = open_memstream(&the.progress, &progress_bytes);
    the.rc = kc_run(&app, &the.err);
    fclose(app.out);
    fclose(app.progress);
    cc_arena_done(&app.arena);
    cc_fiber_join(cluster);
}

/* message: a part of the error's, or NULL. */
static void run(const char *line, const struct step *steps, int rc, const char *message) {
    free(the.out);
    free(the.progress);
    the.line = line;
    the.steps = steps;
    the.err = (struct cc_err){0};
    cc_test_run_on(the.loop, command_fiber, NULL);
    ck_assert_msg(the.rc == rc && (!message || cc_text_contains(the.err.msg, message)), "%s: %d, %s", line, the.rc,
                  the.err.msg);
}

static void expect_json(const json_t *have, const char *single_quoted) {
    char *text cc_cleanup(cc_free_p) = cc_json_dump_sorted(have);

    for (char *at = strchr(text, '"'); at; at = strchr(at, '"'))
        *at = '\'';
    ck_assert_str_eq(text, single_quoted);
}

static void expect_posted_spec(const char *single_quoted) {
    const struct fake_kube_request_log *post = fake_kube_request_at(the.kube, "POST", NULL, 0);

    ck_assert_ptr_nonnull(post);
    expect_json(cc_json_member(post->body, "spec"), single_quoted);
}

static void refuse(const char *path, int status) {
    fake_kube_fail(the.kube,
                   &(struct fake_kube_fault){.kind = FAKE_KUBE_STATUS, .path = path, .status = status, .count = -1});
}

/* --- the command line --------------------------------------------------------------------------------------------- */

static const struct {
    const char *line, *first, *second;
    bool source_is_pod;
} accepted[] = {
    {"snapshot demo", "demo", NULL, false},
    {"snapshot pod", "pod", NULL, false},
    {"snapshot cs demo csnap/s", "demo", "s", false},
    {"snapshot cs/pod s", "pod", "s", false},
    {"snapshot pod/demo-1 s", "demo-1", "s", true},
    {"snapshot po demo-1", "demo-1", NULL, true},
    {"restore cs/demo cocoonsnapshot.cocoonset.cocoonstack.io/s", "demo", "s", false},
    {"fork csnap s cs/a --node node/n2", "s", "a", false},
    {"fork csnap a", "csnap", "a", false},
};

START_TEST(arguments__names_and_their_types) {
    struct kc_arguments arguments;

    ck_assert_msg(parse(accepted[_i].line, &arguments) == 0, "%s", the.err.msg);
    ck_assert_str_eq(arguments.names[0], accepted[_i].first);
    ck_assert_pstr_eq(arguments.name_count > 1 ? arguments.names[1] : NULL, accepted[_i].second);
    ck_assert(arguments.source_is_pod == accepted[_i].source_is_pod);
}
END_TEST

static const struct cc_pair refused[] = {
    {"snapshot", "snapshot takes SET [NAME]"},
    {"snapshot a b c", "snapshot takes SET [NAME]"},
    {"snapshot node/a", "not a name of a cocoonset"},
    {"snapshot a ../b", "not a name of a cocoonsnapshot"},
    {"snapshot a b?c", "is not a name"},
    {"snapshot a --ttl 0s", "from 1s"},
    {"snapshot a --ttl 2", "such as 1h30m or 7d"},
    {"snapshot a --ttl 87601h", "to 87600h"},
    {"snapshot --all", "apply to status"},
    {"restore a", "restore takes SET SNAPSHOT"},
    {"restore pod/a s", "not a name of a cocoonset"},
    {"restore a s --ttl 1h", "--ttl belongs to snapshot"},
    {"restore a s --node n", "--node belongs to fork"},
    {"fork s", "fork takes SNAPSHOT NEWSET"},
    {"fork pod/a b", "not a name of a cocoonsnapshot"},
    {"fork s a --node ../x", "not a name of a node"},
};

START_TEST(arguments__refused) {
    struct kc_arguments arguments;

    ck_assert_int_eq(parse(refused[_i].key, &arguments), CC_INVALID);
    ck_assert_msg(cc_text_contains(the.err.msg, refused[_i].value), "%s", the.err.msg);
}
END_TEST

/* --- snapshot ----------------------------------------------------------------------------------------------------- */

START_TEST(snapshot__is_named_by_its_source_and_the_time) {
    fake_kube_admit(the.kube);
    run("snapshot pod/demo-0 --ttl 30d --wait=false", NULL, 0, NULL);
    ck_assert_str_eq(the.out, KC_SNAPSHOT_TYPE "/demo-0-20260830-120000 is being taken\n");
    expect_posted_spec("{'source':{'kind':'Pod','name':'demo-0'},'ttlSecondsAfterFinished':2592000}");
    run("snapshot demo demo-0-20260830-120000", NULL, CC_EXISTS, "give another name");
    run("snapshot pod/demo-0 --wait=false", NULL, 0, NULL);
    ck_assert_str_eq(the.out, KC_SNAPSHOT_TYPE "/demo-0-20260830-120001 is being taken\n");
}
END_TEST

START_TEST(snapshot__a_long_source_gives_a_valid_name) {
    const char *pod = cc_arena_printf(&the.arena, "%0236d.%016d", 0, 0);

    fake_kube_put_pod(the.kube, "prod", pod, "n1", NULL, NULL);
    run(cc_arena_printf(&the.arena, "snapshot pod/%s -o name --wait=false", pod), NULL, 0, NULL);
    ck_assert_str_eq(the.out, cc_arena_printf(&the.arena, KC_SNAPSHOT_TYPE "/%0236d-20260830-120000\n", 0));
}
END_TEST

START_TEST(snapshot__needs_its_source_and_the_crd) {
    run("snapshot dmeo", NULL, CC_NOT_FOUND, "dmeo");
    run("snapshot pod/demo", NULL, CC_NOT_FOUND, "pods");
    ck_assert_uint_eq(fake_kube_writes(the.kube), 0);
    fake_kube_remove_resource(the.kube, "cocoonsnapshots");
    run("snapshot demo", NULL, CC_NOT_FOUND, "its CRD is not installed");
}
END_TEST

START_TEST(snapshot__wait_ends_when_it_is_ready_or_has_failed) {
    static const struct step ready[] = {
        {"cocoonsnapshots", "s", "{'status':{'phase':'Pending'," READY("capturing") "}}"},
        {"cocoonsnapshots", "s", "{'status':{" OF_ALL "," READY("stored") "}}"},
        {0}};
    static const struct step failed[] = {{"cocoonsnapshots", "f", "{'status':{'phase':'Failed'," READY("macOS") "}}"},
                                         {0}};

    run("snapshot demo s --wait", ready, 0, NULL);
    ck_assert_str_eq(the.progress, "s: waiting for the operator\ns: Pending, capturing\ns: Ready, stored\n");
    ck_assert_str_eq(the.out, KC_SNAPSHOT_TYPE "/s is ready to use\n");
    expect_posted_spec("{'source':{'kind':'CocoonSet','name':'demo'}}");
    run("snapshot demo f --wait", failed, CC_INVALID, "CocoonSnapshot f has failed: macOS");
}
END_TEST

/* --- restore ------------------------------------------------------------------------------------------------------ */

START_TEST(restore__each_call_is_a_new_request) {
    put_snapshot("s", "", NULL, OF_ALL);
    fake_kube_admit(the.kube);
    run("restore demo s --wait=false", NULL, 0, NULL);
    ck_assert_str_eq(the.out, KC_SET_TYPE "/demo is being restored from s\n");
    ck_assert_str_eq(stored("cocoonsets", "demo", "spec/restore/snapshotName"), "s");
    const char *first = cc_arena_strdup(&the.arena, stored("cocoonsets", "demo", "spec/restore/requestID"));
    refuse("/cocoonsnapshots/", 403);
    run("restore demo s --wait=false", NULL, 0, NULL);
    ck_assert_str_ne(stored("cocoonsets", "demo", "spec/restore/requestID"), first);
}
END_TEST

START_TEST(restore_and_fork__write_nothing_for_an_unusable_snapshot) {
    const char *line = _i ? "fork s a" : "restore demo s";

    run(line, NULL, CC_NOT_FOUND, "CocoonSnapshot s does not exist in namespace prod");
    put_snapshot("s", "", NULL, "'phase':'Failed'," READY("macOS"));
    run(line, NULL, CC_INVALID, "has failed (macOS)");
    put_snapshot("s", ",'deletionTimestamp':'2026-08-30T12:00:00Z','finalizers':['x/y']", NULL, OF_ALL);
    run(line, NULL, CC_INVALID, "is being deleted");
    ck_assert_uint_eq(fake_kube_writes(the.kube), 0);
}
END_TEST

static const struct cc_pair unfinished[] = {
    {"suspend demo", "`kubectl cocoon wake -n prod demo`"},
    {"wake demo", "`kubectl cocoon suspend -n prod demo`"},
    {"migrate demo n2", "`kubectl cocoon migrate -n prod demo n1`"},
    {"hibernate demo-0", "`kubectl cocoon hibernate -n prod demo-0 --wake`"},
    {"hibernate demo-0 --wake", "`kubectl cocoon hibernate -n prod demo-0`"},
    {"snapshot demo t", "`kubectl cocoon delete -n prod snapshot/t`"},
    {"restore demo s", "`kubectl cocoon snapshots -n prod demo`"},
    {"fork s a b", "`kubectl cocoon delete -n prod b`"},
};

START_TEST(changes__wait_by_default_and_say_what_a_timeout_leaves) {
    put_snapshot("s", "", NULL, OF_ALL);
    run(unfinished[_i].key, NULL, CC_TIMEOUT, "waiting for the operator");
    ck_assert_str_eq(the.out, "");
    ck_assert_msg(cc_text_contains(the.progress, unfinished[_i].value), "%s", the.progress);
}
END_TEST

START_TEST(changes__only_a_write_without_a_response_may_continue) {
    run("suspend dmeo", NULL, CC_NOT_FOUND, NULL);
    ck_assert_str_eq(the.progress, "");
    fake_kube_set_latency(the.kube, 2000);
    run("suspend cs/demo --request-timeout 1s", NULL, CC_TIMEOUT, NULL);
    ck_assert(cc_text_contains(the.progress, "may have reached the cluster. If it has: CocoonSet demo is still"));
}
END_TEST

START_TEST(restore__wait_follows_its_own_request_until_the_set_runs) {
    static const struct step steps[] = {
        {"cocoonsets", "demo",
         "{'status':{'observedGeneration':2,'restore':{'snapshotName':'s','requestID':'old','phase':'Completed'}}}"},
        RESTORE("'phase':'Pending','reason':'SnapshotNotReady','message':'not yet'"),
        RESTORE("'phase':'Hibernating','message':'saving'"),
        PHASE("demo", "2", "Suspended"),
        RESTORE("'phase':'Completed','replacedSnapshotName':'kept'"),
        PHASE("demo", "2", "Running"),
        {0}};

    put_snapshot("s", "", NULL, "'phase':'Pending'");
    run("restore demo s --wait", steps, 0, NULL);
    ck_assert_str_eq(the.progress, "demo: waiting for the operator, 0/0 agents and 0/0 toolboxes ready\n"
                                   "demo: Running, 0/0 agents and 0/0 toolboxes ready\n"
                                   "demo: Pending, not yet\n"
                                   "demo: Hibernating, saving\n"
                                   "demo: Suspended, 0/0 agents and 0/0 toolboxes ready\n"
                                   "demo: Running, 0/0 agents and 0/0 toolboxes ready\n");
    ck_assert_str_eq(the.out, KC_SET_TYPE "/demo restored from s; the replaced state is CocoonSnapshot kept\n");
}
END_TEST

static const struct {
    struct step steps[4];
    int rc;
    const char *message;
} restore_ends[] = {
    {{{"cocoonsets", "demo", "{'spec':{'suspend':true}}"},
      RESTORE("'phase':'Completed'"),
      PHASE("demo", "3", "Suspended")},
     0,
     NULL},
    {{{"cocoonsets", "demo", "{'status':{'suspendReason':'Expired'}}"},
      RESTORE("'phase':'Completed'"),
      PHASE("demo", "3", "Suspended")},
     0,
     NULL},
    {{RESTORE("'phase':'Completed'")}, CC_TIMEOUT, "waiting for the operator"},
    {{RESTORE("'phase':'Failed','message':'damaged'")}, CC_INVALID, "demo was not restored (Failed): damaged"},
    {{RESTORE("'phase':'Skipped','message':'done before'")}, CC_INVALID, "(Skipped): done before"},
    {{RESTORE("'phase':'Pending','reason':'ImageMismatch','message':'other image'")},
     CC_INVALID,
     "other image. The rollback begins once that is fixed"},
    {{RESTORE("'phase':'Pending','reason':'SnapshotNotReady'"),
      {"cocoonsnapshots", "s", "{'status':{'phase':'Failed'}}"}},
     CC_INVALID,
     "CocoonSnapshot s has failed"},
    {{{"cocoonsets", "demo", "{'spec':{'restore':{'requestID':'other'}}}"}},
     CC_INVALID,
     "another client changed spec.restore"},
};

START_TEST(restore__how_a_wait_ends) {
    put_snapshot("s", "", NULL, "'phase':'Pending'");
    run("restore demo s --wait --timeout 30s", restore_ends[_i].steps, restore_ends[_i].rc, restore_ends[_i].message);
    ck_assert_str_eq(the.out, the.rc == 0 ? KC_SET_TYPE "/demo restored from s\n" : "");
}
END_TEST

/* --- fork --------------------------------------------------------------------------------------------------------- */

START_TEST(fork__names_its_snapshot_and_what_the_user_adds) {
    put_snapshot("s", "", NULL, "");
    run("fork s a --node n3", NULL, CC_NOT_FOUND, "n3");
    ck_assert_uint_eq(fake_kube_writes(the.kube), 0);
    fake_kube_admit(the.kube);
    run("fork s a --wait=false --node=n2 --secret=s --pod-label=a=b --credential=a.org=k --accept-missing-policies",
        NULL, 0, NULL);
    expect_posted_spec("{'acceptMissingPolicies':true,'copyOf':{'credentials':{'a.org':'k'},'envFrom':[{'secretRef':"
                       "{'name':'s'}}],'snapshotName':'s'},'nodeName':'n2','podMetadata':{'labels':{'a':'b'}}}");
}
END_TEST

START_TEST(fork__refuses_an_older_operator) {
    static const struct step steps[] = {PHASE("a", "1", "Pending"), {0}};

    put_snapshot("s", "", NULL, OF_ALL);
    run("fork s a", steps, CC_INVALID, "it needs an operator and CRDs after 0.8.0");
}
END_TEST

START_TEST(fork__knows_an_older_schema_by_the_refused_field) {
    struct fake_kube_fault fault = {.method = "POST", .status = 422, .message = "no", .cause_field = "spec.agent"};

    put_snapshot("s", "", NULL, OF_ALL);
    fake_kube_fail(the.kube, &fault);
    run("fork s a", NULL, CC_INVALID, "it needs an operator and CRDs after 0.8.0");
    fault.message = "this cluster wants a limit in spec.agent";
    fault.cause_field = "spec";
    fake_kube_fail(the.kube, &fault);
    run("fork s a", NULL, CC_INVALID, fault.message);
}
END_TEST

START_TEST(fork__leaves_an_existing_set_alone_and_creates_the_others) {
    put_snapshot("s", "", NULL, OF_ALL);
    run("fork s demo a --wait=false", NULL, CC_EXISTS, "CocoonSet demo already exists");
    ck_assert_str_eq(the.out, KC_SET_TYPE "/a created from s\n");
    expect_json(cc_json_member(fake_kube_get(the.kube, "cocoonsets", "prod", "demo"), "spec"),
                "{'agent':{'image':'live'}}");
    run("fork s b -o yaml --wait=false", NULL, 0, NULL);
    ck_assert(!cc_text_contains(the.out, "kind: List") && cc_text_contains(the.out, "kind: CocoonSet"));
    run("fork s c d -o yaml --wait=false", NULL, 0, NULL);
    ck_assert(cc_text_contains(the.out, "kind: List"));
}
END_TEST

/* Plays the operator for the snapshot that the plugin has named, and then for the fork w-1 alone. */
static void finish_capture(void *status) {
    ck_assert_int_eq(cc_sleep_ms(STEP_MS, NULL), 0);
    const json_t *snapshot = fake_kube_request_at(the.kube, "POST", "cocoonsnapshots", 0)->body;
    const json_t *metadata = cc_json_member(snapshot, "metadata");
    const char *name = cc_json_text(metadata, "name");

    ck_assert_str_eq(cc_json_text(cc_json_member(metadata, "annotations"), CC_KEY_FOR_FORK), "true");
    ck_assert(cc_json_bool(cc_json_member(snapshot, "spec"), "allowLocalCapture"));
    ck_assert_uint_eq(fake_kube_requests(the.kube, "POST", "cocoonsets"), 0);
    ck_assert(fake_kube_touch(the.kube, "cocoonsnapshots", "prod", name, status));
    ck_assert_int_eq(cc_sleep_ms(STEP_MS, NULL), 0);
    ck_assert_uint_eq(fake_kube_requests(the.kube, "DELETE", NULL), 0);
    ck_assert(fake_kube_touch(the.kube, "cocoonsets", "prod", "w-1",
                              cc_arena_printf(&the.arena,
                                              "{'spec':{'agent':{'image':'i'}},"
                                              "'status':{'observedGeneration':2,'phase':'Running','fromSnapshot':{'"
                                              "snapshotName':'%s','phase':'Completed'}}}",
                                              name)));
}

START_TEST(fork__of_a_set_deletes_its_snapshot_only_when_every_fork_runs) {
    cc_fiber_detach(cc_fiber_start(the.loop, "operator", finish_capture, "{'status':{" OF_ALL "}}"));
    run(_i ? "fork demo w --count 2" : "fork demo w --count 1", NULL, _i ? CC_TIMEOUT : 0, NULL);
    ck_assert_uint_eq(fake_kube_requests(the.kube, "POST", "cocoonsnapshots"), 1);
    ck_assert_uint_eq(fake_kube_requests(the.kube, "POST", "cocoonsets"), 1 + _i);
    ck_assert_uint_eq(fake_kube_requests(the.kube, "DELETE", "cocoonsnapshots"), !_i);
    ck_assert(cc_text_contains(the.progress, "stays for the forks that do not run yet") == _i);
}
END_TEST

START_TEST(fork__of_a_set_starts_from_a_local_capture) {
    cc_fiber_detach(cc_fiber_start(the.loop, "operator", finish_capture,
                                   "{'status':{'phase':'Pending','setName':'demo','localCapture':{'nodeName':'n'},"
                                   "'members':[" MEMBER("demo-0") "]}}"));
    run("fork demo w --count 1", NULL, 0, NULL);
    ck_assert_uint_eq(fake_kube_requests(the.kube, "DELETE", "cocoonsnapshots"), 1);
}
END_TEST

START_TEST(fork__of_a_set_leaves_nothing_without_a_capture) {
    run("fork cs/demo a --dry-run", NULL, CC_INVALID, "name a CocoonSnapshot");
    run("fork typo --count 2", NULL, CC_NOT_FOUND, "CocoonSnapshot typo does not exist");
    run("fork csnap/demo a", NULL, CC_NOT_FOUND, "CocoonSnapshot demo does not exist");
    ck_assert_uint_eq(fake_kube_writes(the.kube), 0);
    run("fork demo --count 2 --timeout 5s", NULL, CC_TIMEOUT, "waiting for the operator");
    ck_assert_uint_eq(fake_kube_requests(the.kube, "DELETE", "cocoonsnapshots"), 1);
    ck_assert_uint_eq(fake_kube_requests(the.kube, "POST", "cocoonsets"), 0);
}
END_TEST

START_TEST(fork__names_the_virtual_node_of_a_host) {
    fake_kube_put_text(the.kube,
                       "{'apiVersion':'v1','kind':'Node','metadata':{'name':'n2-cocoon','labels':{'" CC_KEY_NODE_ROLE
                       "':''},'annotations':{'" CC_KEY_HOST_NODE "':'n2'}}}");
    run("fork demo a --node n2", NULL, CC_INVALID, "virtual Node n2-cocoon");
    run("migrate demo n2", NULL, CC_INVALID, "virtual Node n2-cocoon");
    ck_assert_uint_eq(fake_kube_writes(the.kube), 0);
}
END_TEST

static void put_claim(const char *name, const char *status) {
    fake_kube_put_text(the.kube, cc_arena_printf(&the.arena,
                                                 "{" GROUP ",'kind':'CocoonClaim','metadata':{'name':'%s','namespace':'"
                                                 "prod'},'spec':{'poolRef':{'name':'p'}},'status':{%s}}",
                                                 name, status));
}

START_TEST(snapshot__of_a_claim_is_that_of_its_set) {
    put_claim("box", "'setName':'demo'");
    put_claim("demo", "'setName':'other'");
    put_claim("late", READY("the pool is empty"));
    run("snapshot late a", NULL, CC_INVALID, "CocoonClaim late has no guest yet (the pool is empty)");
    run("snapshot cs/box a", NULL, CC_NOT_FOUND, NULL);
    run("snapshot cclaim/demo a", NULL, CC_NOT_FOUND, "other");
    run("snapshot box a --wait=false", NULL, 0, NULL);
    run("snapshot demo b --wait=false", NULL, 0, NULL);
    ck_assert_str_eq(stored("cocoonsnapshots", "a", "spec/source/name"), "demo");
    ck_assert_str_eq(stored("cocoonsnapshots", "b", "spec/source/name"), "demo");
}
END_TEST

START_TEST(snapshot__says_what_it_does_and_does_not_wait_for) {
    run("snapshot demo a --timeout 1m --wait=false", NULL, 0, NULL);
    ck_assert(cc_text_contains(the.progress, "--timeout has no effect"));
    fake_kube_set_latency(the.kube, 9000);
    run("snapshot demo b --wait=false", NULL, 0, NULL);
    ck_assert(cc_text_contains(the.progress, "waiting for the API server to respond to POST"));
}
END_TEST

START_TEST(fork__waits_for_each_set) {
    static const struct step steps[] = {
        ORIGIN("a", "'phase':'Completed'"),
        PHASE("a", "2", "Pending"),
        PHASE("a", "2", "Running"),
        {"cocoonsets", "b",
         "{'status':{'observedGeneration':1,'fromSnapshot':{'phase':'Pending'},'conditions':[{'type':'Failed',"
         "'status':'True','observedGeneration':1,'message':'CocoonSet b cannot start'}]}}"},
        {0}};

    put_snapshot("s", "", NULL, OF_ALL);
    run("fork s a b --wait", steps, CC_INVALID, "CocoonSet b cannot start");
    ck_assert(cc_text_contains(the.progress, "a: Running"));
    ck_assert_str_eq(the.out, KC_SET_TYPE "/a started from s\n");
}
END_TEST

/* --- snapshots and status ----------------------------------------------------------------------------------------- */

#define AT(time) ",'creationTimestamp':'2026-08-30T" time "Z'"

START_TEST(snapshots__lists_every_kind_of_the_set_the_oldest_first) {
    put_snapshot(
        "z", AT("09:00:00") ",'labels':{'cocoonset.cocoonstack.io/snapshot-kind':'replaced'}",
        "'source':{'kind':'CocoonSet','name':'demo'},'ttlSecondsAfterFinished':86400",
        "'phase':'Ready','tag':'t','setName':'demo','completionTime':'2026-08-30T09:00:00Z'," READY(
            "stored") ",'members':["
                      "{'storedBytes':1048576,'uploadedBytes':2048},{'storedBytes':2097152,'uploadedBytes':1024}]");
    put_snapshot("c",
                 AT("11:00:00") ",'labels':{'cocoonset.cocoonstack.io/"
                                "snapshot-kind':'checkpoint','cocoonset.cocoonstack.io/name':'demo'}",
                 "'source':{'kind':'Pod','name':'demo-7'}", "");
    put_snapshot("f", AT("11:59:30"), "'source':{'kind':'Pod','name':'demo-0'}",
                 "'phase':'Failed'," READY("two\\nlines"));
    put_snapshot("of-another-set", "", "'source':{'kind':'CocoonSet','name':'demo-2'}", "");
    put_snapshot("of-another-pod", "", "'source':{'kind':'Pod','name':'demo-2-0'}", "");
    run("snapshots demo", NULL, 0, NULL);
    ck_assert_str_eq(
        the.out, "SNAPSHOT   KIND         SOURCE           STATE     AGE   STORED   UPLOADED   EXPIRES   MESSAGE\n"
                 "z          replaced     cocoonset/demo   Ready     3h    3.0Mi    3.0Ki      in 21h    -\n"
                 "c          checkpoint   pod/demo-7       Pending   60m   -        -          -         -\n"
                 "f          named        pod/demo-0       Failed    30s   -        -          -         two lines\n");
    ck_assert(cc_text_contains(the.progress, "the registry's tags are not listed: no registry was given"));
    run("snapshots demo -o json", NULL, 0, NULL);
    json_t *document cc_cleanup(cc_json_decref_p) = json_loads(the.out, 0, NULL);
    expect_json(
        json_array_get(cc_json_member(document, "cocoonSnapshots"), 0),
        "{'creationTimestamp':'2026-08-30T09:00:00Z','expirationTime':'2026-08-31T09:00:00Z','kind':'replaced',"
        "'name':'z','source':{'kind':'CocoonSet','name':'demo'},'state':'Ready','storedBytes':3145728,'tag':'t',"
        "'uploadedBytes':3072}");
}
END_TEST

START_TEST(snapshots__outlive_their_set) {
    put_snapshot("s", "", NULL, OF_ALL);
    ck_assert(fake_kube_drop(the.kube, "cocoonsets", "prod", "demo"));
    run("snapshots demo -o name", NULL, 0, NULL);
    ck_assert_str_eq(the.out, KC_SNAPSHOT_TYPE "/s\n");
}
END_TEST

START_TEST(snapshots__goes_on_to_the_registry_without_the_crd_or_the_right) {
    put_snapshot("s", "", NULL, OF_ALL);
    refuse("/cocoonsnapshots", _i ? 403 : 404);
    run("snapshots demo", NULL, CC_INVALID, "no registry was given");
    ck_assert_str_eq(the.progress, "");
}
END_TEST

#define REQUEST "{'spec':{'restore':{'snapshotName':'s','requestID':'1'}},'status':{'observedGeneration':2,"
static const struct cc_pair waits[] = {
    {REQUEST "'restore':{'snapshotName':'s','requestID':'1','phase':'Pending','message':'m'}}}",
     "restore from s (Pending): m"},
    {REQUEST
     "'phase':'Suspending','restore':{'snapshotName':'s','requestID':'1','phase':'Hibernating','message':'m'}}}",
     "restore from s (Hibernating): m; 0 of 0 VMs to hibernate"},
    {REQUEST "'restore':{'snapshotName':'s','requestID':'1','phase':'Failed','message':'m'}}}",
     "restore from s (Failed): m"},
    {REQUEST "'restore':{'snapshotName':'s','requestID':'0','phase':'Failed','message':'m'}}}", NULL},
    {REQUEST "'restore':{'snapshotName':'s','requestID':'1','phase':'Completed','message':'m'}}}", NULL},
    {"{'spec':{'fromSnapshot':'s'},'status':{'fromSnapshot':{'snapshotName':'s','phase':'Failed','message':'m'},"
     "'conditions':[{'type':'Stalled','status':'True','message':'m','observedGeneration':2}]}}",
     "start from s (Failed): m"},
};

START_TEST(status__shows_an_unfinished_restore) {
    ck_assert(fake_kube_touch(the.kube, "cocoonsets", "prod", "demo", waits[_i].key));
    run("status -o json", NULL, 0, NULL);
    json_t *document cc_cleanup(cc_json_decref_p) = json_loads(the.out, 0, NULL);
    const json_t *set = json_array_get(cc_json_member(document, "sets"), 0);
    const char *field = cc_text_starts_with(waits[_i].value, "start") ? "fromSnapshot" : "restore";
    ck_assert_pstr_eq(cc_json_text(set, "waitsFor"), waits[_i].value);
    ck_assert_pstr_eq(cc_json_text(cc_json_member(set, field), "message"), "m");
}
END_TEST

int main(void) {
    Suite *suite = suite_create("named_snapshots");
    TCase *tests = tcase_create("named_snapshots");

    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_loop_test(tests, arguments__names_and_their_types, 0, CC_ARRAY_LENGTH(accepted));
    tcase_add_loop_test(tests, arguments__refused, 0, CC_ARRAY_LENGTH(refused));
    tcase_add_test(tests, snapshot__is_named_by_its_source_and_the_time);
    tcase_add_test(tests, snapshot__a_long_source_gives_a_valid_name);
    tcase_add_test(tests, snapshot__needs_its_source_and_the_crd);
    tcase_add_test(tests, snapshot__wait_ends_when_it_is_ready_or_has_failed);
    tcase_add_test(tests, restore__each_call_is_a_new_request);
    tcase_add_loop_test(tests, restore_and_fork__write_nothing_for_an_unusable_snapshot, 0, 2);
    tcase_add_loop_test(tests, changes__wait_by_default_and_say_what_a_timeout_leaves, 0, CC_ARRAY_LENGTH(unfinished));
    tcase_add_test(tests, changes__only_a_write_without_a_response_may_continue);
    tcase_add_test(tests, restore__wait_follows_its_own_request_until_the_set_runs);
    tcase_add_loop_test(tests, restore__how_a_wait_ends, 0, CC_ARRAY_LENGTH(restore_ends));
    tcase_add_test(tests, fork__names_its_snapshot_and_what_the_user_adds);
    tcase_add_test(tests, fork__refuses_an_older_operator);
    tcase_add_test(tests, fork__knows_an_older_schema_by_the_refused_field);
    tcase_add_test(tests, fork__leaves_an_existing_set_alone_and_creates_the_others);
    tcase_add_test(tests, fork__waits_for_each_set);
    tcase_add_loop_test(tests, fork__of_a_set_deletes_its_snapshot_only_when_every_fork_runs, 0, 2);
    tcase_add_test(tests, fork__of_a_set_starts_from_a_local_capture);
    tcase_add_test(tests, fork__of_a_set_leaves_nothing_without_a_capture);
    tcase_add_test(tests, fork__names_the_virtual_node_of_a_host);
    tcase_add_test(tests, snapshot__of_a_claim_is_that_of_its_set);
    tcase_add_test(tests, snapshot__says_what_it_does_and_does_not_wait_for);
    tcase_add_test(tests, snapshots__lists_every_kind_of_the_set_the_oldest_first);
    tcase_add_test(tests, snapshots__outlive_their_set);
    tcase_add_loop_test(tests, snapshots__goes_on_to_the_registry_without_the_crd_or_the_right, 0, 2);
    tcase_add_loop_test(tests, status__shows_an_unfinished_restore, 0, CC_ARRAY_LENGTH(waits));
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
