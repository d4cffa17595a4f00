/* Where a new pod states its guest's size when the API server is old, refuses the pod or fails. */
#include "op_harness.h"

#include "meta/guest_size.h"
#include "store/sizes.h"

#define SPEC "{'agent':{'mode':'run','image':'" IMG "'}}"

static void expect_limits(const struct op_test *t, const char *of_pod, const char *of_container) {
    const json_t *spec = cc_json_member(fake_kube_get(t->api, "pods", "ns", "demo-0"), "spec");
    const json_t *container = json_array_get(cc_json_member(spec, "containers"), 0);

    ck_assert_ptr_nonnull(container);
    ck_assert_pstr_eq(cc_json_text(cc_json_path(spec, "resources", "limits", NULL), "memory"), of_pod);
    ck_assert_pstr_eq(cc_json_text(cc_json_path(container, "resources", "limits", NULL), "memory"), of_container);
    ck_assert_ptr_null(cc_json_path(container, "resources", "limits", "cpu", NULL));
}

static int open_version(void *ctx CC_UNUSED, const struct cc_kube_exchange *exchange, struct cc_kube_answer *ret,
                        struct cc_err *err CC_UNUSED) {
    ret->status = cc_text_equal(exchange->path, "/version") ? 200 : 404;
    return 0;
}

static int read_version(void *ctx, void *stream CC_UNUSED, void *bytes, size_t capacity, size_t *ret_count,
                        struct cc_err *err CC_UNUSED) {
    const char **rest = ctx;

    *ret_count = strnlen(*rest, capacity);
    memcpy(bytes, *rest, *ret_count);
    *rest += *ret_count;
    return 0;
}

static void close_version(void *ctx CC_UNUSED, void *stream CC_UNUSED) {}

static void versions(void *arg CC_UNUSED) {
    static const struct cc_kube_transport_ops ops = {
        .open = open_version, .read = read_version, .close = close_version};
    static const struct {
        const char *version, *of_pod, *of_container;
    } rows[] = {{"{\"minor\":\"34\"}", "1Gi", NULL},
                {"{\"minor\":\"33+\"}", NULL, "1Gi"},
                {"{\"minor\":\"35\",\"emulationMinor\":\"33\"}", NULL, "1Gi"}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        const char *body = rows[i].version;
        struct op_test t;

        op_test_begin(&t, true);
        ck_assert_int_eq(op_pod_resources_detect(&(struct cc_kube){.transport = {&ops, &body}},
                                                 &t.controller->pod_resources, &t.err),
                         0);
        op_put_set(&t, 1, SPEC, NULL);
        ck_assert_int_eq(op_pass(&t), 0);
        ck_assert_int_eq(op_pass(&t), 0);
        expect_limits(&t, rows[i].of_pod, rows[i].of_container);
        ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", "/pods"), 0);
        op_test_end(&t);
    }
}

static void invalid_after_admission(void *arg CC_UNUSED) {
    struct op_test t;

    op_test_begin(&t, true);
    op_put_set(&t, 1, SPEC, NULL);
    fake_kube_fail(t.api, &(struct fake_kube_fault){.method = "POST", .path = "/pods", .status = 422});
    ck_assert_int_eq(op_pass(&t), 0);
    expect_limits(&t, NULL, "1Gi");
    op_test_end(&t);
}

static void unreadable_limit_ranges(void *arg CC_UNUSED) {
    struct op_test t;

    op_test_begin(&t, true);
    op_put_set(&t, 1, SPEC, NULL);
    fake_kube_fail(t.api, &(struct fake_kube_fault){.path = "/limitranges", .status = 500});
    ck_assert_int_ne(op_pass(&t), 0);
    ck_assert(!op_has_pod(&t, "demo-0"));
    fake_kube_fail(t.api, &(struct fake_kube_fault){.path = "/limitranges", .status = 403});
    ck_assert_int_eq(op_pass(&t), 0);
    expect_limits(&t, "1Gi", NULL);
    op_test_end(&t);
}

static void older_guest_resumes(void *arg CC_UNUSED) {
    for (int has_registry = 0; has_registry <= 1; has_registry++) {
        struct op_test t;

        op_test_begin(&t, has_registry);
        op_put_set(&t, 1, SPEC, NULL);
        op_put_tag(&t, VM_M, "hibernate", IMG);
        op_annotate_set(&t, CC_KEY_HIBERNATE_RECLAIM,
                        "{\"generation\":1,\"vms\":[\"" VM_M "\"],\"restore\":[\"" VM_M "\"]}");
        ck_assert_int_eq(op_pass(&t), 0);
        expect_limits(&t, NULL, NULL);
        op_test_end(&t);
    }
}

static void only_counted_pods_are_too_small(void *arg CC_UNUSED) {
    const struct cc_cocoonset *set =
        api_set("ns", "demo", 1, "{'agent':{'image':'" IMG "','resources':{'limits':{'memory':'1G'}}}}");
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;

    ck_assert_int_eq(cc_build_agent_pod(set, 0, NULL, &json, NULL), 0);
    const struct cc_pod *older = api_pod_of(json);
    cc_json_set_text(cc_json_path(json, "metadata", "annotations", NULL), CC_KEY_GUEST_SIZE, "0/0");
    const struct cc_pod *counted = api_pod_of(json);

    ck_assert(!cc_pod_is_too_small(older, INT64_C(955) << 20));
    ck_assert(cc_pod_is_too_small(counted, INT64_C(955) << 20));
    ck_assert(!cc_pod_is_too_small(counted, INT64_C(954) << 20)); /* 1G in whole MiB */
    cc_pod_unref(counted);
    cc_pod_unref(older);
    api_set_free(set);
}

static void size_by_the_recorded_spec(void *arg CC_UNUSED) {
    struct op_test t;
    struct cc_object *snapshot = NULL;
    struct cc_guest_size size;

    op_test_begin(&t, true);
    const json_t *json =
        fake_kube_put_text(t.api, "{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSnapshot',"
                                  "'metadata':{'namespace':'ns','name':'s'},'status':{'setName':'a','setSpec':{"
                                  "'agent':{'resources':{'requests':{'memory':'2Gi'},'limits':{'memory':'8Gi'}}},"
                                  "'toolboxes':[{'name':'tb','resources':{'limits':{'memory':4294967296}}}]}}}");

    ck_assert_int_eq(cc_cocoonsnapshot_decode(json, &snapshot, &t.err), 0);
    ck_assert_int_eq(op_specified_size(&t.kube, cc_cocoonsnapshot_of(snapshot), "a-0", &size, &t.err), 0);
    ck_assert_int_eq(size.memory_bytes, INT64_C(2) << 30);
    ck_assert_int_eq(op_specified_size(&t.kube, cc_cocoonsnapshot_of(snapshot), "a-tb", &size, &t.err), 0);
    ck_assert_int_eq(size.memory_bytes, INT64_C(4) << 30);
    cc_object_unref(snapshot);
    op_test_end(&t);
}

static void (*const CASES[])(void *) = {versions,
                                        invalid_after_admission,
                                        unreadable_limit_ranges,
                                        older_guest_resumes,
                                        only_counted_pods_are_too_small,
                                        size_by_the_recorded_spec};

START_TEST(pod_size__all) {
    cc_test_run_virtual(CASES[_i], NULL);
}
END_TEST

OP_LOOP_MAIN("operator pod size", pod_size__all, CASES)
