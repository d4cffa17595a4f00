/* Sets whose records are as long as the API server allows. They are read whole and keep their order. */
#include "op_harness.h"

#include "cocoonset/pass/pass.h"
#include "meta/reclaim_index.h"
#include "guest/reclaim.h"

#define ALL_SLOTS "{'agent':{'image':'i','replicas':10000}}"
#define SHORT_NAMES 42000

static struct op_test t;
static struct cc_arena arena;

/* Three characters each, not sorted. */
static struct cc_strlist short_names(int count) {
    static const char digits[] = "0123456789abcdefghijklmnopqrstuvwxyz";
    struct cc_strlist names = {0};
    for (int i = 0; i < count; i++)
        cc_strlist_add(&names, &arena, (char[]){digits[i % 36], digits[i / 36 % 36], digits[i / 36 / 36], '\0'});
    return names;
}

static struct cc_strlist numbered_names(const char *prefix, int count) {
    struct cc_strlist names = {0};
    for (int i = 1; i <= count; i++)
        cc_strlist_add(&names, &arena, cc_arena_printf(&arena, "%s%d", prefix, i));
    return names;
}

static void put_record(struct cc_reclaim_record record) {
    const char *text = cc_reclaim_encode(&record, &arena);
    ck_assert_uint_le(strlen(text), CC_RECORD_BYTES_MAX);
    op_annotate_set(&t, CC_KEY_HIBERNATE_RECLAIM, text);
}

static bool has_record(struct cc_reclaim_record record) {
    return cc_text_equal(op_set_annotation(&t, CC_KEY_HIBERNATE_RECLAIM), cc_reclaim_encode(&record, &arena));
}

static void delete_set(void) {
    const char *path = "/apis/cocoonset.cocoonstack.io/v1/namespaces/ns/cocoonsets/demo";
    ck_assert_int_eq(fake_kube_request(t.api, "DELETE", path, NULL, NULL, NULL), 200);
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_ptr_null(fake_kube_get(t.api, "cocoonsets", "ns", "demo"));
}

static void a_suspend_ends(void) {
    struct cc_strlist names = short_names(SHORT_NAMES / 2);
    op_put_set(&t, 1, "{'agent':{'image':'i'}}", NULL);
    op_put_agent(&t, 0, P_RUNS);
    put_record((struct cc_reclaim_record){.vms = names, .suspended = names});
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert(has_record((struct cc_reclaim_record){.generation = 1, .vms = names, .restore = names}));
}

static void every_slot_is_looked_up(void) {
    struct cc_reclaim_record record = {.vms = short_names(SHORT_NAMES)};
    op_put_set(&t, 1, ALL_SLOTS, NULL);
    op_put_agent(&t, 0, P_RUNS);
    put_record(record);
    op_exhaust_quota(&t);
    ck_assert_int_ne(op_pass(&t), 0);
    ck_assert_ptr_nonnull(strstr(t.err.msg, "exceeded quota"));
    ck_assert(has_record(record));
}

static void the_set_is_deleted(void) {
    struct cc_strlist names = short_names(SHORT_NAMES);
    cc_strlist_add(&names, &arena, VM_TB);
    op_put_set(&t, 1, "{'agent':{'image':'i'}}", NULL);
    put_record((struct cc_reclaim_record){.vms = names});
    op_put_tag(&t, VM_TB, "hibernate", "i");
    op_put_tag(&t, "abc", "hibernate", "i");
    delete_set();
    ck_assert(!op_has_tag(&t, VM_TB, "hibernate") && op_has_tag(&t, "abc", "hibernate"));
}

static void another_set_records_the_names(void) {
    struct cc_strlist names = numbered_names("vk-ns-demo-x-", 1000);
    op_put_set(&t, 1, "{'agent':{'image':'i'}}", NULL);
    put_record((struct cc_reclaim_record){.vms = numbered_names("vk-ns-demo-x-", 12000)});
    json_t *other = op_copy(&t, "cocoonsets", "demo");
    cc_json_set_text(json_object_get(other, "metadata"), "name", "demo-x");
    cc_json_set_text(json_object_get(other, "metadata"), "uid", "other-uid");
    op_put(&t, other);
    op_annotate_set(&t, CC_KEY_HIBERNATE_RECLAIM, NULL);
    op_annotate_set(&t, CC_KEY_DELETE_VM_NAMES, cc_delete_names_encode(&names, &arena));
    op_put_tag(&t, "vk-ns-demo-x-999", "hibernate", "i");
    delete_set();
    ck_assert(op_has_tag(&t, "vk-ns-demo-x-999", "hibernate"));
}

static void many_creates_share_a_write_of_the_set(void) {
    op_put_set(&t, 1, "{'agent':{'image':'i','replicas':400}}", NULL);
    op_put_agent(&t, 0, P_RUNS);
    put_record((struct cc_reclaim_record){.vms = numbered_names("vk-ns-demo-", 400)});
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_uint_le(fake_kube_requests(t.api, "PATCH", "/cocoonsets/"), 6);
    ck_assert_uint_eq(fake_kube_count(t.api, "pods"), 401);
}

static void a_backup_has_lost_every_snapshot(void) {
    t.controller->options.cluster_id = "cluster";
    op_put_set(&t, 1, ALL_SLOTS, NULL);
    put_record((struct cc_reclaim_record){.vms = numbered_names("vk-ns-demo-", 500)});
    ck_assert_int_eq(op_pass(&t), 0);
    const json_t *set = fake_kube_get(t.api, "cocoonsets", "ns", "demo");
    ck_assert_uint_eq(json_array_size(cc_json_path(set, "status", "stateLosses", NULL)), 500);
}

static void the_index_changes_no_result(void) {
    const char *pods[] = {"a.b-1", "a.b-10", "a.b-a-static-toolbox-with-a-name-that-is-too-long-for-a-vm-of-today"};
    struct cc_reclaim_record plain = {0}, indexed = {0};
    struct cc_strlist names = {0};
    uint32_t random = 1;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(pods); i++) {
        cc_strlist_add(&names, &arena, cc_vm_name("ns", pods[i], &arena));
        cc_strlist_add(&names, &arena, cc_arena_printf(&arena, "vk-ns-%s", pods[i]));
        cc_strlist_add(&names, &arena, cc_arena_printf(&arena, "vk-ns.%s", pods[i]));
    }
    cc_strlist_add(&names, &arena, cc_arena_printf(&arena, "vk-ns-a-%s-ba838d", pods[2] + strlen("a.")));
    ck_assert(cc_is_older_vm_name("ns", pods[2], names.items[names.count - 1]));
    cc_reclaim_add_index(&indexed, &arena);
    for (int step = 0; step < 3000; step++) {
        random = (uint32_t)((uint64_t)random * 48271 % INT32_MAX);
        const char *name = names.items[random % names.count], *pod = pods[step % 3];
        enum op_vm_change change = step % 2 ? OP_VM_ON_TAG_GONE : (enum op_vm_change)(random % OP_VM_CHANGE_COUNT);
        ck_assert(op_reclaim_apply(&plain, name, change, &arena) == op_reclaim_apply(&indexed, name, change, &arena));
        ck_assert_pstr_eq(cc_reclaim_encode(&plain, &arena), cc_reclaim_encode(&indexed, &arena));
        ck_assert_str_eq(cc_reclaim_vm_name(&plain, "ns", pod, &arena),
                         cc_reclaim_vm_name(&indexed, "ns", pod, &arena));
    }
}

static void (*const cases[])(void) = {a_suspend_ends,
                                      every_slot_is_looked_up,
                                      the_set_is_deleted,
                                      another_set_records_the_names,
                                      many_creates_share_a_write_of_the_set,
                                      a_backup_has_lost_every_snapshot,
                                      the_index_changes_no_result};

static void run_case(void *arg) {
    op_test_begin(&t, true);
    cases[*(int *)arg]();
    op_test_end(&t);
    cc_arena_done(&arena);
}

START_TEST(long_records__are_handled_whole) {
    cc_test_run_virtual(run_case, &_i);
}
END_TEST

OP_LOOP_MAIN("operator long records", long_records__are_handled_whole, cases)
