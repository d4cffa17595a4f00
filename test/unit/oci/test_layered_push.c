/* A push of a layered file gives the flat file, and reads of its base only what the registry lacks. */
#include <fcntl.h>
#include <sys/stat.h>

#include "archive_checks.h"
#include "oci/base_hashes.h"
#include "oci/stored_files.h"
#include "support/layered_fixture.h"
#include "support/snapshot_fixture.h"

#define NAME "memory-ranges"
#define ENVELOPE "{\"version\":1,\"config\":{\"id\":\"id\"},\"files\":[\"" NAME "\"]}"
#define PAGES ((size_t)1500)

struct host {
    struct scene scene;
    struct layered_fixture file;
    struct cc_buf export; /* has only the envelope, so a push that does not use the store has no file */
    size_t exported;
    struct cc_pull_counts progress;
};

static int read_export(void *ctx, void *bytes, size_t capacity CC_UNUSED, size_t *ret_count,
                       struct cc_err *err CC_UNUSED) {
    struct host *host = ctx;
    *ret_count = host->export.len - host->exported;
    memcpy(bytes, host->export.data + host->exported, *ret_count);
    host->exported += *ret_count;
    return 0;
}

static int open_export(void *ctx, struct cc_reader *ret, struct cc_err *err CC_UNUSED) {
    ((struct host *)ctx)->exported = 0;
    *ret = (struct cc_reader){read_export, ctx};
    return 0;
}

static int close_export(void *ctx CC_UNUSED, int rc, struct cc_err *err CC_UNUSED) {
    return rc;
}

static void host_open(struct host *host, size_t pages) {
    *host = (struct host){0};
    scene_open(&host->scene, 1, 1);
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/id", host->scene.spool);
    layered_fixture_init(&host->file, path, NAME, pages, 11);
    cc_buf_init(&host->export, 1 << 16);
    fixture_add_entry(&host->export, CC_SNAPSHOT_ENVELOPE, ENVELOPE, strlen(ENVELOPE), NULL, 0);
    cc_tar_write_end(&host->export);
}

static void host_close(struct host *host) {
    cc_buf_done(&host->export);
    layered_fixture_done(&host->file);
    scene_close(&host->scene);
}

static int push_from_store(struct host *host, struct cc_page_table *take_base, struct cc_err *err) {
    struct scene *scene = &host->scene;
    const struct cc_pages_push_options options = {
        .snapshot = {.repository = VM, .tag = CC_TAG_HIBERNATE, .spool_directory = scene->spool},
        .pack_bytes = SMALL_PACK_BYTES / 20,
        .store_directory = scene->spool,
        .store_progress = &host->progress};
    return cc_pages_push(&scene->port, &options, &(struct cc_archive_source){open_export, close_export, host},
                         take_base, &scene->pushed, err);
}

static void push_and_compare_with(struct host *host, struct cc_page_table *take_base) {
    struct scene *scene = &host->scene;
    struct cc_buf archive cc_cleanup(cc_buf_done);
    cc_buf_init(&archive, 2 * host->file.pages * CC_PAGE_BYTES);
    CHECK_OK(push_from_store(host, take_base, &err));
    CHECK_OK(cc_base_tag_write(&scene->port, VM, CC_TAG_BASE, scene->pushed.digest, &err));
    CHECK_OK(cc_snapshot_pull(&scene->port, VM, CC_TAG_HIBERNATE, &(struct cc_writer){paged_append, &archive}, &err));
    expect_file(&archive, NAME, host->file.bytes, host->file.pages * CC_PAGE_BYTES);
}

static void push_and_compare(struct host *host) {
    push_and_compare_with(host, open_base(&host->scene, VM, VM));
}

/* Only a push that reads the base can notice a hidden change. The last kind spares pages of zeros. */
enum overwrite { VISIBLE, HIDDEN, HIDDEN_IN_DATA };

static void overwrite_base(struct host *host, enum overwrite kind) {
    static const uint8_t zeros[CC_PAGE_BYTES];
    bool keeps_time = kind != VISIBLE;
    int fd cc_cleanup(cc_fd_close_p) = layered_fixture_open(&host->file, CC_LAYERED_BASE);
    struct stat status;
    ck_assert_int_eq(fstat(fd, &status), 0);
    for (size_t page = 0; page < PAGES; page++) {
        bool is_zero = memcmp(host->file.base + page * CC_PAGE_BYTES, zeros, sizeof zeros) == 0;
        if (page % 50 > 40 || (kind == HIDDEN_IN_DATA && is_zero))
            continue;
        ck_assert_int_eq(pwrite(fd, "!", 1, (off_t)(page * CC_PAGE_BYTES + 9)), 1);
        if (!keeps_time)
            host->file.base[page * CC_PAGE_BYTES + 9] = '!';
    }
    status.st_mtim.tv_sec += !keeps_time;
    ck_assert_int_eq(futimens(fd, (struct timespec[2]){status.st_atim, status.st_mtim}), 0);
}

static void skip_the_base(void *arg CC_UNUSED) {
    struct host host;
    host_open(&host, PAGES);
    push_and_compare(&host);
    layered_fixture_change(&host.file, 5);
    overwrite_base(&host, HIDDEN);
    push_and_compare(&host);
    push_and_compare(&host);
    host_close(&host);
}

START_TEST(layered_push__does_not_read_base_pages_that_the_registry_has) {
    cc_test_run(skip_the_base, NULL);
}
END_TEST

/* Leaves the hashes as an import of the registry's snapshot would. */
static void mark_as_imported(struct host *host, uint8_t ret_digest[CC_SHA256_BYTES]) {
    struct cc_page_table *base cc_cleanup(cc_page_table_free_p) = open_base(&host->scene, VM, VM);
    int fd cc_cleanup(cc_fd_close_p) = layered_fixture_open(&host->file, CC_LAYERED_HASHES);
    char digest[CC_DIGEST_BYTES];
    ck_assert_int_eq(ftruncate(fd, 0), 0);
    memcpy(ret_digest, cc_page_table_file(base, NAME)->digest, CC_SHA256_BYTES);
    cc_digest_format(ret_digest, digest);
    cc_base_hashes_store_digest(host->file.directory, NAME, digest);
}

enum after_import { UNCHANGED, BASE_WRITTEN, OTHER_BASE, FORGED_BASE, PACKS_LOST, AFTER_IMPORTS };

/* Gives the registry a base with other pages, and leaves the local hashes as they are. */
static void push_another_base(struct host *host) {
    struct scene *scene = &host->scene;
    paged_guest_done(&scene->guest);
    paged_guest_init(&scene->guest, 2, PAGES);
    hibernate(scene);
}

static void push_after_import(void *index) {
    enum after_import event = *(int *)index;
    uint8_t digest[CC_SHA256_BYTES];
    struct host host;
    host_open(&host, PAGES);
    push_and_compare(&host);
    mark_as_imported(&host, digest);
    if (event == OTHER_BASE || event == FORGED_BASE)
        push_another_base(&host);
    struct cc_page_table *base = open_base(&host.scene, VM, VM);
    for (uint32_t i = 0; event == FORGED_BASE && i < base->file_count; i++)
        memcpy(base->files[i].digest, digest, sizeof digest);
    for (uint32_t i = 0; event == PACKS_LOST && i < base->pack_count; i += 2)
        base->packs[i].is_usable = false;
    layered_fixture_change(&host.file, 0);
    if (event == UNCHANGED || event == BASE_WRITTEN)
        overwrite_base(&host, event == UNCHANGED ? HIDDEN_IN_DATA : VISIBLE);
    layered_fixture_change(&host.file, 5);
    push_and_compare_with(&host, base);
    host_close(&host);
}

START_TEST(layered_push__skips_an_imported_file_only_if_the_base_has_its_pages) {
    cc_test_run(push_after_import, &_i);
}
END_TEST

enum harm { NONE, REMOVED, CUT, ZEROED, SHIFTED, SCRAMBLED, STALE, LOST_PACKS, NO_BASE, HARMS };

static void harm_hashes(struct host *host, enum harm harm) {
    int fd cc_cleanup(cc_fd_close_p) = layered_fixture_open(&host->file, CC_LAYERED_HASHES);
    uint8_t entries[PAGES * CC_BASE_HASH_BYTES] = {0};
    ck_assert_int_ge(pread(fd, entries, sizeof entries, 0), 0);
    for (size_t i = 0; harm == SCRAMBLED && i < sizeof entries; i += 37)
        entries[i] ^= 1;
    if (harm == ZEROED)
        memset(entries + 1001, 0, 9000);
    ck_assert_int_eq(pwrite(fd, entries, sizeof entries, harm == SHIFTED ? CC_BASE_HASH_BYTES : 0), sizeof entries);
    ck_assert(harm != CUT || ftruncate(fd, 7001) == 0);
    if (harm == REMOVED)
        layered_fixture_remove(&host->file, CC_LAYERED_HASHES);
}

/* Each delta is new, so pages that the last one replaced return to the base's content. */
static void push_after_harm(void *index) {
    static const unsigned percents[] = {10, 0, 60, 3, 100, 3};
    enum harm harm = *(int *)index;
    struct host host;
    host_open(&host, PAGES);
    layered_fixture_change(&host.file, 10);
    push_and_compare(&host);
    for (size_t round = 0; round < CC_ARRAY_LENGTH(percents); round++) {
        struct cc_page_table *base = harm == NO_BASE ? NULL : open_base(&host.scene, VM, VM);
        for (uint32_t i = 0; harm == LOST_PACKS && i < base->pack_count; i += 2)
            base->packs[i].is_usable = false;
        if (harm == STALE && round == 1)
            overwrite_base(&host, VISIBLE);
        harm_hashes(&host, harm);
        layered_fixture_change(&host.file, percents[round]);
        push_and_compare_with(&host, base);
    }
    host_close(&host);
}

START_TEST(layered_push__no_harm_to_hashes_or_packs_gives_a_wrong_page) {
    cc_test_run(push_after_harm, &_i);
}
END_TEST

static void push_fragments(void *arg CC_UNUSED) {
    struct host host;
    host_open(&host, (size_t)CC_STORED_RUNS_MAX * 2 + 100);
    layered_fixture_change(&host.file, 0);
    const int64_t page = CC_PAGE_BYTES, bytes = (int64_t)host.file.pages * page;
    struct cc_layered_extents extents cc_cleanup(cc_layered_extents_done) = {.file_bytes = bytes, .base_bytes = bytes};
    int list = layered_fixture_open(&host.file, CC_LAYERED_EXTENTS);
    int delta = layered_fixture_open(&host.file, CC_LAYERED_DELTA);
    ck_assert_int_eq(write(delta, host.file.base, CC_PAGE_BYTES), page);
    for (int64_t at = 0; at < bytes; at += page) {
        bool is_zero = at / page % 2 == 1;
        ck_assert(!cc_layered_extents_add(&extents, (struct cc_layered_extent){at, page, is_zero ? -1 : 0}, NULL));
        memcpy(host.file.bytes + at, host.file.base + (is_zero ? 41 * page : 0), CC_PAGE_BYTES);
    }
    CHECK_OK(cc_layered_extents_write(&extents, list, &err));
    cc_fd_close(list);
    cc_fd_close(delta);
    push_and_compare(&host);
    host_close(&host);
}

START_TEST(layered_push__reads_a_file_with_too_many_runs_in_the_store) {
    cc_test_run(push_fragments, NULL);
}
END_TEST

static void write_to_delta(struct cc_pull_counts *progress, size_t bytes CC_UNUSED) {
    struct host *host = cc_container_of(progress, struct host, progress);
    int fd cc_cleanup(cc_fd_close_p) = layered_fixture_open(&host->file, CC_LAYERED_DELTA);
    ck_assert_int_eq(futimens(fd, (struct timespec[2]){0}), 0);
}

static void push_a_changing_delta(void *arg CC_UNUSED) {
    struct host host;
    host_open(&host, PAGES);
    layered_fixture_change(&host.file, 10);
    host.progress.on_fetch = write_to_delta;
    ck_assert_int_eq(push_from_store(&host, NULL, NULL), CC_IO);
    host_close(&host);
}

START_TEST(layered_push__fails_if_the_delta_is_written_meanwhile) {
    cc_test_run(push_a_changing_delta, NULL);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("layered_push");
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, layered_push__does_not_read_base_pages_that_the_registry_has);
    tcase_add_loop_test(tests, layered_push__skips_an_imported_file_only_if_the_base_has_its_pages, 0, AFTER_IMPORTS);
    tcase_add_loop_test(tests, layered_push__no_harm_to_hashes_or_packs_gives_a_wrong_page, 0, HARMS);
    tcase_add_test(tests, layered_push__reads_a_file_with_too_many_runs_in_the_store);
    tcase_add_test(tests, layered_push__fails_if_the_delta_is_written_meanwhile);
    return run_suite("layered_push", tests);
}
