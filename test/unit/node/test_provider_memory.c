/* Goal: a host that its guests have overfilled holds those that grow, asks for the eviction of as few as it must, and
 * starts none that would fill it again. Any other host sees no change. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "node/capacity.h"
#include "provider/host/memory_rule.h"
#include "provider/monitor/free_memory.h"
#include "provider/monitor/memory_victims.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define MIB (INT64_C(1) << 20)
#define GIB (1024 * MIB)
#define TOTAL (16 * GIB)
#define RESERVE GIB
#define ENOUGH (RESERVE + RESERVE / 2)
#define SIZE (4 * GIB)
#define POLLS_MS 5000
#define SOON_MS 200 /* a few polls near the reserve */

static struct guest {
    const char *name, *request;
    struct vk_guest_memory memory;
    struct vk_guest_disk disk;
    int kill_order;
} guests[3];
static struct guest *const a = &guests[0], *const b = &guests[1], *const whole = &guests[2];
static int64_t available, share, free_space, saved_bytes;
static bool has_pressure, is_of_cli;

static struct guest *guest_of(const char *vm_name) {
    for (struct guest *guest = guests; guest < guests + CC_ARRAY_LENGTH(guests); guest++)
        if (cc_text_equal(guest->name, vm_name))
            return guest;
    ck_abort_msg("no guest %s", vm_name);
}

/* --- the ports ---------------------------------------------------------------------------------------------------- */

static bool measure_memory(void *ctx CC_UNUSED, int64_t *ret_total, int64_t *ret_available) {
    *ret_total = TOTAL;
    *ret_available = available;
    return true;
}

static bool describe_memory(void *ctx CC_UNUSED, const struct vk_vm *vm, struct vk_guest_memory *ret) {
    *ret = guest_of(vm->name)->memory;
    return ret->bytes > 0;
}

static void set_kill_order(void *ctx CC_UNUSED, const struct vk_vm *vm, int order) {
    guest_of(vm->name)->kill_order = order;
}

static int64_t read_share(void *ctx CC_UNUSED) {
    return share;
}

static void report(void *ctx CC_UNUSED, bool is_short) {
    has_pressure = is_short;
}

static bool measure_disk(void *ctx CC_UNUSED, int64_t *ret_size, int64_t *ret_free) {
    *ret_size = 1000 * GIB;
    *ret_free = free_space;
    return true;
}

static bool describe_disk(void *ctx CC_UNUSED, const struct vk_vm *vm, struct vk_guest_disk *ret) {
    *ret = guest_of(vm->name)->disk;
    return !is_of_cli;
}

static struct provider_bench *running;

static int set_paused(void *ctx CC_UNUSED, const char *vm_id, bool is_paused, struct cc_err *err) {
    for (struct guest *guest = guests; guest < guests + CC_ARRAY_LENGTH(guests); guest++)
        if (cc_text_equal(fake_host_vm_id(running->host, guest->name), vm_id))
            guest->disk.is_paused = is_paused;
    return cc_sleep_ms(100, err);
}

static void set_ballast(void *ctx CC_UNUSED, int64_t bytes CC_UNUSED) {}

static struct vk_clone_cost clone_cost(void *ctx CC_UNUSED, const struct vk_snapshot_record *snapshot CC_UNUSED,
                                       const char *directory CC_UNUSED) {
    return (struct vk_clone_cost){.memory_bytes = SIZE, .own_memory_bytes = saved_bytes};
}

static struct vk_clone_cost download_cost(void *ctx CC_UNUSED, const char *hypervisor CC_UNUSED,
                                          const struct cc_snapshot_file *files CC_UNUSED, size_t count CC_UNUSED) {
    return (struct vk_clone_cost){0};
}

static int compact(void *ctx CC_UNUSED, const char *vm_id CC_UNUSED, int64_t *ret_used_bytes,
                   struct cc_err *err CC_UNUSED) {
    *ret_used_bytes = 0;
    return 0;
}

/* --- steps -------------------------------------------------------------------------------------------------------- */

static void make(struct provider_bench *bench, const struct guest *guest, const char *policy) {
    char *annotations cc_cleanup(cc_free_p) =
        cc_xasprintf(CC_KEY_VM_NAME "=%s," CC_KEY_MANAGED "=true," CC_KEY_IMAGE "=r/y:1," CC_KEY_MODE
                                    "=run," CC_KEY_DISRUPTION_POLICY "=%s",
                     guest->name, policy);
    char *resources cc_cleanup(cc_free_p) = cc_xasprintf(
        "{'spec':{'containers':[{'name':'agent','resources':{'requests':{'memory':'%s'}}}]}}", guest->request);

    fake_kube_put_pod(bench->server, "ns", guest->name, "n1", NULL, annotations);
    ck_assert(fake_kube_touch(bench->server, "pods", "ns", guest->name, resources));
    ck_assert_int_eq(provider_bench_create(bench, guest->name, NULL), 0);
}

static void make_all(struct provider_bench *bench, const char *policy) {
    running = bench;
    fake_host_set_can_hibernate(bench->host, true);
    fake_host_set_vm_size(bench->host, 1, SIZE);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(guests); i++)
        make(bench, &guests[i], policy);
    provider_bench_sleep(POLLS_MS);
}

static void become(int64_t now_available) {
    available = now_available;
    provider_bench_sleep(POLLS_MS);
}

/* Both arguments list guests by the first letters of their names. */
static void expect(struct provider_bench *bench, const char *paused, const char *chosen) {
    char found_paused[8] = "", found_chosen[8] = "";

    for (const struct guest *guest = guests; guest < guests + CC_ARRAY_LENGTH(guests); guest++) {
        if (guest->disk.is_paused)
            found_paused[strlen(found_paused)] = *guest->name;
        if (cc_text_equal(provider_bench_condition(bench, guest->name, "VMEvictionRequested"), "True"))
            found_chosen[strlen(found_chosen)] = *guest->name;
    }
    ck_assert_str_eq(found_paused, paused);
    ck_assert_str_eq(found_chosen, chosen);
}

static enum vk_stop stop_of(struct provider_bench *bench, const struct guest *guest) {
    return vk_entry_find(bench->provider, "ns", guest->name)->space.stop;
}

static void hibernate(struct provider_bench *bench, const char *pod) {
    ck_assert_int_eq(provider_bench_change(bench, pod, CC_KEY_HIBERNATE "=true", NULL), 0);
    provider_bench_sleep(POLLS_MS);
    ck_assert_str_eq(provider_bench_state(bench, pod), "hibernated");
}

/* --- stories ------------------------------------------------------------------------------------------------------ */

static void host_that_is_not_overfilled_sees_no_change(struct provider_bench *bench) {
    share = 3 * SIZE;
    available = 0;
    make_all(bench, "hibernate");
    a->memory.bytes = SIZE;
    become(0);
    expect(bench, "", "");
    ck_assert(!has_pressure);
    ck_assert_int_eq(a->kill_order, VK_KILL_ORDER_DEFAULT);
    share--;
    become(0);
    expect(bench, "", "a");
}

static void chooses_as_few_as_end_the_shortage(struct provider_bench *bench) {
    make_all(bench, "hibernate");
    a->memory.bytes = 600 * MIB;
    b->memory.bytes = 2 * GIB + MIB;
    become(RESERVE);
    expect(bench, "", "");
    ck_assert(!has_pressure);
    become(RESERVE - MIB);
    expect(bench, "", "a");
    ck_assert(has_pressure && provider_bench_has_event(bench, "uses 600 MiB, and its pod requests 512 MiB"));
    become(ENOUGH - 601 * MIB);
    expect(bench, "", "ab");
    become(ENOUGH - MIB);
    expect(bench, "", "a");
    become(ENOUGH);
    expect(bench, "", "");
    ck_assert(has_pressure);
    provider_bench_sleep(VK_MEMORY_CONDITION_MS);
    ck_assert(!has_pressure);
}

static void guest_within_its_request_comes_last(struct provider_bench *bench) {
    make_all(bench, "hibernate");
    a->memory.bytes = 513 * MIB;
    become(RESERVE);
    become(0);
    provider_bench_sleep(3 * VK_VICTIM_EVICTION_MS);
    expect(bench, "", "a");
    a->memory.bytes = 100 * MIB;
    become(ENOUGH);
    become(0);
    expect(bench, "", "w");
}

static void guest_within_its_request_is_never_discarded(struct provider_bench *bench) {
    make_all(bench, "discard");
    become(0);
    expect(bench, "", "");
    b->memory.bytes = 2 * GIB + 1;
    become(0);
    expect(bench, "b", "b");
}

static void guest_that_is_not_evicted_is_passed_over(struct provider_bench *bench) {
    make_all(bench, "hibernate");
    a->memory.bytes = b->memory.bytes = 3 * GIB;
    become(RESERVE);
    become(RESERVE - MIB);
    expect(bench, "", "a");
    provider_bench_sleep(VK_VICTIM_EVICTION_MS);
    expect(bench, "", "b");
    provider_bench_sleep(VK_VICTIM_EVICTION_MS);
    expect(bench, "", "a");
}

static void guest_that_is_being_pushed_has_left(struct provider_bench *bench) {
    make_all(bench, "hibernate");
    a->memory.bytes = 3 * GIB;
    become(RESERVE - MIB);
    provider_bench_evict(bench, "a");
    const struct cc_pod *evicted = provider_bench_pod(bench, "a");

    vk_provider_observe(bench->provider, evicted);
    cc_pod_unref(evicted);
    a->memory.bytes = 0;
    become(RESERVE);
    expect(bench, "", "");
    share = 2 * SIZE;
    b->memory.bytes = 2 * GIB + MIB;
    become(RESERVE);
    expect(bench, "b", "");
}

static void guest_that_is_starting_comes_first(struct provider_bench *bench) {
    make_all(bench, "hibernate");
    fake_host_fail_always(bench->host, "vm start", (struct fake_fault){FAKE_DELAY, .delay_ms = 3 * POLLS_MS});
    fake_host_set_vm_state(bench->host, "a", "stopped", true);
    a->memory.bytes = 0;
    become(TOTAL);
    become(RESERVE - MIB);
    expect(bench, "", "");
    provider_bench_sleep(POLLS_MS + 100);
    a->memory.bytes = 3 * GIB;
    become(RESERVE - MIB);
    expect(bench, "", "a");
}

static void guest_started_for_a_failing_hibernate_is_watched(struct provider_bench *bench) {
    make_all(bench, "hibernate");
    provider_bench_stop(bench);
    provider_bench_annotate(bench, "a", CC_KEY_HIBERNATE "=true");
    provider_bench_break_registry(bench, CC_REGISTRY_GET_MANIFEST, -1);
    fake_host_set_vm_state(bench->host, "a", "stopped", true);
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    become(TOTAL);
    ck_assert_int_eq(vk_entry_find(bench->provider, "ns", "a")->memory.bytes, a->memory.bytes);
}

static void holds_guests_that_grow(struct provider_bench *bench) {
    make_all(bench, "");
    a->memory.bytes = GIB;
    whole->memory.bytes = GIB;
    become(RESERVE);
    a->memory.bytes += 64 * MIB;
    whole->memory.bytes += GIB;
    become(RESERVE / 2);
    expect(bench, "", "");
    a->memory.bytes++;
    become(RESERVE / 2);
    expect(bench, "a", "");
    ck_assert(provider_bench_has_event(bench, "Warning MemoryPressure"));
    ck_assert(!provider_bench_has_event(bench, "raise")); /* An edit of its size would rebuild a clone. */
    whole->memory.bytes += 65 * MIB;
    become(RESERVE / 2 - 1);
    expect(bench, "aw", "");
    become(RESERVE);
    expect(bench, "a", "");
    provider_bench_restart(bench);
    become(ENOUGH - 1);
    expect(bench, "a", "");
    ck_assert_int_eq(stop_of(bench, a), VK_STOP_MEMORY);
    become(ENOUGH);
    expect(bench, "", "");
    ck_assert_str_eq(provider_bench_condition(bench, "a", "Ready"), "True");
}

static void grow_at_once(struct provider_bench *bench, struct guest *guest, const char *paused) {
    provider_bench_sleep(SOON_MS);
    guest->memory.bytes = 3 * GIB;
    available = RESERVE - MIB;
    provider_bench_sleep(SOON_MS);
    expect(bench, paused, "");
}

/* Polls are rare while the known guests do not overfill the host. */
static void new_and_adopted_guests_are_watched_at_once(struct provider_bench *bench) {
    share = 2 * SIZE;
    make_all(bench, "");
    hibernate(bench, "whole");
    provider_bench_restart(bench);
    available = ENOUGH;
    ck_assert_int_eq(provider_bench_change(bench, "whole", CC_KEY_HIBERNATE, NULL), 0);
    grow_at_once(bench, a, "a");
    provider_bench_restart(bench);
    grow_at_once(bench, b, "ab");
}

static void each_reason_keeps_only_its_own_guests_paused(struct provider_bench *bench) {
    make_all(bench, "");
    free_space = 2 * GIB;
    become(RESERVE);
    a->memory.bytes = b->memory.bytes = 3 * GIB;
    b->disk.bytes = whole->disk.bytes = GIB;
    become(RESERVE - 1);
    expect(bench, "abw", "");
    ck_assert_int_eq(stop_of(bench, a), VK_STOP_MEMORY);
    become(ENOUGH);
    expect(bench, "bw", "");
    ck_assert_int_eq(stop_of(bench, b), VK_STOP_DISK_FULL);
    b->memory.bytes = SIZE;
    become(RESERVE - 1);
    free_space = 500 * GIB;
    become(RESERVE - 1);
    expect(bench, "b", "");
    ck_assert_int_eq(stop_of(bench, b), VK_STOP_MEMORY);
}

static void guest_of_the_cocoon_cli_is_evicted_without_a_pause(struct provider_bench *bench) {
    is_of_cli = true;
    make_all(bench, "hibernate");
    b->memory.bytes = SIZE;
    become(0);
    expect(bench, "", "b");
}

static void kernel_kills_in_the_order_of_the_excess(struct provider_bench *bench) {
    make_all(bench, "hibernate");
    ck_assert_int_eq(a->kill_order, 969);
    ck_assert_int_eq(b->kill_order, 875);
    ck_assert_int_eq(whole->kill_order, VK_KILL_ORDER_DEFAULT);
    a->memory = b->memory = (struct vk_guest_memory){GIB, GIB};
    become(TOTAL);
    ck_assert_int_eq(a->kill_order, VK_KILL_ORDER_MAX);
    ck_assert_int_eq(b->kill_order, 938);
}

static int admit(struct provider_bench *bench, const char *pod, bool is_fork) {
    struct cc_err err = {0};
    int rc = vk_memory_admit_clone(vk_entry_find(bench->provider, "ns", pod),
                                   &(struct vk_snapshot_record){.memory_bytes = SIZE}, "", is_fork, &err);

    ck_assert(rc == 0 || vk_memory_is_refusal(&err));
    return rc;
}

static void resumes_together_must_fit(struct provider_bench *bench) {
    make_all(bench, "hibernate");
    hibernate(bench, "a");
    hibernate(bench, "b");
    saved_bytes = GIB;
    become(RESERVE - 1);
    ck_assert_int_eq(admit(bench, "a", true), CC_LIMIT);
    become(RESERVE);
    ck_assert_int_eq(admit(bench, "a", true), 0);
    become(ENOUGH + GIB - 1);
    ck_assert_int_eq(admit(bench, "a", false), CC_LIMIT);
    become(ENOUGH + GIB);
    ck_assert_int_eq(admit(bench, "a", false), 0);
    ck_assert_int_eq(admit(bench, "b", false), CC_LIMIT);
    provider_bench_sleep(VK_MEMORY_PROMISE_MS);
    ck_assert_int_eq(admit(bench, "b", false), 0);
}

static void evicted_guest_waits_for_what_it_used(struct provider_bench *bench) {
    make_all(bench, "hibernate");
    a->memory.bytes = 3 * GIB;
    become(RESERVE - 1);
    hibernate(bench, "a");
    become(ENOUGH + 3 * GIB - MIB);
    cc_ignore(provider_bench_change(bench, "a", CC_KEY_HIBERNATE, NULL), "the pod shows the refusal");
    provider_bench_drive(bench, 60000);
    ck_assert(!fake_host_has_vm(bench->host, "a") && provider_bench_has_event(bench, "1 MiB are missing"));
    ck_assert(cc_text_starts_with(provider_bench_annotation(bench, "a", CC_KEY_LIFECYCLE_REASON), "MemoryPressure "));
    available += MIB;
    provider_bench_drive(bench, 60000);
    ck_assert_str_eq(provider_bench_state(bench, "a"), "ready");
}

/* The operator acts on a request of the agent's previous process. */
static void guest_evicted_at_a_restart_waits_too(struct provider_bench *bench) {
    make_all(bench, "hibernate");
    a->memory.bytes = 3 * GIB;
    provider_bench_evict(bench, "a");
    const struct cc_pod *evicted = provider_bench_pod(bench, "a");

    vk_provider_observe(bench->provider, evicted);
    cc_pod_unref(evicted);
    become(RESERVE - 1);
    become(ENOUGH + 3 * GIB - MIB);
    ck_assert_int_eq(admit(bench, "a", false), CC_LIMIT);
}

static void (*const STORIES[])(struct provider_bench *) = {host_that_is_not_overfilled_sees_no_change,
                                                           chooses_as_few_as_end_the_shortage,
                                                           guest_within_its_request_comes_last,
                                                           guest_within_its_request_is_never_discarded,
                                                           guest_that_is_not_evicted_is_passed_over,
                                                           guest_that_is_being_pushed_has_left,
                                                           guest_that_is_starting_comes_first,
                                                           guest_started_for_a_failing_hibernate_is_watched,
                                                           holds_guests_that_grow,
                                                           new_and_adopted_guests_are_watched_at_once,
                                                           each_reason_keeps_only_its_own_guests_paused,
                                                           guest_of_the_cocoon_cli_is_evicted_without_a_pause,
                                                           kernel_kills_in_the_order_of_the_excess,
                                                           resumes_together_must_fit,
                                                           guest_evicted_at_a_restart_waits_too,
                                                           evicted_guest_waits_for_what_it_used};

START_TEST(memory__stories) {
    static const struct vk_host_memory_ops memory = {measure_memory, describe_memory, set_kill_order};
    static const struct vk_disk_space_ops disk = {measure_disk, describe_disk, set_paused, set_ballast,
                                                  clone_cost,   download_cost, compact};

    *a = (struct guest){.name = "a", .request = "512Mi", .memory.bytes = 100 * MIB};
    *b = (struct guest){.name = "b", .request = "2Gi", .memory.bytes = 100 * MIB};
    /* Its hypervisor takes some memory too. */
    *whole = (struct guest){.name = "whole", .request = "4Gi", .memory.bytes = SIZE + 100 * MIB};
    available = TOTAL;
    share = SIZE;
    free_space = 500 * GIB;
    saved_bytes = 0;
    has_pressure = is_of_cli = false;
    provider_bench_run(&(struct provider_bench_options){.disk_space = {&disk, NULL},
                                                        .memory = {&memory, NULL},
                                                        .memory_node = {read_share, report, NULL}},
                       STORIES[_i]);
}
END_TEST

START_TEST(memory__share_is_of_the_real_memory) {
    static const struct {
        const char *stated;
        int reserve_percent;
        int64_t others_gib, gib;
    } rows[] = {{"", 20, 0, 80}, {"1Ti", 20, 0, 80},  {"50Gi", 20, 0, 40},
                {"", 0, 0, 95},  {"1Ti", 20, 50, 45}, {"", 20, 200, 0}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
        struct vk_capacity_overrides overrides = {"", rows[i].stated, "", "1Ti", "9", rows[i].reserve_percent};
        struct vk_capacity capacity;

        ck_assert_int_eq(vk_capacity_compute(&(struct vk_host_facts){.cpus = 1, .memory_bytes = 100 * GIB}, &overrides,
                                             0, &arena, &capacity, &(struct cc_err){0}),
                         0);
        ck_assert_int_eq(vk_capacity_guest_memory(&capacity, rows[i].others_gib * GIB), rows[i].gib * GIB);
    }
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("memory");

    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, memory__stories, 0, (int)CC_ARRAY_LENGTH(STORIES));
    tcase_add_test(tcase, memory__share_is_of_the_real_memory);
    return cc_test_main("provider memory", tcase);
}
