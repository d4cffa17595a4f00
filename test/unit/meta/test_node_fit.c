/* Goal: one estimate names every obstacle that the scheduler would meet. */
#include <check.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/json.h"
#include "meta/node_fit.h"
#include "support/api_objects.h"
#include "support/runner.h"

#define NODE(spec, conditions)                                                                                         \
    "{'metadata':{'name':'n','labels':{'pool':'p','kubernetes.io/hostname':'n'}},'spec':{" spec                        \
    "},'status':{'allocatable':{'pods':'9','memory':'4Gi'},'conditions':[" conditions "]}}"
#define READY "{'type':'Ready','status':'True'}"
#define POD(spec, requests) "{'spec':{" spec "'containers':[{'resources':{'requests':{" requests "}}}]}}"
#define SMALL "'memory':'1Gi'"
#define TAINT(effect) "'taints':[{'key':'k','value':'v','effect':'" effect "'}]"
#define AFFINITY(key, value)                                                                                           \
    "'affinity':{'nodeAffinity':{'requiredDuringSchedulingIgnoredDuringExecution':{'nodeSelectorTerms':[{"             \
    "'matchExpressions':[{'key':'" key "','operator':'In','values':['" value "']}]}]}}},"

/* The Node has a guest of 1Gi. */
static const struct {
    const char *node, *pod;
    unsigned of_pod, of_successor;
} ROWS[] = {
    {NODE("", READY), POD("", "'memory':'3Gi'"), 0, 0},
    {NODE("", READY), POD("", "'memory':'3073Mi'"), CC_FIT_FULL, CC_FIT_FULL},
    {NODE("", READY), POD("", "'memory':'5Gi'"), CC_FIT_FULL | CC_FIT_TOO_SMALL, CC_FIT_FULL | CC_FIT_TOO_SMALL},
    {NODE("", READY), POD("", "'a/gpu':'1'"), CC_FIT_FULL | CC_FIT_TOO_SMALL, CC_FIT_FULL | CC_FIT_TOO_SMALL},
    {NODE("", ""), POD("", SMALL), CC_FIT_CLOSED, CC_FIT_CLOSED},
    {NODE("'unschedulable':true", READY), POD("", SMALL), CC_FIT_CLOSED, CC_FIT_CLOSED},
    {NODE("", READY ",{'type':'MemoryPressure','status':'True'}"), POD("", SMALL), CC_FIT_SHORT, CC_FIT_SHORT},
    {NODE(TAINT("NoSchedule"), READY), POD("", SMALL), CC_FIT_TAINTED, CC_FIT_TAINTED},
    {NODE(TAINT("PreferNoSchedule"), READY), POD("", SMALL), 0, 0},
    {NODE(TAINT("NoExecute"), READY), POD("'tolerations':[{'operator':'Exists'}],", SMALL), 0, 0},
    {NODE(TAINT("NoSchedule"), READY), POD("'tolerations':[{'key':'k','value':'v'}],", SMALL), 0, 0},
    {NODE(TAINT("NoSchedule"), READY), POD("'tolerations':[{'key':'k','value':'w'}],", SMALL), CC_FIT_TAINTED,
     CC_FIT_TAINTED},
    {NODE("", READY), POD("'nodeSelector':{'pool':'q'},", SMALL), CC_FIT_LABELS, CC_FIT_LABELS},
    {NODE("", READY), POD(AFFINITY("pool", "q"), SMALL), CC_FIT_LABELS, CC_FIT_LABELS},
    {NODE("", READY), POD(AFFINITY("kubernetes.io/hostname", "other"), SMALL), CC_FIT_LABELS, 0},
};

START_TEST(fit__names_all_obstacles) {
    json_t *json cc_cleanup(cc_json_decref_p) = api_json(ROWS[_i].node);
    json_t *pod cc_cleanup(cc_json_decref_p) = api_json(ROWS[_i].pod);
    json_t *guest cc_cleanup(cc_json_decref_p) = api_json(POD("", SMALL));
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_need own = cc_need_of_pod(pod, NULL, &arena), next = cc_need_of_successor(pod, NULL, &arena);
    struct cc_object *node = NULL;
    struct cc_fit fit;

    ck_assert_int_eq(cc_node_decode(json, &node, &(struct cc_err){0}), 0);
    cc_fit_init(&fit, cc_node_of(node));
    cc_fit_add_guest(&fit, guest);
    ck_assert_uint_eq(cc_fit_obstacles(&fit, &own), ROWS[_i].of_pod);
    ck_assert_uint_eq(cc_fit_obstacles(&fit, &next), ROWS[_i].of_successor);
    cc_object_unref(node);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");
    tcase_add_loop_test(tests, fit__names_all_obstacles, 0, CC_ARRAY_LENGTH(ROWS));
    return cc_test_main("node fit", tests);
}
