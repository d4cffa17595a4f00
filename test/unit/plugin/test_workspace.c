/* `kubectl cocoon create`, `delete` and the preparation of a session, against an API server in memory. */
#include "app.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "api/cocoonsnapshot.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "commands/guest_words.h"
#include "commands/main_pod.h"
#include "commands/sandbox_spec.h"
#include "meta/keys.h"
#include "support/fake_kube.h"
#include "support/fiber_test.h"

#define WORDS_MAX 40
#define GROUP "cocoonset.cocoonstack.io/v1"
#define BUILD "name.build.cocoonstack.io/"

static struct world {
    struct cc_loop *loop;
    struct fake_kube *kube;
    struct cc_arena arena;
    struct kc_arguments arguments;
    int rc;
    struct cc_err err;
    char *out, *progress;
} the;

static void put(const char *kind, const char *name, const char *metadata, const char *rest) {
    fake_kube_put_text(the.kube, cc_arena_printf(&the.arena,
                                                 "{'apiVersion':'" GROUP "','kind':'%s','metadata':{'name':'%s',"
                                                 "'namespace':'prod','uid':'uid-%s'%s},%s}",
                                                 kind, name, name, metadata, rest));
}

static void put_snapshot(const char *name, const char *labels) {
    put("CocoonSnapshot", name, cc_arena_printf(&the.arena, ",'labels':{%s}", labels),
        "'spec':{'source':{'kind':'CocoonSet','name':'dev'}},'status':{'phase':'Ready','setName':'dev',"
        "'members':[{'podName':'dev-0'}]}");
}

static void set_up(void) {
    the = (struct world){.loop = cc_test_loop_virtual()};
    the.kube = fake_kube_new(the.loop);
    fake_kube_add_resource(the.kube, GROUP, "CocoonClaim", "cocoonclaims", true);
    put("CocoonSet", "dev", "", "'spec':{'agent':{'image':'i'}},'status':{'observedGeneration':1,'phase':'Running'}");
    put("CocoonClaim", "warm", "", "'spec':{'poolRef':{'name':'p'}}");
}

static void tear_down(void) {
    free(the.out);
    free(the.progress);
    fake_kube_free(the.kube);
    cc_arena_done(&the.arena);
    cc_loop_free(the.loop);
}

static int parse(const char *line) {
    char **argv = CC_ARENA_ARRAY(&the.arena, char *, WORDS_MAX + 1);
    char *rest = cc_arena_printf(&the.arena, "kubectl-cocoon %s", line);
    int argc = 0;

    while (rest && argc < WORDS_MAX)
        argv[argc++] = strsep(&rest, " ");
    return kc_arguments_parse(argc, argv, &the.arguments, &the.err);
}

/* For exec, it stops before kubectl would run. */
static void command_fiber(void *arg CC_UNUSED) {
    struct kc_app app = {.loop = the.loop, .namespace = "prod", .arguments = the.arguments};
    size_t out_bytes = 0, progress_bytes = 0;

    app.kube.transport = fake_kube_transport(the.kube);
    app.out = open_memstream(&the.out, &out_bytes);
    app.progress = open_memstream(&the.progress, &progress_bytes);
    the.rc = app.arguments.command == KC_EXEC ? kc_main_pod_await(&app, app.arguments.names[0], &the.err)
                                              : kc_run(&app, &the.err);
    ck_assert_int_eq(fclose(app.out), 0);
    ck_assert_int_eq(fclose(app.progress), 0);
    cc_arena_done(&app.arena);
}

static int run(const char *line) {
    free(cc_take(the.out));
    free(cc_take(the.progress));
    ck_assert_msg(parse(line) == 0, "%s: %s", line, the.err.msg);
    cc_test_run_on(the.loop, command_fiber, NULL);
    return the.rc;
}

static bool exists(const char *plural, const char *name) {
    return fake_kube_get(the.kube, plural, "prod", name) != NULL;
}

static const char *stored(const char *name, const char *path) {
    return fake_kube_text(the.kube, "cocoonsets", "prod", name, path);
}

/* With ' for ". */
static const char *text_of(const json_t *value) {
    char *dump cc_cleanup(cc_free_p) = cc_json_dump_sorted(value);

    for (char *at = dump; (at = strchr(at, '"'));)
        *at = '\'';
    return cc_arena_strdup(&the.arena, dump);
}

static const char *const REFUSED[][2] = {
    {"create dev", "needs one of --image"},
    {"create python:3.12", "write --image python:3.12"},
    {"create --image i --pool p", "needs one of"},
    {"create --pool p --cpu 2", "need --image"},
    {"create --pool p --idle 1h", "the pool's template"},
    {"create --image i --idle 5s", "from 10s to 30d"},
    {"create --image i --memory 4", "--memory=4"},
    {"create a234567890123456789012345678901234567890123456789012345678901234 --image i", "at most 63"},
    {"create --image i --domain https://a.org", "without a scheme"},
    {"create --image i --domain 10.0.0.1", "or address"},
    {"create --image i --domain a.org:0", "--domain: expected"},
    {"create --image i --domain a.*.org", "--domain: expected"},
    {"create --image i --domain a.org --no-egress", "cannot be combined"},
    {"create --image i --label a=1,b=2", "takes one KEY=VALUE"},
    {"create --image i --label cocoonset.cocoonstack.io/name=a", "Cocoon itself uses"},
    {"fork a b --label app.kubernetes.io/managed-by=Helm", "Cocoon itself uses"},
    {"create --image i -e A", "expected KEY=VALUE"},
    {"create --image i --mount data=w", "an absolute path"},
    {"create --image i --mount /data", "an absolute path and an image"},
    {"create --image i --mount /data=", "an absolute path and an image"},
    {"create --pool p --mount /data=w", "--mount needs --image"},
    {"--image i create", "comes after the command"},
    {"claim p --label a=b", "belongs to create and fork"},
    {"exec dev", "a command is missing"},
    {"exec dev --", "a command is missing"},
    {"exec dev --secret s true", "belong to claim and fork"},
    {"exec dev --dry-run true", "have no --dry-run"},
    {"shell dev ls", "use `exec`"},
    {"logs dev -it", "-i and -t belong"},
    {"status --user a", "select both with --context"},
    {"cp a b", "cp takes"},
    {"cp a:/x b:/y", "has a colon with ./"},
    {"cp ./a:b c", "cp takes"},
    {"cp dev: .", "a path on each side"},
    {"cp - dev:/", "exec -i"},
    {"port-forward dev", "port-forward takes"},
    {"port-forward dev 70000", "is not a port"},
    {"port-forward dev 1:2:3", "is not a port"},
    {"delete", "delete takes"},
    {"delete dev --all", "cannot be combined"},
    {"delete pod/dev-0", "is not a name"},
    {"delete --all -A", "only status and list"},
    {"delete dev -ojson", "use -o name"},
};

START_TEST(arguments__mistakes_name_their_remedy) {
    ck_assert_msg(parse(REFUSED[_i][0]) == CC_INVALID, "accepted: %s", REFUSED[_i][0]);
    ck_assert_msg(cc_text_contains(the.err.msg, REFUSED[_i][1]), "%s: %s", REFUSED[_i][0], the.err.msg);
}
END_TEST

START_TEST(arguments__the_command_of_exec_keeps_its_flags) {
    static const char *const lines[] = {"exec -it -w /a dev ls -n x --help", "exec dev -it -w /a -- ls -n x --help",
                                        "exec claim/dev --interactive -t --workdir=/a ls -n x --help"};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(lines); i++) {
        ck_assert_int_eq(parse(lines[i]), 0);
        ck_assert(the.arguments.claim.has_stdin && the.arguments.claim.has_tty && !the.arguments.namespace);
        ck_assert_str_eq(the.arguments.names[0], "dev");
        ck_assert_str_eq(the.arguments.session.workdir, "/a");
        ck_assert_str_eq(the.arguments.claim.command[0], "ls");
        ck_assert_int_eq(the.arguments.claim.command_count, 4);
    }
}
END_TEST

START_TEST(guest_words__values_are_only_arguments) {
    struct cc_arena *arena = &the.arena;

    ck_assert_int_eq(parse("exec dev ls"), 0);
    ck_assert_uint_eq(kc_guest_words(&the.arguments, arena).count, 0);
    ck_assert_int_eq(setenv("OWN", "mine", true), 0);
    ck_assert_int_eq(unsetenv("ABSENT"), 0);
    ck_assert_int_eq(parse("exec -u app -w $(a) -e A=`b` -e OWN -e ABSENT -e 1a.b=1 dev ls"), 0);
    struct cc_strlist words = kc_guest_words(&the.arguments, arena);
    const char *const wanted[] = {"/.cocoon/cocoon-guest",
                                  "run",
                                  "app",
                                  "sh",
                                  "-c",
                                  NULL,
                                  "cocoon-enter",
                                  "$(a)",
                                  "env",
                                  "--",
                                  "A=`b`",
                                  "OWN=mine",
                                  "1a.b=1"};

    ck_assert_uint_eq(words.count, CC_ARRAY_LENGTH(wanted));
    for (size_t i = 0; i < words.count; i++)
        ck_assert(wanted[i] ? cc_text_equal(words.items[i], wanted[i]) : !strchr(words.items[i], '`'));
}
END_TEST

START_TEST(sandbox_spec__adds_the_flags_to_the_defaults) {
    ck_assert_int_eq(parse("create --image i -e discovery.type=a -e 1st=b --env=-$(c)=d"), 0);
    ck_assert_int_eq(the.arguments.claim.env.count, 3);
    ck_assert_int_eq(parse("create --image i --memory 1GB --idle 5400s --ttl 1m --domain A.org:80 --domain a.org "
                           "--credential b.org=key"),
                     0);
    json_t *spec cc_cleanup(cc_json_decref_p) = kc_boot_spec(&the.arguments, (struct cc_wall){CC_NS_PER_S});

    ck_assert_str_eq(
        text_of(spec),
        "{'agent':{'image':'i','lockRootPassword':true,'mode':'run','resources':{'limits':{'memory':'1Gi'}}},"
        "'denyIngress':true,'egress':{'domains':[{'name':'a.org','ports':[80,443]},"
        "{'credential':{'secretName':'key'},'name':'b.org'}]},'idle':{'suspendAfter':'1h30m'},"
        "'lifecycle':{'durationSeconds':60,'shutdownPolicy':'Delete','shutdownTime':'1970-01-01T00:01:01Z'},"
        "'snapshotPolicy':'until-deleted'}");
}
END_TEST

START_TEST(sandbox_spec__has_the_mounts) {
    ck_assert_int_eq(parse("create --image i --mount /data/=weights:v1 --mount=/a=b=r.example:5000/c@sha256:00"), 0);
    json_t *spec cc_cleanup(cc_json_decref_p) = kc_boot_spec(&the.arguments, (struct cc_wall){0});

    ck_assert_str_eq(
        text_of(cc_json_path(spec, "agent", "mounts", NULL)),
        "[{'image':'weights:v1','mountPath':'/data'},{'image':'r.example:5000/c@sha256:00','mountPath':'/a=b'}]");
}
END_TEST

static const char *const TAKEN[] = {"create dev --image i", "create dev --pool p", "create warm --image i",
                                    "create warm --pool p"};

START_TEST(create__never_deletes_the_holder_of_its_name) {
    ck_assert_int_eq(run(TAKEN[_i]), CC_EXISTS);
    fake_kube_fail(the.kube, &(struct fake_kube_fault){.kind = FAKE_KUBE_LOST_AFTER, .method = "POST"});
    ck_assert_int_ne(run(TAKEN[_i]), 0);
    ck_assert_uint_eq(fake_kube_requests(the.kube, "DELETE", NULL), 0);
    ck_assert_uint_eq(fake_kube_count(the.kube, "cocoonsets") + fake_kube_count(the.kube, "cocoonclaims"), 2);
}
END_TEST

START_TEST(create__deletes_a_random_name_after_a_lost_response) {
    fake_kube_fail(the.kube, &(struct fake_kube_fault){.kind = FAKE_KUBE_LOST_AFTER, .method = "POST"});
    ck_assert_int_eq(run("create --image i"), CC_OUTCOME_UNKNOWN);
    ck_assert_uint_eq(fake_kube_count(the.kube, "cocoonsets"), 1);
}
END_TEST

/* ctx: the method of the request before which another client creates that set. */
static void create_namesake(void *ctx, const char *method, const char *path CC_UNUSED) {
    if (!cc_text_equal(method, (const char *)ctx))
        return;
    fake_kube_drop(the.kube, "cocoonsets", "prod", "new");
    put("CocoonSet", "new", "", "'spec':{'agent':{'image':'other'}}");
}

START_TEST(create__yields_to_a_set_that_was_created_with_its_claim) {
    fake_kube_on_request(the.kube, create_namesake, (char[]){"POST"});
    ck_assert_int_eq(run("create new --pool p"), CC_EXISTS);
    ck_assert(exists("cocoonsets", "new") && !exists("cocoonclaims", "new"));
}
END_TEST

START_TEST(create__after_a_timeout_deletes_only_its_own_set) {
    ck_assert_int_eq(run("create new --image i --timeout 2s"), CC_TIMEOUT);
    ck_assert(!exists("cocoonsets", "new"));
    fake_kube_on_request(the.kube, create_namesake, (char[]){"DELETE"});
    ck_assert_int_eq(run("create new --image i --timeout 2s"), CC_TIMEOUT);
    ck_assert_str_eq(stored("new", "spec/agent/image"), "other");
}
END_TEST

START_TEST(builds__the_highest_number_wins_unless_a_snapshot_has_the_name) {
    put_snapshot("built-a", "'" BUILD "env':'10'");
    put_snapshot("built-b", "'" BUILD "env':'10'");
    put_snapshot("built-c", "'" BUILD "env':'9'");
    put_snapshot("built-d", "'" BUILD "env':'x'");
    put_snapshot("built-e", "'" BUILD "env':'11'");
    ck_assert(fake_kube_touch(the.kube, "cocoonsnapshots", "prod", "built-e", "{'metadata':{'finalizers':['a/b']}}"));
    ck_assert_int_eq(run("delete snapshot built-e --wait=false"), 0);
    ck_assert_int_eq(run("create a --snapshot env --wait=false"), 0);
    ck_assert_str_eq(stored("a", "spec/copyOf/snapshotName"), "built-b");
    ck_assert_str_eq(stored("a", "metadata/annotations/client.cocoonstack.io~1source"), "snapshot/built-b");
    put_snapshot("env", "");
    ck_assert_int_eq(run("restore dev env --wait=false"), 0);
    ck_assert_str_eq(stored("dev", "spec/restore/snapshotName"), "env");
}
END_TEST

START_TEST(builds__a_fork_prefers_the_sandbox_of_that_name) {
    put_snapshot("built-a", "'" BUILD "dev':'1'");
    ck_assert_int_eq(run("fork dev a --timeout 1s"), CC_TIMEOUT);
    ck_assert_uint_eq(fake_kube_requests(the.kube, "POST", "cocoonsnapshots"), 1);
    ck_assert_int_eq(run("fork snapshot/dev a --wait=false --label run=1"), 0);
    ck_assert_str_eq(stored("a", "spec/copyOf/snapshotName"), "built-a");
    ck_assert_str_eq(stored("a", "metadata/labels/run"), "1");
    ck_assert_str_eq(stored("a", "metadata/annotations/sandbox.cocoonstack.io~1labels"), "run");
}
END_TEST

START_TEST(delete__keeps_a_build_until_its_last_name_goes) {
    put_snapshot("built-a", "'" BUILD "x':'1','" BUILD "y':'1','" BUILD "z':'1'");
    ck_assert_int_eq(run("delete snapshot x"), 0);
    ck_assert_int_eq(run("delete snapshot x"), CC_NOT_FOUND);
    ck_assert(exists("cocoonsnapshots", "built-a"));
    ck_assert_int_eq(run("delete snapshot y z -oname"), 0);
    ck_assert_str_eq(the.out, "cocoonsnapshot.cocoonset.cocoonstack.io/built-a\n");
    ck_assert(!exists("cocoonsnapshots", "built-a"));
}
END_TEST

static const struct {
    const char *line;
    bool keeps_set, keeps_claim, keeps_snapshot;
} SELECTIONS[] = {{"delete --all", false, false, true},
                  {"delete cocoonsets --all", false, true, true},
                  {"delete claims --all", true, false, true},
                  {"delete snapshots --all", true, true, false},
                  {"delete --all --dry-run", true, true, true},
                  {"delete -l a=b", true, true, true},
                  {"delete warm snapshot/dev", true, false, false},
                  {"rm dev dev", false, true, true}};

START_TEST(delete__reaches_only_what_it_names) {
    put_snapshot("dev", "");
    ck_assert_msg(run(SELECTIONS[_i].line) == 0, "%s", the.err.msg);
    ck_assert(exists("cocoonsets", "dev") == SELECTIONS[_i].keeps_set);
    ck_assert(exists("cocoonclaims", "warm") == SELECTIONS[_i].keeps_claim);
    ck_assert(exists("cocoonsnapshots", "dev") == SELECTIONS[_i].keeps_snapshot);
}
END_TEST

static void put_kept(const char *name, const char *kind, const char *set_uid, const char *ttl) {
    put("CocoonSnapshot", name,
        cc_arena_printf(&the.arena,
                        ",'labels':{'" CC_KEY_SNAPSHOT_KIND "':'%s'},'annotations':{'" CC_KEY_SET_UID
                        "':'%s','" CC_KEY_SNAPSHOT_MEMBERS "':'[{\\'podName\\':\\'dev-0\\'}]'}",
                        kind, set_uid),
        cc_arena_printf(&the.arena, "'spec':{'source':{'kind':'CocoonSet','name':'dev'}%s}", ttl));
}

START_TEST(delete__names_the_snapshots_that_go) {
    put_kept("checkpoint", "checkpoint", "uid-dev", "");
    put_kept("earlier", "discarded", "uid-other", ",'ttlSecondsAfterFinished':9");
    put_kept("for-good", "discarded", "uid-dev", "");
    put_kept("undo", "replaced", "uid-dev", ",'ttlSecondsAfterFinished':9");
    ck_assert_int_eq(run("delete dev --dry-run"), 0);
    ck_assert_str_eq(the.out, KC_SET_TYPE "/dev deleted; these snapshots go with it: checkpoint (server dry run)\n");
    ck_assert(fake_kube_touch(the.kube, "cocoonsets", "prod", "dev", "{'spec':{'snapshotPolicy':'until-deleted'}}"));
    ck_assert_int_eq(run("delete dev --wait=false"), 0);
    ck_assert_str_eq(the.out, KC_SET_TYPE "/dev is being deleted; these snapshots go with it: checkpoint, undo\n");
}
END_TEST

/* The first tag is that of the set from whose backup this one was made. A user has written the last one. */
START_TEST(delete__names_the_tags_that_go) {
    ck_assert(
        fake_kube_touch(the.kube, "cocoonsets", "prod", "dev",
                        "{'metadata':{'annotations':{'kept-tag.cocoonstack.io/discarded-0000000000':'uid-other/vm',"
                        "'kept-tag.cocoonstack.io/discarded-1111111111':'uid-dev/vm',"
                        "'kept-tag.cocoonstack.io/discarded-2222222222':'uid-dev/\\u001b[2K'}}}"));
    ck_assert_int_eq(run("delete dev --dry-run"), 0);
    ck_assert_str_eq(the.out, KC_SET_TYPE "/dev deleted (server dry run)\n");
    ck_assert(fake_kube_touch(the.kube, "cocoonsets", "prod", "dev", "{'spec':{'snapshotPolicy':'until-deleted'}}"));
    for (int is_real = 0; is_real < 2; is_real++) {
        ck_assert_int_eq(run(is_real ? "delete dev" : "delete dev --dry-run"), 0);
        ck_assert_msg(cc_text_contains(the.out, "; these snapshots go with it: vm:discarded-1111111111") &&
                          !cc_text_contains(the.out, "discarded-2"),
                      "%s", the.out);
    }
}
END_TEST

START_TEST(delete__promises_only_the_save_of_this_set) {
    put_kept("saved", "deleted", _i ? "uid-dev" : "uid-other", "");
    ck_assert_int_eq(run("delete dev"), 0);
    ck_assert_int_eq(cc_text_contains(the.out, "latest` brings it back"), _i);
}
END_TEST

/* The name is taken, and the response that says so is lost. */
START_TEST(advice__deletes_nothing_after_a_lost_response) {
    put("CocoonSet", "old", "", "'spec':{'agent':{'image':'i'}}");
    put_snapshot("own", "");
    fake_kube_fail(the.kube, &(struct fake_kube_fault){.method = "POST", .count = -1, .status = 503});
    ck_assert_int_ne(run(_i ? "fork own old" : "snapshot dev own"), 0);
    ck_assert_msg(cc_text_contains(the.progress, "may have reached the cluster"), "%s", the.err.msg);
    ck_assert_msg(!cc_text_contains(the.progress, "delete"), "%s", the.progress);
}
END_TEST

START_TEST(delete__refuses_a_blank_selector) {
    char *const argv[] = {(char[]){"kubectl-cocoon"}, (char[]){"delete"}, (char[]){"-l  "}};

    ck_assert_int_eq(kc_arguments_parse(CC_ARRAY_LENGTH(argv), argv, &the.arguments, &the.err), CC_INVALID);
    ck_assert(cc_text_contains(the.err.msg, "use --all"));
}
END_TEST

START_TEST(delete__waits_for_the_set_of_a_claim) {
    ck_assert(
        fake_kube_touch(the.kube, "cocoonclaims", "prod", "warm", "{'status':{'setName':'dev','setUID':'uid-dev'}}"));
    ck_assert_int_eq(run("delete warm --timeout 3s"), CC_TIMEOUT);
    ck_assert(cc_text_contains(the.progress, "CocoonClaim warm is still being deleted"));
}
END_TEST

START_TEST(session__wakes_a_suspended_set_once) {
    fake_kube_put_text(the.kube, "{'apiVersion':'v1','kind':'Pod','metadata':{'name':'dev-0','namespace':'prod'},"
                                 "'status':{'conditions':[{'type':'Ready','status':'True'}]}}");
    ck_assert_int_eq(run("exec dev true"), 0);
    ck_assert(fake_kube_writes(the.kube) == 0 && !*the.progress);
    ck_assert(fake_kube_touch(the.kube, "cocoonsets", "prod", "dev", "{'spec':{'suspend':true}}"));
    /* The pod's Ready may be from before the suspend. */
    ck_assert_int_eq(run("exec dev --timeout 5s true"), CC_TIMEOUT);
    ck_assert_uint_eq(fake_kube_writes(the.kube), 1);
    ck_assert(cc_text_contains(the.progress, "still being woken"));
}
END_TEST

START_TEST(session__does_not_wait_for_what_cannot_run) {
    put("CocoonHibernation", "dev-0", "", "'spec':{'podRef':{'name':'dev-0'},'desire':'Hibernate'}");
    ck_assert_int_eq(run("exec dev true"), CC_INVALID);
    ck_assert(cc_text_contains(the.err.msg, "hibernate --wake"));
    ck_assert(fake_kube_touch(the.kube, "cocoonsets", "prod", "dev",
                              "{'spec':{'lifecycle':{'shutdownTime':'2001-01-01T00:00:00Z'}},"
                              "'status':{'suspendReason':'Expired'}}"));
    ck_assert_int_eq(run("exec dev true"), CC_INVALID);
    ck_assert(cc_text_contains(the.err.msg, "expired") && fake_kube_writes(the.kube) == 0);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("workspace");
    TCase *tests = tcase_create("workspace");

    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_loop_test(tests, arguments__mistakes_name_their_remedy, 0, CC_ARRAY_LENGTH(REFUSED));
    tcase_add_test(tests, arguments__the_command_of_exec_keeps_its_flags);
    tcase_add_test(tests, guest_words__values_are_only_arguments);
    tcase_add_test(tests, sandbox_spec__adds_the_flags_to_the_defaults);
    tcase_add_test(tests, sandbox_spec__has_the_mounts);
    tcase_add_loop_test(tests, create__never_deletes_the_holder_of_its_name, 0, CC_ARRAY_LENGTH(TAKEN));
    tcase_add_test(tests, create__deletes_a_random_name_after_a_lost_response);
    tcase_add_test(tests, create__yields_to_a_set_that_was_created_with_its_claim);
    tcase_add_test(tests, create__after_a_timeout_deletes_only_its_own_set);
    tcase_add_test(tests, builds__the_highest_number_wins_unless_a_snapshot_has_the_name);
    tcase_add_test(tests, builds__a_fork_prefers_the_sandbox_of_that_name);
    tcase_add_test(tests, delete__names_the_snapshots_that_go);
    tcase_add_test(tests, delete__names_the_tags_that_go);
    tcase_add_loop_test(tests, delete__promises_only_the_save_of_this_set, 0, 2);
    tcase_add_loop_test(tests, advice__deletes_nothing_after_a_lost_response, 0, 2);
    tcase_add_test(tests, delete__keeps_a_build_until_its_last_name_goes);
    tcase_add_loop_test(tests, delete__reaches_only_what_it_names, 0, CC_ARRAY_LENGTH(SELECTIONS));
    tcase_add_test(tests, delete__refuses_a_blank_selector);
    tcase_add_test(tests, delete__waits_for_the_set_of_a_claim);
    tcase_add_test(tests, session__wakes_a_suspended_set_once);
    tcase_add_test(tests, session__does_not_wait_for_what_cannot_run);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);

    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);

    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
