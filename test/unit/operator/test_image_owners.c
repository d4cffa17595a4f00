/* The first namespace of a name stays the owner of its images, whatever fails. */
#include "store/image_owners.h"

#include <check.h>

#include "api/namespace.h"
#include "oci/image_owners.h"
#include "support/fake_kube.h"
#include "support/fiber_test.h"
#include "support/memory_registry.h"
#include "support/runner.h"

#define NAMESPACE(uid) "{'apiVersion':'v1','kind':'Namespace','metadata':{'name':'team','uid':'" uid "'}}"

CC_YIELDS static void record(void *owners) {
    ck_assert_int_eq(op_image_owners_run(owners, &(struct cc_err){0}), CC_CANCELED);
}

CC_YIELDS static void expect_owner(const struct cc_registry *registry, const char *uid) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *owner = NULL;

    ck_assert_int_eq(cc_image_owner_read(registry, "team", &arena, &owner, &(struct cc_err){0}), 0);
    ck_assert_str_eq(owner, uid);
}

CC_YIELDS static void replace(struct fake_kube *api, const char *namespace) {
    ck_assert(fake_kube_drop(api, "namespaces", "", "team"));
    fake_kube_put_text(api, namespace);
    ck_assert_int_eq(cc_sleep_ms(120000, NULL), 0);
}

CC_YIELDS static void outlasts_failures(void *arg CC_UNUSED) {
    struct cc_loop *loop = cc_loop_current();
    struct fake_kube *api = fake_kube_new(loop);
    struct cc_memory_registry *memory = cc_memory_registry_new();
    const struct cc_registry registry = cc_memory_registry_port(memory);
    const struct cc_kube kube = {.transport = fake_kube_transport(api)};
    struct cc_cache *namespaces =
        cc_cache_new(loop, &(struct cc_cache_options){&kube, .selection = {&cc_namespace_resource, .namespace = ""}});
    struct op_image_owners owners;

    fake_kube_put_text(api, NAMESPACE("first"));
    op_image_owners_init(&owners, &registry, namespaces);
    cc_cache_start(namespaces);
    ck_assert_int_eq(cc_cache_wait_synced(namespaces, NULL), 0);
    struct cc_fiber *fiber = cc_fiber_start(loop, "image owners", record, &owners);

    /* The first namespace is replaced before its record could be written. */
    cc_memory_registry_fail(memory, CC_REGISTRY_PUT_MANIFEST, 1, -1, CC_UNAVAILABLE, 503, NULL, false);
    replace(api, NAMESPACE("second"));
    expect_owner(&registry, "");
    cc_memory_registry_heal(memory);
    ck_assert_int_eq(cc_sleep_ms(120000, NULL), 0);
    expect_owner(&registry, "first");
    /* A refused read does not mean that there is no record. */
    cc_memory_registry_fail(memory, CC_REGISTRY_GET_MANIFEST, 1, 2, CC_DENIED, 401, NULL, false);
    replace(api, NAMESPACE("third"));
    expect_owner(&registry, "first");
    ck_assert_uint_eq(json_object_size(owners.pending), 0);

    cc_fiber_join_p(&fiber);
    cc_cache_free(namespaces);
    op_image_owners_done(&owners);
    cc_memory_registry_free(memory);
    fake_kube_free(api);
}

START_TEST(image_owners__the_first_uid_outlasts_failures) {
    cc_test_run_virtual(outlasts_failures, NULL);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_add_test(tests, image_owners__the_first_uid_outlasts_failures);
    return cc_test_main("image owners", tests);
}
