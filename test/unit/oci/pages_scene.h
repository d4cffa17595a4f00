/* What the tests of snapshot format v3 share: a guest, a registry, and a hibernate and a wake as a node does them. */
#ifndef TEST_PAGES_SCENE_H
#define TEST_PAGES_SCENE_H

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "oci/media_types.h"
#include "oci/reference.h"
#include "support/fiber_test.h"
#include "support/memory_registry.h"
#include "support/paged_guest.h"
#include "support/runner.h"

#define VM "vm"
#define SMALL_PACK_BYTES 200000

#define CHECK_OK(call)                                                                                                 \
    do {                                                                                                               \
        struct cc_err err = {0};                                                                                       \
        int _rc = (call);                                                                                              \
        ck_assert_msg(_rc == 0, "%s: %s", cc_code_name(_rc), err.msg);                                                 \
    } while (0)

struct scene {
    bool defers_repack;
    struct cc_memory_registry *store;
    struct cc_registry port;
    struct paged_guest guest;
    char spool[64], cache_directory[80];
    struct cc_pack_cache cache; /* zeroed until a test wants one */
    enum cc_base_check check;
    const struct cc_snapshot_key *key;
    struct cc_snapshot_push_result pushed;
    struct cc_pull_counts counts; /* of the last wake */
    uint32_t left_out;
    int descriptors;
};

static inline int do_nothing(void *arg CC_UNUSED, struct cc_err *err CC_UNUSED) {
    return 0;
}

static inline void scene_open(struct scene *scene, uint64_t seed, size_t pages) {
    CHECK_OK(cc_work(do_nothing, NULL, &err)); /* the loop opens a descriptor for the pool, and keeps it */
    *scene = (struct scene){.store = cc_memory_registry_new(), .descriptors = cc_test_open_fds()};
    scene->port = cc_memory_registry_port(scene->store);
    paged_guest_init(&scene->guest, seed, pages);
    snprintf(scene->spool, sizeof scene->spool, "/tmp/cc-pages-test.XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(scene->spool));
    snprintf(scene->cache_directory, sizeof scene->cache_directory, "%s/packs", scene->spool);
}

static inline void scene_close(struct scene *scene) {
    cc_pack_cache_forget(&(struct cc_pack_cache){scene->cache_directory, 0, 0}, NULL);
    rmdir(scene->cache_directory);
    ck_assert_int_eq(rmdir(scene->spool), 0);
    paged_guest_done(&scene->guest);
    cc_memory_registry_free(scene->store);
    ck_assert_int_eq(cc_test_open_fds(), scene->descriptors);
}

/* NULL when there is no usable base. */
static inline struct cc_page_table *open_base(struct scene *scene, const char *repository, const char *target) {
    const struct cc_base_options options = {.repository = repository,
                                            .target = target,
                                            .spool_directory = scene->spool,
                                            .cache = scene->cache,
                                            .check = scene->check};
    struct cc_base_tag tag cc_cleanup(cc_base_tag_done) = {0};
    struct cc_page_table *base = NULL;
    if (cc_base_tag_read(&scene->port, repository, CC_TAG_BASE, &tag, NULL) != 0 || tag.kind != CC_BASE_TAG_BASE ||
        cc_base_open(&scene->port, tag.manifest, &options, &base, &scene->left_out, NULL) != 0)
        return NULL;
    return base;
}

static inline int push(struct scene *scene, const char *repository, struct cc_page_table *take_base,
                       struct cc_err *err) {
    const struct cc_pages_push_options options = {
        .snapshot = {.repository = repository, .tag = CC_TAG_HIBERNATE, .spool_directory = scene->spool},
        .cache = scene->cache,
        .key = scene->key,
        .defers_repack = scene->defers_repack,
        .pack_bytes = SMALL_PACK_BYTES};
    const struct cc_archive_source source = paged_guest_source(&scene->guest);
    return cc_pages_push(&scene->port, &options, &source, take_base, &scene->pushed, err);
}

static inline void hibernate(struct scene *scene) {
    struct cc_base_tag old cc_cleanup(cc_base_tag_done) = {0};
    struct cc_err first = {0};
    int rc = push(scene, VM, open_base(scene, VM, VM), &first);
    ck_assert_msg(rc == 0 || strcmp(first.reason, "MANIFEST_BLOB_UNKNOWN") == 0, "%s", first.msg);
    if (rc != 0)
        CHECK_OK(push(scene, VM, NULL, &err));
    CHECK_OK(cc_base_tag_read(&scene->port, VM, CC_TAG_BASE, &old, &err));
    CHECK_OK(cc_base_tag_write(&scene->port, VM, CC_TAG_BASE, scene->pushed.digest, &err));
    CHECK_OK(cc_base_tag_release(&scene->port, VM, &old, &err));
}

/* Asserts that a pull which succeeds gives the guest's files, and that one which fails gives no whole archive. */
static inline int wake(struct scene *scene, const char *repository, const char *tag, struct cc_err *err) {
    const struct cc_snapshot_pull_options options = {.repository = repository,
                                                     .tag = tag,
                                                     .spool_directory = scene->spool,
                                                     .cache = scene->cache,
                                                     .counts = &scene->counts,
                                                     .namespace = PAGED_NAMESPACE};
    struct cc_buf archive cc_cleanup(cc_buf_done);
    cc_buf_init(&archive, (size_t)256 << 20);
    scene->counts = (struct cc_pull_counts){0};
    int rc = cc_snapshot_pull_with(&scene->port, &options, &(struct cc_writer){paged_append, &archive}, err);
    ck_assert(paged_guest_equals(&scene->guest, &archive) == (rc == 0));
    return rc;
}

/* The caller frees it. */
static inline struct cc_manifest *manifest_of(struct scene *scene, const char *tag) {
    struct cc_base_tag found = {0};
    CHECK_OK(cc_base_tag_read(&scene->port, VM, tag, &found, &err));
    ck_assert_ptr_nonnull(found.manifest);
    return found.manifest;
}

static inline void read_golden(const char *artifact, const char *name, struct cc_buf *into) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("test/unit/oci/golden/%s/%s", artifact, name);
    cc_buf_init(into, (size_t)1 << 20);
    CHECK_OK(cc_file_read(path, into, &err));
}

static inline void load_golden(struct scene *scene, const char *artifact) {
    struct cc_buf text cc_cleanup(cc_buf_done);
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    read_golden(artifact, "manifest.json", &text);
    CHECK_OK(cc_manifest_parse(text.data, text.len, &manifest, &err));
    cc_memory_registry_put_tag(scene->store, VM, CC_TAG_HIBERNATE, text.data);
    for (size_t i = 0; i <= manifest->layer_count; i++) {
        const struct cc_descriptor *layer = i < manifest->layer_count ? &manifest->layers[i] : &manifest->config;
        struct cc_buf blob cc_cleanup(cc_buf_done);
        read_golden(artifact, layer->digest + strlen("sha256:"), &blob);
        cc_memory_registry_put_blob(scene->store, VM, blob.data, blob.len);
    }
}

static inline int run_suite(const char *name, TCase *tests) {
    tcase_set_timeout(tests, 120);
    return cc_test_main(name, tests);
}

#endif
