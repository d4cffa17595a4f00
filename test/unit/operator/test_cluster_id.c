/* The cluster id: read from kube-system, and retried until the deadline. */
#include "cluster_id.h"

#include <check.h>
#include <string.h>

#include "support/fake_kube.h"
#include "support/fiber_test.h"
#include "support/runner.h"

struct row {
    struct fake_kube_fault fault;
    int rc;
    const char *id;
    size_t requests; /* 0 = not compared */
};

static const struct row rows[] = {
    {{.kind = FAKE_KUBE_STATUS, .status = 503, .count = 2}, 0, "c-1", 3},
    {{.kind = FAKE_KUBE_STATUS, .status = 401}, 0, "c-1", 2},
    {{.kind = FAKE_KUBE_STATUS, .status = 404}, 0, "c-1", 2},
    {{.kind = FAKE_KUBE_STATUS, .status = 403}, 0, "c-1", 2},
    {{.kind = FAKE_KUBE_REFUSE, .count = -1}, CC_TIMEOUT, NULL, 0},
};

static void read_id(void *arg) {
    const struct row *row = arg;
    struct fake_kube *api = fake_kube_new(NULL);
    struct cc_kube kube = {.transport = fake_kube_transport(api)};
    struct cc_arena arena = {0};
    struct cc_err err = {0};
    const char *id = "unset";

    fake_kube_put_text(api, "{'apiVersion':'v1','kind':'Namespace','metadata':{'name':'kube-system','uid':'c-1'}}");
    fake_kube_fail(api, &row->fault);
    CC_DEADLINE_MS(120000);
    ck_assert_int_eq(op_cluster_id_read(&kube, &arena, &id, &err), row->rc);
    ck_assert_pstr_eq(id, row->id);
    if (row->requests)
        ck_assert_uint_eq(fake_kube_requests(api, "GET", "/api/v1/namespaces/kube-system"), row->requests);
    if (row->rc)
        ck_assert_ptr_nonnull(strstr(err.msg, "kube-system"));
    cc_arena_done(&arena);
    fake_kube_free(api);
}

START_TEST(cluster_id__every_error_is_retried) {
    struct row row = rows[_i];
    cc_test_run_virtual(read_id, &row);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_add_loop_test(tests, cluster_id__every_error_is_retried, 0, (int)CC_ARRAY_LENGTH(rows));
    return cc_test_main("cluster id", tests);
}
