/* Page tags: what they spare, and that no state of the cache changes a snapshot. Odd cases are encrypted. */
#include <fcntl.h>
#include <glob.h>

#include "oci/page_hasher.h"
#include "oci/page_tags.h"
#include "pages_scene.h"

#define PAGES 1200
#define TAGS "*.*"
#define BLOBS "*-*"

static void open_cached(struct scene *scene, const void *is_encrypted) {
    scene_open(scene, 11, PAGES);
    scene->cache = (struct cc_pack_cache){scene->cache_directory, INT64_C(1) << 30, 1};
    scene->key = is_encrypted ? paged_key() : NULL;
    scene->port.keys = &paged_keys;
    paged_guest_touch(&scene->guest, 0, PAGES, 1);
    hibernate(scene);
}

static glob_t list_cache(const struct scene *scene, const char *names) {
    char *pattern cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", scene->cache_directory, names);
    glob_t found;
    ck_assert_int_eq(glob(pattern, 0, NULL, &found), 0);
    return found;
}

/* How many pages of the memory the next push would hash. Asserts that it would get the right hash for each. */
static uint32_t pages_to_hash(struct scene *scene) {
    struct cc_page_table *base cc_cleanup(cc_page_table_free_p) = open_base(scene, VM, VM);
    ck_assert_ptr_nonnull(base);
    struct cc_page_hasher *hasher cc_cleanup(cc_free_p) = cc_page_hasher_new(base, &scene->cache);
    uint8_t wanted[100 * CC_SHA256_BYTES];
    uint32_t hashed = 0;
    for (uint32_t first = 0; first < PAGES; first += 100) {
        const struct paged_file *memory = &scene->guest.files[0];
        struct cc_page_batch batch = {
            .file = memory->name, .count = 100, .pages = memory->bytes + first * CC_PAGE_BYTES};
        for (uint32_t i = 0; i < batch.count; i++)
            batch.numbers[i] = first + i;
        cc_page_hasher_run(hasher, &batch);
        cc_sha256_of_each(batch.pages, CC_PAGE_BYTES, batch.count, wanted);
        ck_assert_mem_eq(batch.hashes, wanted, sizeof wanted);
        hashed += batch.hashed;
    }
    return hashed;
}

static void only_changed_pages_are_hashed(void *is_encrypted) {
    struct scene scene;
    open_cached(&scene, is_encrypted);
    ck_assert_uint_eq(pages_to_hash(&scene), 0);
    paged_guest_touch(&scene.guest, 1, 290, 4); /* more extents than one read holds */
    ck_assert_uint_eq(pages_to_hash(&scene), 290);
    ck_assert_uint_eq(pages_to_hash(&scene), 290);
    hibernate(&scene);
    scene.guest.files[0].bytes[0] ^= 1;
    scene.guest.files[0].bytes[PAGES * CC_PAGE_BYTES - 1] ^= 0x80;
    ck_assert_uint_eq(pages_to_hash(&scene), 2);
    scene_close(&scene);
}

static void pushes_and_pulls_restore_tags(void *is_encrypted) {
    struct scene scene;
    open_cached(&scene, is_encrypted);
    cc_pack_cache_forget(&scene.cache, VM);
    ck_assert_uint_eq(pages_to_hash(&scene), PAGES);
    cc_pack_cache_forget(&scene.cache, VM);
    hibernate(&scene);
    ck_assert_uint_eq(pages_to_hash(&scene), 0);
    cc_pack_cache_forget(&scene.cache, VM);
    CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
    ck_assert_uint_eq(pages_to_hash(&scene), 0);
    scene_close(&scene);
}

static void tags_outlast_their_packs(void *is_encrypted) {
    struct scene scene;
    open_cached(&scene, is_encrypted);
    cc_pack_cache_trim(&(struct cc_pack_cache){scene.cache_directory, INT64_C(4) << 20, 1});
    ck_assert_uint_eq(pages_to_hash(&scene), 0);
    CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
    ck_assert_int_gt(scene.counts.fetched_bytes, 1 << 20);
    scene_close(&scene);
}

static void tags_survive_a_full_disk(void *is_encrypted) {
    struct scene scene;
    open_cached(&scene, is_encrypted);
    cc_pack_cache_trim(&(struct cc_pack_cache){scene.cache_directory, scene.cache.bytes_max, 100});
    ck_assert_uint_eq(pages_to_hash(&scene), 0);
    CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
    ck_assert_int_eq(scene.counts.cached_bytes, 0);
    cc_pack_cache_trim(&(struct cc_pack_cache){scene.cache_directory, 1, 100});
    ck_assert_uint_eq(pages_to_hash(&scene), PAGES);
    scene_close(&scene);
}

static void damage(struct scene *scene, const char *names) {
    glob_t files cc_cleanup(globfree) = list_cache(scene, names);
    for (size_t i = 0; i < files.gl_pathc; i++) {
        int fd cc_cleanup(cc_fd_close_p) = open(files.gl_pathv[i], O_RDWR | O_CLOEXEC);
        off_t size = lseek(fd, 0, SEEK_END), at = (off_t)paged_guest_below(&scene->guest, (size_t)size + 1);
        size_t kind = paged_guest_below(&scene->guest, 5);
        if (kind == 0)
            ck_assert_int_eq(pwrite(fd, "damage", 6, at), 6);
        else if (kind == 1)
            ck_assert_int_eq(ftruncate(fd, at), 0);
        else if (kind == 2)
            ck_assert(ftruncate(fd, 0) == 0 && ftruncate(fd, size) == 0);
        else if (kind == 3)
            ck_assert_int_eq(rename(files.gl_pathv[i], files.gl_pathv[i / 2]), 0);
    }
}

static void damage_costs_only_time(void *is_encrypted) {
    struct scene scene;
    open_cached(&scene, is_encrypted);
    for (size_t round = 0; round < 3; round++) {
        damage(&scene, TAGS);
        paged_guest_touch(&scene.guest, round, 30, 37);
        hibernate(&scene);
        ck_assert_uint_eq(pages_to_hash(&scene), 0);
        damage(&scene, BLOBS);
        CHECK_OK(wake(&scene, VM, CC_TAG_HIBERNATE, &err));
    }
    scene_close(&scene);
}

/* Several frames of one pack fail together, and the pack is downloaded once. */
static void cached_pack_is_replaced(void *is_encrypted) {
    struct scene scene;
    open_cached(&scene, is_encrypted);
    const struct cc_pages_push_options options = {
        .snapshot = {.repository = VM, .tag = "large", .spool_directory = scene.spool},
        .cache = scene.cache,
        .key = scene.key};
    const struct cc_archive_source source = paged_guest_source(&scene.guest);
    CHECK_OK(cc_pages_push(&scene.port, &options, &source, NULL, &scene.pushed, &err));
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = manifest_of(&scene, "large");
    char *name cc_cleanup(cc_free_p) = cc_xasprintf("*-%s", manifest->layers[2].digest + strlen("sha256:"));
    glob_t pack cc_cleanup(globfree) = list_cache(&scene, name);
    ck_assert_int_eq(truncate(pack.gl_pathv[0], 1 << 20), 0);
    CHECK_OK(wake(&scene, VM, "large", &err));
    ck_assert_int_eq(scene.counts.fetched_bytes, manifest->layers[0].size + manifest->layers[2].size);
    CHECK_OK(wake(&scene, VM, "large", &err));
    ck_assert_int_eq(scene.counts.fetched_bytes, manifest->layers[0].size);
    scene_close(&scene);
}

static void (*const CASES[])(void *) = {only_changed_pages_are_hashed, pushes_and_pulls_restore_tags,
                                        tags_outlast_their_packs,      tags_survive_a_full_disk,
                                        damage_costs_only_time,        cached_pack_is_replaced};

START_TEST(tags__case) {
    cc_test_run(CASES[_i / 2], _i % 2 ? &_i : NULL);
}
END_TEST

START_TEST(tags__need_their_hash_key_and_secret) {
    static const uint8_t page[CC_PAGE_BYTES] = {1}, zeros[CC_SHA256_BYTES];
    uint8_t hash[CC_SHA256_BYTES], found[1][CC_SHA256_BYTES];
    struct cc_cipher_key key = {{1}};
    int fd cc_cleanup(cc_fd_close_p) = open("/tmp", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    struct cc_tagged_slots slots = {.fd = fd, .pack_key = &key, .count = 1, .hashes = hash, .pages = {page}};
    cc_sha256_of(page, sizeof page, hash);

    /* A crash can leave zeros, which must not serve as the secret. */
    ck_assert_int_eq(ftruncate(fd, CC_PAGE_BYTES), 0);
    cc_page_tags_store(&slots);
    ck_assert_int_eq(pread(fd, found, sizeof found, 0), sizeof found);
    ck_assert_mem_ne(found, zeros, sizeof zeros);
    ck_assert_uint_eq(cc_page_tags_hash(&slots, found), 0);

    /* A stale tag: it is this page's, but the slot has another. */
    slots.hashes = zeros;
    ck_assert_uint_eq(cc_page_tags_hash(&slots, found), 1);
    ck_assert_mem_eq(found, hash, sizeof hash);

    slots.hashes = hash;
    ck_assert_uint_eq(cc_page_tags_hash(&slots, found), 0);
    key.bytes[0]++;
    ck_assert_uint_eq(cc_page_tags_hash(&slots, found), 1);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("tags");
    tcase_add_loop_test(tests, tags__case, 0, 2 * CC_ARRAY_LENGTH(CASES));
    tcase_add_test(tests, tags__need_their_hash_key_and_secret);
    return run_suite("page_tags", tests);
}
