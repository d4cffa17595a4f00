/* Goal: no namespace keeps a node's transfer slots or its disk from the others. */
#include <check.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"
#include "meta/vm_name.h"
#include "provider/recovery/copy_limit.h"
#include "snapshots/gate.h"
#include "snapshots/staging.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define TEXT(...) cc_arena_printf(&arena, __VA_ARGS__)
#define COPY_BYTES 65536
#define SLOW_MS 10000

static struct cc_arena arena;

/* --- slots --- */

struct guest {
    const char *namespace, *name;
    struct provider_bench *bench;
    int (*call)(struct vk_provider *provider, const struct cc_pod *pod, struct cc_err *err);
};
/* In the order of their requests. */
static struct guest guests[] = {{.namespace = "a", .name = "1"}, {.namespace = "a", .name = "2"},
                                {.namespace = "a", .name = "3"}, {.namespace = "a", .name = "4"},
                                {.namespace = "b", .name = "1"}, {.namespace = "b", .name = "2"}};

static const char *vm_of(const struct guest *guest) {
    return cc_vm_name(guest->namespace, guest->name, &arena);
}

static int request(void *argument, struct cc_err *err) {
    const struct guest *guest = argument;
    struct cc_object *pod = NULL;

    ck_assert_int_eq(
        cc_pod_decode(fake_kube_get(guest->bench->server, "pods", guest->namespace, guest->name), &pod, NULL), 0);
    int rc = guest->call(guest->bench->provider, cc_pod_of(pod), err);

    cc_object_unref(pod);
    return rc;
}

static int create(struct provider_bench *bench, struct guest *guest) {
    fake_kube_put_pod(bench->server, guest->namespace, guest->name, "n1", NULL,
                      TEXT(RUN_POD "," CC_KEY_CLUSTER "=here," CC_KEY_VM_NAME "=%s", vm_of(guest)));
    fake_kube_touch(bench->server, "pods", guest->namespace, guest->name,
                    "{'metadata':{'ownerReferences':[{'kind':'CocoonSet','name':'s','uid':'u'}]}}");
    *guest = (struct guest){guest->namespace, guest->name, bench, vk_provider_create};
    return request(guest, NULL);
}

static void create_all(struct provider_bench *bench) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(guests); i++)
        ck_assert_int_eq(create(bench, &guests[i]), 0);
    provider_bench_sleep(3000);
}

/* Annotates each pod, or deletes it if key is NULL; value NULL = its VM's id. Returns the guests in the order in which
 * the host got a call of that verb for them. */
static const char *order_of(struct provider_bench *bench, const char *verb, const char *key, const char *value) {
    const char *call = TEXT("%s vk-", verb), *order = "";
    struct cc_group group;

    fake_host_log_clear(bench->host);
    fake_host_set_latency(bench->host, verb, SLOW_MS);
    cc_group_init(&group, 0);
    for (struct guest *guest = guests; guest < guests + CC_ARRAY_LENGTH(guests); guest++) {
        guest->call = key ? vk_provider_update : vk_provider_delete;
        if (key)
            fake_kube_touch(bench->server, "pods", guest->namespace, guest->name,
                            TEXT("{'metadata':{'annotations':{'%s':'%s'}}}", key,
                                 cc_text_or(value, fake_host_vm_id(bench->host, vm_of(guest)))));
        ck_assert_int_eq(cc_group_go(&group, "request", request, guest, NULL), 0);
        provider_bench_sleep(100);
    }
    ck_assert_int_eq(cc_group_wait(&group, NULL), 0);
    provider_bench_sleep(SLOW_MS * CC_ARRAY_LENGTH(guests));
    for (const char *at = strstr(fake_host_log(bench->host), call); at; at = strstr(at + 1, call))
        order = TEXT("%s %.3s", order, at + strlen(call));
    return order;
}

#define IN_TURN " a-1 b-1 a-2 b-2 a-3 a-4"

static void hibernates_and_pulls_take_turns(struct provider_bench *bench) {
    create_all(bench);
    ck_assert_str_eq(order_of(bench, "snapshot save", CC_KEY_HIBERNATE, "true"), IN_TURN);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(guests); i++)
        provider_bench_drop_local(bench, vm_of(&guests[i]));
    ck_assert_str_eq(order_of(bench, "snapshot import", CC_KEY_HIBERNATE, "false"), " a-1 a-2 b-1 b-2 a-3 a-4");
}

static void captures_and_deletes_take_turns(struct provider_bench *bench) {
    create_all(bench);
    ck_assert_str_eq(order_of(bench, "snapshot save", CC_KEY_CAPTURE_PREFIX "snapshot-1", NULL), IN_TURN);
    ck_assert_str_eq(order_of(bench, "snapshot save", NULL, NULL), IN_TURN);
}

static void timeout_gives_its_place_back(struct provider_bench *bench CC_UNUSED) {
    struct vk_gate gate;

    vk_gate_init(&gate, 1);
    ck_assert(vk_gate_try_enter(&gate, "a"));
    for (int i = 0; i < 2; i++) {
        CC_DEADLINE_MS(10);
        ck_assert(!vk_gate_try_enter(&gate, i ? "a" : "b"));
        ck_assert_int_eq(vk_gate_enter(&gate, i ? "a" : "b", NULL), CC_TIMEOUT);
    }
    vk_gate_leave(&gate, "a");
    ck_assert_ptr_null(gate.shares);
    ck_assert_uint_eq(gate.slots.free, 1);
}

/* --- the disk: a namespace may keep one copy --- */

static void put_files(struct provider_bench *bench, const char *name) {
    const char *directory = TEXT("%s/%s", bench->options.disk, fake_host_snapshot_id(bench->host, name));
    static const char memory[COPY_BYTES] = {[0 ... COPY_BYTES - 1] = 1};

    ck_assert_int_eq(mkdir(directory, 0700), 0);
    ck_assert_int_eq(cc_file_replace(TEXT("%s/memory", directory), memory, sizeof memory, 0600, NULL), 0);
}

/* With the memory 5. */
static const char *release(struct provider_bench *bench, const char *namespace, const char *pod) {
    const char *name = cc_vm_name(namespace, pod, &arena);

    provider_bench_sleep(2000);
    provider_bench_publish(bench, name, "hibernate", 5, NULL, NULL, true);
    put_files(bench, name);
    return name;
}

static bool stays(struct provider_bench *bench, const char *name) {
    provider_bench_sleep(VK_COPY_LIMIT_PASS_MS);
    return fake_host_has_snapshot(bench->host, name);
}

static void oldest_saved_copies_go(struct provider_bench *bench) {
    const char *other = release(bench, "other", "p");

    provider_bench_make(bench, "demo-0", RUN_POD);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    put_files(bench, N);
    const char *older = release(bench, "ns", "q"), *newer = release(bench, "ns", "p");

    provider_bench_break_registry(bench, CC_REGISTRY_GET_MANIFEST, -1);
    ck_assert(stays(bench, older));
    cc_memory_registry_heal(bench->store);
    provider_bench_break_registry(bench, CC_REGISTRY_HAS_BLOB, -1);
    ck_assert(stays(bench, older));
    cc_memory_registry_heal(bench->store);
    ck_assert(!stays(bench, older));
    ck_assert(stays(bench, newer) && stays(bench, other) && stays(bench, N));
}

static void unsaved_copies_stay_and_stop_new_guests(struct provider_bench *bench) {
    const char *names[] = {release(bench, "a", "p"), release(bench, "a", "q"), release(bench, "a", "r")};

    cc_memory_registry_drop_tag(bench->store, names[0], "hibernate");
    cc_memory_registry_drop_tag(bench->store, names[1], "hibernate");
    provider_bench_drop_local(bench, names[2]); /* a later save that was not pushed takes its place */
    fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = names[2], .nics = 1});
    put_files(bench, names[2]);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(names); i++)
        ck_assert(stays(bench, names[i]));
    ck_assert_int_eq(create(bench, &(struct guest){.namespace = "a", .name = "new"}), CC_LIMIT);
    ck_assert_int_eq(create(bench, &(struct guest){.namespace = "b", .name = "new"}), 0);
    ck_assert_int_eq(create(bench, &(struct guest){.namespace = "a", .name = "r"}), 0);
    ck_assert(stays(bench, names[0]));
    ck_assert_int_eq(create(bench, &(struct guest){.namespace = "a", .name = "later"}), 0);
}

static void half_removed_copy_is_not_resumed(struct provider_bench *bench) {
    release(bench, "ns", "demo-0");
    release(bench, "ns", "p");
    fake_host_fail_nth(bench->host, "snapshot rm", 2, (struct fake_fault){.kind = FAKE_HANG});
    ck_assert(stays(bench, N));
    ck_assert_uint_eq(fake_host_calls(bench->host, "snapshot rm " N), 1);
    bench->options.copy_limit_bytes *= 10;
    fake_host_set_latency(bench->host, "snapshot rm", 3000);
    provider_bench_restart(bench);
    provider_bench_make(bench, "demo-0", RUN_POD);
    ck_assert_uint_eq(fake_host_calls(bench->host, "snapshot import"), 1);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 5);
    ck_assert(!fake_host_has_snapshot(bench->host, N));
}

static void (*const cases[])(struct provider_bench *bench) = {
    hibernates_and_pulls_take_turns, captures_and_deletes_take_turns,         timeout_gives_its_place_back,
    oldest_saved_copies_go,          unsaved_copies_stay_and_stop_new_guests, half_removed_copy_is_not_resumed,
};
static size_t chosen;

static void run_and_clean(struct provider_bench *bench) {
    cases[chosen](bench);
    vk_staging_remove(bench->options.disk);
}

START_TEST(shares__hold) {
    char disk[] = "/tmp/provider-disk-XXXXXX";

    ck_assert_ptr_nonnull(mkdtemp(disk));
    chosen = (size_t)_i;
    provider_bench_run(&(struct provider_bench_options){.disk = disk, .copy_limit_bytes = COPY_BYTES * 5 / 4},
                       run_and_clean);
    cc_arena_done(&arena);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("shares");

    tcase_set_timeout(tcase, 240);
    tcase_add_loop_test(tcase, shares__hold, 0, CC_ARRAY_LENGTH(cases));
    return cc_test_main("provider shares", tcase);
}
