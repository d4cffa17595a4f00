/* The command line of `kubectl cocoon`. */
#include "args/arguments.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "args/home.h"
#include "args/usage.h"
#include "args/sizes.h"
#include "base/text.h"

#define WORDS_MAX 16

static int parse(const char *line, struct kc_arguments *ret, struct cc_err *err) {
    static char copy[256];
    char *argv[WORDS_MAX + 1] = {(char[]){"kubectl-cocoon"}};
    char *rest = copy;
    int argc = 1;

    snprintf(copy, sizeof copy, "%s", line);
    for (char *word; argc < WORDS_MAX && (word = strsep(&rest, " "));)
        argv[argc++] = word;
    return kc_arguments_parse(argc, argv, ret, err);
}

START_TEST(arguments__accepted) {
    static const struct {
        const char *line;
        enum kc_command command;
        int names;
    } rows[] = {
        {"status", KC_STATUS, 0},
        {"status demo", KC_STATUS, 1},
        {"-n x status demo", KC_STATUS, 1},
        {"status -A", KC_STATUS, 0},
        {"suspend demo --wait", KC_SUSPEND, 1},
        {"wake demo --wait=true --timeout 90s", KC_WAKE, 1},
        {"migrate demo node-2.example", KC_MIGRATE, 2},
        {"hibernate demo-1 --wake -ojson", KC_HIBERNATE, 1},
        {"snapshots demo --registry r:5000/x", KC_SNAPSHOTS, 1},
        {"version", KC_VERSION, 0},
        {"--version", KC_VERSION, 0},
        {"help", KC_HELP, 0},
        {"suspend -h", KC_HELP, 0},
        {"help suspend", KC_HELP, 1},
        {"version --client -o yaml", KC_VERSION, 0},
        {"status a b", KC_STATUS, 2},
        {"get cocoonsets -A", KC_STATUS, 0},
        {"resume -l team=a", KC_WAKE, 0},
        {"suspend cocoonset --all", KC_SUSPEND, 0},
        {"doctor -w --skip=cli,registry --direct-kubelet", KC_DOCTOR, 0},
    };

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct kc_arguments arguments;
        struct cc_err err = {0};
        ck_assert_msg(parse(rows[i].line, &arguments, &err) == 0, "%s: %s", rows[i].line, err.msg);
        ck_assert_int_eq(arguments.command, rows[i].command);
        ck_assert_int_eq(arguments.name_count, rows[i].names);
    }
}
END_TEST

START_TEST(arguments__claim) {
    static const char *const refused[] = {"claim",
                                          "claim p ls",
                                          "claim p --",
                                          "claim -- ls",
                                          "claim p -i",
                                          "claim p -ojson -- ls",
                                          "claim cs/p",
                                          "claim p --env A",
                                          "claim p --env =a",
                                          "claim p --env A=\xff",
                                          "claim p --pod-label a",
                                          "claim p --secret a,b",
                                          "status --env A=b"};
    struct kc_arguments a;

    ck_assert_int_eq(parse("claim cpool/p -it --env A= --env=B==\n -- ls --help -- -n", &a, NULL), 0);
    ck_assert(a.command == KC_CLAIM && a.wait && a.claim.has_stdin && a.claim.has_tty);
    ck_assert_str_eq(a.claim.env.items[1], "B==\n");
    ck_assert_int_eq(a.claim.command_count, 4);
    ck_assert_int_eq(parse("claim p -e A=b --secret secret/s --configmap cm/c --registry https://r.example", &a, NULL),
                     0);
    ck_assert(a.claim.env.count == 1 && cc_text_equal(a.claim.secrets.items[0], "s") &&
              cc_text_equal(a.claim.config_maps.items[0], "c"));
    ck_assert_str_eq(a.registry, "r.example");
    for (size_t i = 0; i < CC_ARRAY_LENGTH(refused); i++)
        ck_assert_msg(parse(refused[i], &a, NULL) == CC_INVALID, "%s", refused[i]);

    char word[] = "claim", flag[] = "--secret=a", *argv[KC_VALUES_MAX + 4];
    for (int i = 0; i < KC_VALUES_MAX + 4; i++)
        argv[i] = i < 3 ? word : flag;
    ck_assert_int_eq(kc_arguments_parse(KC_VALUES_MAX + 3, argv, &a, NULL), 0);
    ck_assert_int_eq(kc_arguments_parse(KC_VALUES_MAX + 4, argv, &a, NULL), CC_INVALID);
}
END_TEST

START_TEST(arguments__values) {
    struct kc_arguments a;

    ck_assert_int_eq(parse("migrate demo n1 -nspace --context=c --kubeconfig k", &a, NULL), 0);
    ck_assert_str_eq(a.namespace, "space");
    ck_assert_str_eq(a.connection.context, "c");
    ck_assert_str_eq(a.connection.kubeconfig, "k");
    ck_assert_str_eq(a.names[0], "demo");
    ck_assert_str_eq(a.names[1], "n1");
    ck_assert_int_eq(a.timeout_ms, KC_DEFAULT_TIMEOUT_MS);
    ck_assert(a.wait && a.output == KC_OUTPUT_TEXT && !a.all_namespaces);
    ck_assert_int_eq(parse("wake demo --wait --timeout=2h -o json", &a, NULL), 0);
    ck_assert(a.wait && a.output == KC_OUTPUT_JSON);
    ck_assert_int_eq(a.timeout_ms, 7200000);
    ck_assert_int_eq(parse("wake demo --timeout 3m", &a, NULL), 0);
    ck_assert_int_eq(a.timeout_ms, 180000);
}
END_TEST

START_TEST(arguments__names_with_a_type) {
    static const char *const rows[][3] = {
        {"suspend cocoonset/demo", "demo"},
        {"suspend CocoonSet/demo cs/web", "demo", "web"},
        {"suspend cocoonset.cocoonset.cocoonstack.io/demo", "demo"},
        {"suspend cocoonsets.v1.cocoonset.cocoonstack.io demo", "demo"},
        {"suspend -- demo", "demo"},
        {"pause claim/a cocoonclaim.cocoonset.cocoonstack.io/b", "a", "b"},
        {"suspend cclaim a", "a"},
        {"suspend claim a", "claim", "a"},
        {"suspend cs", "cs"},
        {"hibernate pod/demo-1 po/demo-2", "demo-1", "demo-2"},
        {"migrate cs n1", "cs", "n1"},
        {"migrate cs demo node/n1", "demo", "n1"},
    };

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct kc_arguments a;
        struct cc_err err = {0};
        ck_assert_msg(parse(rows[i][0], &a, &err) == 0, "%s: %s", rows[i][0], err.msg);
        ck_assert_int_eq(a.name_count, rows[i][2] ? 2 : 1);
        for (int k = 0; k < a.name_count; k++)
            ck_assert_str_eq(a.names[k], rows[i][1 + k]);
    }
}
END_TEST

START_TEST(arguments__durations) {
    static const struct {
        const char *line;
        int64_t timeout_ms, request_timeout_ms;
    } rows[] = {
        {"wake a --timeout=1m30s --request-timeout=5", 90000, 5000},
        {"wake a --timeout=1.5h --request-timeout=250ms", 5400000, 250},
        {"wake a --timeout=.5s --request-timeout=1ns", 500, 1},
        {"wake a --timeout=0 --request-timeout=0", KC_TIMEOUT_MAX_MS, 0},
        {"wake a --timeout=1d12h", 129600000, 0},
        {"wake a --timeout=168h --request-timeout=0s", KC_TIMEOUT_MAX_MS, 0},
    };

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct kc_arguments a;
        ck_assert_msg(parse(rows[i].line, &a, NULL) == 0, "%s", rows[i].line);
        ck_assert_int_eq(a.timeout_ms, rows[i].timeout_ms);
        ck_assert_int_eq(a.request_timeout_ms, rows[i].request_timeout_ms);
    }
}
END_TEST

START_TEST(arguments__flags_of_kubectl) {
    struct kc_arguments a;

    ck_assert_int_eq(parse("status -Awoyaml -v=6 --as jane --as-group a --as-group=b", &a, NULL), 0);
    ck_assert(a.all_namespaces && a.watch && !a.wait && a.output == KC_OUTPUT_YAML);
    ck_assert_int_eq(a.verbosity, 6);
    ck_assert_str_eq(a.connection.as_user, "jane");
    ck_assert_int_eq(a.connection.as_group_count, 2);
    ck_assert_str_eq(a.connection.as_groups[1], "b");
    ck_assert_int_eq(parse("suspend demo -w", &a, NULL), 0);
    ck_assert(a.wait && !a.watch);
    ck_assert_int_eq(parse("suspend --dry-run demo --wait", &a, NULL), 0);
    ck_assert(a.dry_run && !a.wait);
    ck_assert_int_eq(parse("suspend demo --dry-run=none", &a, NULL), 0);
    ck_assert(!a.dry_run);
}
END_TEST

START_TEST(arguments__paths_in_the_home_directory) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct kc_arguments a;

    ck_assert_int_eq(parse("image load ~/app.tar --kubeconfig=~/k --certificate-authority=a/~/b", &a, NULL), 0);
    kc_arguments_expand_home(&a, NULL, &arena);
    ck_assert_str_eq(a.connection.kubeconfig, "~/k");
    kc_arguments_expand_home(&a, "/home/jane", &arena);
    ck_assert_str_eq(a.names[0], "/home/jane/app.tar");
    ck_assert_str_eq(a.connection.kubeconfig, "/home/jane/k");
    ck_assert_str_eq(a.connection.certificate_authority, "a/~/b");
}
END_TEST

/* The caller frees it. */
static char *help_for(const char *line) {
    struct kc_arguments a;
    char *text = NULL;
    size_t bytes;
    FILE *out = open_memstream(&text, &bytes);

    ck_assert_int_eq(parse(line, &a, NULL), 0);
    ck_assert_int_eq(a.command, KC_HELP);
    kc_usage_print(a.help_topic, out);
    fclose(out);
    return text;
}

START_TEST(arguments__each_command_has_help_whose_examples_parse) {
    static const char *const commands[] = {"status",   "list",         "suspend", "wake",   "migrate",   "hibernate",
                                           "snapshot", "restore",      "fork",    "claim",  "snapshots", "image",
                                           "doctor",   "version",      "reboot",  "create", "exec",      "shell",
                                           "cp",       "port-forward", "logs",    "delete"};
    static const char example[] = "\n  kubectl cocoon ";
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(commands); i++) {
        char *text = help_for(cc_arena_printf(&arena, "help %s", commands[i]));
        char *same = help_for(cc_arena_printf(&arena, "%s --help", commands[i]));
        struct kc_arguments a;

        ck_assert_str_eq(text, same);
        ck_assert(cc_text_starts_with(text, cc_arena_printf(&arena, "usage: kubectl cocoon %s", commands[i])));
        ck_assert(cc_text_contains(text, "--ttl") ==
                  (cc_text_equal(commands[i], "snapshot") || cc_text_equal(commands[i], "create")));
        ck_assert_ptr_nonnull(strstr(text, example));
        for (const char *at = strstr(text, example); at; at = strstr(at, example)) {
            at += strlen(example);
            size_t length = strcspn(at, "|\n");
            const char *line = cc_arena_strndup(&arena, at, length - (at[length] == '|'));

            ck_assert_msg(parse(line, &a, NULL) == 0, "%s", line);
        }
        free(text);
        free(same);
    }
}
END_TEST

START_TEST(arguments__refused) {
    static const char *const rows[][2] = {
        {"", "no command was given"},
        {"sleep demo", "unknown command \"sleep\""},
        {"snapshots a b", "snapshots takes SET"},
        {"suspend", "suspend takes SET"},
        {"migrate demo", "migrate takes SET NODE"},
        {"migrate a b c", "migrate takes SET NODE"},
        {"suspend Demo", "\"Demo\" is not a name"},
        {"status ../x", "is not a name"},
        {"status -A demo", "by name across all namespaces"},
        {"suspend -A demo", "across all namespaces"},
        {"wake demo --wake", "--wake belongs to hibernate"},
        {"status --wait", "status does not wait"},
        {"status -x", "unknown flag: -x"},
        {"status --name=x", "unknown flag: --name=x"},
        {"status -n", "flag needs an argument: -n"},
        {"status --namespace=", "--namespace needs a value"},
        {"status -o table", "allowed formats are: json,name,wide,yaml"},
        {"wake demo --timeout 10", "--timeout=10: expected a duration"},
        {"wake demo --timeout 1m30", "--timeout=1m30"},
        {"wake demo --timeout -1s", "--timeout=-1s"},
        {"wake demo --timeout 1.2.3s", "--timeout=1.2.3s"},
        {"wake demo --request-timeout soon", "--request-timeout=soon"},
        {"suspend pod/demo", "is not a name of a cocoonset"},
        {"suspend cocoonset.other.io/demo", "is not a name of a cocoonset"},
        {"migrate demo pod/n1", "is not a name of a node"},
        {"suspend demo --all", "cannot be combined"},
        {"suspend --all -A", "only status and list work across all namespaces"},
        {"kill demo", "kubectl cocoon delete"},
        {"stop demo", "kubectl cocoon suspend"},
        {"status -n a,b", "expected one namespace"},
        {"claim p ls -la", "the command follows --"},
        {"claim p --env \xc3\xa4=1", "a KEY of printable ASCII"},
        {"list demo", "status NAME"},
        {"list -w", "status --watch"},
        {"fork demo --count 0", "from 1 to 255"},
        {"fork demo --count 256", "from 1 to 255"},
        {"fork demo a b --count 2", "at most one prefix"},
        {"claim p --count 2", "--count belongs to fork"},
        {"claim p --pod-label a=1,b=2", "repeat it"},
        {"claim p --credential key", "DOMAIN=SECRET"},
        {"claim p --credential *.a=key", "DOMAIN=SECRET"},
        {"fork s t --credential=a=key --credential=A=secret/other", "once for each"},
        {"wake s --credential a=key", "belongs to claim and fork"},
        {"claim p --domain a", "belong to credential"},
        {"credential key", "needs --domain"},
        {"claim p --git a.example/b", "belong to credential"},
        {"credential key --git a.example/b", "needs --username"},
        {"credential key --git git@a:b/c.git", "HTTPS URL"},
        {"credential key --git team/app", "HTTPS URL"},
        {"credential key --git http://a/b", "HTTPS URL"},
        {"credential key --git https://u:p@a/b", "without a user"},
        {"credential key --git https://a:3000/b", "or port"},
        {"credential key --git https://a/", "one repository"},
        {"credential key --git https://a/b/*", "one repository"},
        {"credential key --git https://a/b?tab=readme", "has a query"},
        {"credential key --git https://a/b,c", "has a character"},
        {"credential key --domain a/b,c", "would end the path"},
        {"credential key value --domain a", "standard input"},
        {"credential key --domain a --wait", "does not wait"},
        {"credential key --domain=a --bearer --username=u", "cannot be combined"},
        {"suspend cocoonclaims --all", "cannot be combined"},
        {"hibernate --all", "apply to status, suspend and wake"},
        {"suspend demo --dry-run=maybe", "none, server or client"},
        {"status --as=a\r\nb", "control character"},
        {"status --user=a", "select both with --context"},
        {"status --client-key=k", "must be given together"},
        {"status --upgrade next.yaml", "belongs to doctor"},
        {"status --skip=cli", "belong to doctor"},
        {"doctor --skip=cli,dns", "the checks are"},
        {"doctor --dry-run", "--skip=registry"},
        {"wake demo --timeout 999999999999999999h", "--timeout=999"},
        {"wake demo --wait=maybe", "true or false"},
    };

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct kc_arguments arguments;
        struct cc_err err = {0};
        char *argv[] = {(char[]){"kubectl-cocoon"}};
        int rc = *rows[i][0] ? parse(rows[i][0], &arguments, &err) : kc_arguments_parse(1, argv, &arguments, &err);
        ck_assert_msg(rc == CC_INVALID, "accepted: %s", rows[i][0]);
        ck_assert_msg(cc_text_contains(err.msg, rows[i][1]), "%s: %s", rows[i][0], err.msg);
    }
}
END_TEST

START_TEST(arguments__errors_repeat_no_key) {
    static const char *const rows[][2] = {
        {"credential key --value=k3y", "unknown flag: --value"},
        {"-z=k3y credential key", "unknown flag: -z"},
        {"credential key --bearer=k3y", "--bearer: expected true or false"},
        {"status -A=maybe", "--all-namespaces=maybe: expected true or false"},
        {"wake demo --wait=maybe", "--wait=maybe: expected true or false"},
    };

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct kc_arguments arguments;
        struct cc_err err = {0};

        ck_assert_int_eq(parse(rows[i][0], &arguments, &err), CC_INVALID);
        ck_assert_str_eq(err.msg, rows[i][1]);
    }
}
END_TEST

static const struct cc_pair sizes[] = {
    {"8Gi", "8Gi"},
    {"8G", "8G"},
    {"8GB", "8Gi"},
    {"8gb", "8Gi"},
    {"8 GiB", "8Gi"},
    {"8g", "8Gi"},
    {"512m", "512Mi"},
    {"1.5GB", "1.5Gi"},
    {"2097152B", "2097152"},
    {"1288490188800m", "1288490188800m"},
    {"1M", NULL},
    {"8", NULL},
    {"GB", NULL},
    {"-8GB", NULL},
    {"8GBs", NULL},
    {"1.2.3GB", NULL},
};

START_TEST(arguments__sizes_have_the_spellings_of_the_client) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    ck_assert_pstr_eq(kc_size_quantity(sizes[_i].key, &arena), sizes[_i].value);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("arguments");
    TCase *tests = tcase_create("arguments");

    tcase_add_test(tests, arguments__accepted);
    tcase_add_test(tests, arguments__values);
    tcase_add_test(tests, arguments__claim);
    tcase_add_test(tests, arguments__names_with_a_type);
    tcase_add_test(tests, arguments__durations);
    tcase_add_test(tests, arguments__flags_of_kubectl);
    tcase_add_test(tests, arguments__paths_in_the_home_directory);
    tcase_add_test(tests, arguments__each_command_has_help_whose_examples_parse);
    tcase_add_test(tests, arguments__refused);
    tcase_add_test(tests, arguments__errors_repeat_no_key);
    tcase_add_loop_test(tests, arguments__sizes_have_the_spellings_of_the_client, 0, CC_ARRAY_LENGTH(sizes));
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
