/* What the virtual Node says about the rest of its host: the requests of other pods, and an only copy. */
#include <check.h>
#include <string.h>

#include "aio/fiber.h"
#include "base/text.h"
#include "node/node_controller.h"
#include "obs/log.h"
#include "support/fake_kube.h"
#include "support/fiber_test.h"
#include "support/observed.h"
#include "support/runner.h"

#define GIB (INT64_C(1) << 30)
#define ASKS(memory) "'resources':{'requests':{'memory':'" memory "'}}"
#define MAIN(memory) "'containers':[{'name':'c'," ASKS(memory) "}]"
#define SIDECAR(memory) "{'restartPolicy':'Always'," ASKS(memory) "}"
#define ONLY_COPY "metadata/annotations/cocoonstack.io~1only-copy"

static struct {
    struct fake_kube *api;
    struct cc_kube kube;
    struct cc_arena arena;
    struct cc_event_recorder *events;
    struct vk_node_controller *controller;
    struct vk_node_runtime runtime;
    bool has_only_copy;
    const char *warning;
    int warnings, row;
} t;

static void on_event(void *ctx CC_UNUSED, const struct cc_event_object *object, enum cc_event_type type,
                     const char *reason, const char *message) {
    cc_observed_event("node", type, reason);
    t.warning = cc_arena_printf(&t.arena, "%s %s: %s", object->name, reason, message);
    t.warnings++;
}

static bool has_only_copy(void *ctx CC_UNUSED) {
    return t.has_only_copy;
}

/* Host h with 10 CPUs, 100Gi and 10Gi of huge pages, and its virtual Node v. */
static void start(const char *memory_override, int reserve_percent) {
    struct vk_host_facts facts = {.cpus = 10, .memory_bytes = 100 * GIB, .hugepages_total = 10, .hugepage_bytes = GIB};
    struct vk_capacity_overrides overrides = {"", memory_override, "", "1Ti", "256", reserve_percent};
    struct vk_node_controller_options options = {.kube = &t.kube,
                                                 .identity = {.name = "v",
                                                              .ip = "10.0.0.1",
                                                              .pool = "default",
                                                              .cpu_class = "",
                                                              .provider_id = "",
                                                              .host_node = "h",
                                                              .version = "v9",
                                                              .runtime = &t.runtime},
                                                 .events = t.events,
                                                 .has_only_copy = has_only_copy};
    vk_node_controller_free(t.controller);
    ck_assert_int_eq(vk_capacity_compute(&facts, &overrides, 0, &t.arena, &options.capacity, NULL), 0);
    t.controller = vk_node_controller_new(cc_loop_current(), &options);
    ck_assert_int_eq(vk_node_controller_register(t.controller, NULL), 0);
    vk_node_controller_start(t.controller);
}

static void await_check(void) {
    ck_assert_int_eq(cc_sleep_ms(VK_NODE_CHECK_MS + 1000, NULL), 0);
}

static void put_pod(const char *name, const char *node, const char *spec, const char *status) {
    fake_kube_put_text(t.api,
                       cc_arena_printf(&t.arena,
                                       "{'apiVersion':'v1','kind':'Pod','metadata':{'namespace':'ns','name':'%s'},"
                                       "'spec':{'nodeName':'%s',%s},'status':{%s}}",
                                       name, node, spec, status));
}

static const char *node_text(const char *path) {
    return fake_kube_text(t.api, "nodes", "", "v", path);
}

static const struct {
    const char *memory_override;
    int reserve_percent;
    const char *spec, *status, *allocatable;
} rows[] = {
    {"", 20, MAIN("15Gi"), "", "80Gi"},
    {"", 20, MAIN("16Gi"), "", "79Gi"},
    {"", 50, MAIN("45Gi"), "", "50Gi"},
    {"", 0, MAIN("1Gi"), "", "99Gi"},
    {"50Gi", 20, MAIN("50Gi"), "", "40Gi"},
    {"200Gi", 20, MAIN("50Gi"), "", "140Gi"},
    {"", 20, MAIN("50Gi"), "'phase':'Succeeded'", "80Gi"},
    {"", 20, MAIN("50Gi"), "'phase':'Failed'", "80Gi"},
    {"", 20, MAIN("-50Gi"), "", "80Gi"},
    {"", 20, MAIN("7Ei") ",'overhead':{'memory':'7Ei'}", "", "0"},
    {"", 20, MAIN("20Gi") ",'overhead':{'memory':'1Gi'}", "", "74Gi"},
    {"", 20, MAIN("20Gi") "," ASKS("30Gi"), "", "65Gi"},
    {"", 20, MAIN("20Gi") ",'initContainers':[{" ASKS("21Gi") "}," SIDECAR("5Gi") "]", "", "70Gi"},
    {"", 20, MAIN("20Gi") ",'initContainers':[" SIDECAR("5Gi") ",{" ASKS("21Gi") "}]", "", "69Gi"},
    {"", 20, MAIN("20Gi"), "'containerStatuses':[{" ASKS("30Gi") "}]", "65Gi"},
    {"", 20, MAIN("1Ti"),
     "'containerStatuses':[{" ASKS("30Gi") "}],'conditions':[{'type':'PodResizePending','reason':'Infeasible'}]",
     "65Gi"},
};

static void a_new_node_offers_what_is_left(void) {
    put_pod("web", "h", rows[t.row].spec, rows[t.row].status);
    put_pod("elsewhere", "other", MAIN("90Gi"), "");
    start(rows[t.row].memory_override, rows[t.row].reserve_percent);
    ck_assert_pstr_eq(node_text("status/allocatable/memory"), rows[t.row].allocatable);
}

static void later_pods_lower_allocatable_and_are_reported(void) {
    put_pod("guest", "v", MAIN("60Gi"), "");
    start("", 20);
    put_pod("a", "h", "'containers':[{'resources':{'requests':{'cpu':'2500m','hugepages-1Gi':'3Gi','memory':'35Gi'}}}]",
            "");
    await_check();
    ck_assert_pstr_eq(node_text("status/allocatable/cpu"), "7500m");
    ck_assert_pstr_eq(node_text("status/allocatable/hugepages-1Gi"), "7Gi");
    ck_assert_pstr_eq(node_text("status/capacity/memory"), "100Gi");
    ck_assert_int_eq(t.warnings, 0);

    put_pod("b", "h", MAIN("1Gi"), "");
    await_check();
    fake_kube_forget_requests(t.api);
    await_check();
    ck_assert_uint_eq(fake_kube_requests(t.api, "GET", "/api/v1/pods"), 0);
    ck_assert_int_eq(t.warnings, 1);
    ck_assert_msg(
        strstr(t.warning, "v HostOvercommitted: guests request 60Gi of memory, but the pods of Node h leave only 59Gi"),
        "%s", t.warning);
    start("", 20);
    ck_assert_pstr_eq(node_text("status/allocatable/memory"), "59Gi");

    ck_assert(fake_kube_drop(t.api, "pods", "ns", "a"));
    await_check();
    ck_assert_pstr_eq(node_text("status/allocatable/memory"), "80Gi");
    ck_assert_pstr_eq(node_text("status/allocatable/cpu"), "8");
}

static void a_failing_list_does_not_stop_the_registration(void) {
    put_pod("web", "h", MAIN("50Gi"), "");
    fake_kube_fail(t.api, &(struct fake_kube_fault){.path = "/pods", .status = 403, .count = -1});
    start("", 20);
    ck_assert_pstr_eq(node_text("status/allocatable/memory"), "80Gi");
    fake_kube_heal(t.api);
    ck_assert_int_eq(cc_sleep_ms(90000, NULL), 0);
    ck_assert_pstr_eq(node_text("status/allocatable/memory"), "45Gi");
}

static void an_only_copy_is_announced_until_it_is_known_to_be_gone(void) {
    t.has_only_copy = true;
    start("", 20);
    ck_assert_pstr_eq(node_text(ONLY_COPY), "true");
    ck_assert(fake_kube_drop(t.api, "nodes", "", "v"));
    await_check();
    ck_assert_pstr_eq(node_text(ONLY_COPY), "true");

    t.has_only_copy = false;
    t.runtime.is_starting = true;
    start("", 20);
    await_check();
    ck_assert_pstr_eq(node_text(ONLY_COPY), "true");
    t.runtime.is_starting = false;
    await_check();
    ck_assert_ptr_null(node_text(ONLY_COPY));
}

static void (*const stories[])(void) = {
    later_pods_lower_allocatable_and_are_reported,
    a_failing_list_does_not_stop_the_registration,
    an_only_copy_is_announced_until_it_is_known_to_be_gone,
};

static void play(void *arg) {
    void (**story)(void) = arg;
    t.api = fake_kube_new(cc_loop_current());
    t.kube.transport = fake_kube_transport(t.api);
    t.events = cc_event_recorder_new(cc_loop_current(), &t.kube, "test", "");
    cc_event_recorder_set_tap(t.events, on_event, NULL);
    (*story)();
    vk_node_controller_free(t.controller);
    cc_event_recorder_free(t.events);
    fake_kube_free(t.api);
    cc_arena_done(&t.arena);
}

static void run_story(void (*story)(void), int row) {
    memset(&t, 0, sizeof t);
    cc_log_set_level(CC_LOG_ERROR);
    t.row = row;
    struct cc_loop *loop = cc_test_loop_virtual();
    cc_test_run_on(loop, play, &story);
    cc_loop_free(loop);
}

START_TEST(host_pods__stories) {
    run_story(stories[_i], 0);
}
END_TEST

START_TEST(host_pods__amounts) {
    run_story(a_new_node_offers_what_is_left, _i);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_add_loop_test(tests, host_pods__stories, 0, (int)CC_ARRAY_LENGTH(stories));
    tcase_add_loop_test(tests, host_pods__amounts, 0, (int)CC_ARRAY_LENGTH(rows));
    return cc_test_main("host_pods", tests);
}
