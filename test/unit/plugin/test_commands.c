/* The commands of `kubectl cocoon` against an API server in memory. */
#include "app.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "aio/fiber.h"
#include "base/alloc.h"
#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"
#include "base/yaml.h"
#include "commands/commands.h"
#include "meta/keys.h"
#include "oci/tombstone.h"
#include "support/fake_kube.h"
#include "support/fiber_test.h"
#include "support/memory_registry.h"
#include "view/output.h"

struct run {
    struct fake_kube *kube;
    struct cc_loop *loop;
    struct kc_app app;
    const char *line;
    int rc;
    struct cc_err err;
    char *out, *progress;
    size_t out_bytes, progress_bytes;
    CC_YIELDS void (*meanwhile)(struct fake_kube *kube); /* what the cluster does while the command waits */
};

#define SET                                                                                                            \
    "{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSet','metadata':{'name':'demo','namespace':'prod'},"
#define STATUS(generation, phase) "{'status':{'observedGeneration':" generation ",'phase':'" phase "'}}"

static void open_run(struct run *run) {
    memset(run, 0, sizeof *run);
    run->loop = cc_test_loop_virtual();
    run->kube = fake_kube_new(run->loop);
    fake_kube_put_text(run->kube,
                       SET "'spec':{'agent':{'image':'i'}},'status':{'observedGeneration':1,'phase':'Running'}}");
    fake_kube_put_text(run->kube, "{'apiVersion':'v1','kind':'Node','metadata':{'name':'n2'}}");
    fake_kube_put_pod(run->kube, "prod", "demo-0", "n1", "cocoonset.cocoonstack.io/name=demo",
                      "vm.cocoonstack.io/name=vk-prod-demo-0-71ea62");
}

static void close_run(struct run *run) {
    free(run->out);
    free(run->progress);
    fake_kube_free(run->kube);
    cc_loop_free(run->loop);
}

static void command_fiber(void *arg) {
    struct run *run = arg;
    char *copy = cc_xstrdup(run->line);
    char *argv[10] = {(char[]){"kubectl-cocoon"}};
    char *rest = copy;
    int argc = 1;

    for (char *word; argc < 9 && (word = strsep(&rest, " "));)
        argv[argc++] = word;
    run->app = (struct kc_app){.loop = run->loop, .namespace = "prod"};
    cc_arena_init(&run->app.arena);
    ck_assert_int_eq(kc_arguments_parse(argc, argv, &run->app.arguments, &run->err), 0);
    run->app.namespace = run->app.arguments.all_namespaces ? "" : "prod";
    run->app.kube.transport = fake_kube_transport(run->kube);
    run->app.out = open_memstream(&run->out, &run->out_bytes);
    run->app.progress = open_memstream(&run->progress, &run->progress_bytes);
    run->rc = kc_run(&run->app, &run->err);
    fclose(run->app.out);
    fclose(run->app.progress);
    cc_arena_done(&run->app.arena);
    free(copy);
}

static void cluster_fiber(void *arg) {
    struct run *run = arg;

    run->meanwhile(run->kube);
}

static void both(void *arg) {
    struct run *run = arg;

    if (run->meanwhile)
        cc_fiber_detach(cc_fiber_start(run->loop, "cluster", cluster_fiber, run));
    command_fiber(run);
}

static void execute(struct run *run, const char *line) {
    free(run->out);
    free(run->progress);
    run->line = line;
    run->err = (struct cc_err){0};
    cc_test_run_on(run->loop, both, run);
}

static void step(struct fake_kube *kube, int64_t ms, const char *patch) {
    ck_assert_int_eq(cc_sleep_ms(ms, NULL), 0);
    ck_assert(fake_kube_touch(kube, "cocoonsets", "prod", "demo", patch));
}

static void falls_asleep(struct fake_kube *kube) {
    step(kube, 2500, STATUS("2", "Suspending"));
    step(kube, 4000, STATUS("2", "Failed"));
    step(kube, 4000, STATUS("2", "Suspended"));
}

START_TEST(commands__suspend_waits_until_all_sleep) {
    struct run run;

    open_run(&run);
    run.meanwhile = falls_asleep;
    execute(&run, "suspend demo --wait");
    ck_assert_msg(run.rc == 0, "%s", run.err.msg);
    ck_assert_str_eq(run.out, "cocoonset.cocoonset.cocoonstack.io/demo suspended\n");
    /* A stale Running does not count; Failed is not final. */
    ck_assert_str_eq(run.progress, "demo: waiting for the operator, 0/0 agents and 0/0 toolboxes ready\n"
                                   "demo: Suspending, 0/0 agents and 0/0 toolboxes ready\n"
                                   "demo: Failed, 0/0 agents and 0/0 toolboxes ready\n"
                                   "demo: Suspended, 0/0 agents and 0/0 toolboxes ready\n");
    const struct fake_kube_request_log *patch = fake_kube_request_at(run.kube, "PATCH", NULL, 0);
    char *body = cc_json_dump(patch->body);
    ck_assert_str_eq(body, "{\"spec\":{\"suspend\":true}}");
    free(body);
    close_run(&run);
}
END_TEST

START_TEST(commands__wait_ends_in_time) {
    struct run run;

    open_run(&run);
    execute(&run, "suspend demo --wait --timeout 5s");
    ck_assert_int_eq(run.rc, CC_TIMEOUT);
    ck_assert(cc_text_starts_with(run.err.msg, "timed out waiting for the condition: demo: waiting for the operator"));
    close_run(&run);
}
END_TEST

static void somebody_else(struct fake_kube *kube) {
    step(kube, 2500, "{'spec':{'suspend':false}}");
}

START_TEST(commands__wait_ends_when_somebody_else_changes_the_set) {
    struct run run;

    open_run(&run);
    run.meanwhile = somebody_else;
    execute(&run, "suspend demo --wait");
    ck_assert_int_eq(run.rc, CC_INVALID);
    ck_assert_str_eq(run.err.msg, "stopped waiting: another client changed spec.suspend of CocoonSet demo");
    close_run(&run);
}
END_TEST

START_TEST(commands__wait_survives_an_api_server_that_restarts) {
    struct run run;
    struct fake_kube_fault fault = {.kind = FAKE_KUBE_REFUSE, .method = "GET", .skip = 1, .count = 4};

    open_run(&run);
    run.meanwhile = falls_asleep;
    fake_kube_fail(run.kube, &fault);
    execute(&run, "suspend demo --wait");
    ck_assert_msg(run.rc == 0, "%s", run.err.msg);
    close_run(&run);
}
END_TEST

START_TEST(commands__wake_without_waiting) {
    struct run run;

    open_run(&run);
    execute(&run, "wake demo --wait=false");
    ck_assert_int_eq(run.rc, 0);
    ck_assert_str_eq(run.out, "cocoonset.cocoonset.cocoonstack.io/demo is being woken\n");
    ck_assert_str_eq(run.progress, "");
    execute(&run, "wake demo -o json --wait=false");
    json_t *json = json_loads(run.out, 0, NULL);
    ck_assert(!cc_json_bool(cc_json_member(json, "spec"), "suspend"));
    json_decref(json);
    close_run(&run);
}
END_TEST

#define IDLE_SET(spec, status)                                                                                         \
    SET "'spec':{" spec                                                                                                \
        "'idle':{'suspendAfter':'10m'},'agent':{'image':'i'}},'status':{'observedGeneration':9," status "}}"
#define IS_IDLE "'phase':'Suspended','suspendReason':'Idle'"

static const char *wake_request_of(struct fake_kube *kube, size_t patch_index) {
    const json_t *patch = fake_kube_request_at(kube, "PATCH", NULL, patch_index)->body;

    return cc_json_text(cc_json_path(patch, "metadata", "annotations", NULL), CC_KEY_WAKE_REQUEST);
}

static const struct {
    const char *set, *spec_patch;
    bool has_request;
} wake_patches[] = {
    {IDLE_SET("", IS_IDLE), NULL, true},
    {IDLE_SET("", "'phase':'Running'"), NULL, true},
    {IDLE_SET("'suspend':true,", IS_IDLE), "{\"suspend\":false}", true},
    {SET "'spec':{'agent':{'image':'i'}}}", "{\"suspend\":false}", false},
};

START_TEST(commands__wake_changes_the_spec_of_an_idle_set_only_to_clear_suspend) {
    struct run run;

    open_run(&run);
    fake_kube_put_text(run.kube, wake_patches[_i].set);
    execute(&run, "wake demo --wait=false");
    ck_assert_msg(run.rc == 0, "%s", run.err.msg);
    ck_assert_uint_eq(fake_kube_writes(run.kube), 1);
    const json_t *spec = cc_json_member(fake_kube_request_at(run.kube, "PATCH", NULL, 0)->body, "spec");
    char *text = spec ? cc_json_dump(spec) : NULL;
    ck_assert_pstr_eq(text, wake_patches[_i].spec_patch);
    ck_assert_int_eq(wake_request_of(run.kube, 0) != NULL, wake_patches[_i].has_request);
    free(text);
    close_run(&run);
}
END_TEST

START_TEST(commands__each_wake_request_is_new_and_not_a_connection) {
    struct run run;

    open_run(&run);
    fake_kube_put_text(run.kube, IDLE_SET("", IS_IDLE));
    execute(&run, "wake demo --wait=false");
    execute(&run, "wake demo --wait=false");
    ck_assert_str_ne(wake_request_of(run.kube, 0), wake_request_of(run.kube, 1));
    ck_assert(!cc_text_starts_with(wake_request_of(run.kube, 0), CC_WAKE_BY_CONNECTION));
    close_run(&run);
}
END_TEST

static void a_connection_overtakes(struct fake_kube *kube) {
    step(kube, 1500, "{'metadata':{'annotations':{'" CC_KEY_WAKE_REQUEST "':'connection-1'}}}");
    step(kube, 2000, "{'status':{'wakeRequest':'connection-1','suspendReason':null}}");
    step(kube, 2000, "{'status':{'phase':'Running'}}");
}

START_TEST(commands__wake_waits_until_the_latest_request_is_acted_on) {
    struct run run;

    open_run(&run);
    fake_kube_put_text(run.kube, IDLE_SET("", IS_IDLE));
    run.meanwhile = a_connection_overtakes;
    execute(&run, "wake demo --wait");
    ck_assert_msg(run.rc == 0, "%s", run.err.msg);
    ck_assert_str_eq(run.progress, "demo: waiting for the operator, 0/0 agents and 0/0 toolboxes ready\n"
                                   "demo: Suspended, 0/0 agents and 0/0 toolboxes ready\n"
                                   "demo: Running, 0/0 agents and 0/0 toolboxes ready\n");
    close_run(&run);
}
END_TEST

#define EXPIRES(time) "'lifecycle':{'shutdownTime':'2026-08-30T" time "Z'},"
#define EXPIRED_AT(time)                                                                                               \
    "CocoonSet demo expired at 2026-08-30T" time "Z: to resume it, move or remove spec.lifecycle.shutdownTime"
static const struct {
    const char *set, *message;
    size_t writes;
} expired_wakes[] = {
    {IDLE_SET(EXPIRES("11:00:00") "'suspend':true,", "'phase':'Suspended'"), EXPIRED_AT("11:00:00"), 0},
    /* By the operator's clock. */
    {IDLE_SET(EXPIRES("12:30:00"), "'suspendReason':'Expired'"), EXPIRED_AT("12:30:00"), 0},
    /* During the wait. */
    {IDLE_SET(EXPIRES("12:00:05"), IS_IDLE), EXPIRED_AT("12:00:05"), 1},
};

START_TEST(commands__wake_of_an_expired_set_names_the_remedy) {
    struct run run;

    open_run(&run);
    fake_kube_put_text(run.kube, expired_wakes[_i].set);
    execute(&run, "wake demo --wait");
    ck_assert_int_eq(run.rc, CC_INVALID);
    ck_assert_str_eq(run.err.msg, expired_wakes[_i].message);
    ck_assert_uint_eq(fake_kube_writes(run.kube), expired_wakes[_i].writes);
    close_run(&run);
}
END_TEST

START_TEST(commands__who_may_only_patch_can_clear_suspend) {
    struct run run;
    struct fake_kube_fault fault = {.kind = FAKE_KUBE_STATUS, .method = "GET", .status = 403, .count = -1};

    open_run(&run);
    fake_kube_fail(run.kube, &fault);
    execute(&run, "wake demo --wait=false");
    ck_assert_msg(run.rc == 0, "%s", run.err.msg);
    ck_assert_uint_eq(fake_kube_writes(run.kube), 1);
    close_run(&run);
}
END_TEST

START_TEST(commands__migrate_of_an_idle_set_is_deferred) {
    struct run run;

    open_run(&run);
    fake_kube_put_text(run.kube, IDLE_SET("", IS_IDLE));
    execute(&run, "migrate demo n2 --wait");
    ck_assert_msg(run.rc == 0, "%s", run.err.msg);
    ck_assert_str_eq(run.out, "cocoonset.cocoonset.cocoonstack.io/demo moves when it is woken\n");
    close_run(&run);
}
END_TEST

static void moves(struct fake_kube *kube) {
    step(kube, 1500, STATUS("2", "Migrating"));
    /* Running already, but the main is where it was. */
    step(kube, 2000, STATUS("2", "Running"));
    ck_assert_int_eq(cc_sleep_ms(5000, NULL), 0);
    ck_assert(fake_kube_touch(kube, "pods", "prod", "demo-0", "{'spec':{'nodeName':'n2'}}"));
}

START_TEST(commands__migrate_waits_for_the_main_to_arrive) {
    struct run run;

    open_run(&run);
    run.meanwhile = moves;
    execute(&run, "migrate demo n2 --wait");
    ck_assert_msg(run.rc == 0, "%s", run.err.msg);
    ck_assert_str_eq(run.out, "cocoonset.cocoonset.cocoonstack.io/demo migrated\n");
    ck_assert_str_eq(fake_kube_text(run.kube, "cocoonsets", "prod", "demo", "spec/nodeName"), "n2");
    close_run(&run);
}
END_TEST

START_TEST(commands__migrate_of_a_sleeping_set_does_not_claim_that_it_moved) {
    struct run run;

    open_run(&run);
    fake_kube_put_text(run.kube, SET "'spec':{'suspend':true,'agent':{'image':'i'}},"
                                     "'status':{'observedGeneration':9,'phase':'Suspended'}}");
    execute(&run, "migrate demo n2 --wait");
    ck_assert_msg(run.rc == 0, "%s", run.err.msg);
    ck_assert_str_eq(run.out, "cocoonset.cocoonset.cocoonstack.io/demo moves when it is woken\n");
    close_run(&run);
}
END_TEST

START_TEST(commands__migrate_to_a_node_that_does_not_exist_changes_nothing) {
    struct run run;
    struct cc_arena arena;

    open_run(&run);
    execute(&run, "migrate demo n3 --wait=false");
    ck_assert_int_eq(run.rc, CC_NOT_FOUND);
    ck_assert_uint_eq(fake_kube_writes(run.kube), 0);
    cc_arena_init(&arena);
    ck_assert_str_eq(kc_error_text(&run.err, &arena), "Error from server (NotFound): nodes \"n3\" not found");
    cc_arena_done(&arena);
    close_run(&run);
}
END_TEST

START_TEST(commands__who_may_not_read_nodes_can_migrate) {
    struct run run;
    struct fake_kube_fault fault = {.kind = FAKE_KUBE_STATUS, .path = "/nodes/", .status = 403, .count = -1};

    open_run(&run);
    fake_kube_fail(run.kube, &fault);
    execute(&run, "migrate demo n3 --wait=false");
    ck_assert_msg(run.rc == 0, "%s", run.err.msg);
    close_run(&run);
}
END_TEST

static void naps(struct fake_kube *kube) {
    ck_assert_int_eq(cc_sleep_ms(3000, NULL), 0);
    ck_assert(fake_kube_touch(kube, "cocoonhibernations", "prod", "demo-0",
                              "{'status':{'observedGeneration':1,'phase':'Hibernated'}}"));
}

START_TEST(commands__hibernate_makes_one_object_and_flips_it_later) {
    struct run run;

    open_run(&run);
    run.meanwhile = naps;
    execute(&run, "hibernate demo-0 --wait");
    ck_assert_msg(run.rc == 0, "%s", run.err.msg);
    ck_assert_str_eq(run.out, "cocoonhibernation.cocoonset.cocoonstack.io/demo-0 hibernated\n");
    ck_assert_str_eq(fake_kube_text(run.kube, "cocoonhibernations", "prod", "demo-0", "spec/desire"), "Hibernate");
    ck_assert_str_eq(fake_kube_text(run.kube, "cocoonhibernations", "prod", "demo-0", "spec/podRef/name"), "demo-0");
    run.meanwhile = NULL;
    execute(&run, "hibernate demo-0 --wake --wait=false");
    ck_assert_int_eq(run.rc, 0);
    ck_assert_str_eq(fake_kube_text(run.kube, "cocoonhibernations", "prod", "demo-0", "spec/desire"), "Wake");
    ck_assert_uint_eq(fake_kube_count(run.kube, "cocoonhibernations"), 1);
    execute(&run, "hibernate demo-9 --wait=false");
    ck_assert_int_eq(run.rc, CC_NOT_FOUND);
    ck_assert_uint_eq(fake_kube_count(run.kube, "cocoonhibernations"), 1);
    close_run(&run);
}
END_TEST

START_TEST(commands__hibernate_prints_the_object_as_it_is_after_the_wait) {
    struct run run;

    open_run(&run);
    run.meanwhile = naps;
    execute(&run, "hibernate demo-0 --wait -o json");
    ck_assert_msg(run.rc == 0, "%s", run.err.msg);
    json_t *json = json_loads(run.out, 0, NULL);
    ck_assert_pstr_eq(cc_json_text(cc_json_member(json, "status"), "phase"), "Hibernated");
    json_decref(json);
    close_run(&run);
}
END_TEST

#define CR                                                                                                             \
    "{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonHibernation','metadata':{'name':'demo-0',"              \
    "'namespace':'prod','generation':1"

/* Its operator has not finished with it: a new wish would go with it. */
START_TEST(commands__hibernate_refuses_an_object_that_is_going) {
    struct run run;

    open_run(&run);
    fake_kube_put_text(run.kube, CR ",'deletionTimestamp':'2026-08-30T12:00:00Z','finalizers':['x/y']},"
                                    "'spec':{'podRef':{'name':'demo-0'},'desire':'Wake'}}");
    execute(&run, "hibernate demo-0 --wait=false");
    ck_assert_int_eq(run.rc, CC_CONFLICT);
    ck_assert(cc_text_contains(run.err.msg, "CocoonHibernation demo-0 is being deleted"));
    ck_assert_uint_eq(fake_kube_writes(run.kube), 0);
    close_run(&run);
}
END_TEST

static void set_is_suspended(struct fake_kube *kube) {
    ck_assert_int_eq(cc_sleep_ms(2500, NULL), 0);
    ck_assert(fake_kube_touch(kube, "cocoonhibernations", "prod", "demo-0",
                              "{'status':{'conditions':[{'type':'Ready','status':'False','reason':'Pending',"
                              "'message':'waiting: CocoonSet demo is suspended','observedGeneration':2,"
                              "'lastTransitionTime':'2026-08-30T12:00:00Z'}]}}"));
}

/* The operator has answered, though it keeps the phase and its generation until it can begin. */
START_TEST(commands__hibernate_says_what_the_operator_waits_for) {
    struct run run;

    open_run(&run);
    fake_kube_put_text(run.kube, CR "},'spec':{'podRef':{'name':'demo-0'},'desire':'Hibernate'},"
                                    "'status':{'observedGeneration':1,'phase':'Hibernated'}}");
    run.meanwhile = set_is_suspended;
    execute(&run, "hibernate demo-0 --wake --wait --timeout 5s");
    ck_assert_int_eq(run.rc, CC_TIMEOUT);
    ck_assert_str_eq(run.progress,
                     "demo-0: waiting for the operator\n"
                     "demo-0: Hibernated, waiting: CocoonSet demo is suspended\n"
                     "Pod demo-0 is still being woken. To undo that, run `kubectl cocoon hibernate -n prod demo-0`.\n");
    close_run(&run);
}
END_TEST

START_TEST(commands__status_shows_what_can_be_read) {
    struct run run;

    open_run(&run);
    fake_kube_put_text(run.kube,
                       "{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSet','metadata':{'name':'broken',"
                       "'namespace':'prod'},'spec':{'agent':7}}");
    execute(&run, "status");
    ck_assert_msg(run.rc == 0, "%s", run.err.msg);
    ck_assert(cc_text_contains(run.out, "demo        set "));
    ck_assert(cc_text_contains(run.progress, "warning: CocoonSet broken left out: "));
    execute(&run, "status demo");
    ck_assert_int_eq(run.rc, 0);
    ck_assert(cc_text_contains(run.out, "└─ demo-0"));
    execute(&run, "status nothing");
    ck_assert_int_eq(run.rc, CC_NOT_FOUND);
    close_run(&run);
}
END_TEST

START_TEST(commands__snapshots_need_a_registry) {
    struct run run;

    unsetenv("OCI_REGISTRY");
    open_run(&run);
    execute(&run, "snapshots demo");
    ck_assert_int_eq(run.rc, CC_INVALID);
    ck_assert(cc_text_contains(run.err.msg, "Set OCI_REGISTRY or --registry"));
    execute(&run, "snapshots demo --registry none");
    ck_assert(cc_text_contains(run.err.msg, "there is no registry"));
    close_run(&run);
}
END_TEST

struct listing {
    struct run run;
    char text[200]; /* the rows: "demo-0:hibernate " */
};

static void list_snapshots(void *arg) {
    struct listing *listing = arg;
    struct cc_memory_registry *store = cc_memory_registry_new();
    struct cc_registry port = cc_memory_registry_port(store);
    struct cc_object *set = NULL;
    json_t *rows = json_array();
    const json_t *row;
    size_t i;

    cc_memory_registry_put_snapshot(store, "vk-prod-demo-0", "hibernate", "s", "ubuntu:24.04", NULL);
    cc_memory_registry_put_snapshot(store, "vk-prod.demo-tb", "latest", "s", "ubuntu:24.04", NULL);
    /* Its deletion was begun: both daemons read that as absent. */
    struct cc_buf tombstone;
    cc_buf_init(&tombstone, CC_TOMBSTONE_BYTES_MAX);
    cc_tombstone_make(&tombstone);
    cc_memory_registry_manner(store)->refuse_all_deletes = true;
    cc_memory_registry_put_tag(store, "vk-prod-demo-0", "latest", tombstone.data);
    cc_buf_done(&tombstone);
    ck_assert_int_eq(
        cc_cocoonset_resource.decode(fake_kube_get(listing->run.kube, "cocoonsets", "prod", "demo"), &set, NULL), 0);
    cc_arena_init(&listing->run.app.arena);
    ck_assert_int_eq(kc_list_snapshots(&listing->run.app, &port, cc_cocoonset_of(set), rows, NULL), 0);
    json_array_foreach (rows, i, row) {
        size_t used = strlen(listing->text);
        snprintf(listing->text + used, sizeof listing->text - used, "%s:%s ", cc_json_text(row, "pod"),
                 cc_json_text(row, "tag"));
    }
    cc_arena_done(&listing->run.app.arena);
    json_decref(rows);
    cc_object_unref(set);
    cc_memory_registry_free(store);
}

/* A set that an older operator made: its pods keep the names of their VMs for life. */
START_TEST(commands__snapshots_of_vms_with_older_names) {
    struct listing listing = {0};

    open_run(&listing.run);
    fake_kube_put_text(listing.run.kube,
                       SET "'spec':{'agent':{'image':'i'},'toolboxes':[{'name':'tb','image':'i'}]},'status':{'agents':["
                           "{'slot':0,'role':'main','podName':'demo-0','vmName':'vk-prod-demo-0'}],"
                           "'toolboxes':[{'name':'tb','podName':'demo-tb','vmName':'vk-prod.demo-tb'}]}}");
    cc_test_run_on(listing.run.loop, list_snapshots, &listing);
    ck_assert_str_eq(listing.text, "demo-0:hibernate demo-tb:latest ");
    close_run(&listing.run);
}
END_TEST

START_TEST(commands__errors_that_are_not_the_servers) {
    struct cc_err err = {0};
    struct cc_arena arena;

    cc_arena_init(&arena);
    cc_ignore(cc_err_set(&err, CC_INVALID, "no such file: x"), "wanted");
    ck_assert_str_eq(kc_error_text(&err, &arena), "error: no such file: x");
    cc_ignore(cc_err_set(&err, CC_INVALID, "the guest said: \033[2J\rx\ny"), "wanted");
    ck_assert_str_eq(kc_error_text(&err, &arena), "error: the guest said:  [2J x\ny");
    cc_arena_done(&arena);
}
END_TEST

static void scaled_meanwhile(struct fake_kube *kube) {
    step(kube, 1500, "{'spec':{'agent':{'replicas':3}}}");
    step(kube, 3000, STATUS("3", "Suspended"));
}

START_TEST(commands__wait_outlasts_an_unrelated_edit) {
    struct run run;

    open_run(&run);
    run.meanwhile = scaled_meanwhile;
    execute(&run, "suspend demo --wait");
    ck_assert_msg(run.rc == 0, "%s", run.err.msg);
    close_run(&run);
}
END_TEST

#define POD_IS_READY "{'status':{'conditions':[{'type':'Ready','status':'True'}]}}"

static void hold(struct run *run, const char *pod) {
    char *text = cc_xasprintf("{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonHibernation',"
                              "'metadata':{'name':'nap','namespace':'prod'},"
                              "'spec':{'podRef':{'name':'%s'},'desire':'Hibernate'}}",
                              pod);

    fake_kube_put_text(run->kube, text);
    free(text);
}

/* The set has seen every spec that the test writes, and demo-1 is hibernated. */
static void open_with_hibernated_sub_agent(struct run *run) {
    open_run(run);
    fake_kube_put_text(run->kube, SET "'spec':{'agent':{'image':'i','replicas':1}},"
                                      "'status':{'observedGeneration':9,'phase':'Scaling'}}");
    fake_kube_put_pod(run->kube, "prod", "demo-1", "n1", "cocoonset.cocoonstack.io/name=demo",
                      "vm.cocoonstack.io/lifecycle-state=hibernated");
}

START_TEST(commands__migrate_does_not_wait_for_other_pods) {
    struct run run;

    open_with_hibernated_sub_agent(&run);
    ck_assert(fake_kube_touch(run.kube, "pods", "prod", "demo-0", "{'spec':{'nodeName':'n2'}}"));
    execute(&run, "migrate demo n2 --wait --timeout=5s");
    ck_assert_int_eq(run.rc, CC_TIMEOUT); /* there, but not restored yet */
    ck_assert(fake_kube_touch(run.kube, "pods", "prod", "demo-0", POD_IS_READY));
    execute(&run, "migrate demo n2 --wait --timeout=5s");
    ck_assert_msg(run.rc == 0, "%s", run.err.msg);
    ck_assert_str_eq(run.out, "cocoonset.cocoonset.cocoonstack.io/demo migrated\n");
    close_run(&run);
}
END_TEST

START_TEST(commands__migrate_of_a_held_main_agent_is_deferred) {
    struct run run;

    open_with_hibernated_sub_agent(&run);
    hold(&run, "demo-0");
    execute(&run, "migrate demo n2 --wait");
    ck_assert_msg(run.rc == 0, "%s", run.err.msg);
    ck_assert_str_eq(run.out, "cocoonset.cocoonset.cocoonstack.io/demo moves when it is woken\n");
    close_run(&run);
}
END_TEST

START_TEST(commands__wake_waits_for_all_but_held_pods) {
    struct run run;

    open_with_hibernated_sub_agent(&run);
    hold(&run, "demo-1");
    execute(&run, "wake demo --wait --timeout=5s");
    ck_assert_int_eq(run.rc, CC_TIMEOUT); /* demo-0 is not ready */
    ck_assert(fake_kube_touch(run.kube, "pods", "prod", "demo-0", POD_IS_READY));
    execute(&run, "wake demo --wait --timeout=5s");
    ck_assert_msg(run.rc == 0, "%s", run.err.msg);
    hold(&run, "demo-7");
    execute(&run, "wake demo --wait --timeout=5s");
    ck_assert_int_eq(run.rc, CC_TIMEOUT); /* nothing holds demo-1 */
    close_run(&run);
}
END_TEST

START_TEST(commands__a_failure_does_not_stop_the_other_sets) {
    struct run run;

    open_run(&run);
    execute(&run, "suspend first demo last -o name --wait=false");
    ck_assert_int_eq(run.rc, CC_NOT_FOUND);
    ck_assert_str_eq(run.out, "cocoonset.cocoonset.cocoonstack.io/demo\n");
    ck_assert(cc_text_contains(run.progress, "\"first\" not found"));
    ck_assert(cc_text_contains(run.err.msg, "\"last\" not found"));
    execute(&run, "wake -l team=none --wait=false");
    ck_assert_int_eq(run.rc, 0);
    ck_assert_uint_eq(fake_kube_requests(run.kube, "PATCH", "/demo"), 1);
    execute(&run, "wake --all -o yaml --wait=false");
    ck_assert(cc_text_contains(run.out, "kind: List\nitems:\n- "));
    ck_assert_uint_eq(fake_kube_requests(run.kube, "PATCH", "/demo"), 2);
    close_run(&run);
}
END_TEST

START_TEST(commands__request_timeout_is_not_a_timeout_of_the_wait) {
    struct run run;
    struct fake_kube_fault fault = {.kind = FAKE_KUBE_HANG, .count = -1};

    open_run(&run);
    fake_kube_fail(run.kube, &fault);
    struct cc_mono start = cc_loop_now_mono(run.loop);
    execute(&run, "suspend demo --wait --request-timeout=2");
    ck_assert_int_eq(run.rc, CC_TIMEOUT);
    ck_assert_int_eq(cc_mono_diff_ms(cc_loop_now_mono(run.loop), start), 2000);
    ck_assert(cc_text_contains(run.err.msg, "--request-timeout"));
    ck_assert(!run.app.wait_timed_out);
    close_run(&run);
}
END_TEST

/* Reports another figure each minute for two hours, and then stalls. */
static void download_slowly(struct fake_kube *kube) {
    for (int minutes = 0; minutes <= 120; minutes++) {
        char *patch cc_cleanup(cc_free_p) =
            cc_xasprintf("{'metadata':{'annotations':{'vm.cocoonstack.io/lifecycle-state':'creating',"
                         "'vm.cocoonstack.io/lifecycle-state-message':'in progress: %d MiB'}}}",
                         minutes);

        ck_assert(fake_kube_touch(kube, "pods", "prod", "demo-0", patch));
        ck_assert_int_eq(cc_sleep_ms(60000, nullptr), 0);
    }
}

static const char *const SLOW_WAITS[] = {"wake demo", "wake demo --timeout=10m"};
static const int SLOW_WAIT_MINUTES[] = {120 + 60 + 10, 10};
static int64_t waited_ms;

static void timed_command(void *arg) {
    struct cc_mono start = cc_now_mono();

    both(arg);
    waited_ms = cc_mono_diff_ms(cc_now_mono(), start);
}

START_TEST(commands__the_default_timeout_waits_for_a_download) {
    struct run run;

    open_run(&run);
    ck_assert(fake_kube_touch(run.kube, "cocoonsets", "prod", "demo", STATUS("9", "Pending")));
    run.line = SLOW_WAITS[_i];
    run.meanwhile = download_slowly;
    cc_test_run_on(run.loop, timed_command, &run);
    ck_assert_int_eq(run.rc, CC_TIMEOUT);
    ck_assert_int_eq((waited_ms + 30000) / 60000, SLOW_WAIT_MINUTES[_i]);
    close_run(&run);
}
END_TEST

#define LOSS                                                                                                           \
    "{'status':{'stateLosses':[{'podName':'demo-0','vmName':'vm','time':'2026-08-30T12:00:00Z',"                       \
    "'cause':'VMGone','message':'the VM\\nvanished'}]}}"
#define LOSS_WARNING                                                                                                   \
    "Warning: pod prod/demo-0 lost its guest's memory at 2026-08-30T12:00:00Z (VMGone): the VM vanished\n"

START_TEST(commands__status_shows_state_losses) {
    struct run run;

    open_run(&run);
    ck_assert(fake_kube_touch(run.kube, "cocoonsets", "prod", "demo", LOSS));
    execute(&run, "status demo demo --no-headers");
    ck_assert(cc_text_starts_with(run.out, "demo "));
    ck_assert_str_eq(run.progress, LOSS_WARNING);
    execute(&run, "status -o yaml");
    ck_assert_msg(cc_text_contains(run.out, "  stateLosses:\n  - podName: demo-0\n    vmName: vm\n"
                                            "    time: \"2026-08-30T12:00:00Z\"\n    cause: VMGone\n"),
                  "%s", run.out);
    close_run(&run);
}
END_TEST

static void changes_and_goes(struct fake_kube *kube) {
    step(kube, 2000, "{'metadata':{'labels':{'not':'shown'}}}");
    step(kube, 2000, STATUS("1", "Waking"));
    step(kube, 2000, LOSS);
    step(kube, 2000, STATUS("1", "Failed"));
    ck_assert_int_eq(cc_sleep_ms(2000, NULL), 0);
    ck_assert(fake_kube_drop(kube, "cocoonsets", "prod", "demo"));
}

static int occurrences(const char *text, const char *part) {
    int count = 0;

    for (; (text = strstr(text, part)); text++)
        count++;
    return count;
}

START_TEST(commands__watch_prints_each_change_once) {
    struct run run;

    open_run(&run);
    run.meanwhile = changes_and_goes;
    execute(&run, "status -w --request-timeout=1m");
    ck_assert_msg(run.rc == 0, "%s", run.err.msg);
    ck_assert_int_eq(occurrences(run.out, "WAITS FOR"), 1);
    ck_assert_int_eq(occurrences(run.out, " set "), 4);
    ck_assert_int_eq(occurrences(run.out, "Failed"), 1);
    ck_assert_str_eq(run.progress, LOSS_WARNING "CocoonSet prod/demo was deleted.\n");
    ck_assert_uint_eq(fake_kube_watch_count(run.kube, NULL), 0);
    close_run(&run);
}
END_TEST

START_TEST(commands__yaml_reads_back_as_the_same_document) {
    static const char text[] = "{\"strings\":[\"\",\"true\",\"No\",\"null\",\"~\",\"12\",\"1e3\",\"a: b\",\"a "
                               "#b\",\"a\\nb\",\"a \",\"é\\u0085\"],"
                               "\"7\":[1,-2.5,true,null,[],{}],\"f:x\":{\".\":{}}}";
    json_t *document = json_loads(text, 0, NULL), *again = NULL;
    char *yaml = NULL;
    size_t bytes = 0;
    FILE *out = open_memstream(&yaml, &bytes);

    kc_print_document(out, KC_OUTPUT_YAML, document);
    fclose(out);
    ck_assert_int_eq(cc_yaml_parse(yaml, bytes, &again, NULL), 0);
    ck_assert_msg(json_equal(document, again), "%s", yaml);
    ck_assert(cc_text_contains(yaml, "- \"No\"\n")); /* a boolean in YAML 1.1, which kubectl reads */
    json_decref(document);
    json_decref(again);
    free(yaml);
}
END_TEST

static void execute_with_input(struct run *run, const char *line, const char *input) {
    int ends[2];

    ck_assert_int_eq(pipe(ends), 0);
    ck_assert_int_eq(write(ends[1], input, strlen(input)), (ssize_t)strlen(input));
    ck_assert_int_eq(dup2(ends[0], STDIN_FILENO), STDIN_FILENO);
    close(ends[0]);
    close(ends[1]);
    execute(run, line);
    ck_assert(!strstr(run->out, "k3y") && !strstr(run->progress, "k3y") && !strstr(run->err.msg, "k3y"));
}

static const char *stored(const struct run *run, const char *path) {
    return fake_kube_text(run->kube, "secrets", "prod", "key", path);
}

START_TEST(commands__credential_creates_and_rotates) {
    struct run run;

    open_run(&run);
    execute_with_input(&run, "credential key --domain a --domain b --bearer",
                       _i ? " \tbEARER \tk3y\t \n" : "\xef\xbb\xbfk3y\r\n");
    ck_assert_str_eq(run.out, "secret/key created\n");
    ck_assert(!strstr(run.progress, "warning"));
    ck_assert_pstr_eq(stored(&run, "data/domains"), "YSxi");
    ck_assert_pstr_eq(stored(&run, "data/value"), "QmVhcmVyIGszeQ==");
    ck_assert(fake_kube_touch(run.kube, "secrets", "prod", "key", "{'metadata':{'annotations':{'copy':'k3y'}}}"));
    execute_with_input(&run, "credential key --domain a --username u -o json", "k3y");
    ck_assert(strstr(run.progress, "--domain b") && !strstr(run.progress, "header"));
    ck_assert_pstr_eq(stored(&run, "data/password"), "azN5");
    ck_assert(cc_text_is_empty(stored(&run, "data/value")) && !strstr(run.out, "azN5"));
    execute_with_input(&run, "credential key --domain a", "k3y");
    ck_assert_ptr_nonnull(strstr(run.progress, "add --bearer"));
    execute_with_input(&run, "credential key --domain a --header X-Own", "'k3y'");
    ck_assert(strstr(run.progress, "quotes") && strstr(run.progress, "--header authorization") &&
              strstr(run.progress, "credentialHeaders"));
    close_run(&run);
}
END_TEST

START_TEST(commands__credential_for_a_repository) {
    static const char *const lines[] = {"credential key --username u --git https://a/B.git",
                                        "credential key --username u --git HTTPS://A:443/B.git/",
                                        "credential key --username u --git https://a/B"};
    static const char paths[] = "a/B.git/info/refs,a/B/info/refs,a/B.git/git-upload-pack,a/B/git-upload-pack,"
                                "a/B.git/git-receive-pack,a/B/git-receive-pack";
    char *encoded cc_cleanup(cc_free_p) = cc_base64_encode(paths, strlen(paths));
    struct run run;

    open_run(&run);
    execute_with_input(&run, "credential key --username u --domain a", "k3y");
    for (size_t i = 0; i < CC_ARRAY_LENGTH(lines); i++) {
        execute_with_input(&run, lines[i], "k3y");
        ck_assert(run.rc == 0 && !strstr(run.progress, "warning"));
        ck_assert_pstr_eq(stored(&run, "data/domains"), encoded);
    }
    execute_with_input(&run, "credential key --username u --git https://a/other", "k3y");
    ck_assert_ptr_nonnull(strstr(run.progress, "a/B/info/refs is removed"));
    execute_with_input(&run, "credential key --username u --domain a/*", "k3y");
    ck_assert_ptr_null(strstr(run.progress, "removed"));
    execute_with_input(&run, "credential key --username u --domain a", "k3y");
    ck_assert(strstr(run.progress, "now sent for all") && !strstr(run.progress, "removed"));
    close_run(&run);
}
END_TEST

static const struct {
    const char *flags, *input, *warning; /* NULL = none */
} TYPED_KEYS[] = {
    {"a --bearer", "SERVICE_API_KEY=k3y", "NAME=VALUE"},
    {"a --header X-Api-Key", "export TOKEN='k3y'", "NAME=VALUE"},
    {"a --header X-Api-Key", "\"api-key\": \"k3y\",", "NAME=VALUE"},
    {"a --username u", "password = k3y", "NAME=VALUE"},
    {"a --bearer", "${k3y}", "not expanded"},
    {"a --bearer", "`k3y`", "quotes"},
    {"a --username u", "k3y\u00a0\n", "no-break space"},
    {"a --username u", "\u200bk3y", "not printable"},
    {"a --username u", "\033[200~k3y", "not printable"},
    {"a --username u\u00a0", "k3y", "--username"},
    {"a --username u", "k3y", "LFS"},
    {"a/* --username u", "k3y", "LFS"},
    {"a/b.git/* --bearer", "k3y", "LFS"},
    {"a/v1/ --bearer", "k3y", "append *"},
    {"a --bearer", "k3yAAA==", NULL},
    {"a --bearer", "id:k3y", NULL},
    {"a", "Token token=k3y", NULL},
};

START_TEST(commands__credential_warns_of_likely_mistakes) {
    char *line cc_cleanup(cc_free_p) = cc_xasprintf("credential key --domain %s", TYPED_KEYS[_i].flags);
    const char *warning = TYPED_KEYS[_i].warning;
    struct run run;

    open_run(&run);
    execute_with_input(&run, line, TYPED_KEYS[_i].input);
    ck_assert_str_eq(run.out, "secret/key created\n");
    ck_assert_msg(warning ? cc_text_contains(run.progress, warning) : !strstr(run.progress, "warning"), "%s",
                  run.progress);
    close_run(&run);
}
END_TEST

START_TEST(commands__credential_writes_nothing_wrong) {
    char *large cc_cleanup(cc_free_p) = cc_xasprintf("%5000s", "k3y");
    const char *const rows[][3] = {
        {"credential key --domain a", "k3y", "give another name"},
        {"credential new --domain a --bearer", " \n", "is empty"},
        {"credential new --domain a --username u", "k3y\nmore", "one line"},
        {"credential new --domain a --bearer", "Bearer \n", "no key after"},
        {"credential new --domain a", "bearer ", "no key after"},
        {"credential new --domain a --bearer", "token k3y", "spaces or tabs"},
        {"credential new --domain a", "Authorization: Bearer k3y", "header's name"},
        {"credential new --domain a --header X-Api-Key", "X-API-Key:k3y", "header's name"},
        {"credential new --domain a", large, "too long"},
        {"credential new --domain *.a", "", "not a domain name"},
        {"credential new --domain a --header x:k3y", "", "its key header"},
    };
    struct run run;

    open_run(&run);
    fake_kube_put_text(run.kube, "{'apiVersion':'v1','kind':'Secret','metadata':{'namespace':'prod','name':'key'}}");
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        execute_with_input(&run, rows[i][0], rows[i][1]);
        ck_assert_msg(run.rc != 0 && strstr(run.err.msg, rows[i][2]), "%s: %s", rows[i][0], run.err.msg);
    }
    ck_assert_uint_eq(fake_kube_requests(run.kube, "POST", "secrets") + fake_kube_requests(run.kube, "PUT", "secrets"),
                      0);
    close_run(&run);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("commands");
    TCase *tests = tcase_create("commands");

    tcase_add_test(tests, commands__suspend_waits_until_all_sleep);
    tcase_add_test(tests, commands__wait_ends_in_time);
    tcase_add_test(tests, commands__wait_ends_when_somebody_else_changes_the_set);
    tcase_add_test(tests, commands__wait_survives_an_api_server_that_restarts);
    tcase_add_test(tests, commands__wake_without_waiting);
    tcase_add_test(tests, commands__migrate_waits_for_the_main_to_arrive);
    tcase_add_test(tests, commands__migrate_of_a_sleeping_set_does_not_claim_that_it_moved);
    tcase_add_test(tests, commands__migrate_to_a_node_that_does_not_exist_changes_nothing);
    tcase_add_test(tests, commands__who_may_not_read_nodes_can_migrate);
    tcase_add_test(tests, commands__hibernate_makes_one_object_and_flips_it_later);
    tcase_add_test(tests, commands__hibernate_prints_the_object_as_it_is_after_the_wait);
    tcase_add_test(tests, commands__hibernate_refuses_an_object_that_is_going);
    tcase_add_test(tests, commands__hibernate_says_what_the_operator_waits_for);
    tcase_add_test(tests, commands__status_shows_what_can_be_read);
    tcase_add_test(tests, commands__snapshots_need_a_registry);
    tcase_add_test(tests, commands__snapshots_of_vms_with_older_names);
    tcase_add_test(tests, commands__errors_that_are_not_the_servers);
    tcase_add_test(tests, commands__wait_outlasts_an_unrelated_edit);
    tcase_add_test(tests, commands__migrate_does_not_wait_for_other_pods);
    tcase_add_test(tests, commands__migrate_of_a_held_main_agent_is_deferred);
    tcase_add_test(tests, commands__wake_waits_for_all_but_held_pods);
    tcase_add_loop_test(tests, commands__wake_changes_the_spec_of_an_idle_set_only_to_clear_suspend, 0,
                        CC_ARRAY_LENGTH(wake_patches));
    tcase_add_test(tests, commands__each_wake_request_is_new_and_not_a_connection);
    tcase_add_test(tests, commands__wake_waits_until_the_latest_request_is_acted_on);
    tcase_add_loop_test(tests, commands__wake_of_an_expired_set_names_the_remedy, 0, CC_ARRAY_LENGTH(expired_wakes));
    tcase_add_test(tests, commands__who_may_only_patch_can_clear_suspend);
    tcase_add_test(tests, commands__migrate_of_an_idle_set_is_deferred);
    tcase_add_test(tests, commands__a_failure_does_not_stop_the_other_sets);
    tcase_add_test(tests, commands__request_timeout_is_not_a_timeout_of_the_wait);
    tcase_add_loop_test(tests, commands__the_default_timeout_waits_for_a_download, 0, CC_ARRAY_LENGTH(SLOW_WAITS));
    tcase_add_test(tests, commands__status_shows_state_losses);
    tcase_add_test(tests, commands__watch_prints_each_change_once);
    tcase_add_test(tests, commands__yaml_reads_back_as_the_same_document);
    tcase_add_loop_test(tests, commands__credential_creates_and_rotates, 0, 2);
    tcase_add_test(tests, commands__credential_for_a_repository);
    tcase_add_loop_test(tests, commands__credential_warns_of_likely_mistakes, 0, CC_ARRAY_LENGTH(TYPED_KEYS));
    tcase_add_test(tests, commands__credential_writes_nothing_wrong);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
