/* When a pod is replaced because its node lacks the platform of its snapshot, or the memory for its guest. */
#include "op_restart.h"

#include "api/node.h"
#include "cocoonset/act/placement.h"
#include "meta/platform.h"
#include "meta/pod_reason.h"

#define AGENT "'agent':{'image':'" IMG "'}"
#define NEEDED "qemu-kvm,cpu.new"

enum situation { OF_SNAPSHOT, OF_IMAGE, LOCAL_COPY_IS_NEWER, BLOBS_UNKNOWN, LABELS_LAG, PINNED, SITUATION_COUNT };

static void put_node(struct op_test *t, const char *name, const char *platform) {
    json_t *labels = json_object();

    cc_platform_add_labels(platform, labels);
    op_put_supported_node(t, json_pack("{s:s,s:s,s:{s:s,s:o}}", "apiVersion", "v1", "kind", "Node", "metadata", "name",
                                       name, "labels", labels));
}

static void begin_refused(struct op_test *t, enum situation situation) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_lifecycle failed = {.state = "failed", .observed_generation = 1, .message = "refused"};
    struct cc_refusal refusal = {NEEDED, IMG};

    op_test_begin(t, true);
    put_node(t, "node-a", situation == LABELS_LAG ? NEEDED : "qemu-kvm,cpu.old");
    op_put_set(t, 1, situation == PINNED ? "{'nodeName':'node-a'," AGENT "}" : "{" AGENT "}", NULL);
    op_put_agent(t, 0, P_STATE_FAILED);
    if (situation != OF_IMAGE) {
        op_put_tag(t, VM_M, "hibernate", IMG);
        op_annotate(t, "pods", "demo-0", CC_KEY_RESTORE, "true");
        refusal.source = situation == LOCAL_COPY_IS_NEWER ? "" : cc_memory_registry_tag(t->store, VM_M, "hibernate");
    }
    if (situation == BLOBS_UNKNOWN)
        cc_memory_registry_fail(t->store, CC_REGISTRY_HAS_BLOB, 1, -1, CC_UNAVAILABLE, 503, NULL, false);
    op_annotate(t, "pods", "demo-0", CC_KEY_PLATFORM_REFUSAL, cc_refusal_encode(refusal, &arena));
    op_annotate(t, "pods", "demo-0", CC_KEY_LIFECYCLE_MESSAGE, failed.message);
    op_annotate(t, "pods", "demo-0", CC_KEY_LIFECYCLE_REASON,
                cc_pod_reason_encode(CC_POD_REASON_OTHER_PLATFORM, &failed, &arena));
}

static void refused(void *arg) {
    enum situation situation = *(const enum situation *)arg;
    bool moves = situation == OF_SNAPSHOT || situation == OF_IMAGE;
    struct op_test t;

    begin_refused(&t, situation);
    ck_assert_msg(op_pass(&t) == 0, "%s", t.err.msg);
    ck_assert_msg(fake_kube_requests(t.api, "DELETE", "/pods/") == (size_t)moves, "situation %d", situation);
    ck_assert(!op_has_event(&t, "discard"));
    if (moves) {
        op_drop_pod(&t, "demo-0");
        op_restart_sets(&t);
        op_passes(&t, 3);
        ck_assert_pstr_eq(op_annotation(&t, "pods", "demo-0", CC_KEY_PLATFORM), NEEDED);
        ck_assert_int_eq(op_pass(&t), 0);
        ck_assert((op_set_annotation(&t, OP_KEY_PLATFORM_REFUSALS) != NULL) == (situation == OF_SNAPSHOT));
    }
    ck_assert(op_has_tag(&t, VM_M, "hibernate") == (situation != OF_IMAGE));
    op_test_end(&t);
}

START_TEST(refusal__moves_only_what_the_registry_has) {
    for (enum situation situation = OF_SNAPSHOT; situation < SITUATION_COUNT; situation++)
        cc_test_run_virtual(refused, &situation);
}
END_TEST

#define READY "'status':{'conditions':[{'type':'Ready','status':'True'}]}"
#define READY_AND_HOST(status)                                                                                         \
    "{'status':{'conditions':[{'type':'Ready','status':'True'},{'type':'VMHostReady','status':'" status "'}]}}"
#define ON_KIND(kind) NEEDED "," CC_TRAIT_KIND kind

static const struct failed_load {
    const char *other, *patch; /* the platform of node-b, and its fields */
    const char *required;      /* the platform that the failed pod requires */
    const char *next;          /* the platform that the next pod requires; NULL = there is no next pod */
} failed_loads[] = {
    {ON_KIND("b"), "{" READY "}", NEEDED, NEEDED ",not.kind.a"},
    {NEEDED, "{" READY "}", NEEDED, NEEDED ",not.kind.a"},
    {ON_KIND("b"), "{" READY "}", "qemu-kvm,cpu.old,not.kind.c", NEEDED ",not.kind.c,not.kind.a"},
    {ON_KIND("b"), "{" READY "}", NEEDED ",not.kind.b", NULL},
    {ON_KIND("a"), "{" READY "}", NEEDED, NULL},
    {"qemu-kvm,cpu.old,kind.b", "{" READY "}", NEEDED, NULL},
    {ON_KIND("b"), "{}", NEEDED, NULL},
    {ON_KIND("b"), READY_AND_HOST("True"), NEEDED, NEEDED ",not.kind.a"},
    {ON_KIND("b"), READY_AND_HOST("False"), NEEDED, NULL},
    {"", READY_AND_HOST("False"), NEEDED, NULL},
    {ON_KIND("b"), "{'spec':{'unschedulable':true}," READY "}", NEEDED, NULL},
    {ON_KIND("b"), "{'metadata':{'labels':{'" CC_KEY_POOL "':'other'}}," READY "}", NEEDED, NULL},
};

static void not_loaded(void *arg) {
    const struct failed_load *row = arg;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_lifecycle failed = {.state = "failed", .observed_generation = 1, .message = "refused"};
    struct op_test t;

    begin_refused(&t, OF_SNAPSHOT);
    put_node(&t, "node-a", ON_KIND("a"));
    put_node(&t, "node-b", row->other);
    ck_assert(fake_kube_touch(t.api, "nodes", "", "node-b", "{'metadata':{'labels':{'" CC_KEY_POOL "':'default'}}}"));
    ck_assert(fake_kube_touch(t.api, "nodes", "", "node-b", row->patch));
    op_annotate(&t, "pods", "demo-0", CC_KEY_PLATFORM, row->required);
    op_annotate(&t, "pods", "demo-0", CC_KEY_LIFECYCLE_REASON,
                cc_pod_reason_encode(CC_POD_REASON_NOT_LOADED, &failed, &arena));
    struct cc_cache *nodes = t.controller->options.virtual_nodes = op_new_cache(&t, &cc_node_resource);

    cc_cache_start(nodes);
    ck_assert_int_eq(cc_cache_wait_synced(nodes, NULL), 0);
    ck_assert_msg(op_pass(&t) == 0, "%s", t.err.msg);
    t.controller->options.virtual_nodes = NULL;
    cc_cache_free(nodes);
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", "/pods/"), row->next != NULL);
    if (row->next) {
        op_drop_pod(&t, "demo-0");
        op_restart_sets(&t);
        op_passes(&t, 3);
        ck_assert_pstr_eq(op_annotation(&t, "pods", "demo-0", CC_KEY_PLATFORM), row->next);
        char *pod cc_cleanup(cc_free_p) = cc_json_dump(fake_kube_get(t.api, "pods", "ns", "demo-0"));

        ck_assert_msg(strstr(pod, "/kind.a\",\"operator\":\"DoesNotExist\""), "%s", pod);
    }
    ck_assert(op_has_tag(&t, VM_M, "hibernate"));
    op_test_end(&t);
}

START_TEST(failed_load__moves_only_if_another_kind_of_host_may_serve) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(failed_loads); i++) {
        struct failed_load row = failed_loads[i];

        cc_test_run_virtual(not_loaded, &row);
    }
}
END_TEST

#define IN_POOL "'metadata':{'labels':{'" CC_KEY_POOL "':'default'}}"
#define HAS_ROOM "{" IN_POOL "," READY "}"
#define IS_SHORT                                                                                                       \
    "{" IN_POOL ",'status':{'conditions':[{'type':'Ready','status':'True'},"                                           \
    "{'type':'MemoryPressure','status':'True'}]}}"

static const struct lack {
    const char *other; /* the fields of node-b */
    enum situation situation;
    bool moves;
} lacks[] = {{HAS_ROOM, OF_SNAPSHOT, true},    {HAS_ROOM, OF_IMAGE, true}, {HAS_ROOM, LOCAL_COPY_IS_NEWER, false},
             {HAS_ROOM, BLOBS_UNKNOWN, false}, {HAS_ROOM, PINNED, false},  {IS_SHORT, OF_SNAPSHOT, false},
             {"{}", OF_SNAPSHOT, false}};

static void refuse_for_memory(struct op_test *t, const char *refusal) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_lifecycle failed = {.state = "failed", .observed_generation = 1, .message = "refused"};

    op_annotate(t, "pods", "demo-0", CC_KEY_PLATFORM_REFUSAL, refusal);
    op_annotate(t, "pods", "demo-0", CC_KEY_LIFECYCLE_MESSAGE, failed.message);
    op_annotate(t, "pods", "demo-0", CC_KEY_LIFECYCLE_REASON,
                cc_pod_reason_encode(CC_POD_REASON_MEMORY_PRESSURE, &failed, &arena));
}

static void lacks_memory(void *arg) {
    const struct lack *row = arg;
    struct op_test t;

    begin_refused(&t, row->situation);
    put_node(&t, "node-a", NEEDED);
    put_node(&t, "node-b", NEEDED);
    ck_assert(fake_kube_touch(t.api, "nodes", "", "node-a", HAS_ROOM));
    ck_assert(fake_kube_touch(t.api, "nodes", "", "node-b", row->other));
    char *refusal cc_cleanup(cc_free_p) =
        cc_xstrdup(row->situation == OF_IMAGE ? "" : op_annotation(&t, "pods", "demo-0", CC_KEY_PLATFORM_REFUSAL));
    struct cc_cache *nodes = t.controller->options.virtual_nodes = op_new_cache(&t, &cc_node_resource);

    refuse_for_memory(&t, refusal);
    cc_cache_start(nodes);
    ck_assert_int_eq(cc_cache_wait_synced(nodes, NULL), 0);
    ck_assert_msg(op_pass(&t) == 0, "%s", t.err.msg);
    ck_assert_msg(fake_kube_requests(t.api, "DELETE", "/pods/") == row->moves, "situation %d", row->situation);
    ck_assert(!op_has_event(&t, "discard"));
    if (row->moves) {
        op_drop_pod(&t, "demo-0");
        op_passes(&t, 3);
        char *pod cc_cleanup(cc_free_p) = cc_json_dump(fake_kube_get(t.api, "pods", "ns", "demo-0"));

        ck_assert_msg(strstr(pod, "\"NotIn\",\"values\":[\"node-a\"]") && !strstr(pod, "nodeName"), "%s", pod);
        /* The scheduler has found no other node after all. */
        op_drop_pod(&t, "demo-0");
        op_put_agent(&t, 0, P_STATE_FAILED);
        refuse_for_memory(&t, refusal);
        op_passes(&t, 3);
        ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", "/pods/"), 1);
        ck_assert_int_eq(cc_sleep_ms(300000, NULL), 0);
        ck_assert_int_eq(op_pass(&t), 0);
        ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", "/pods/"), 2);
    }
    t.controller->options.virtual_nodes = NULL;
    cc_cache_free(nodes);
    ck_assert(op_has_tag(&t, VM_M, "hibernate") == (row->situation != OF_IMAGE));
    op_test_end(&t);
}

START_TEST(lack_of_memory__moves_a_pod_once_if_another_host_may_serve) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(lacks); i++) {
        struct lack row = lacks[i];

        cc_test_run_virtual(lacks_memory, &row);
    }
}
END_TEST

/* Users can write the record, as in a backup. */
static void foreign_record(void *text) {
    struct op_test t;

    op_test_begin(&t, true);
    op_put_set(&t, 1, "{" AGENT "}", NULL);
    op_annotate(&t, "cocoonsets", "demo", OP_KEY_PLATFORM_REFUSALS, text);
    op_passes(&t, 3);
    ck_assert(op_has_pod(&t, "demo-0"));
    ck_assert_ptr_null(op_annotation(&t, "pods", "demo-0", CC_KEY_PLATFORM));
    op_test_end(&t);
}

START_TEST(record__that_is_malformed_or_of_another_snapshot_is_ignored) {
    cc_test_run_virtual(foreign_record, (char[]){"[1"});
    cc_test_run_virtual(foreign_record, (char[]){"{\"demo-0\":\"a/b " IMG "\",\"x\":1}"});
    cc_test_run_virtual(foreign_record, (char[]){"{\"demo-0\":\"" NEEDED " other\"}"});
    cc_test_run_virtual(foreign_record, (char[]){"{\"demo-0\":\"" NEEDED ",not.-a " IMG "\"}"});
}
END_TEST

OP_SUITE_MAIN("refusals", refusal__moves_only_what_the_registry_has,
              failed_load__moves_only_if_another_kind_of_host_may_serve,
              lack_of_memory__moves_a_pod_once_if_another_host_may_serve,
              record__that_is_malformed_or_of_another_snapshot_is_ignored)
