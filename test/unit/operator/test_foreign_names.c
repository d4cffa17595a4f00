/* A VM name in an annotation never leads the operator to the snapshots of another namespace. They have no owner here,
 * as those of Go and 0.1.0 nodes. Each way to name a VM is tried with each kind of name, and with the set's own. */
#include "op_harness.h"

#define AMBIGUOUS "vk-ns-demo-x-0" /* of ns/demo-x-0 and of ns-demo/x-0 */

struct scene {
    struct op_test t;
    struct cc_arena arena;
    const char *vm_name, *toolbox, *pod_name;
    bool is_reported;
};

static const char *record_of(struct scene *scene, const char *list) {
    return cc_arena_printf(&scene->arena, "{\"vms\":[\"%s\"],\"%s\":[\"%s\"]}", scene->vm_name, list, scene->vm_name);
}

static void put_other_set(struct scene *scene, const char *created) {
    fake_kube_put_text(scene->t.api,
                       cc_arena_printf(&scene->arena,
                                       "{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSet',"
                                       "'metadata':{'name':'x','namespace':'ns-demo','creationTimestamp':'%s',"
                                       "'annotations':{'" CC_KEY_DELETE_VM_NAMES "':'" AMBIGUOUS "'}}}",
                                       created));
}

static void put_renamed_pod(struct scene *scene, int state) {
    op_put_agent(&scene->t, 0, P_RUNS);
    op_put_toolbox(&scene->t, 0, state);
    op_annotate(&scene->t, "pods", scene->pod_name, CC_KEY_VM_NAME, scene->vm_name);
    if (scene->is_reported)
        fake_kube_touch(scene->t.api, "pods", "ns", scene->pod_name,
                        "{'status':{'conditions':[{'type':'Ready','status':'True'},"
                        "{'type':'vm.cocoonstack.io/Managed','status':'True','message':'" AMBIGUOUS "'}]}}");
}

static void delete_object(struct scene *scene, const char *plural, const char *name) {
    const char *path =
        cc_arena_printf(&scene->arena, "/apis/cocoonset.cocoonstack.io/v1/namespaces/ns/%s/%s", plural, name);
    ck_assert_int_eq(fake_kube_request(scene->t.api, "DELETE", path, NULL, NULL, NULL), 200);
}

static void by_deleting_the_set(struct scene *scene) {
    op_annotate_set(&scene->t, CC_KEY_DELETE_VM_NAMES, scene->vm_name);
    delete_object(scene, "cocoonsets", "demo");
    op_passes(&scene->t, 3);
    ck_assert_ptr_null(fake_kube_get(scene->t.api, "cocoonsets", "ns", "demo"));
}

static void by_a_recorded_discard(struct scene *scene) {
    op_put_agent(&scene->t, 0, P_RUNS);
    op_annotate_set(&scene->t, CC_KEY_HIBERNATE_RECLAIM, record_of(scene, "discard"));
    op_passes(&scene->t, 3);
}

static void by_a_resumed_pod(struct scene *scene) {
    put_renamed_pod(scene, P_RUNS);
    op_annotate_set(&scene->t, CC_KEY_HIBERNATE_RECLAIM, record_of(scene, "restore"));
    op_passes(&scene->t, 3);
}

static void reconcile_hibernation(struct scene *scene) {
    for (int i = 0; i < 3; i++)
        op_hibernation_pass(&scene->t, scene->pod_name);
}

static void by_a_wake(struct scene *scene) {
    put_renamed_pod(scene, P_RUNS);
    op_put_hibernation(&scene->t, scene->pod_name, "Wake", "");
    reconcile_hibernation(scene);
}

static void by_deleting_a_hibernation(struct scene *scene) {
    put_renamed_pod(scene, P_RUNS);
    op_put_hibernation(&scene->t, scene->pod_name, "Hibernate", "");
    reconcile_hibernation(scene);
    op_annotate(&scene->t, "pods", scene->pod_name, CC_KEY_HIBERNATE, NULL);
    delete_object(scene, "cocoonhibernations", scene->pod_name);
    reconcile_hibernation(scene);
    ck_assert_uint_eq(fake_kube_count(scene->t.api, "cocoonhibernations"), 0);
}

static void (*const ways[])(struct scene *scene) = {by_deleting_the_set, by_a_recorded_discard, by_a_resumed_pod,
                                                    by_a_wake, by_deleting_a_hibernation};

enum kind {
    OWN,
    OWN_AMBIGUOUS,
    OWN_REPORTED,
    OWN_LIKE_HASHED,
    HASHED,
    HASHED_AS_OLDER,
    OLDER,
    OLDER_AMBIGUOUS,
    TEMPLATE,
    PATH,
    CLAIMED_LATER,
    KINDS
};

static void run_case(void *arg) {
    enum kind kind = *(int *)arg % KINDS;
    struct scene scene = {.is_reported = kind == OWN_REPORTED};
    const char *names[KINDS] = {cc_vm_name("ns", "demo-x-0", &scene.arena),
                                AMBIGUOUS,
                                AMBIGUOUS,
                                "vk-ns-demo-db-202401",
                                cc_vm_name("other", "demo-x-0", &scene.arena),
                                cc_vm_name("ns-demo", "x-0", &scene.arena),
                                "vk-other-demo-x-0",
                                AMBIGUOUS,
                                "golden",
                                "vk-ns-demo-x/golden",
                                AMBIGUOUS};

    scene.vm_name = names[kind];
    scene.toolbox = kind == HASHED_AS_OLDER || kind == OWN_LIKE_HASHED ? scene.vm_name + strlen("vk-ns-demo-") : "x-0";
    scene.pod_name = cc_toolbox_pod_name("demo", scene.toolbox, &scene.arena);
    op_test_begin(&scene.t, true);
    if (kind != OWN_AMBIGUOUS)
        put_other_set(&scene, kind == CLAIMED_LATER ? "2099-01-01T00:00:00Z" : "2001-01-01T00:00:00Z");
    op_put_set(
        &scene.t, 1,
        cc_arena_printf(&scene.arena,
                        "{'snapshotPolicy':'never','agent':{'image':'i'},'toolboxes':[{'name':'%s','image':'t'}]}",
                        scene.toolbox),
        NULL);
    op_put_tag(&scene.t, scene.vm_name, "hibernate", "t");
    op_put_tag(&scene.t, scene.vm_name, "latest", "other");

    ways[*(int *)arg / KINDS](&scene);
    const char *trace = cc_memory_registry_trace(scene.t.store);
    ck_assert_int_eq(op_has_tag(&scene.t, scene.vm_name, "hibernate"), kind >= HASHED);
    ck_assert(kind == OWN || op_has_tag(&scene.t, scene.vm_name, "latest"));
    ck_assert_msg(kind < HASHED || !strstr(trace, cc_arena_printf(&scene.arena, " %s:", scene.vm_name)), "%s", trace);
    op_test_end(&scene.t);
    cc_arena_done(&scene.arena);
}

START_TEST(foreign_names__are_not_used) {
    bool has_pod = ways[_i] != by_deleting_the_set && ways[_i] != by_a_recorded_discard;

    for (int kind = 0; kind < KINDS; kind++)
        if (kind != OWN_REPORTED || has_pod)
            cc_test_run_virtual(run_case, &(int){_i * KINDS + kind});
}
END_TEST

OP_LOOP_MAIN("operator foreign names", foreign_names__are_not_used, ways)
