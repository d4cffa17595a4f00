/* Which Node the operator names as the target of a drained guest. The simulator has the transfer itself. */
#include "op_harness.h"

#include "api/node.h"
#include "meta/move.h"

#define MEMORY(amount) "{'requests':{'memory':'" amount "'}}"
#define DISRUPTION "{'type':'DisruptionTarget','status':'True','reason':'EvictionByEvictionAPI'}"
#define SPEC(more) "{'agent':{'image':'" IMG "','mode':'run'," more "'resources':" MEMORY("1Gi") "}}"

/* The guest needs 1Gi. node-b has 8Gi and a neighbour, and node-c has 4Gi and is empty. */
static const struct row {
    const char *neighbour; /* the resources of the neighbour's container */
    const char *whole;     /* those of its whole pod, which hold the size of a fork; NULL = none */
    const char *target;
} rows[] = {
    {MEMORY("1Gi"), NULL, "node-b"},
    {MEMORY("6Gi"), NULL, "node-c"},
    {"{}", MEMORY("6Gi"), "node-c"},
    {MEMORY("3Gi"), MEMORY("3Gi"), "node-b"},
};

static void put_node(struct op_test *t, const char *name, const char *memory) {
    json_t *node = api_json("{'apiVersion':'v1','kind':'Node','metadata':{'labels':{'" CC_KEY_POOL
                            "':'default'}},'status':{'conditions':[{'type':'Ready',"
                            "'status':'True'}],'allocatable':{'cpu':'8','pods':'10','ephemeral-storage':'1Ti'}}}");

    cc_json_set_text(json_object_get(node, "metadata"), "name", name);
    cc_json_set_text(cc_json_path(node, "status", "allocatable", NULL), "memory", memory);
    op_put_supported_node(t, node);
}

static void put_neighbour(struct op_test *t, const struct row *row) {
    json_t *pod = api_json("{'apiVersion':'v1','kind':'Pod','metadata':{'name':'neighbour','namespace':'ns'},"
                           "'spec':{'nodeName':'node-b','containers':[{'name':'agent','image':'" IMG "'}]}}");
    json_t *spec = json_object_get(pod, "spec");

    cc_json_set_new(json_array_get(json_object_get(spec, "containers"), 0), "resources", api_json(row->neighbour));
    if (row->whole)
        cc_json_set_new(spec, "resources", api_json(row->whole));
    op_put(t, pod);
}

static void drain(struct op_test *t, const char *name) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("/api/v1/namespaces/ns/pods/%s", name);
    json_t *pod = op_copy(t, "pods", name);

    json_array_append_new(cc_json_path(pod, "status", "conditions", NULL), api_json(DISRUPTION));
    op_put(t, pod);
    ck_assert_int_eq(fake_kube_request(t->api, "DELETE", path, NULL, NULL, NULL), 200);
}

static void begin(struct op_test *t) {
    op_test_begin(t, true);
    put_node(t, "node-a", "64Gi");
    put_node(t, "node-b", "8Gi");
    put_node(t, "node-c", "4Gi");
    t->controller->options.virtual_nodes = op_new_cache(t, &cc_node_resource);
    cc_cache_start(t->controller->options.virtual_nodes);
}

static void expect_target(struct op_test *t, const char *name, const char *target) {
    op_passes(t, 3);
    drain(t, name);
    op_passes(t, 3);
    ck_assert_pstr_eq(op_annotation(t, "pods", name, CC_KEY_MOVE_TO), target);
}

static void end(struct op_test *t) {
    cc_cache_free(cc_take(t->controller->options.virtual_nodes));
    op_test_end(t);
}

static void check_row(void *arg) {
    const struct row *row = arg;
    struct op_test t;

    begin(&t);
    put_neighbour(&t, row);
    op_put_set(&t, 1, SPEC(""), NULL);
    op_put_agent(&t, 0, P_RUNS);
    expect_target(&t, "demo-0", row->target);
    end(&t);
}

START_TEST(target__is_the_other_node_with_the_most_free_memory) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct row row = rows[i];

        cc_test_run_virtual(check_row, &row);
    }
}
END_TEST

static void follows_the_main(void *arg CC_UNUSED) {
    struct op_test t;

    begin(&t);
    op_put_set(&t, 1, SPEC("'replicas':1,"), NULL);
    op_put_agent(&t, 0, P_RUNS);
    op_put_agent(&t, 1, P_RUNS);
    expect_target(&t, "demo-0", "node-b");
    put_node(&t, "node-c", "32Gi");
    expect_target(&t, "demo-1", "node-b");
    end(&t);
}

START_TEST(target__of_a_sub_agent_is_that_of_its_drained_main) {
    cc_test_run_virtual(follows_the_main, NULL);
}
END_TEST

/* The API server does not check that an owner is in its dependent's namespace. */
static void ignores_another_namespace(void *arg CC_UNUSED) {
    struct op_test t;

    begin(&t);
    op_put_set(&t, 1, SPEC(""), NULL);
    op_put_agent(&t, 0, P_RUNS);
    json_t *pod = op_copy(&t, "pods", "demo-0"), *meta = json_object_get(pod, "metadata");

    cc_json_set_text(meta, "namespace", "other");
    cc_json_set_text(meta, "uid", "stranger");
    cc_json_set_text(meta, "deletionTimestamp", "2030-01-01T00:00:00Z");
    cc_json_set_text(json_object_get(meta, "annotations"), CC_KEY_MOVE_TO, "node-c");
    json_array_append_new(cc_json_path(pod, "status", "conditions", NULL), api_json(DISRUPTION));
    op_put(&t, pod);
    expect_target(&t, "demo-0", "node-b");
    end(&t);
}

START_TEST(target__is_not_taken_from_a_pod_of_another_namespace) {
    cc_test_run_virtual(ignores_another_namespace, NULL);
}
END_TEST

OP_SUITE_MAIN("drain_target", target__is_the_other_node_with_the_most_free_memory,
              target__of_a_sub_agent_is_that_of_its_drained_main, target__is_not_taken_from_a_pod_of_another_namespace)
