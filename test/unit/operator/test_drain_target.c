/* Which Node the operator names as the target of a drained guest. The simulator has the transfer itself. */
#include "op_harness.h"

#include "api/node.h"
#include "meta/move.h"

#define MEMORY(amount) "{'requests':{'memory':'" amount "'}}"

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
                            "':'default','" CC_KEY_SNAPSHOT_V3 "':'true'}},'status':{'conditions':[{'type':'Ready',"
                            "'status':'True'}],'allocatable':{'cpu':'8','pods':'10','ephemeral-storage':'1Ti'}}}");

    cc_json_set_text(json_object_get(node, "metadata"), "name", name);
    cc_json_set_text(cc_json_path(node, "status", "allocatable", NULL), "memory", memory);
    op_put(t, node);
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

static void drain(struct op_test *t) {
    json_t *pod = op_copy(t, "pods", "demo-0");

    json_array_append_new(cc_json_path(pod, "status", "conditions", NULL),
                          api_json("{'type':'DisruptionTarget','status':'True','reason':'EvictionByEvictionAPI'}"));
    op_put(t, pod);
    ck_assert_int_eq(fake_kube_request(t->api, "DELETE", "/api/v1/namespaces/ns/pods/demo-0", NULL, NULL, NULL), 200);
}

static void check_row(void *arg) {
    const struct row *row = arg;
    struct op_test t;

    op_test_begin(&t, true);
    put_node(&t, "node-a", "64Gi");
    put_node(&t, "node-b", "8Gi");
    put_node(&t, "node-c", "4Gi");
    put_neighbour(&t, row);
    t.controller->options.virtual_nodes = op_new_cache(&t, &cc_node_resource);
    cc_cache_start(t.controller->options.virtual_nodes);
    op_put_set(&t, 1, "{'agent':{'image':'" IMG "','mode':'run','resources':" MEMORY("1Gi") "}}", NULL);
    op_put_agent(&t, 0, P_RUNS);
    op_passes(&t, 3);
    drain(&t);
    op_passes(&t, 3);
    ck_assert_pstr_eq(
        cc_json_text(cc_json_path(fake_kube_get(t.api, "pods", "ns", "demo-0"), "metadata", "annotations", NULL),
                     CC_KEY_MOVE_TO),
        row->target);
    cc_cache_free(cc_take(t.controller->options.virtual_nodes));
    op_test_end(&t);
}

START_TEST(target__is_the_other_node_with_the_most_free_memory) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct row row = rows[i];

        cc_test_run_virtual(check_row, &row);
    }
}
END_TEST

OP_SUITE_MAIN("drain_target", target__is_the_other_node_with_the_most_free_memory)
