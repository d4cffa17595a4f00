/* Goal: the old VM of a guest that was failed over is kept, also when it cannot boot yet or powers off in its boot, and
 * no other VM is set aside. The simulator has the crashes. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "meta/lost_vms.h"
#include "provider/state/network_rules.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define LATER_MS 400000 /* longer than any backoff */
#define NO_GUEST "{'status':{'guests':[]}}"
#define SUCCESSOR "{'status':{'guests':[{'podName':'demo-0','podUID':'next'}]}}"

static json_t *journal;
static struct cc_arena arena;

CC_NO_YIELD static json_t *load_journal(void *ctx CC_UNUSED) {
    return json_deep_copy(journal);
}

CC_NO_YIELD static int store_journal(void *ctx CC_UNUSED, const json_t *document, struct cc_err *err CC_UNUSED) {
    json_decref(journal);
    journal = json_deep_copy(document);
    return 0;
}

/* Returns the id of its VM. */
static const char *start_guest(struct provider_bench *bench) {
    fake_kube_put_text(bench->server, "{'apiVersion':'v1','kind':'Node','metadata':{'name':'n1'},'status':{"
                                      "'conditions':[{'type':'Ready','status':'True'}]}}");
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL, RUN_POD "," CC_KEY_SNAPSHOT_POLICY "=never");
    provider_bench_own(bench, "demo-0");
    ck_assert_int_eq(provider_bench_create(bench, "demo-0", NULL), 0);
    provider_bench_sleep(5000);
    return cc_arena_strdup(&arena, provider_bench_annotation(bench, "demo-0", CC_KEY_VM_ID));
}

static const char *return_from_power_cut(struct provider_bench *bench, const char *set_patch) {
    const char *id = start_guest(bench);

    provider_bench_stop(bench);
    fake_host_set_vm_state(bench->host, N, "stopped", false);
    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    fake_kube_touch(bench->server, "cocoonsets", "ns", "demo", set_patch);
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    return id;
}

static void expect_later(struct provider_bench *bench, const char *id, bool has_vm, bool has_tag) {
    provider_bench_sleep(LATER_MS);
    ck_assert_msg(fake_host_has_vm(bench->host, N) == has_vm, "%s", bench->events.data);
    ck_assert((cc_memory_registry_tag(bench->store, N, cc_lost_vm_tag(id, &arena)) != NULL) == has_tag);
}

CC_NO_YIELD static void note_disconnected(void *ctx, const struct vk_vm *vm, const char *network CC_UNUSED) {
    *(const char **)ctx = cc_arena_strdup(&arena, vm->id);
}

static void expect_disconnected_and_kept(struct provider_bench *bench, const char *id) {
    static const struct vk_isolation_ops ops = {.disconnect = note_disconnected};
    const char *disconnected = NULL;

    bench->provider->options.isolation = (struct vk_isolation){&ops, &disconnected};
    provider_bench_sleep(1000);
    ck_assert_pstr_eq(disconnected, id);
    expect_later(bench, id, true, false);
    bench->provider->options.isolation = (struct vk_isolation){0};
}

/* What a crash during the call would leave in the journal. */
static struct fake_fault copy_journal(void *ctx, const char *verb, const char *line CC_UNUSED) {
    if (strcmp(verb, "vm run") == 0)
        *(json_t **)ctx = json_deep_copy(journal);
    return (struct fake_fault){.kind = FAKE_OK};
}

static void the_owner_is_recorded_before_its_vm_starts(struct provider_bench *bench) {
    json_t *at_crash = NULL;

    fake_host_on_call(bench->host, copy_journal, &at_crash);
    const char *id = start_guest(bench);

    fake_host_on_call(bench->host, NULL, NULL);
    provider_bench_stop(bench);
    json_decref(journal);
    journal = at_crash;
    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    fake_kube_touch(bench->server, "cocoonsets", "ns", "demo", SUCCESSOR);
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    expect_later(bench, id, false, true);
}

static void a_vm_is_disconnected_before_its_set_has_another_guest(struct provider_bench *bench) {
    expect_disconnected_and_kept(bench, return_from_power_cut(bench, NO_GUEST));
}

static void a_vm_is_disconnected_while_its_deleted_set_has_a_pod_elsewhere(struct provider_bench *bench) {
    const char *id = return_from_power_cut(bench, "{'metadata':{'finalizers':['example.com/hold']}}");

    ck_assert_int_eq(fake_kube_request(bench->server, "DELETE",
                                       "/apis/cocoonset.cocoonstack.io/v1/namespaces/ns/cocoonsets/demo", NULL, NULL,
                                       NULL),
                     200);
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n2", NULL, RUN_POD);
    expect_disconnected_and_kept(bench, id);
}

CC_NO_YIELD static int64_t little_memory(void) {
    return INT64_C(100) << 20;
}

static void a_boot_waits_for_memory(struct provider_bench *bench) {
    const char *id = return_from_power_cut(bench, SUCCESSOR);

    bench->provider->options.available_memory = little_memory;
    expect_later(bench, id, true, false);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm start"), 0);
    ck_assert(provider_bench_has_event(bench, "Normal VMSetAside") && provider_bench_has_event(bench, "free memory"));
    ck_assert(vk_provider_has_only_copy(bench->provider));
    bench->provider->options.available_memory = NULL;
    expect_later(bench, id, false, true);
    ck_assert(!vk_provider_has_only_copy(bench->provider));
}

CC_NO_YIELD static bool measure_little(void *ctx CC_UNUSED, int64_t *ret_size, int64_t *ret_free) {
    *ret_size = INT64_C(100) << 30;
    *ret_free = INT64_C(1) << 30;
    return true;
}

CC_NO_YIELD static bool describe_large(void *ctx CC_UNUSED, const struct vk_vm *vm CC_UNUSED,
                                       struct vk_guest_disk *ret) {
    *ret = (struct vk_guest_disk){.memory_bytes = INT64_C(1) << 30};
    return true;
}

static void a_save_waits_for_space(struct provider_bench *bench) {
    static const struct vk_disk_space_ops ops = {.measure = measure_little, .describe = describe_large};
    const char *id = return_from_power_cut(bench, SUCCESSOR);

    bench->provider->options.disk_space.ops = &ops;
    expect_later(bench, id, true, false);
    ck_assert(provider_bench_has_event(bench, "192 MiB are missing"));
    ck_assert_uint_eq(fake_host_snapshot_count(bench->host), 0);
    bench->provider->options.disk_space.ops = NULL;
    expect_later(bench, id, false, true);
}

/* host: NULL if the guest only hangs. */
static int fail_to_boot(void *host, const char *name, const char *const *argv CC_UNUSED, size_t argc CC_UNUSED,
                        struct cc_buf *output CC_UNUSED) {
    if (host)
        fake_host_set_vm_state(host, name, "stopped", false);
    return 1;
}

static void a_disk_that_hangs_is_kept(struct provider_bench *bench) {
    const char *id = return_from_power_cut(bench, SUCCESSOR);

    fake_host_on_agent(bench->host, fail_to_boot, NULL);
    expect_later(bench, id, false, true);
}

static void a_disk_that_powers_off_is_kept(struct provider_bench *bench) {
    const char *id = return_from_power_cut(bench, SUCCESSOR);

    fake_host_on_agent(bench->host, fail_to_boot, bench->host);
    expect_later(bench, id, false, true);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm start"), 2);
}

static void request_discard(struct provider_bench *bench, const char *id) {
    fake_kube_touch(bench->server, "nodes", "", "n1",
                    cc_arena_printf(&arena, "{'metadata':{'annotations':{'" CC_KEY_DISCARD_VMS "':'X, %s'}}}", id));
}

static void an_orphan_stays_until_it_is_discarded(struct provider_bench *bench) {
    const char *id = return_from_power_cut(bench, NO_GUEST);

    fake_kube_drop(bench->server, "cocoonsets", "ns", "demo");
    expect_later(bench, id, true, false);
    ck_assert_uint_eq(provider_bench_count_events(bench, "Warning VMOrphaned"), 1);
    ck_assert(!vk_provider_has_only_copy(bench->provider));
    request_discard(bench, id);
    expect_later(bench, id, false, false);
    ck_assert(provider_bench_has_event(bench, "Normal LostVMDiscarded"));
}

static void the_orphan_of_a_set_holds_its_host_and_is_saved_for_a_drain(struct provider_bench *bench) {
    const char *id = return_from_power_cut(bench, NO_GUEST);

    expect_later(bench, id, true, false);
    ck_assert(vk_provider_has_only_copy(bench->provider));
    fake_kube_touch(bench->server, "nodes", "", "n1", "{'spec':{'unschedulable':true}}");
    expect_later(bench, id, false, true);
    ck_assert(!vk_provider_has_only_copy(bench->provider));
}

static void put_successor(struct provider_bench *bench) {
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL, RUN_POD);
    provider_bench_own(bench, "demo-0");
}

static void an_orphan_gives_way_to_a_snapshot(struct provider_bench *bench) {
    const char *id = return_from_power_cut(bench, NO_GUEST);

    provider_bench_publish(bench, N, "hibernate", 77, NULL, NULL, false);
    put_successor(bench);
    ck_assert_int_eq(provider_bench_create(bench, "demo-0", &(struct cc_err){0}), CC_CONFLICT);
    expect_later(bench, id, false, true);
    ck_assert_int_eq(provider_bench_create(bench, "demo-0", NULL), 0);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 77);
}

static void an_orphan_gives_way_to_another_image(struct provider_bench *bench) {
    const char *id = return_from_power_cut(bench, NO_GUEST);

    put_successor(bench);
    provider_bench_annotate(bench, "demo-0", CC_KEY_IMAGE "=r/y:2");
    ck_assert_int_eq(provider_bench_create(bench, "demo-0", &(struct cc_err){0}), CC_CONFLICT);
    expect_later(bench, id, false, true);
}

static void a_successor_that_never_ran_takes_nothing_with_it(struct provider_bench *bench) {
    const char *id = return_from_power_cut(bench, NO_GUEST);

    provider_bench_publish(bench, N, "other", 77, NULL, NULL, true);
    put_successor(bench);
    ck_assert_int_eq(fake_kube_request(bench->server, "DELETE", "/api/v1/namespaces/ns/pods/demo-0", NULL, NULL, NULL),
                     200);
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", &(struct cc_err){0}), 0);
    expect_later(bench, id, true, false);
    ck_assert(fake_host_has_snapshot(bench->host, N));
}

static void a_guest_with_a_pod_is_not_discarded(struct provider_bench *bench) {
    const char *id = start_guest(bench);

    request_discard(bench, id);
    provider_bench_restart(bench);
    expect_later(bench, id, true, false);
}

static void a_forced_deletion_on_a_ready_node_keeps_nothing(struct provider_bench *bench) {
    const char *id = start_guest(bench);
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");

    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    vk_provider_observe_gone(bench->provider, pod);
    ck_assert_int_eq(vk_provider_delete(bench->provider, pod, &(struct cc_err){0}), 0);
    cc_pod_unref(pod);
    expect_later(bench, id, false, false);
}

CC_NO_YIELD static void connect_pod(void *ctx, const struct cc_pod *pod CC_UNUSED, const struct vk_vm *vm CC_UNUSED) {
    *(bool *)ctx = true;
}

CC_NO_YIELD static void disconnect_pod(void *ctx, const char *pod_uid CC_UNUSED) {
    *(bool *)ctx = false;
}

static void a_pod_that_a_list_has_missed_is_connected_again(struct provider_bench *bench) {
    static const struct vk_isolation_ops ops = {.attach = connect_pod, .disconnect_pod = disconnect_pod};
    bool is_connected = true;

    start_guest(bench);
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");

    bench->provider->options.isolation = (struct vk_isolation){&ops, &is_connected};
    vk_provider_observe_gone(bench->provider, pod);
    ck_assert(!is_connected);
    vk_entry_attach_rules(vk_entry_find(bench->provider, "ns", "demo-0"));
    ck_assert(!is_connected);
    vk_provider_observe(bench->provider, pod);
    ck_assert(is_connected);
    bench->provider->options.isolation = (struct vk_isolation){0};
    cc_pod_unref(pod);
}

static void (*const cases[])(struct provider_bench *bench) = {
    a_vm_is_disconnected_before_its_set_has_another_guest,
    a_vm_is_disconnected_while_its_deleted_set_has_a_pod_elsewhere,
    a_boot_waits_for_memory,
    a_save_waits_for_space,
    a_disk_that_hangs_is_kept,
    a_disk_that_powers_off_is_kept,
    an_orphan_stays_until_it_is_discarded,
    the_orphan_of_a_set_holds_its_host_and_is_saved_for_a_drain,
    an_orphan_gives_way_to_a_snapshot,
    an_orphan_gives_way_to_another_image,
    a_successor_that_never_ran_takes_nothing_with_it,
    a_guest_with_a_pod_is_not_discarded,
    a_forced_deletion_on_a_ready_node_keeps_nothing,
    a_pod_that_a_list_has_missed_is_connected_again,
    the_owner_is_recorded_before_its_vm_starts,
};

START_TEST(lost_vms__hold) {
    provider_bench_run(&(struct provider_bench_options){.owner_journal = {load_journal, store_journal, NULL}},
                       cases[_i]);
    cc_json_decref_p(&journal);
    cc_arena_done(&arena);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, lost_vms__hold, 0, CC_ARRAY_LENGTH(cases));
    return cc_test_main("provider lost vms", tcase);
}
