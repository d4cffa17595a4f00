/* Goal: an import onto a draft gives the bytes of a fresh import, however stale the draft is, and it refuses a draft
 * whose files have changed in any way. The files are real, and the snapshots pass through a registry. */
#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include "base/json.h"
#include "base/text.h"
#include "host/files.h"
#include "host/util.h"
#include "oci/base_hashes.h"
#include "oci/layered_file.h"
#include "oci/snapshot_internal.h"
#include "store/archive.h"
#include "store/draft_import.h"
#include "support/runner.h"
#include "unit/oci/pages_scene.h"

#define PAGES 600
#define MEMORY "memory-ranges"
#define SEEDS 24

struct move {
    struct scene scene;
    char top[32], draft[PATH_BYTES], patched[PATH_BYTES], fresh[PATH_BYTES];
    struct cc_page_table *pages;
    json_t *seal;
    int64_t archive_bytes, admitted_bytes; /* of the last pull */
};

static int write_archive(void *fd, const void *bytes, size_t count, struct cc_err *err) {
    return write_all(*(int *)fd, bytes, count) ? 0 : cc_err_set(err, CC_IO, "write the archive");
}

static int admit(void *ctx, const struct cc_manifest *manifest CC_UNUSED, const struct cc_snapshot_config *config,
                 struct cc_err *err CC_UNUSED) {
    struct move *move = ctx;
    move->admitted_bytes = 0;
    for (size_t i = 0; i < config->file_count; i++)
        move->admitted_bytes += config->files[i].size;
    return 0;
}

/* Imports :hibernate into one of the three directories, as a node and cocoon-qemu do. */
static int import(struct move *move, const char *directory, struct cc_err *failure) {
    const struct cc_snapshot_pull_options options = {.repository = VM,
                                                     .tag = CC_TAG_HIBERNATE,
                                                     .spool_directory = move->scene.spool,
                                                     .namespace = PAGED_NAMESPACE,
                                                     .omits_zeros = true,
                                                     .admit = admit,
                                                     .admit_ctx = move};
    const struct cc_registry *registry = &move->scene.port;
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    json_t *config cc_cleanup(cc_json_decref_p) = NULL;
    int archive = memfd_create("archive", 0);
    const struct cc_writer sink = {write_archive, &archive};
    CHECK_OK(cc_snapshot_fetch_manifest(registry, VM, CC_TAG_HIBERNATE, &(bool){false}, NULL, &manifest, &err));
    struct cc_store_pull store = {.draft = directory == move->patched ? move->pages : NULL};
    if (directory == move->draft)
        store = (struct cc_store_pull){.manifest = manifest, .ret_pages = &move->pages};
    CHECK_OK(cc_snapshot_pull_to_store(registry, &options, &store, &sink, &err));
    move->archive_bytes = file_size(archive);
    lseek(archive, 0, SEEK_SET);
    remove_tree(directory);
    make_dirs(directory);
    if (directory != move->patched)
        return archive_import(archive, directory, &config, failure);
    json_t *envelope cc_cleanup(cc_json_decref_p) = NULL;
    int rc = archive_import_changes(archive, directory, &envelope, failure);
    if (rc == 0)
        rc = draft_patch(move->draft, move->seal, directory, failure);
    if (rc == 0)
        config = archive_finish(envelope, directory);
    return rc;
}

static void begin(struct move *move, uint64_t seed) {
    *move = (struct move){.top = "/dev/shm/cc-draft-XXXXXX"};
    scene_open(&move->scene, seed, PAGES);
    if (seed % 2 == 1) {
        move->scene.key = paged_key();
        move->scene.port.keys = &paged_keys;
    }
    ck_assert_ptr_nonnull(mkdtemp(move->top));
    path_of(move->draft, "%s/draft", move->top);
    path_of(move->patched, "%s/patched", move->top);
    path_of(move->fresh, "%s/fresh", move->top);
    hibernate(&move->scene);
    CHECK_OK(import(move, move->draft, &err));
    move->seal = draft_seal(move->draft);
}

static void end(struct move *move) {
    cc_page_table_free(move->pages);
    json_decref(move->seal);
    remove_tree(move->top);
    scene_close(&move->scene);
}

static char *read_file(const char *directory, const char *name, int64_t *ret_bytes) {
    int fd cc_cleanup(cc_fd_close_p) = open_file(directory, name, O_RDONLY);
    *ret_bytes = file_size(fd);
    char *bytes = cc_xmalloc((size_t)*ret_bytes + 1);
    ck_assert(read_all_at(fd, bytes, (size_t)*ret_bytes, 0));
    return bytes;
}

static void expect_as_fresh(struct move *move) {
    CHECK_OK(import(move, move->fresh, &err));
    json_t *names cc_cleanup(cc_json_decref_p) = list_files(move->fresh);
    json_t *patched_names cc_cleanup(cc_json_decref_p) = list_files(move->patched);
    ck_assert(json_equal(names, patched_names));
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        int64_t wanted_bytes, found_bytes;
        if (cc_text_ends_with(name, CC_LAYERED_HASHES)) /* they describe an inode */
            continue;
        char *wanted cc_cleanup(cc_free_p) = read_file(move->fresh, name, &wanted_bytes);
        char *found cc_cleanup(cc_free_p) = read_file(move->patched, name, &found_bytes);
        ck_assert_msg(wanted_bytes == found_bytes && memcmp(wanted, found, (size_t)found_bytes) == 0, "%s differs",
                      name);
    }
}

/* Whether the hashes of the imported memory have the digest that the registry's newest snapshot gives for it. */
static bool has_digest(struct move *move, const char *directory) {
    struct cc_page_table *base cc_cleanup(cc_page_table_free_p) = open_base(&move->scene, VM, VM);
    int folder cc_cleanup(cc_fd_close_p) = open(directory, O_PATH | O_DIRECTORY);
    struct cc_base_hashes hashes;
    struct stat status;
    char digest[CC_DIGEST_BYTES];
    bool is_true = false;
    ck_assert_int_eq(fstatat(folder, MEMORY, &status, 0), 0);
    cc_digest_format(cc_page_table_file(base, MEMORY)->digest, digest);
    const struct cc_page_claim claim = cc_base_hashes_digest_claim(status.st_size, digest);
    cc_base_hashes_open(folder, MEMORY, &status, &hashes);
    cc_base_hashes_confirm(&hashes, &claim, 1, &is_true);
    cc_fd_close(hashes.fd);
    return is_true;
}

static void zero_pages(struct move *move, size_t first, size_t count) {
    memset(move->scene.guest.files[0].bytes + first * CC_PAGE_BYTES, 0, count * CC_PAGE_BYTES);
}

static void only_changes_are_sent(void *arg) {
    struct move move;
    begin(&move, *(uint64_t *)arg);
    int64_t whole_bytes = move.archive_bytes, whole_admitted = move.admitted_bytes;
    paged_guest_touch(&move.scene.guest, 0, 6, 97);
    paged_guest_touch(&move.scene.guest, PAGES - 1, 1, 1);
    zero_pages(&move, 200, 40);
    ck_assert(has_digest(&move, move.draft));
    hibernate(&move.scene);
    ck_assert(!has_digest(&move, move.draft));
    CHECK_OK(import(&move, move.patched, &err));
    ck_assert_int_lt(move.archive_bytes, whole_bytes / 2);
    ck_assert_int_lt(move.admitted_bytes, whole_admitted / 2);
    ck_assert(!has_file(move.draft, MEMORY));
    expect_as_fresh(&move);
    ck_assert(has_digest(&move, move.patched) && has_digest(&move, move.fresh));
    ck_assert_int_eq(import(&move, move.patched, &(struct cc_err){0}), CC_CONFLICT);
    end(&move);
}

static void nothing_has_changed(void *arg) {
    struct move move;
    begin(&move, *(uint64_t *)arg);
    CHECK_OK(import(&move, move.patched, &err));
    ck_assert(!has_file(move.draft, MEMORY));
    expect_as_fresh(&move);
    end(&move);
}

/* The draft is several snapshots old, has other packs, or is even of another guest. Only a file of another size is
 * refused. */
static void stale_draft(void *arg) {
    uint64_t seed = *(uint64_t *)arg;
    struct move move;
    begin(&move, seed);
    struct paged_guest *guest = &move.scene.guest;
    const size_t sizes[] = {guest->files[0].size, guest->files[1].size};
    if (seed % 6 == 5) {
        paged_guest_done(guest);
        paged_guest_init(guest, seed + SEEDS, PAGES);
    }
    for (int round = 0; round < 3; round++) {
        paged_guest_touch(guest, paged_guest_below(guest, 50), 1 + paged_guest_below(guest, 10 * (seed % 8 + 1)), 5);
        zero_pages(&move, paged_guest_below(guest, PAGES - 30), paged_guest_below(guest, 30));
        if (round == 2)
            paged_guest_edit(guest);
        if (seed % 3 == 0)
            CHECK_OK(push(&move.scene, VM, NULL, &err));
        else
            hibernate(&move.scene);
    }
    struct cc_err err = {0};
    if (import(&move, move.patched, &err) == 0)
        expect_as_fresh(&move);
    else
        ck_assert_msg(sizes[0] != guest->files[0].size || sizes[1] != guest->files[1].size, "%s", err.msg);
    end(&move);
}

enum damage { WRITTEN, WRITTEN_IN_SECRET, MAPPED, PUNCHED, TRUNCATED, LINKED, REPLACED, SYMLINKED, REMOVED, DAMAGES };

static void do_damage(const struct move *move, enum damage damage) {
    char path[PATH_BYTES], other[PATH_BYTES];
    struct stat before;
    path_of(path, "%s/" MEMORY, move->draft);
    path_of(other, "%s/other", move->top);
    int fd cc_cleanup(cc_fd_close_p) = open_file(move->draft, MEMORY, O_RDWR);
    ck_assert_int_eq(fstat(fd, &before), 0);
    pause_ms(20); /* the clock of file times is coarse */
    if (damage == WRITTEN || damage == WRITTEN_IN_SECRET)
        ck_assert_int_eq(pwrite(fd, "damage", 6, 9 * CC_PAGE_BYTES), 6);
    if (damage == MAPPED) {
        char *bytes = mmap(NULL, CC_PAGE_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
        bytes[0] = 'x';
        munmap(bytes, CC_PAGE_BYTES);
    }
    if (damage == PUNCHED)
        ck_assert_int_eq(fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, before.st_size), 0);
    if (damage == TRUNCATED)
        ck_assert(ftruncate(fd, 0) == 0 && ftruncate(fd, before.st_size) == 0);
    if (damage == LINKED)
        ck_assert_int_eq(link(path, other), 0);
    if (damage == REPLACED || damage == SYMLINKED || damage == REMOVED)
        ck_assert_int_eq(rename(path, other), 0);
    if (damage == SYMLINKED)
        ck_assert_int_eq(symlink(other, path), 0);
    if (damage == REPLACED) {
        int copy cc_cleanup(cc_fd_close_p) = open_file(move->draft, MEMORY, O_WRONLY | O_CREAT);
        ck_assert_int_eq(ftruncate(copy, before.st_size), 0);
    }
    if (damage == WRITTEN_IN_SECRET || damage == REPLACED)
        ck_assert_int_eq(utimensat(AT_FDCWD, path, (struct timespec[]){before.st_atim, before.st_mtim}, 0), 0);
}

static void damaged_draft(void *arg) {
    struct move move;
    begin(&move, 2);
    do_damage(&move, (enum damage) * (uint64_t *)arg);
    paged_guest_touch(&move.scene.guest, 1, 3, 7);
    hibernate(&move.scene);
    ck_assert_int_eq(import(&move, move.patched, &(struct cc_err){0}), CC_CONFLICT);
    end(&move);
}

static int syncs, failing_sync;

/* Takes the place of the C library's. */
int fsync(int fd) {
    if (++syncs != failing_sync)
        return (int)syscall(SYS_fsync, fd);
    errno = EIO;
    return -1;
}

/* It has more files than an import leaves unsynced at a time. */
static int import_many_files(int count, int failing) {
    char top[] = "/dev/shm/cc-import-XXXXXX", name[16];
    json_t *envelope cc_cleanup(cc_json_decref_p) = json_pack("{s:i,s:{}}", "version", 1, "config");
    json_t *config cc_cleanup(cc_json_decref_p) = NULL;
    int archive = memfd_create("archive", 0);
    ck_assert_ptr_nonnull(mkdtemp(top));
    for (int i = 0; i < count; i++) {
        snprintf(name, sizeof name, "%d", i);
        cc_fd_close(open_file(top, name, O_WRONLY | O_CREAT));
    }
    archive_export(archive, envelope, top);
    remove_tree(top);
    make_dirs(top);
    lseek(archive, 0, SEEK_SET);
    syncs = 0;
    failing_sync = failing;
    int rc = archive_import(archive, top, &config, NULL);
    failing_sync = 0;
    remove_tree(top);
    return rc;
}

START_TEST(test_import_succeeds_only_if_each_file_is_synced) {
    const int files = 20, descriptors = cc_test_open_fds();
    ck_assert_int_eq(import_many_files(files, 0), 0);
    ck_assert_int_eq(syncs, files);
    for (int failing = 1; failing <= files; failing++)
        ck_assert_int_eq(import_many_files(files, failing), CC_IO);
    ck_assert_int_eq(cc_test_open_fds(), descriptors);
}
END_TEST

START_TEST(test_only_changes_are_sent) {
    cc_test_run(only_changes_are_sent, &(uint64_t){(uint64_t)_i});
}
END_TEST

START_TEST(test_nothing_has_changed) {
    cc_test_run(nothing_has_changed, &(uint64_t){0});
}
END_TEST

START_TEST(test_stale_draft) {
    cc_test_run(stale_draft, &(uint64_t){(uint64_t)_i});
}
END_TEST

START_TEST(test_damaged_draft) {
    cc_test_run(damaged_draft, &(uint64_t){(uint64_t)_i});
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");
    tcase_set_timeout(tests, 60);
    tcase_add_loop_test(tests, test_only_changes_are_sent, 0, 2);
    tcase_add_test(tests, test_nothing_has_changed);
    tcase_add_loop_test(tests, test_stale_draft, 0, SEEDS);
    tcase_add_loop_test(tests, test_damaged_draft, 0, DAMAGES);
    tcase_add_test(tests, test_import_succeeds_only_if_each_file_is_synced);
    return cc_test_main("draft", tests);
}
