/* Goal: what users expect of any pod holds for a VM: a forced pull, the restart count, edits in place, an answer to
 * `kubectl debug`. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "pods/pod_controller.h"
#include "provider/recovery/snapshot_gc.h"
#include "runtime/cli_records.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

static void make(struct provider_bench *bench, const char *annotations) {
    provider_bench_make(bench, "demo-0", annotations);
    provider_bench_sleep(3000);
}

static uint64_t memory_of_forced_clone(struct provider_bench *bench) {
    make(bench, CLONE_POD "," CC_KEY_FORCE_PULL "=true," CC_KEY_SNAPSHOT_POLICY "=never");
    uint64_t memory = fake_host_vm_memory(bench->host, N);

    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    return memory;
}

static void forced_pull_follows_the_tag(struct provider_bench *bench) {
    fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = "r/y:1", .memory = 1, .nics = 1});
    ck_assert_uint_eq(memory_of_forced_clone(bench), 1); /* the registry has no such tag */
    for (uint64_t memory = 2; memory <= 3; memory++) {
        provider_bench_publish(bench, "r/y", "1", memory, NULL, NULL, false);
        ck_assert_uint_eq(memory_of_forced_clone(bench), memory);
        ck_assert_uint_eq(memory_of_forced_clone(bench), memory);
        ck_assert_uint_eq(fake_host_calls(bench->host, "snapshot import"), 1);
    }
    make(bench, CLONE_POD "," CC_KEY_FORCE_PULL "=true");
    vk_snapshot_gc_once(bench->provider);
    ck_assert_uint_eq(fake_host_snapshot_count(bench->host), 2); /* the template, and the pull that is in use */
}

static void expect_restarts(struct provider_bench *bench, int count) {
    provider_bench_drive(bench, 40000);
    const json_t *status = json_array_get(
        cc_json_path(fake_kube_get(bench->server, "pods", "ns", "demo-0"), "status", "containerStatuses", NULL), 0);
    const json_t *last = cc_json_path(status, "lastState", "terminated", NULL);

    ck_assert_int_eq(cc_json_int(status, "restartCount", 0), count);
    ck_assert_pstr_eq(cc_json_text(last, "reason"), count > 0 ? "GuestMemoryLost" : NULL);
    ck_assert_pstr_eq(cc_json_text(last, "finishedAt"),
                      count > 0 ? cc_json_text(cc_json_path(status, "state", "running", NULL), "startedAt") : NULL);
    ck_assert_uint_eq(provider_bench_count_events(bench, "Warning GuestMemoryLost"), (size_t)count);
}

static void cold_boots_are_counted(struct provider_bench *bench) {
    make(bench, RUN_POD);
    provider_bench_restart(bench);
    expect_restarts(bench, 0);
    /* The host crashes. */
    provider_bench_stop(bench);
    fake_host_set_vm_state(bench->host, N, "stopped", false);
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    expect_restarts(bench, 1);
    provider_bench_restart(bench);
    expect_restarts(bench, 1);
    /* The daemon stops between the cold boot and the status. */
    fake_kube_fail(bench->server, &(struct fake_kube_fault){.status = 403, .path = "/status", .count = -1});
    fake_host_set_vm_state(bench->host, N, "stopped", true);
    provider_bench_sleep(5000);
    provider_bench_stop(bench);
    fake_kube_heal(bench->server);
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    expect_restarts(bench, 2);
    provider_bench_stop(bench);
    fake_host_lose_vm(bench->host, N, false);
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    expect_restarts(bench, 3);
}

static void hibernate_and_wake_as(struct provider_bench *bench, int64_t cpus, int64_t memory_gib) {
    fake_host_set_vm_size(bench->host, cpus, memory_gib << 30);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE, NULL), 0);
    provider_bench_sleep(3000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "ready");
}

static void other_size_is_reported(struct provider_bench *bench) {
    make(bench, RUN_POD);
    fake_kube_touch(
        bench->server, "pods", "ns", "demo-0",
        "{'spec':{'containers':[{'name':'agent','resources':{'requests':{'cpu':'1500m','memory':'1Gi'}}}]}}");
    hibernate_and_wake_as(bench, 2, 1);
    hibernate_and_wake_as(bench, 0, 0);
    ck_assert(!provider_bench_has_event(bench, "GuestSizeDiffers"));
    hibernate_and_wake_as(bench, 2, 8);
    ck_assert(provider_bench_has_event(bench, "Warning GuestSizeDiffers: a resumed guest keeps its size: it has 8192Mi "
                                              "of memory and the pod asks for 1024Mi; the"));
    hibernate_and_wake_as(bench, 4, 1);
    ck_assert(provider_bench_has_event(bench, "its size: it has 4 vCPUs and the pod asks for 2; the"));
}

/* Release 0.5.0 booted such a pod with the default size. No disk has space for the memory that it states. */
static void guest_smaller_than_its_pod_resumes(struct provider_bench *bench) {
    fake_host_set_vm_size(bench->host, 2, INT64_C(1) << 30);
    make(bench, RUN_POD);
    uint64_t memory = fake_host_vm_memory(bench->host, N);

    fake_kube_touch(bench->server, "pods", "ns", "demo-0", "{'spec':{'resources':{'limits':{'memory':'1Pi'}}}}");
    hibernate_and_wake_as(bench, 2, 1);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), memory);
    ck_assert(provider_bench_has_event(bench, "it has 1024Mi of memory and the pod asks for 1073741824Mi"));
}

static void edits_apply_in_place(struct provider_bench *bench) {
    static const char *const edits[] = {CC_KEY_SNAPSHOT_POLICY "=never", CC_KEY_PROBE_PORT "=81",
                                        CC_KEY_CONN_TYPE "=vnc", CC_KEY_FORCE_PULL "=true",
                                        CC_KEY_SHARE_SNAPSHOTS "=*"};

    make(bench, RUN_POD);
    fake_host_close_port(bench->host, 81);
    fake_host_log_clear(bench->host);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(edits); i++)
        ck_assert_int_eq(provider_bench_change(bench, "demo-0", edits[i], NULL), 0);
    provider_bench_sleep(30000);
    ck_assert_str_eq(provider_bench_condition(bench, "demo-0", "Ready"), "False");
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_PROBE_PORT "=80", NULL), 0);
    provider_bench_sleep(5000);
    ck_assert_str_eq(provider_bench_condition(bench, "demo-0", "Ready"), "True");
    ck_assert_str_eq(fake_host_log(bench->host), "");
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    ck_assert_uint_eq(cc_memory_registry_tag_count(bench->store), 0);
}

static void ephemeral_containers_terminate(struct provider_bench *bench) {
    struct vk_pod_controller *controller = vk_pod_controller_new(
        bench->loop, &(struct vk_pod_controller_options){.kube = &bench->kube,
                                                         .provider = vk_pod_provider_of(bench->provider),
                                                         .node_name = "n1",
                                                         .events = bench->recorder});

    make(bench, RUN_POD);
    ck_assert_int_eq(vk_pod_controller_sync(controller, NULL), 0);
    vk_pod_controller_start(controller);
    fake_host_log_clear(bench->host);
    fake_kube_touch(bench->server, "pods", "ns", "demo-0",
                    "{'spec':{'ephemeralContainers':[{'name':'a','image':'i'}]}}");
    provider_bench_sleep(60000);
    ck_assert_uint_eq(provider_bench_count_events(bench, "Warning EphemeralContainersUnsupported"), 1);
    fake_kube_fail(bench->server, &(struct fake_kube_fault){.status = 403, .path = "/status", .count = 2});
    fake_kube_touch(bench->server, "pods", "ns", "demo-0",
                    "{'spec':{'ephemeralContainers':[{'name':'a','image':'i'},{'name':'b','image':'i'}]}}");
    provider_bench_sleep(5000);
    const json_t *statuses = cc_json_path(fake_kube_get(bench->server, "pods", "ns", "demo-0"), "status",
                                          "ephemeralContainerStatuses", NULL);

    ck_assert_uint_eq(json_array_size(statuses), 2);
    ck_assert_pstr_eq(cc_json_text(json_array_get(statuses, 1), "name"), "b");
    ck_assert_pstr_eq(cc_json_text(cc_json_path(json_array_get(statuses, 1), "state", "terminated", NULL), "reason"),
                      "Unsupported");
    ck_assert_str_eq(provider_bench_condition(bench, "demo-0", "Ready"), "True");
    ck_assert_str_eq(fake_host_log(bench->host), "");
    vk_pod_controller_free(controller);
}

static void (*const cases[])(struct provider_bench *bench) = {
    forced_pull_follows_the_tag,        cold_boots_are_counted, other_size_is_reported,
    guest_smaller_than_its_pod_resumes, edits_apply_in_place,   ephemeral_containers_terminate};

START_TEST(conventions__holds) {
    provider_bench_run(NULL, cases[_i]);
}
END_TEST

START_TEST(conventions__size_is_read_from_the_record) {
    static const char record[] = "{\"id\":\"A\",\"config\":{\"cpu\":4,\"memory\":8589934592}}";
    const struct vk_vm *vm = NULL;

    ck_assert_int_eq(vk_vm_parse(record, strlen(record), &vm, NULL), 0);
    ck_assert_int_eq(vm->cpus, 4);
    ck_assert_int_eq(vm->memory_bytes, INT64_C(8) << 30);
    vk_vm_unref(vm);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("conventions");

    tcase_set_timeout(tcase, 240);
    tcase_add_loop_test(tcase, conventions__holds, 0, CC_ARRAY_LENGTH(cases));
    tcase_add_test(tcase, conventions__size_is_read_from_the_record);
    return cc_test_main("provider conventions", tcase);
}
