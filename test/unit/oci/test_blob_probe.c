/* A real registry whose descriptor cache outlives a garbage collection: it reports blobs that it no longer has. */
#include "pages_scene.h"

#include <signal.h>

#include "oci/http_registry.h"
#include "oci/snapshot_copy.h"
#include "support/real_registry.h"

static struct real_registry *server;

static const char *no_environment(void *ctx CC_UNUSED, const char *name CC_UNUSED) {
    return NULL;
}

static void push_whole(struct scene *scene) {
    const struct cc_snapshot_push_options options = {
        .repository = VM, .tag = CC_TAG_HIBERNATE, .spool_directory = scene->spool};
    const struct cc_archive_source source = paged_guest_source(&scene->guest);
    struct cc_reader archive;
    CHECK_OK(source.open(source.ctx, &archive, &err));
    CHECK_OK(cc_snapshot_push(&scene->port, &options, &archive, NULL, NULL, &scene->pushed, &err));
}

static void delete_and_collect(struct scene *scene) {
    CHECK_OK(cc_registry_delete_tag(&scene->port, VM, CC_TAG_HIBERNATE, &err));
    real_registry_collect(server);
}

static void lost_blobs_are_uploaded_again(struct scene *scene) {
    delete_and_collect(scene);
    push_whole(scene);
    CHECK_OK(wake(scene, VM, CC_TAG_HIBERNATE, &err));
}

static void expect_blob(const struct cc_registry *port, const struct cc_descriptor *blob, bool is_stored) {
    struct cc_err failure = {0};
    bool is_present = false, is_mounted = false;
    CHECK_OK(port->ops->has_blob(port->ctx, VM, blob->digest, &is_present, &err));
    CHECK_OK(port->ops->mount_blob(port->ctx, "fork", blob->digest, VM, &is_mounted, &err));
    ck_assert(is_present == is_stored && is_mounted == is_stored);
    int rc = cc_registry_check_blob(port, VM, blob->digest, blob->size, &failure);
    ck_assert_int_eq(rc, is_stored ? 0 : CC_PROTOCOL);
    /* The registry only cuts its response, as a network fault would. That is no reason to discard a snapshot. */
    ck_assert(!cc_snapshot_is_unusable(rc, &failure));
}

static void lost_blobs_are_not_relied_on(struct scene *scene) {
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = manifest_of(scene, CC_TAG_HIBERNATE);
    expect_blob(&scene->port, &manifest->layers[0], true);
    delete_and_collect(scene);
    expect_blob(&scene->port, &manifest->layers[0], false);
}

static void empty_file_is_copied(struct scene *scene) {
    char digest[CC_DIGEST_BYTES];
    scene->guest.files[2].size = 0;
    push_whole(scene);
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = manifest_of(scene, CC_TAG_HIBERNATE);
    CHECK_OK(cc_snapshot_copy(&scene->port, VM, manifest, "fork", CC_TAG_HIBERNATE, digest, &err));
    CHECK_OK(wake(scene, "fork", CC_TAG_HIBERNATE, &err));
}

static void (*const cases[])(struct scene *scene) = {lost_blobs_are_uploaded_again, lost_blobs_are_not_relied_on,
                                                     empty_file_is_copied};

static void run_case(void *arg) {
    struct scene scene;
    struct cc_http_registry *registry;
    server = real_registry_start_caching();
    scene_open(&scene, 1, 50);
    const struct cc_http_registry_options options = {
        .base = {real_registry_host(server), ""}, .getenv = no_environment, .retry_wait_ms = 1};
    CHECK_OK(cc_http_registry_new(cc_loop_current(), &options, &registry, &err));
    scene.port = cc_http_registry_port(registry);
    push_whole(&scene);
    cases[*(int *)arg](&scene);
    cc_http_registry_free(registry);
    scene_close(&scene);
    real_registry_stop(server);
}

START_TEST(blob_probe__stale_cache) {
    if (real_registry_is_installed())
        cc_test_run(run_case, &_i);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");
    (void)signal(SIGPIPE, SIG_IGN);
    tcase_add_loop_test(tests, blob_probe__stale_cache, 0, CC_ARRAY_LENGTH(cases));
    return run_suite("blob_probe", tests);
}
