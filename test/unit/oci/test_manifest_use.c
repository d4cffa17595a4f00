/* What the tombstones of deleted snapshots cost a later deletion, and that no tag is lost to that saving. */
#include "pages_scene.h"

#include "oci/manifest_use.h"

static const char *snapshot_tag(int number) {
    static char tag[64];
    snprintf(tag, sizeof tag, "%s%08d-0000-4000-8000-000000000000",
             number % 2 ? CC_TAG_SNAPSHOT_PREFIX : CC_TAG_CHECKPOINT_PREFIX, number);
    return tag;
}

/* Returns the number of requests. */
static int push_and_delete(struct scene *scene, const char *tag) {
    bool is_present = true;
    cc_memory_registry_put_snapshot(scene->store, VM, tag, tag, NULL, NULL);
    cc_memory_registry_forget_calls(scene->store);
    CHECK_OK(cc_registry_delete_tag(&scene->port, VM, tag, &err));
    int calls = cc_memory_registry_calls(scene->store, CC_REGISTRY_OP_COUNT);
    CHECK_OK(cc_registry_has_tag(&scene->port, VM, tag, &is_present, &err));
    ck_assert(!is_present);
    return calls;
}

static void tombstones(void *arg CC_UNUSED) {
    struct scene scene;
    bool is_used = false;
    scene_open(&scene, 1, 1);
    struct cc_memory_registry_manner *manner = cc_memory_registry_manner(scene.store);
    manner->refuse_all_deletes = true;
    push_and_delete(&scene, snapshot_tag(0));
    int with_one = push_and_delete(&scene, CC_TAG_HIBERNATE);
    for (int i = 1; i < 40; i++)
        push_and_delete(&scene, snapshot_tag(i));
    ck_assert_int_eq(push_and_delete(&scene, CC_TAG_HIBERNATE), with_one);

    cc_memory_registry_put_snapshot(scene.store, VM, "snapshot-mine", "mine", NULL, NULL);
    const char *digest = cc_memory_registry_tag(scene.store, VM, "snapshot-mine");
    CHECK_OK(cc_manifest_is_used(&scene.port, VM, digest, NULL, &is_used, &err));
    ck_assert(is_used);

    /* Deletes are enabled later, and a user's copy of :hibernate has a tag that looks like ours. */
    *manner = (struct cc_memory_registry_manner){.refuse_tag_delete = true};
    cc_memory_registry_put_snapshot(scene.store, VM, CC_TAG_HIBERNATE, "guest", NULL, NULL);
    digest = cc_memory_registry_tag(scene.store, VM, CC_TAG_HIBERNATE);
    char *copy = cc_xstrdup(cc_memory_registry_manifest(scene.store, VM, digest, NULL));
    cc_memory_registry_put_tag(scene.store, VM, snapshot_tag(99), copy);
    free(copy);
    CHECK_OK(cc_registry_delete_tag(&scene.port, VM, CC_TAG_HIBERNATE, &err));
    ck_assert_ptr_nonnull(cc_memory_registry_tag(scene.store, VM, snapshot_tag(99)));
    ck_assert_uint_eq(cc_memory_registry_tag_count(scene.store), 2);
    scene_close(&scene);
}

START_TEST(manifest_use__tombstones_do_not_add_requests) {
    cc_test_run_virtual(tombstones, NULL);
}
END_TEST

static struct cc_registry_ops direct;

/* A later request may overtake an earlier one. */
static int get_slowly(void *ctx, const char *repository, const char *reference, struct cc_manifest_bytes *ret,
                      struct cc_err *err) {
    int rc = cc_sleep_ms(10 + (int64_t)cc_random_below(11), err);
    return rc ? rc : direct.get_manifest(ctx, repository, reference, ret, err);
}

static void distant_registry(void *arg CC_UNUSED) {
    struct scene scene;
    bool is_used = true;
    scene_open(&scene, 1, 1);
    struct cc_registry_ops slow = direct = *scene.port.ops;
    const struct cc_registry port = {.ops = &slow, .ctx = scene.port.ctx};
    slow.get_manifest = get_slowly;
    for (int i = 0; i < 80; i++)
        cc_memory_registry_put_snapshot(scene.store, VM, snapshot_tag(i), snapshot_tag(i), NULL, NULL);
    struct cc_mono began = cc_now_mono();
    CHECK_OK(cc_manifest_is_used(&port, VM, CC_EMPTY_JSON_DIGEST "0", NULL, &is_used, &err));
    ck_assert(!is_used);
    ck_assert_int_le(cc_mono_diff_ms(cc_now_mono(), began), 12 * 20);
    for (int i = 0; i < 80; i++) {
        CHECK_OK(cc_manifest_is_used(&port, VM, cc_memory_registry_tag(scene.store, VM, snapshot_tag(i)), NULL,
                                     &is_used, &err));
        ck_assert(is_used);
    }
    scene_close(&scene);
}

START_TEST(manifest_use__reads_tags_side_by_side_and_misses_none) {
    cc_test_run_virtual(distant_registry, NULL);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");
    tcase_add_test(tests, manifest_use__tombstones_do_not_add_requests);
    tcase_add_test(tests, manifest_use__reads_tags_side_by_side_and_misses_none);
    return run_suite("manifest_use", tests);
}
