/* Snapshot format v3: what is pulled is what was pushed, a push uploads what changed, and history does not pile up. */
#include "pages_scene.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <time.h>

#include "base/file.h"
#include "base/text.h"
#include "oci/pack_check.h"
#include "oci/repack.h"
#include "oci/snapshot_config.h"
#include "oci/snapshot_internal.h"
#include "support/snapshot_fixture.h"

static size_t generations(struct scene *scene) {
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = manifest_of(scene, CC_TAG_HIBERNATE);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist seen = {0};
    for (size_t i = 2; i < manifest->layer_count; i += 2)
        cc_strlist_add_unique(&seen, &arena,
                              cc_strmap_text(&manifest->layers[i].annotations, CC_ANNOTATION_PACK_GENERATION));
    return seen.count;
}

static void expect_compact(struct scene *scene) {
    int64_t stored = scene->pushed.bytes;
    ck_assert_uint_le(generations(scene), CC_GENERATIONS_MAX + 1);
    CHECK_OK(push(scene, "full", NULL, &err));
    ck_assert_int_le(stored, scene->pushed.bytes * 3 / 2);
}

static void random_history(void *arg) {
    struct scene scene;
    scene_open(&scene, (uint64_t)*(int *)arg, 500);
    for (int round = 0; round < 12; round++) {
        hibernate(&scene);
        cc_memory_registry_collect(scene.store);
        CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
        cc_memory_registry_drop_tag(scene.store, VM, CC_TAG_HIBERNATE);
        cc_memory_registry_collect(scene.store);
        for (size_t edits = paged_guest_below(&scene.guest, 12); edits > 0; edits--)
            paged_guest_edit(&scene.guest);
    }
    hibernate(&scene);
    expect_compact(&scene);
    scene_close(&scene);
}

START_TEST(pages__any_history_gives_the_same_files) {
    if (_i % 2 == 0)
        cc_test_run(random_history, &_i);
    else
        cc_test_run_seeded((uint64_t)_i, random_history, &_i);
}
END_TEST

static void delta(void *arg CC_UNUSED) {
    struct scene scene;
    scene_open(&scene, 1, 2000);
    hibernate(&scene);
    ck_assert_int_eq(scene.pushed.uploaded_bytes, scene.pushed.bytes);
    hibernate(&scene);
    ck_assert_int_lt(scene.pushed.uploaded_bytes, 2000);
    paged_guest_touch(&scene.guest, 7, 10, 97);
    hibernate(&scene);
    ck_assert_int_gt(scene.pushed.uploaded_bytes, 10 * 4096);
    ck_assert_int_lt(scene.pushed.uploaded_bytes, 11 * 4096);
    ck_assert_uint_eq(scene.guest.exports, 3);
    CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
    scene_close(&scene);
}

static void slow_growth(void *arg CC_UNUSED) {
    struct scene scene;
    uint32_t repacked = 0;
    scene_open(&scene, 2, 600);
    for (size_t round = 0; round < 40; round++) {
        paged_guest_touch(&scene.guest, round * 13, 4, 31);
        hibernate(&scene);
        repacked += scene.pushed.repacked;
        expect_compact(&scene);
    }
    ck_assert_uint_gt(repacked, 0);
    CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
    scene_close(&scene);
}

/* Every pack keeps a few pages, which only a second pass over the archive can move. */
static void most_pages_change(void *arg CC_UNUSED) {
    struct scene scene;
    scene_open(&scene, 3, 1000);
    paged_guest_touch(&scene.guest, 0, 1000, 1);
    hibernate(&scene);
    for (size_t first = 1; first < 10; first++)
        paged_guest_touch(&scene.guest, first, 100, 10);
    scene.guest.exports = 0;
    hibernate(&scene);
    ck_assert_uint_eq(scene.guest.exports, 2);
    ck_assert_int_lt(scene.pushed.uploaded_bytes, scene.pushed.bytes * 102 / 100);
    CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
    expect_compact(&scene);
    scene_close(&scene);
}

/* The same history as for a drain. However often that is repeated, a reader's limit of generations holds. */
static void repack_is_deferred(void *arg CC_UNUSED) {
    struct scene scene;
    scene_open(&scene, 3, 1000);
    paged_guest_touch(&scene.guest, 0, 1000, 1);
    hibernate(&scene);
    scene.defers_repack = true;
    paged_guest_touch(&scene.guest, 0, 500, 2);
    scene.guest.exports = 0;
    hibernate(&scene);
    ck_assert(scene.guest.exports == 1 && scene.pushed.repacked == 0);
    ck_assert_int_lt(scene.pushed.uploaded_bytes, 520 * 4096);
    for (size_t round = 0; round < CC_GENERATIONS_MAX + 2; round++) {
        paged_guest_touch(&scene.guest, round * 2, 1, 1);
        hibernate(&scene);
        ck_assert_uint_le(generations(&scene), CC_GENERATIONS_MAX);
    }
    CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
    scene.defers_repack = false;
    hibernate(&scene);
    ck_assert_uint_gt(scene.pushed.repacked, 0);
    expect_compact(&scene);
    scene_close(&scene);
}

static void mounts(void *arg CC_UNUSED) {
    struct scene scene;
    scene_open(&scene, 4, 1000);
    hibernate(&scene);
    paged_guest_touch(&scene.guest, 3, 5, 50);
    CHECK_OK(push(&scene, "clone", open_base(&scene, VM, "clone"), &err));
    ck_assert_int_lt(scene.pushed.uploaded_bytes, 6 * 4096);
    cc_memory_registry_manner(scene.store)->refuse_mounts = true;
    CHECK_OK(push(&scene, "refused", open_base(&scene, VM, "refused"), &err));
    ck_assert_int_eq(scene.pushed.uploaded_bytes, scene.pushed.bytes);
    cc_memory_registry_drop_tag(scene.store, VM, CC_TAG_HIBERNATE);
    cc_memory_registry_drop_tag(scene.store, VM, CC_TAG_BASE);
    cc_memory_registry_collect(scene.store);
    CHECK_OK(wake(&scene, "clone", CC_TAG_HIBERNATE, &err));
    CHECK_OK(wake(&scene, "refused", CC_TAG_HIBERNATE, &err));
    scene_close(&scene);
}

static void base_is_no_snapshot(void *arg CC_UNUSED) {
    struct scene scene;
    char replaced[CC_DIGEST_BYTES];
    scene_open(&scene, 5, 64);
    hibernate(&scene);
    ck_assert_int_eq(wake(&scene, VM, CC_TAG_BASE, NULL), CC_INVALID);
    snprintf(replaced, sizeof replaced, "%s", cc_memory_registry_tag(scene.store, VM, CC_TAG_BASE));
    ck_assert_str_ne(replaced, scene.pushed.digest);
    hibernate(&scene);
    ck_assert_ptr_null(cc_memory_registry_manifest(scene.store, VM, replaced, NULL));
    scene_close(&scene);
}

static void converts(void *arg CC_UNUSED) {
    struct scene scene;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_snapshot_identity identity;
    scene_open(&scene, 6, 1000);
    hibernate(&scene);
    const struct cc_snapshot_pull_options source = {.repository = VM, .tag = CC_TAG_HIBERNATE};
    const struct cc_pages_push_options v3 = {
        .snapshot = {.repository = VM, .tag = "v3", .spool_directory = scene.spool}};
    CHECK_OK(cc_pages_convert(&scene.port, &source, &v3, NULL, &scene.pushed, &err));
    CHECK_OK(wake(&scene, VM, "v3", &err));
    CHECK_OK(cc_snapshot_identify(&scene.port, VM, "v3", &arena, &identity, &err));
    ck_assert(identity.is_incremental && cc_text_equal(identity.snapshot_id, FIXTURE_ID));
    scene_close(&scene);
}

/* --- the cache ---------------------------------------------------------------------------------------------------- */

/* Counts the cached files. age_s > 0 makes them so old; damages overwrites a byte of each. */
static size_t visit_cache(const struct scene *scene, time_t age_s, bool damages) {
    DIR *directory = opendir(scene->cache_directory);
    const struct timespec times[2] = {{time(NULL) - age_s, 0}, {time(NULL) - age_s, 0}};
    size_t count = 0;
    ck_assert_ptr_nonnull(directory);
    for (const struct dirent *entry; (entry = readdir(directory));) {
        int fd cc_cleanup(cc_fd_close_p) = openat(dirfd(directory), entry->d_name, O_RDWR | O_CLOEXEC);
        count += fd >= 0;
        ck_assert(fd < 0 || !damages || pwrite(fd, "damage", 6, CC_PAGE_HEADER_BYTES) == 6);
        ck_assert(fd < 0 || age_s == 0 || futimens(fd, times) == 0);
    }
    closedir(directory);
    return count;
}

static void cache(void *arg CC_UNUSED) {
    struct scene scene;
    scene_open(&scene, 7, 600);
    const struct cc_pack_cache here = {scene.cache_directory, INT64_C(1) << 30, 1};
    scene.cache = here;
    hibernate(&scene);
    scene.cache = (struct cc_pack_cache){0}; /* the guest works on another node */
    paged_guest_touch(&scene.guest, 1, 10, 9);
    hibernate(&scene);
    scene.cache = here;
    CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
    ck_assert_int_eq(scene.counts.fetched_bytes, scene.pushed.uploaded_bytes);
    ck_assert_int_eq(scene.counts.cached_bytes, scene.pushed.bytes - scene.pushed.uploaded_bytes);
    size_t files = visit_cache(&scene, 0, true);
    CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
    ck_assert_int_eq(scene.counts.cached_bytes, 0);
    cc_pack_cache_forget(&here, "another");
    ck_assert_uint_eq(visit_cache(&scene, 0, false), files);
    cc_pack_cache_trim(&(struct cc_pack_cache){scene.cache_directory, SMALL_PACK_BYTES, 1});
    ck_assert_uint_lt(visit_cache(&scene, 0, false), files);
    CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
    ck_assert_int_eq(cc_pack_cache_capacity(&(struct cc_pack_cache){here.directory, here.bytes_max, 100}), 0);
    ck_assert_uint_eq(visit_cache(&scene, 0, false), files / 3); /* of each pack, index and tags, the tags stay */
    CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
    ck_assert_int_eq(scene.counts.cached_bytes, 0);
    cc_pack_cache_forget(&here, VM);
    ck_assert_uint_eq(visit_cache(&scene, 0, false), 0);
    CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
    ck_assert_uint_gt(visit_cache(&scene, CC_PACK_CACHE_UNUSED_S_MAX + 60, false), 0);
    cc_pack_cache_trim(&here);
    ck_assert_uint_eq(visit_cache(&scene, 0, false), 0);
    scene_close(&scene);
}

/* Returns the percentage of the snapshot that its push has cached. The cache could hold all of it. */
static int64_t cached_percent(struct scene *scene, const char *tag, const char *store_directory) {
    const struct cc_pages_push_options options = {
        .snapshot = {.repository = VM, .tag = tag, .spool_directory = scene->spool},
        .cache = scene->cache,
        .store_directory = store_directory,
        .pack_bytes = SMALL_PACK_BYTES};
    const struct cc_archive_source source = paged_guest_source(&scene->guest);
    CHECK_OK(cc_pages_push(&scene->port, &options, &source, NULL, &scene->pushed, &err));
    CHECK_OK(wake(scene, VM, tag, &err));
    return 100 * scene->counts.cached_bytes / scene->pushed.bytes;
}

static void large_hibernate_is_written_once(void *arg CC_UNUSED) {
    struct scene scene;
    scene_open(&scene, 7, 2000);
    paged_guest_touch(&scene.guest, 0, 2000, 1);
    scene.cache = (struct cc_pack_cache){scene.cache_directory, INT64_C(64) << 20, 1};
    int64_t percent = cached_percent(&scene, CC_TAG_HIBERNATE, scene.spool);
    ck_assert_int_ge(percent, 20);
    ck_assert_int_le(percent, 35);
    ck_assert_int_ge(cached_percent(&scene, "named", scene.spool), 99);
    ck_assert_int_ge(cached_percent(&scene, CC_TAG_HIBERNATE, NULL), 99);
    scene_close(&scene);
}

/* Pulls with a new record of packs. Returns how many of the snapshot's packs that record then lacks. */
static size_t count_untrusted(struct scene *scene, size_t *ret_packs) {
    const struct cc_snapshot_pull_options options = {
        .repository = VM, .tag = CC_TAG_HIBERNATE, .spool_directory = scene->spool, .cache = scene->cache};
    const struct cc_store_pull store = {.checked = cc_checked_packs_new(CC_PACK_TRUST_MS)};
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = manifest_of(scene, CC_TAG_HIBERNATE);
    struct cc_buf archive cc_cleanup(cc_buf_done);
    size_t untrusted = 0;
    cc_buf_init(&archive, (size_t)16 << 20);
    CHECK_OK(
        cc_snapshot_pull_to_store(&scene->port, &options, &store, &(struct cc_writer){paged_append, &archive}, &err));
    for (size_t i = 2; i < manifest->layer_count; i += 2) {
        untrusted += !cc_checked_packs_trust(store.checked, NULL, manifest->layers[i].digest);
        ck_assert(!cc_checked_packs_trust(store.checked, VM, manifest->layers[i].digest));
    }
    *ret_packs = manifest->layer_count / 2;
    cc_checked_packs_free(store.checked);
    return untrusted;
}

static void pulled_packs_are_trusted(void *arg CC_UNUSED) {
    struct scene scene;
    size_t packs = 0;
    scene_open(&scene, 7, 600);
    hibernate(&scene);
    scene.cache = (struct cc_pack_cache){scene.cache_directory, INT64_C(1) << 30, 1};
    ck_assert_uint_eq(count_untrusted(&scene, &packs), 0);
    ck_assert_uint_gt(packs, 1);
    ck_assert_uint_eq(count_untrusted(&scene, &packs), packs); /* the cache says nothing about the registry */
    scene_close(&scene);
}

static void unread_frames_are_not_trusted(void *arg CC_UNUSED) {
    struct scene scene;
    struct cc_archive_source source;
    size_t packs = 0;
    scene_open(&scene, 7, 600);
    paged_guest_touch(&scene.guest, 0, 600, 1);
    source = paged_guest_source(&scene.guest);
    const struct cc_pages_push_options one_pack = {
        .snapshot = {.repository = VM, .tag = CC_TAG_BASE, .spool_directory = scene.spool}, .as_base = true};
    CHECK_OK(cc_pages_push(&scene.port, &one_pack, &source, NULL, &scene.pushed, &err));
    scene.defers_repack = true;
    paged_guest_touch(&scene.guest, CC_FRAME_PAGES, CC_FRAME_PAGES, 1);
    hibernate(&scene);
    ck_assert_uint_eq(count_untrusted(&scene, &packs), 1);
    ck_assert_uint_gt(packs, 1);
    scene_close(&scene);
}

/* --- a registry that is far away ---------------------------------------------------------------------------------- */

enum request { SMALL_READ, PACK_READ, REQUESTS };
struct traffic {
    const struct scene *scene;
    int open[REQUESTS], most[REQUESTS];
};

static int respond_late(void *ctx, enum cc_registry_op op, const char *repository, const char *reference,
                        struct cc_err *err) {
    struct traffic *traffic = ctx;
    size_t bytes = 0;
    if (op != CC_REGISTRY_GET_BLOB)
        return 0;
    ck_assert_ptr_nonnull(cc_memory_registry_blob(traffic->scene->store, repository, reference, &bytes));
    enum request kind = bytes < SMALL_PACK_BYTES ? SMALL_READ : PACK_READ;
    if (++traffic->open[kind] > traffic->most[kind])
        traffic->most[kind] = traffic->open[kind];
    int rc = cc_sleep_ms(20, err);
    traffic->open[kind]--;
    return rc;
}

static void only_small_requests_get_more_connections(void *arg CC_UNUSED) {
    struct scene scene;
    struct traffic traffic = {.scene = &scene};
    const size_t pages = (size_t)12 * CC_FRAME_PAGES;
    scene_open(&scene, 7, pages);
    paged_guest_touch(&scene.guest, 0, pages, 1);
    cc_memory_registry_set_hook(scene.store, respond_late, &traffic);
    hibernate(&scene);
    CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
    cc_page_table_free(open_base(&scene, VM, VM));
    ck_assert_int_eq(traffic.most[SMALL_READ], 8);
    ck_assert_int_eq(traffic.most[PACK_READ], 4);
    scene_close(&scene);
}

/* --- what a release has stored ------------------------------------------------------------------------------------ */

/* The artifact has three generations, a pack of two frames with dead pages, a sparse file and an empty one. */
static void golden(void *arg CC_UNUSED) {
    struct scene scene;
    scene_open(&scene, 8, 320);
    paged_guest_touch(&scene.guest, 2, 3, 40);
    paged_guest_touch(&scene.guest, 19, 2, 1);
    load_golden(&scene, "snapshot-v3");
    CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
    CHECK_OK(cc_base_tag_write(&scene.port, VM, CC_TAG_BASE, CC_TAG_HIBERNATE, &err));
    hibernate(&scene);
    ck_assert_int_lt(scene.pushed.uploaded_bytes, 2000);
    scene_close(&scene);
}

static void (*const CASES[])(void *) = {delta,
                                        slow_growth,
                                        repack_is_deferred,
                                        most_pages_change,
                                        mounts,
                                        base_is_no_snapshot,
                                        converts,
                                        cache,
                                        large_hibernate_is_written_once,
                                        only_small_requests_get_more_connections,
                                        pulled_packs_are_trusted,
                                        unread_frames_are_not_trusted,
                                        golden};

START_TEST(pages__case) {
    cc_test_run(CASES[_i], NULL);
}
END_TEST

START_TEST(pages__index_sizes_are_unambiguous) {
    uint32_t found = 0;
    for (int64_t bytes = -1; bytes <= cc_index_bytes(CC_PACK_PAGES_MAX + 1); bytes++) {
        if (cc_index_pages(bytes) != 0 && (cc_index_pages(bytes) != ++found || cc_index_bytes(found) != bytes))
            ck_abort_msg("%lld bytes", (long long)bytes);
    }
    ck_assert_uint_eq(found, CC_PACK_PAGES_MAX);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");
    tcase_add_loop_test(tests, pages__any_history_gives_the_same_files, 1, cc_test_is_slow() ? 3 : 17);
    tcase_add_loop_test(tests, pages__case, 0, (int)CC_ARRAY_LENGTH(CASES));
    tcase_add_test(tests, pages__index_sizes_are_unambiguous);
    return run_suite("pages", tests);
}
