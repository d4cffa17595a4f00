/* What a fork inherits, how the operator completes the spec of a copy, and when a set counts as failed. */
#include "guest/copy_spec.h"

#include <check.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/fork.h"
#include "plan/failure.h"
#include "support/runner.h"

#define MEMBER(pod) "{'podName':'" pod "','image':'old','os':'linux','backend':'cloud-hypervisor'}"
#define SET_SPEC                                                                                                       \
    "{'suspend':true,'nodeName':'n1','fromSnapshot':'a','restore':{'snapshotName':'b'},'nodePool':'p',"                \
    "'lifecycle':{'shutdownPolicy':'Delete'},'acceptMissingPolicies':true,'copyOf':{'snapshotName':'a'},"              \
    "'agent':{'image':'i','replicas':1,'serviceAccountName':'sa'},"                                                    \
    "'toolboxes':[{'name':'tb','image':'t','vncPort':5900,'probePort':22}]}"
#define OF_ALL "'setName':'demo','members':[" MEMBER("demo-0") "," MEMBER("demo-1") "]"
#define OF_ONE(pod) "'setName':'demo','setSpec':" SET_SPEC ",'members':[" MEMBER(pod) "]"
#define TEMPLATE(metadata, spec) OF_ALL ",'forkTemplate':{'metadata':{" metadata "},'spec':{" spec "}}"
#define WITH(spec) TEMPLATE("'annotations':{}", "'agent':{}," spec)
#define KIND(kind) ",'labels':{'cocoonset.cocoonstack.io/snapshot-kind':'" kind "'}"
#define FOR_FORK ",'annotations':{'client.cocoonstack.io/for-fork':'true'}"
#define LIVE "{'metadata':{'name':'demo','uid':'u'},'spec':{'agent':{'image':'live'},'denyIngress':true}}"
#define FAMILY "'fork':{'family':'demo'},'fromSnapshot':'s'"
#define WHOLE                                                                                                          \
    "{'agent':{'image':'i','replicas':1,'serviceAccountName':'sa'}," FAMILY                                            \
    ",'nodePool':'p','toolboxes':[{'image':'t','name':'tb','probePort':22,'vncPort':5900}]}"
#define ONE_AGENT(fields) "{'agent':{'backend':'cloud-hypervisor','image':'old'," fields "}," FAMILY ",'nodePool':'p'}"
#define MAIN ONE_AGENT("'os':'linux','replicas':0,'serviceAccountName':'sa'")
#define LIMITS "'fork':{'deadline':'D','family':'f'},'fromSnapshot':'s','lifecycle':{'shutdownTime':'T'}"
#define SECRETS                                                                                                        \
    "'agent':{'env':[{'name':'A'},{'name':'B','valueFrom':{'secretKeyRef':{}}}],'envFrom':[{'secretRef':{}}]},"        \
    "'egress':{'domains':[{'credential':{'secretName':'build'},'name':'a.org'}]}"
#define BUILD(label) ",'labels':{'build.cocoonstack.io/" label "':'1'}"
#define KEY_FOR(domain) ",'credentials':{'" domain "':'own'}"
#define OWN_KEY(domain) "{'credential':{'secretName':'own'},'name':'" domain "'}"
#define LIST "'egress':{'domains':[{'name':'*.a.org'},{'name':'b.org','ports':[80]}]}"
#define RECORD "'annotations':{'cocoonset.cocoonstack.io/claim-record':'{`labels`:{`tier`:`one`}}'}"

static struct cc_arena arena;

static void tear_down(void) {
    cc_arena_done(&arena);
    arena = (struct cc_arena){0};
}

/* With ' for ", and ` for \". New reference. */
static json_t *parse(const char *text) {
    char *json = CC_ARENA_ARRAY(&arena, char, (2 * strlen(text)) + 1), *at = json;

    for (; *text; text++)
        if (*text == '`')
            at = stpcpy(at, "\\\"");
        else
            *at++ = (char)(*text == '\'' ? '"' : *text);
    json_t *value = json_loads(json, 0, NULL);

    ck_assert_msg(value, "%s", json);
    return value;
}

static void expect_json(const json_t *have, const char *wanted) {
    json_t *value cc_cleanup(cc_json_decref_p) = parse(wanted);
    char *text cc_cleanup(cc_free_p) = have ? cc_json_dump_sorted(have) : cc_xstrdup("nothing");

    ck_assert_msg(json_equal(have, value), "%s is not %s", text, wanted);
}

static struct cc_object *decode(const struct cc_kube_resource *resource, const char *text) {
    json_t *json cc_cleanup(cc_json_decref_p) = parse(text);
    struct cc_object *object = NULL;

    ck_assert_int_eq(resource->decode(json, &object, NULL), 0);
    return object;
}

static const struct copy_case {
    const char *status, *metadata, *live;      /* of the snapshot, and the set with the name of its own */
    const char *name, *own, *request, *labels; /* of the copy: its name, spec, spec.copyOf and metadata */
    const char *spec, *new_metadata;           /* of the patch */
    const char *refusal;
} COPIES[] = {
    {OF_ALL ",'setSpec':" SET_SPEC, .live = LIVE, .spec = WHOLE, .new_metadata = "{'annotations':{}}"},
    {OF_ALL, .live = LIVE, .spec = "{'agent':{'image':'live'},'denyIngress':true," FAMILY "}"},
    {OF_ALL, .refusal = "spec.fromSnapshot: s"},
    {OF_ALL, KIND("lost"), LIVE, .refusal = "is unknown"},
    {OF_ALL ",'setSpec':" SET_SPEC, FOR_FORK, LIVE, .refusal = "384 KiB"},
    {OF_ALL, KIND("deleted"), LIVE,
     .spec = "{'agent':{'backend':'cloud-hypervisor','image':'old','mode':'run','replicas':1},'denyIngress':true,"
             "'egress':{'domains':[]}," FAMILY "}"},
    /* An undo has the present rules of the set that discarded it, but not those of a later one. */
    {WITH("'nodePool':'p'"), KIND("discarded") ",'annotations':{'cocoonset.cocoonstack.io/set-uid':'u'}", LIVE,
     .spec = "{'agent':{'image':'live'},'denyIngress':true," FAMILY "}"},
    {WITH("'nodePool':'p'"), KIND("discarded") ",'annotations':{'cocoonset.cocoonstack.io/set-uid':'v'}", LIVE,
     .spec = "{'agent':{},'fromSnapshot':'s','nodePool':'p'}"},
    /* One VM becomes the main agent, except under the name of its own set. */
    {OF_ONE("demo-1"), .spec = MAIN},
    {OF_ONE("demo-tb"), .spec = ONE_AGENT("'mode':'run','os':'linux','probePort':22,'replicas':0")},
    {OF_ONE("demo-gone"), .spec = ONE_AGENT("'mode':'run','os':'linux','replicas':0")},
    {OF_ONE("demo-0"), .name = "demo", .spec = MAIN},
    {OF_ONE("demo-tb"), .name = "demo", .spec = WHOLE},
    /* Only the fork of a live sandbox has its limits and labels. */
    {TEMPLATE("'annotations':{},'labels':{'run':'1','try':'1'}", "'agent':{}," LIMITS), FOR_FORK,
     .labels = ",'labels':{'try':'2'},'annotations':{'sandbox.cocoonstack.io/labels':'try'}",
     .spec = "{'agent':{}," LIMITS "}",
     .new_metadata = "{'annotations':{'sandbox.cocoonstack.io/labels':'try,run'},'labels':{'run':'1'}}"},
    {TEMPLATE("'annotations':{},'labels':{'run':'1'}", "'agent':{}," LIMITS),
     .spec = "{'agent':{},'fork':{'family':'f'},'fromSnapshot':'s'}", .new_metadata = "{'annotations':{}}"},
    {WITH("'lifecycle':{'shutdownTime':'T','durationSeconds':9}"), FOR_FORK, .own = "'lifecycle':{'shutdownTime':'U'},",
     .spec = "{'agent':{},'fromSnapshot':'s'}"},
    /* The API server's defaults replace nothing. */
    {WITH("'nodePool':'p','snapshotPolicy':'never','idle':{'suspendAfter':'1h','cpuThreshold':1}"),
     .own = "'nodePool':'default','snapshotPolicy':'main-only','idle':{'suspendAfter':'2h'},",
     .spec = "{'agent':{},'fromSnapshot':'s','idle':{'cpuThreshold':1},'nodePool':'p'}"},
    {TEMPLATE("'annotations':{}", SECRETS), .spec = "{" SECRETS ",'fromSnapshot':'s'}"},
    {TEMPLATE("'annotations':{}", SECRETS), BUILD("step"),
     .spec = "{'agent':{'env':[{'name':'A'}]},'egress':{'domains':[{'name':'a.org'}]},'fromSnapshot':'s'}"},
    {TEMPLATE("'annotations':{}", SECRETS), BUILD("digest"), .request = KEY_FOR("a.org"),
     .spec = "{'agent':{'env':[{'name':'A'}]},'egress':{'domains':[" OWN_KEY("a.org") "]},'fromSnapshot':'s'}"},
    {WITH(LIST), .request = KEY_FOR("b.org"), .refusal = "does not allow b.org"},
    {WITH(LIST), .request = KEY_FOR("c.org"), .refusal = "does not allow c.org"},
    {WITH("'egress':{}"), .request = KEY_FOR("c.org"), .refusal = "does not allow c.org"},
    {WITH(LIST), .request = KEY_FOR("x.a.org"),
     .spec = "{'agent':{},'fromSnapshot':'s','egress':{'domains':[{'name':'*.a.org'},{'name':'b.org','ports':[80]}"
             "," OWN_KEY("x.a.org") "]}}"},
    {WITH(LIST), .own = "'egress':{'domains':[{'name':'c.org'}]},", .request = KEY_FOR("c.org"),
     .spec = "{'agent':{},'egress':{'domains':[" OWN_KEY("c.org") "]},'fromSnapshot':'s'}"},
    {WITH("'denyIngress':true"), .request = KEY_FOR("c.org"),
     .spec = "{'agent':{},'denyIngress':true,'egress':{'domains':[" OWN_KEY("c.org") "]},'fromSnapshot':'s'}"},
    {WITH("'podMetadata':{'labels':{'tier':'one'}}"), .own = "'podMetadata':{'labels':{'run':'1'}},",
     .spec = "{'agent':{},'fromSnapshot':'s','podMetadata':{'labels':{'tier':'one'}}}"},
    {WITH("'podMetadata':{'labels':{'tier':'one'}}"), .own = "'podMetadata':{'labels':{'tier':'two'}},",
     .refusal = "label tier=one"},
    {TEMPLATE(RECORD, "'agent':{}"), .own = "'podMetadata':{'labels':{'tier':'two'}},", .refusal = "label tier=one"},
    {TEMPLATE(RECORD, "'agent':{'env':[{'name':'A','value':'old'},{'name':'B'}]}"), .request = ",'env':[{'name':'A'}]",
     .spec = "{'agent':{'env':[{'name':'B'},{'name':'A'}]},'fromSnapshot':'s'}",
     .new_metadata =
         "{'annotations':{'cocoonset.cocoonstack.io/claim-record':'{`env`:[{`name`:`A`}],`labels`:{`tier`:`one`}}'}}"},
};

START_TEST(copy_spec__is_derived_or_refused) {
    const struct copy_case *given = &COPIES[_i];
    json_t *set cc_cleanup(cc_json_decref_p) = parse(cc_arena_printf(
        &arena, "{'metadata':{'name':'%s'%s},'spec':{%s'copyOf':{'snapshotName':'s'%s}}}", cc_text_or(given->name, "a"),
        cc_text_or(given->labels, ""), cc_text_or(given->own, ""), cc_text_or(given->request, "")));
    json_t *snapshot cc_cleanup(cc_json_decref_p) = parse(cc_arena_printf(
        &arena, "{'metadata':{'name':'s'%s},'spec':{'source':{'kind':'CocoonSet','name':'demo'}},'status':{%s}}",
        cc_text_or(given->metadata, ""), given->status));
    json_t *live cc_cleanup(cc_json_decref_p) = given->live ? parse(given->live) : NULL;
    json_t *patch cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_err err = {0};
    int rc = op_copy_spec_patch(set, snapshot, live, &patch, &err);

    ck_assert_msg(given->refusal ? rc == CC_INVALID && cc_text_contains(err.msg, given->refusal) : rc == 0, "%d: %s",
                  rc, err.msg);
    if (given->spec)
        expect_json(cc_json_member(patch, "spec"), given->spec);
    if (given->new_metadata)
        expect_json(cc_json_member(patch, "metadata"), given->new_metadata);
}
END_TEST

#define END(hour, policy) "{'shutdownTime':'2030-01-01T0" hour ":00:00Z','shutdownPolicy':'" policy "'}"
static const struct {
    const char *of_set, *of_claim, *inherited;
} ENDS[] = {
    {END("1", "Suspend"), NULL, END("1", "Suspend")},
    {"{}", END("2", "Delete"), END("2", "Delete")},
    {END("1", "Delete"), END("2", "Delete"), END("1", "Delete")},
    {END("3", "Delete"), END("2", "Delete"), END("2", "Delete")},
    {END("1", "Suspend"), END("2", "Delete"), END("2", "Delete")},
};
#define LABELLED                                                                                                       \
    "'metadata':{'name':'demo','labels':{'run':'%s','app.kubernetes.io/instance':'argo','e2b.cocoonstack.io/id':'x'}," \
    "'annotations':{'sandbox.cocoonstack.io/labels':'run,,gone,e2b.cocoonstack.io/id'}}"

START_TEST(fork_template__has_the_earliest_end_and_the_clients_labels) {
    json_t *spec cc_cleanup(cc_json_decref_p) = json_object();
    struct cc_object *set =
        decode(&cc_cocoonset_resource,
               cc_arena_printf(&arena, "{" LABELLED ",'spec':{'lifecycle':%s}}", "set", ENDS[_i].of_set));
    struct cc_object *claim =
        ENDS[_i].of_claim
            ? decode(&cc_cocoonclaim_resource,
                     cc_arena_printf(&arena, "{" LABELLED ",'spec':{'poolRef':{'name':'p'},'lifecycle':%s}}", "claim",
                                     ENDS[_i].of_claim))
            : NULL;
    const struct cc_fork_source source = {&(struct cc_cocoonsnapshot_status){.set_name = "demo"}, "s", spec,
                                          cc_cocoonset_of(set), cc_cocoonclaim_of(claim)};
    json_t *template cc_cleanup(cc_json_decref_p) = cc_fork_template(&source, (struct cc_wall){0});

    expect_json(cc_json_path(template, "spec", "lifecycle", NULL), ENDS[_i].inherited);
    expect_json(cc_json_path(template, "metadata", "labels", NULL), claim ? "{'run':'claim'}" : "{'run':'set'}");
    cc_object_unref(set);
    cc_object_unref(claim);
}
END_TEST

#define IS(type, status, reason) "{'type':'" type "','status':'" status "','reason':'" reason "'}"
#define OLD "'phase':'Running'"
#define NEW "'phase':'Pending','conditions':[" IS("Failed", "False", "Starting") "]"
#define COPY "'fromSnapshot':'s'"
#define POD_FAILED "'conditions':[" IS("Reconciling", "True", "PodFailed") "]"
#define NO_SECRET "'conditions':[" IS("EnvironmentDelivered", "False", "SourceNotFound") "]"
#define NO_KEY "'conditions':[" IS("Ready", "True", "") "," IS("CredentialsReady", "False", "Forbidden") "]"
#define STOPPED "'stateLosses':[{'podName':'a-0','cause':'VMStopped'}]"
static const struct {
    const char *spec, *stored, *next;
    const char *reason; /* NULL = no condition */
} FAILURES[] = {
    {"", "", "", "Starting"},
    {"", NEW, "'conditions':[" IS("Ready", "True", "") "]", NULL},
    {"", NEW, POD_FAILED, "GuestFailed"},
    {"", OLD, POD_FAILED, NULL},
    {COPY, NEW, POD_FAILED, "Starting"},
    {COPY, NEW, "'conditions':[" IS("Reconciling", "True", "DiskFull") "]", "DiskFull"},
    {COPY, NEW, STOPPED, "VMStopped"},
    {COPY, OLD, STOPPED, NULL},
    {COPY, OLD ",'conditions':[" IS("Failed", "True", "VMStopped") "]", STOPPED, NULL},
    {COPY, "'fromSnapshot':{'phase':'Pending','reason':'SnapshotNotReady'}", "", "Starting"},
    {COPY, "'fromSnapshot':{'phase':'Pending','reason':'ImageMismatch'}", "", "ImageMismatch"},
    {COPY, "'fromSnapshot':{'phase':'Failed'}", "", "TemplateFailed"},
    {"", OLD, "'conditions':[" IS("Reconciling", "True", "RegistryOpen") "]", "RegistryOpen"},
    {"", OLD, NO_SECRET, "SourceNotFound"},
    {"'suspend':true", OLD, NO_SECRET, NULL},
    {"",
     OLD ",'conditions':[" IS("Failed", "True", "SourceNotFound") "," IS("EnvironmentDelivered", "False",
                                                                         "SourceNotFound") "]",
     POD_FAILED, NULL},
    {"", NEW, NO_KEY, "Forbidden"},
    {"", OLD ",'conditions':[" IS("Failed", "True", "Forbidden") "]", NO_KEY, "Forbidden"},
    {"", OLD, NO_KEY, NULL},
    /* Whoever has rebooted or rolled back a set is no longer waiting for its first start. */
    {"", OLD ",'reboot':{'id':'r'},'conditions':[" IS("Failed", "True", "Forbidden") "]", NO_KEY, NULL},
    {"", OLD ",'restore':{'phase':'Completed'},'conditions':[" IS("Failed", "True", "Forbidden") "]", NO_KEY, NULL},
    {"", NEW ",'restore':{'phase':'Skipped'}", POD_FAILED, "GuestFailed"},
};

START_TEST(failure__some_causes_count_only_for_a_new_set) {
    struct cc_object *set =
        decode(&cc_cocoonset_resource, cc_arena_printf(&arena, "{'metadata':{'name':'a'},'spec':{%s},'status':{%s}}",
                                                       FAILURES[_i].spec, FAILURES[_i].stored));
    struct cc_object *next = decode(
        &cc_cocoonset_resource, cc_arena_printf(&arena, "{'metadata':{'name':'a'},'status':{%s}}", FAILURES[_i].next));
    struct cc_cocoonset_status status = cc_cocoonset_of(next)->status;

    op_failure_put_condition(cc_cocoonset_of(set), (struct cc_wall){3600 * CC_NS_PER_S}, &arena, &status);
    const struct cc_condition *failed = cc_condition_find(status.conditions, status.condition_count, "Failed");

    ck_assert_pstr_eq(failed ? failed->reason : NULL, FAILURES[_i].reason);
    ck_assert(!failed || cc_text_equal(failed->status, "False") == cc_text_equal(failed->reason, "Starting"));
    cc_object_unref(set);
    cc_object_unref(next);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_add_checked_fixture(tests, NULL, tear_down);
    tcase_add_loop_test(tests, copy_spec__is_derived_or_refused, 0, CC_ARRAY_LENGTH(COPIES));
    tcase_add_loop_test(tests, fork_template__has_the_earliest_end_and_the_clients_labels, 0, CC_ARRAY_LENGTH(ENDS));
    tcase_add_loop_test(tests, failure__some_causes_count_only_for_a_new_set, 0, CC_ARRAY_LENGTH(FAILURES));
    return cc_test_main("operator copies", tests);
}
