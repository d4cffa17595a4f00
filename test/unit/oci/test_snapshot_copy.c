/* Goal: a copy of a snapshot is complete before its tag names it, and a copy that fails leaves the tag as it was. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "oci/snapshot_copy.h"
#include "support/fiber_test.h"
#include "support/memory_registry.h"
#include "support/runner.h"

#define LARGE_BYTES ((size_t)3 * 256 * 1024 + 17) /* three buffers of the relay, and a rest */
#define BLOB_COUNT 5

/* The source is a:snapshot, whose layer 1 is large. b:hibernate holds another guest. */
struct scene {
    struct cc_memory_registry *store;
    struct cc_registry registry;
    struct cc_registry_ops ops;
    struct cc_manifest *manifest;
    char *large;
    bool is_unchecked;
    char old_digest[CC_DIGEST_BYTES], digest[CC_DIGEST_BYTES];
    struct cc_err err;
};

static int copy_to(struct scene *scene, const char *repository) {
    cc_memory_registry_forget_calls(scene->store);
    if (scene->is_unchecked)
        return cc_snapshot_copy_unchecked(&scene->registry, "a", scene->manifest, repository, "hibernate",
                                          scene->digest, &scene->err);
    return cc_snapshot_copy(&scene->registry, "a", scene->manifest, repository, "hibernate", scene->digest,
                            &scene->err);
}

static int calls(const struct scene *scene, enum cc_registry_op op) {
    return cc_memory_registry_calls(scene->store, op);
}

static const char *large_digest(const struct scene *scene) {
    return scene->manifest->layers[1].digest;
}

static void refuse_mounts(struct scene *scene) {
    cc_memory_registry_manner(scene->store)->refuse_mounts = true;
}

static void expect_copy(struct scene *scene, const char *repository) {
    size_t count = 0;

    ck_assert_msg(copy_to(scene, repository) == 0, "%s", scene->err.msg);
    ck_assert_pstr_eq(cc_memory_registry_tag(scene->store, repository, "hibernate"), scene->digest);
    ck_assert_int_eq(cc_snapshot_check_blobs(&scene->registry, repository, "hibernate", &scene->err), 0);
    const char *bytes = cc_memory_registry_blob(scene->store, repository, large_digest(scene), &count);

    ck_assert_uint_eq(count, LARGE_BYTES);
    ck_assert_int_eq(memcmp(bytes, scene->large, count), 0);
}

static void expect_failure(struct scene *scene, int code) {
    int rc = copy_to(scene, "b");

    ck_assert_msg(rc == code, "code %d: %s", rc, scene->err.msg);
    ck_assert_pstr_eq(cc_memory_registry_tag(scene->store, "b", "hibernate"), scene->old_digest);
}

static void same_repository_moves_no_blob(struct scene *scene) {
    char *source cc_cleanup(cc_free_p) = cc_xstrdup(cc_memory_registry_tag(scene->store, "a", "snapshot"));

    cc_strmap_set(&scene->manifest->annotations, &scene->manifest->arena, CC_ANNOTATION_KEPT_AS, "kept");
    expect_copy(scene, "a");
    ck_assert_int_eq(calls(scene, CC_REGISTRY_MOUNT_BLOB) + calls(scene, CC_REGISTRY_GET_BLOB) +
                         calls(scene, CC_REGISTRY_PUT_BLOB),
                     0);
    ck_assert(
        cc_text_contains(cc_memory_registry_manifest(scene->store, "a", scene->digest, NULL), CC_ANNOTATION_KEPT_AS));
    ck_assert_pstr_eq(cc_memory_registry_tag(scene->store, "a", "snapshot"), source);
}

static void blobs_are_mounted(struct scene *scene) {
    expect_copy(scene, "b");
    ck_assert_int_eq(calls(scene, CC_REGISTRY_MOUNT_BLOB), BLOB_COUNT);
    ck_assert_int_eq(calls(scene, CC_REGISTRY_GET_BLOB) + calls(scene, CC_REGISTRY_PUT_BLOB), 0);
}

static void blobs_are_streamed_once_when_mounts_are_refused(struct scene *scene) {
    refuse_mounts(scene);
    expect_copy(scene, "c");
    ck_assert_int_eq(calls(scene, CC_REGISTRY_PUT_BLOB), BLOB_COUNT);
    expect_copy(scene, "c");
    ck_assert_int_eq(calls(scene, CC_REGISTRY_PUT_BLOB), 0);
}

static int get_in_one_write(void *ctx, const char *repository, const char *digest, int64_t size CC_UNUSED,
                            const struct cc_writer *sink, struct cc_err *err) {
    size_t count = 0;
    const char *bytes = cc_memory_registry_blob(ctx, repository, digest, &count);

    return sink->write(sink->ctx, bytes, count, err);
}

static void one_write_may_exceed_the_buffer(struct scene *scene) {
    scene->ops.mount_blob = NULL;
    scene->ops.get_blob = get_in_one_write;
    expect_copy(scene, "c");
}

static void any_failed_call_leaves_the_tag(struct scene *scene) {
    static const enum cc_registry_op ops[] = {CC_REGISTRY_HAS_BLOB, CC_REGISTRY_MOUNT_BLOB, CC_REGISTRY_GET_BLOB,
                                              CC_REGISTRY_PUT_BLOB, CC_REGISTRY_PUT_MANIFEST};

    refuse_mounts(scene);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(ops); i++) {
        cc_memory_registry_fail(scene->store, ops[i], 1, 1, CC_UNAVAILABLE, 503, NULL, false);
        expect_failure(scene, CC_UNAVAILABLE);
    }
    expect_copy(scene, "b");
}

static void download_that_fails_at_its_end_stores_nothing(struct scene *scene) {
    refuse_mounts(scene);
    cc_memory_registry_fail(scene->store, CC_REGISTRY_GET_BLOB, 1, 1, CC_UNAVAILABLE, 503, NULL, true);
    expect_failure(scene, CC_UNAVAILABLE);
    ck_assert_ptr_null(cc_memory_registry_blob(scene->store, "b", large_digest(scene), NULL));
}

/* Reads the beginning of a blob, and then fails after a minute. */
static int put_and_stall(void *ctx CC_UNUSED, const char *repository CC_UNUSED, const char *digest CC_UNUSED,
                         int64_t size CC_UNUSED, const struct cc_reader *body, int (*rewind)(void *ctx) CC_UNUSED,
                         bool force CC_UNUSED, struct cc_err *err) {
    char bytes[100];
    size_t count = 0;
    int rc = body->read(body->ctx, bytes, sizeof bytes, &count, err);

    if (rc == 0)
        rc = cc_sleep_ms(60000, err);
    return rc != 0 ? rc : cc_err_set(err, CC_UNAVAILABLE, "connection reset");
}

static void upload_that_breaks_ends_the_download(struct scene *scene) {
    refuse_mounts(scene);
    scene->ops.put_blob = put_and_stall;
    expect_failure(scene, CC_UNAVAILABLE);
    ck_assert(cc_text_contains(scene->err.msg, "connection reset"));
}

static void copy_until_canceled(void *arg) {
    expect_failure(arg, CC_CANCELED);
}

static void cancellation_ends_both_sides(struct scene *scene) {
    refuse_mounts(scene);
    scene->ops.put_blob = put_and_stall;
    struct cc_fiber *fiber = cc_fiber_start(cc_loop_current(), "copy", copy_until_canceled, scene);

    ck_assert_int_eq(cc_sleep_ms(1000, NULL), 0);
    ck_assert_int_eq(calls(scene, CC_REGISTRY_GET_BLOB), 1);
    struct cc_mono start = cc_now_mono();

    cc_fiber_cancel(fiber);
    cc_fiber_join(fiber);
    ck_assert_int_eq(cc_now_mono().ns, start.ns);
}

static void damaged_blob_is_named(struct scene *scene) {
    refuse_mounts(scene);
    cc_memory_registry_damage_blob(scene->store, "a", large_digest(scene), LARGE_BYTES / 2);
    expect_failure(scene, CC_PROTOCOL);
    ck_assert(cc_text_contains(scene->err.msg, large_digest(scene)));
}

static void missing_blob_is_named(struct scene *scene) {
    struct cc_snapshot_facts facts;

    cc_memory_registry_manner(scene->store)->accept_dangling = true;
    cc_memory_registry_drop_blob(scene->store, "a", large_digest(scene));
    expect_failure(scene, CC_PROTOCOL);
    ck_assert(cc_text_contains(scene->err.msg, large_digest(scene)));
    ck_assert_int_eq(copy_to(scene, "a"), CC_PROTOCOL);
    ck_assert_ptr_null(cc_memory_registry_tag(scene->store, "a", "hibernate"));
    ck_assert_int_eq(cc_snapshot_examine(&scene->registry, "a", scene->manifest, &facts, &scene->err), CC_PROTOCOL);
}

static int accept_and_forget(void *ctx CC_UNUSED, const char *repository CC_UNUSED, const char *reference CC_UNUSED,
                             const char *media_type CC_UNUSED, const void *bytes CC_UNUSED, size_t count CC_UNUSED,
                             struct cc_err *err CC_UNUSED) {
    return 0;
}

static void tag_is_read_back(struct scene *scene) {
    scene->ops.put_manifest = accept_and_forget;
    expect_failure(scene, CC_UNAVAILABLE);
}

static void unchecked_copy_only_mounts(struct scene *scene) {
    scene->is_unchecked = true;
    blobs_are_mounted(scene);
    ck_assert_int_eq(calls(scene, CC_REGISTRY_HAS_BLOB), BLOB_COUNT); /* all by expect_copy */
}

static void unchecked_copy_falls_back(struct scene *scene) {
    scene->is_unchecked = true;
    cc_memory_registry_fail(scene->store, CC_REGISTRY_PUT_MANIFEST, 1, 1, CC_INVALID, 400, "MANIFEST_BLOB_UNKNOWN",
                            false);
    expect_copy(scene, "d");
    ck_assert_int_eq(calls(scene, CC_REGISTRY_PUT_MANIFEST), 2);
    blobs_are_streamed_once_when_mounts_are_refused(scene);
}

static void unchecked_copy_names_a_missing_blob(struct scene *scene) {
    scene->is_unchecked = true;
    missing_blob_is_named(scene);
}

static void absent_tag_is_no_error(struct scene *scene) {
    struct cc_manifest *manifest = scene->manifest;

    ck_assert_int_eq(cc_snapshot_read_manifest(&scene->registry, "a", "none", &manifest, scene->digest, &scene->err),
                     0);
    ck_assert_ptr_null(manifest);
    ck_assert_str_eq(scene->digest, "");
}

static void sizes_come_from_the_manifest(struct scene *scene) {
    struct cc_snapshot_facts facts;
    const struct cc_descriptor *layers = scene->manifest->layers;

    ck_assert_int_eq(cc_snapshot_examine(&scene->registry, "a", scene->manifest, &facts, &scene->err), 0);
    ck_assert_int_eq(facts.stored_bytes, layers[0].size + LARGE_BYTES + layers[2].size + layers[3].size);
    ck_assert_int_eq(facts.uploaded_bytes, facts.stored_bytes);
    cc_strmap_set(&scene->manifest->annotations, &scene->manifest->arena, CC_ANNOTATION_UPLOADED_BYTES, "12");
    ck_assert_int_eq(cc_snapshot_examine(&scene->registry, "a", scene->manifest, &facts, &scene->err), 0);
    ck_assert_int_eq(facts.uploaded_bytes, 12);
}

static void time_is_that_of_the_save(struct scene *scene) {
    struct cc_snapshot_facts facts;

    cc_strmap_set(&scene->manifest->annotations, &scene->manifest->arena, CC_ANNOTATION_SAVED, "1970-01-01T00:01:00Z");
    ck_assert_int_eq(cc_snapshot_examine(&scene->registry, "a", scene->manifest, &facts, &scene->err), 0);
    ck_assert_int_eq(facts.created.ns, 60 * CC_NS_PER_S);
}

static void (*const cases[])(struct scene *scene) = {
    time_is_that_of_the_save,
    same_repository_moves_no_blob,
    blobs_are_mounted,
    blobs_are_streamed_once_when_mounts_are_refused,
    one_write_may_exceed_the_buffer,
    any_failed_call_leaves_the_tag,
    download_that_fails_at_its_end_stores_nothing,
    upload_that_breaks_ends_the_download,
    cancellation_ends_both_sides,
    damaged_blob_is_named,
    missing_blob_is_named,
    tag_is_read_back,
    unchecked_copy_only_mounts,
    unchecked_copy_falls_back,
    unchecked_copy_names_a_missing_blob,
    absent_tag_is_no_error,
    sizes_come_from_the_manifest,
};

static void run_case(void *index) {
    struct scene scene = {.store = cc_memory_registry_new(), .large = cc_xmalloc(LARGE_BYTES)};

    scene.registry = cc_memory_registry_port(scene.store);
    scene.ops = *scene.registry.ops;
    scene.registry.ops = &scene.ops;
    for (size_t i = 0; i < LARGE_BYTES; i++)
        scene.large[i] = (char)(i % 251);
    cc_memory_registry_put_snapshot(scene.store, "a", "snapshot", "new", "r/y:1", "n1");
    cc_memory_registry_put_snapshot(scene.store, "b", "hibernate", "old", "r/y:1", "n1");
    snprintf(scene.old_digest, sizeof scene.old_digest, "%s", cc_memory_registry_tag(scene.store, "b", "hibernate"));
    ck_assert_int_eq(
        cc_snapshot_read_manifest(&scene.registry, "a", "snapshot", &scene.manifest, scene.digest, &scene.err), 0);
    scene.manifest->layers[1].size = LARGE_BYTES;
    scene.manifest->layers[1].digest = cc_arena_strdup(
        &scene.manifest->arena, cc_memory_registry_put_blob(scene.store, "a", scene.large, LARGE_BYTES));
    cases[*(int *)index](&scene);
    cc_manifest_free(scene.manifest);
    cc_memory_registry_free(scene.store);
    free(scene.large);
}

START_TEST(snapshot_copy__holds) {
    cc_test_run_seeded((uint64_t)_i % 3, run_case, &(int){_i / 3});
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, snapshot_copy__holds, 0, 3 * CC_ARRAY_LENGTH(cases));
    return cc_test_main("snapshot copy", tcase);
}
