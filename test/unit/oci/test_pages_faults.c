/* Snapshot format v3 under damage, garbage collection, failing calls and cancellation. */
#include "pages_scene.h"

#include <errno.h>
#include <signal.h>
#include <sys/syscall.h>

#include "oci/http_registry.h"
#include "oci/pack_check.h"
#include "support/real_registry.h"

#define RESPONSE_MS 100

static void open_with_history(struct scene *scene) {
    scene_open(scene, 1, 600);
    paged_guest_touch(&scene->guest, 0, 64, 1);
    hibernate(scene);
    paged_guest_touch(&scene->guest, 5, 6, 33);
    hibernate(scene);
}

enum damage { FLIPPED, MISSING, DAMAGES };

/* False when there is no such layer. */
static bool damage(struct scene *scene, size_t layer, enum damage kind, char ret_digest[CC_DIGEST_BYTES]) {
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = manifest_of(scene, CC_TAG_BASE);
    if (layer >= manifest->layer_count)
        return false;
    memcpy(ret_digest, manifest->layers[layer].digest, CC_DIGEST_BYTES);
    if (kind == FLIPPED)
        cc_memory_registry_damage_blob(scene->store, VM, ret_digest, (size_t)manifest->layers[layer].size / 2);
    else
        cc_memory_registry_drop_blob(scene->store, VM, ret_digest);
    return true;
}

static void damaged_layers(void *arg CC_UNUSED) {
    size_t cases = 0;
    for (bool is_damaged = true; is_damaged; cases += (size_t)cc_test_sweep_step()) {
        struct scene scene;
        struct cc_err failure = {0};
        char digest[CC_DIGEST_BYTES];
        open_with_history(&scene);
        is_damaged = damage(&scene, cases / DAMAGES, cases % DAMAGES, digest);
        if (is_damaged) {
            cc_memory_registry_forget_calls(scene.store);
            ck_assert_int_eq(wake(&scene, VM, CC_TAG_HIBERNATE, &failure), CC_PROTOCOL);
            ck_assert_msg(strstr(failure.msg, digest), "%s", failure.msg);
            ck_assert_int_eq(cc_memory_registry_calls(scene.store, CC_REGISTRY_DELETE_MANIFEST), 0);
            /* The size check finds what is missing; damage within a blob takes the content check. */
            scene.check = cases % DAMAGES == MISSING ? CC_BASE_CHECK_SIZE : CC_BASE_CHECK_CONTENT;
            hibernate(&scene);
            CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
        }
        scene_close(&scene);
    }
    ck_assert_uint_gt(cases, 7 * DAMAGES);
}

/* --- something happens before the n-th call of the registry ------------------------------------------------------- */

struct trap {
    struct scene *scene;
    int calls_left;
    struct cc_fiber *victim;
};

static int collect_once(void *ctx, enum cc_registry_op op CC_UNUSED, const char *repository CC_UNUSED,
                        const char *reference CC_UNUSED, struct cc_err *err CC_UNUSED) {
    struct trap *trap = ctx;
    if (trap->calls_left-- == 0)
        cc_memory_registry_collect(trap->scene->store);
    return 0;
}

/* On a registry that takes a manifest without its blobs, only the check after the write notices. */
static void collection_at_every_call(void *arg CC_UNUSED) {
    for (int dangling = 0; dangling < 2; dangling++) {
        struct trap trap = {.calls_left = -1};
        for (int call = 0; trap.calls_left < 0; call += cc_test_sweep_step()) {
            struct scene scene;
            open_with_history(&scene);
            trap = (struct trap){&scene, call, NULL};
            cc_memory_registry_manner(scene.store)->accept_dangling = dangling;
            cc_memory_registry_drop_tag(scene.store, VM, CC_TAG_HIBERNATE);
            cc_memory_registry_set_hook(scene.store, collect_once, &trap);
            paged_guest_touch(&scene.guest, 0, 3, 1);
            hibernate(&scene);
            CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
            scene_close(&scene);
        }
    }
}

static int fail_once(void *ctx, enum cc_registry_op op CC_UNUSED, const char *repository CC_UNUSED,
                     const char *reference CC_UNUSED, struct cc_err *err) {
    struct trap *trap = ctx;
    if (trap->calls_left-- != 0)
        return 0;
    if (!trap->victim)
        return cc_err_set(err, CC_UNAVAILABLE, "connection refused");
    cc_fiber_interrupt(trap->victim);
    return cc_sleep_ms(3600000, err);
}

/* Each call fails, or hangs while its caller is cancelled. scene_close finds what is left open. */
static void failure_at_every_call(void *arg CC_UNUSED) {
    for (int way = 0; way < 4; way++) {
        struct trap trap = {.calls_left = -1};
        for (int call = 0; trap.calls_left < 0; call += cc_test_sweep_step()) {
            struct scene scene;
            open_with_history(&scene);
            struct cc_page_table *base = way < 2 ? open_base(&scene, VM, VM) : NULL;
            struct cc_mono began = cc_now_mono();
            trap = (struct trap){&scene, call, way % 2 ? cc_fiber_current() : NULL};
            cc_memory_registry_set_hook(scene.store, fail_once, &trap);
            paged_guest_touch(&scene.guest, 0, way < 2 ? 150 : 0, 1);
            int rc = way < 2 ? push(&scene, VM, base, NULL) : wake(&scene, VM, CC_TAG_HIBERNATE, NULL);
            cc_fiber_clear_interrupt();
            ck_assert_msg((rc != 0) == (trap.calls_left < 0), "way %d, call %d", way, call);
            ck_assert_int_lt(cc_mono_diff_ms(cc_now_mono(), began), 1000);
            scene_close(&scene);
        }
    }
}

/* --- the disk is full for a moment -------------------------------------------------------------------------------- */

static int writes_until_full = -1, failures_left;
static size_t failing_bytes_min;

/* Takes the place of the C library's. Only the tests on virtual time set the counter, and they have one thread. */
ssize_t pwrite(int fd, const void *bytes, size_t count, off_t offset) {
    if (writes_until_full < 0 || count < failing_bytes_min || writes_until_full-- > 0)
        return syscall(SYS_pwrite64, fd, bytes, count, offset);
    if (--failures_left > 0)
        writes_until_full = 0;
    errno = ENOSPC;
    return -1;
}

static int respond_slowly(void *ctx CC_UNUSED, enum cc_registry_op op CC_UNUSED, const char *repository CC_UNUSED,
                          const char *reference CC_UNUSED, struct cc_err *err) {
    return cc_sleep_ms(RESPONSE_MS, err);
}

/* Lets that many writes in a row fail, beginning with each write of a push. Returns how many pushes have failed. */
static int push_with_failing_writes(int count) {
    int failed = 0, repeated = 0;
    for (int write = 0; writes_until_full < 0; write++) {
        struct scene scene;
        scene_open(&scene, 1, 700);
        paged_guest_touch(&scene.guest, 0, 700, 1);
        const struct cc_pages_push_options options = {
            .snapshot = {.repository = VM, .tag = CC_TAG_HIBERNATE, .spool_directory = scene.spool},
            .pack_bytes = 2 * CC_FRAME_BYTES};
        const struct cc_archive_source source = paged_guest_source(&scene.guest);
        cc_memory_registry_set_hook(scene.store, respond_slowly, NULL);
        writes_until_full = write;
        failures_left = count;
        int rc = cc_pages_push(&scene.port, &options, &source, NULL, &scene.pushed, NULL);
        int writes_left = failures_left == count ? writes_until_full : -1;
        writes_until_full = -1;
        failed += rc != 0;
        repeated += rc == 0 && writes_left < 0;
        if (rc == 0)
            CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
        else
            ck_assert_ptr_null(cc_memory_registry_tag(scene.store, VM, CC_TAG_HIBERNATE));
        scene_close(&scene);
        writes_until_full = writes_left;
    }
    writes_until_full = -1;
    ck_assert_int_gt(repeated, 2);
    return failed;
}

/* A frame is spooled while the next ones are prepared, so space may have returned when its failure is noticed. */
static void full_disk_at_every_write(void *arg CC_UNUSED) {
    ck_assert_int_gt(push_with_failing_writes(2), 2);
    failing_bytes_min = CC_FRAME_BYTES / 2;
    ck_assert_int_eq(push_with_failing_writes(1), 0);
    failing_bytes_min = 0;
}

/* --- the read-back ------------------------------------------------------------------------------------------------ */

/* Whichever blob is damaged, its error must not be hidden by the reads that it cancels. */
static void read_back_of_several_blobs_at_once(void *arg CC_UNUSED) {
    struct scene scene;
    char digest[CC_DIGEST_BYTES];
    open_with_history(&scene);
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = manifest_of(&scene, CC_TAG_HIBERNATE);
    cc_memory_registry_set_hook(scene.store, respond_slowly, NULL);
    struct cc_mono began = cc_now_mono();
    CHECK_OK(cc_manifest_read_blobs(&scene.port, VM, manifest, NULL, NULL, &err));
    ck_assert_int_lt(cc_mono_diff_ms(cc_now_mono(), began), (int64_t)manifest->layer_count * RESPONSE_MS / 2);
    for (size_t layer = 0; damage(&scene, layer, FLIPPED, digest); layer++) {
        struct cc_err failure = {0};
        int rc = cc_manifest_read_blobs(&scene.port, VM, manifest, NULL, NULL, &failure);
        ck_assert_msg(cc_snapshot_is_unusable(rc, &failure) && strstr(failure.msg, digest), "%s", failure.msg);
        ck_assert(damage(&scene, layer, FLIPPED, digest));
    }
    CHECK_OK(cc_manifest_read_blobs(&scene.port, VM, manifest, NULL, NULL, &err));
    scene_close(&scene);
}

static void (*const CASES[])(void *) = {damaged_layers, collection_at_every_call, failure_at_every_call,
                                        full_disk_at_every_write, read_back_of_several_blobs_at_once};

START_TEST(pages__fault) {
    cc_test_run_virtual(CASES[_i], NULL);
}
END_TEST

/* --- the real registry -------------------------------------------------------------------------------------------- */

struct collecting {
    struct cc_registry inner;
    struct real_registry *server;
    int writes_left;
};

static void collect_if_due(struct collecting *port) {
    if (port->writes_left-- == 0)
        real_registry_collect(port->server);
}

static struct collecting *only;

static int put_blob(void *ctx, const char *repository, const char *digest, int64_t size, const struct cc_reader *body,
                    int (*rewind)(void *ctx), bool force, struct cc_err *err) {
    int rc = only->inner.ops->put_blob(ctx, repository, digest, size, body, rewind, force, err);
    collect_if_due(only);
    return rc;
}

static int put_manifest(void *ctx, const char *repository, const char *reference, const char *media_type,
                        const void *bytes, size_t count, struct cc_err *err) {
    collect_if_due(only);
    int rc = only->inner.ops->put_manifest(ctx, repository, reference, media_type, bytes, count, err);
    collect_if_due(only);
    return rc;
}

static const char *no_environment(void *ctx CC_UNUSED, const char *name CC_UNUSED) {
    return NULL;
}

/* A collection changes only what was written, so one after each write stands for one between any two calls. */
static void collect_at_every_write(struct scene *scene, struct collecting *port) {
    int reused = 0;
    for (int write = 0; write == 0 || port->writes_left < 0; write++) {
        port->writes_left = write;
        paged_guest_touch(&scene->guest, (size_t)write, 2, 7);
        hibernate(scene);
        reused += scene->pushed.uploaded_bytes < scene->pushed.bytes / 2;
        CHECK_OK(wake(scene, VM, CC_TAG_HIBERNATE, &err));
        CHECK_OK(cc_registry_delete_tag(&port->inner, VM, CC_TAG_HIBERNATE, &err));
        real_registry_collect(port->server);
    }
    ck_assert_int_gt(reused, 2);
}

static void real_collection(void *arg CC_UNUSED) {
    struct scene scene;
    struct cc_http_registry *registry = NULL;
    scene_open(&scene, 1, 200);
    struct collecting port = {.server = real_registry_start(true), .writes_left = -1};
    const struct cc_http_registry_options options = {.base = {real_registry_host(port.server), "p/r", false},
                                                     .user_agent = "test/1",
                                                     .getenv = no_environment,
                                                     .retry_wait_ms = 2};
    CHECK_OK(cc_http_registry_new(cc_loop_current(), &options, &registry, &err));
    port.inner = cc_http_registry_port(registry);
    struct cc_registry_ops ops = *port.inner.ops;
    ops.put_blob = put_blob;
    ops.put_manifest = put_manifest;
    only = &port;
    scene.port = (struct cc_registry){&ops, port.inner.ctx, NULL};
    hibernate(&scene);
    collect_at_every_write(&scene, &port);
    port.writes_left = -1;
    CHECK_OK(push(&scene, "clone", open_base(&scene, VM, "clone"), &err));
    ck_assert_int_lt(scene.pushed.uploaded_bytes, 2000);
    CHECK_OK(cc_registry_delete_tag(&port.inner, VM, CC_TAG_BASE, &err));
    real_registry_collect(port.server);
    CHECK_OK(wake(&scene, "clone", CC_TAG_HIBERNATE, &err));
    cc_http_registry_free(registry);
    real_registry_stop(port.server);
    only = NULL;
    scene.descriptors = cc_test_open_fds(); /* the loop keeps one for its children */
    scene_close(&scene);
}

START_TEST(pages__real_garbage_collection_loses_nothing) {
    ck_assert_msg(real_registry_is_installed(), "docker-registry is missing: make deps");
    cc_test_run(real_collection, NULL);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");
    signal(SIGPIPE, SIG_IGN);
    tcase_add_loop_test(tests, pages__fault, 0, (int)CC_ARRAY_LENGTH(CASES));
    tcase_add_test(tests, pages__real_garbage_collection_loses_nothing);
    return run_suite("pages_faults", tests);
}
