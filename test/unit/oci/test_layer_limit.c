/* Snapshots of every format fit a registry's limit on layers. Small limits stand for large guests. */
#include "pages_scene.h"

#include <signal.h>

#include "oci/http_registry.h"
#include "oci/layer_limit.h"
#include "oci/repack.h"
#include "oci/tar.h"
#include "support/fake_http.h"
#include "support/snapshot_fixture.h"

#define MIB (INT64_C(1) << 20)

static uint32_t limit;

static uint32_t get_limit(void *ctx CC_UNUSED) {
    return limit;
}

static void set_limit(struct scene *scene, uint32_t layers) {
    static struct cc_registry_ops ops;
    ops = *scene->port.ops;
    ops.layer_limit = get_limit;
    scene->port.ops = &ops;
    limit = layers;
}

static size_t layers_of(struct scene *scene, const char *artifact_type) {
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = manifest_of(scene, CC_TAG_HIBERNATE);
    ck_assert_str_eq(manifest->artifact_type, artifact_type);
    return manifest->layer_count;
}

static void files_of_any_size_fit(struct scene *scene CC_UNUSED) {
    for (int64_t size = 1; size < INT64_MAX / 3; size *= 3) {
        size_t used = 0;
        for (int file = 0; file < 64; file++) {
            const struct cc_push_plan plan = {.chunk_bytes = cc_layer_limit_chunk_bytes(500, used, size, 32 * MIB)};
            struct cc_entry_plan entry;
            CHECK_OK(cc_entry_plan_make(&plan, size, &entry, &err));
            used += entry.pieces;
        }
        ck_assert_uint_le(used, 500);
        ck_assert_int_eq(cc_layer_limit_chunk_bytes(0, 0, size, MIB), MIB);
    }
    ck_assert_int_eq(cc_layer_limit_chunk_bytes(500, 0, 218 * MIB, MIB), MIB);
    ck_assert_uint_eq(cc_repack_packs_max(500), 249);
}

static void packs_are_merged(struct scene *scene) {
    paged_guest_touch(&scene->guest, 0, 1000, 1);
    hibernate(scene);
    ck_assert_uint_gt(layers_of(scene, CC_TYPE_SNAPSHOT_V3), 12);
    set_limit(scene, 12);
    for (size_t round = 0; round < 6; round++) {
        paged_guest_touch(&scene->guest, round, 5, 97);
        hibernate(scene);
        ck_assert_uint_le(layers_of(scene, CC_TYPE_SNAPSHOT_V3), 12);
        if (round > 0)
            ck_assert_int_lt(scene->pushed.uploaded_bytes, scene->pushed.bytes / 4);
        cc_memory_registry_collect(scene->store);
        CHECK_OK(wake(scene, VM, CC_TAG_HIBERNATE, &err));
    }
}

/* An export with one page more than a pack holds, generated as it is read. */
#define LARGE_BYTES (((size_t)CC_PACK_FRAMES_MAX * CC_FRAME_PAGES + 1) * CC_PAGE_BYTES)
static struct {
    struct cc_buf head;
    size_t at;
    int opens, closes, verdict;
} large;

static int read_large(void *ctx CC_UNUSED, void *bytes, size_t capacity, size_t *ret_count,
                      struct cc_err *err CC_UNUSED) {
    size_t body = large.head.len, trailer = body + LARGE_BYTES;
    size_t end = large.at < body ? body : large.at < trailer ? trailer : trailer + (size_t)2 * CC_TAR_BLOCK_BYTES;
    *ret_count = end - large.at < capacity ? end - large.at : capacity;
    if (large.at < body)
        memcpy(bytes, large.head.data + large.at, *ret_count);
    else
        memset(bytes, large.at < trailer, *ret_count);
    large.at += *ret_count;
    return 0;
}

static int open_large(void *ctx, struct cc_reader *ret, struct cc_err *err CC_UNUSED) {
    large.at = 0;
    large.opens++;
    *ret = (struct cc_reader){read_large, ctx};
    return 0;
}

static int close_large(void *ctx CC_UNUSED, int rc, struct cc_err *err) {
    large.closes++;
    return rc || !large.verdict ? rc : cc_err_set(err, large.verdict, "the exporter failed");
}

static int count_bytes(void *total, const void *bytes CC_UNUSED, size_t count, struct cc_err *err CC_UNUSED) {
    *(size_t *)total += count;
    return 0;
}

static void too_many_pages_become_v2(struct scene *scene) {
    struct cc_pages_push_options options = {
        .snapshot = {.repository = VM, .tag = CC_TAG_HIBERNATE, .spool_directory = scene->spool}};
    const struct cc_archive_source source = {open_large, close_large, NULL};
    const struct cc_tar_entry memory = {.name = "memory-ranges", .is_regular = true, .size = LARGE_BYTES};
    size_t pulled = 0;
    cc_buf_init(&large.head, 65536);
    fixture_add_entry(&large.head, "snapshot.json", fixture_envelope, strlen(fixture_envelope), NULL, 0);
    CHECK_OK(cc_tar_write_header(&large.head, &memory, 0, &err));

    /* No pack fits two layers. A base cannot be v2, and a failed export is never committed. */
    set_limit(scene, 2);
    options.as_base = true;
    ck_assert_int_eq(cc_pages_push(&scene->port, &options, &source, NULL, &scene->pushed, NULL), CC_LIMIT);
    options.as_base = false;
    large.verdict = CC_IO;
    ck_assert_int_eq(cc_pages_push(&scene->port, &options, &source, NULL, &scene->pushed, NULL), CC_IO);
    ck_assert_uint_eq(cc_memory_registry_tag_count(scene->store), 0);

    limit = 3;
    large.verdict = 0;
    CHECK_OK(cc_pages_push(&scene->port, &options, &source, NULL, &scene->pushed, &err));
    ck_assert_uint_le(layers_of(scene, CC_TYPE_SNAPSHOT_V2), 3);
    CHECK_OK(cc_snapshot_pull(&scene->port, VM, CC_TAG_HIBERNATE, &(struct cc_writer){count_bytes, &pulled}, &err));
    ck_assert_uint_eq(pulled, large.at);
    ck_assert_int_eq(cc_base_tag_write(&scene->port, VM, CC_TAG_BASE, scene->pushed.digest, NULL), CC_UNSUPPORTED);
    ck_assert_int_eq(large.closes, large.opens);
    cc_buf_done(&large.head);
}

static void refuse_puts(void *ctx CC_UNUSED, const struct fake_http_request *request, struct fake_http_reply *reply) {
    reply->status = strcmp(request->method, "PUT") != 0 ? 200 : strstr(request->target, "immutable") ? 412 : 405;
}

static const char *no_environment(void *ctx CC_UNUSED, const char *name CC_UNUSED) {
    return NULL;
}

static uint32_t limit_after_refusal(const struct cc_registry *port, const char *tag, int layers) {
    struct cc_buf manifest cc_cleanup(cc_buf_done);
    cc_buf_init(&manifest, 65536);
    for (int i = 0; i < layers; i++)
        cc_buf_puts(&manifest, i == 0 ? "{\"layers\":[{}" : ",{}");
    cc_buf_puts(&manifest, "]}");
    ck_assert_int_ne(port->ops->put_manifest(port->ctx, VM, tag, "x/y", manifest.data, manifest.len, NULL), 0);
    return cc_layer_limit_of(port);
}

static void limit_is_learned(struct scene *scene CC_UNUSED) {
    struct fake_http *server = fake_http_start(&(struct fake_http_script){.handle = refuse_puts});
    struct cc_http_registry *registry;
    char host[64];
    snprintf(host, sizeof host, "127.0.0.1:%d", fake_http_port(server));
    const struct cc_http_registry_options options = {.base = {host, "", false}, .getenv = no_environment};
    CHECK_OK(cc_http_registry_new(cc_loop_current(), &options, &registry, &err));
    const struct cc_registry port = cc_http_registry_port(registry);
    ck_assert_uint_eq(limit_after_refusal(&port, "a", 500), 0);
    ck_assert_uint_eq(limit_after_refusal(&port, "immutable", 501), 0);
    ck_assert_uint_eq(limit_after_refusal(&port, "a", 501), 500);
    cc_http_registry_free(registry);
    fake_http_stop(server);
}

/* The last one takes too long under valgrind. */
static void (*const cases[])(struct scene *scene) = {files_of_any_size_fit, packs_are_merged, limit_is_learned,
                                                     too_many_pages_become_v2};

static void run_case(void *arg) {
    struct scene scene;
    scene_open(&scene, 1, 1000);
    cases[*(int *)arg](&scene);
    scene_close(&scene);
}

START_TEST(layer_limit__case) {
    cc_test_run(run_case, &_i);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");
    (void)signal(SIGPIPE, SIG_IGN);
    tcase_add_loop_test(tests, layer_limit__case, 0, (int)CC_ARRAY_LENGTH(cases) - cc_test_is_slow());
    return run_suite("layer_limit", tests);
}
