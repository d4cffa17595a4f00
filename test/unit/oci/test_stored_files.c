/* A push that reads a snapshot's files in the runtime's store, and when it reads the export instead. */
#include <fcntl.h>

#include "archive_checks.h"
#include "oci/stored_files.h"
#include "pages_scene.h"
#include "support/snapshot_fixture.h"

#define ENVELOPE(id, files) "{\"version\":1,\"config\":{\"id\":\"" id "\"}" files "}"
#define LIST ",\"files\":[\"empty\",\"hole\",\"memory\"]"
#define MEMORY_BYTES (700 * CC_PAGE_BYTES + 123)
#define EXPORTED "from the export"

enum twist { NONE, STRAY_ENVELOPE, UNLISTED_FILE, MISSING_FILE, LINK, REMOVED, SHRINKS, WRITTEN };
enum result { STORE, EXPORT, FAILURE };
static const struct row {
    const char *envelope;
    enum twist twist;
    enum result result;
} ROWS[] = {
    {ENVELOPE("id", LIST), NONE, STORE},           {ENVELOPE("id", LIST), STRAY_ENVELOPE, STORE},
    {ENVELOPE("id", LIST), REMOVED, STORE},        {ENVELOPE("id", ""), NONE, EXPORT},
    {ENVELOPE("other", LIST), NONE, EXPORT},       {ENVELOPE("id/../id", LIST), NONE, EXPORT},
    {ENVELOPE("id", LIST), UNLISTED_FILE, EXPORT}, {ENVELOPE("id", LIST), MISSING_FILE, EXPORT},
    {ENVELOPE("id", LIST), LINK, EXPORT},          {ENVELOPE("id", LIST), SHRINKS, FAILURE},
    {ENVELOPE("id", LIST), WRITTEN, FAILURE},
};
static const char *const NAMES[] = {"empty", "hole", "memory", "unlisted", CC_SNAPSHOT_ENVELOPE};

struct store {
    struct cc_pull_counts progress;
    const struct row *row;
    int directory, memory, closes;
    struct cc_buf export;
    size_t exported, read;
};

static int read_export(void *ctx, void *bytes, size_t capacity CC_UNUSED, size_t *ret_count,
                       struct cc_err *err CC_UNUSED) {
    struct store *store = ctx;
    *ret_count = store->exported < store->export.len ? CC_TAR_BLOCK_BYTES : 0;
    memcpy(bytes, store->export.data + store->exported, *ret_count);
    store->exported += *ret_count;
    return 0;
}

static int open_export(void *ctx, struct cc_reader *ret, struct cc_err *err CC_UNUSED) {
    *ret = (struct cc_reader){read_export, ctx};
    return 0;
}

static int close_export(void *ctx, int rc, struct cc_err *err CC_UNUSED) {
    ((struct store *)ctx)->closes++;
    return rc;
}

static void on_read(struct cc_pull_counts *progress, size_t bytes) {
    struct store *store = cc_container_of(progress, struct store, progress);
    enum twist twist = store->read == 0 ? store->row->twist : NONE;
    store->read += bytes;
    ck_assert_int_eq(store->closes, 0);
    ck_assert(twist != REMOVED || unlinkat(store->directory, "memory", 0) == 0);
    ck_assert(twist != SHRINKS || ftruncate(store->memory, 5000) == 0);
    ck_assert(twist != WRITTEN || pwrite(store->memory, "x", 1, 0) == 1);
}

static int create(const struct store *store, const char *name, off_t bytes) {
    int fd = openat(store->directory, name, O_RDWR | O_CREAT | O_CLOEXEC, 0640);
    ck_assert_int_eq(ftruncate(fd, bytes), 0);
    return fd;
}

/* The memory has holes, written zeros, and a last page that is cut. */
static void fill(struct store *store, uint8_t *memory) {
    enum twist twist = store->row->twist;
    store->memory = create(store, "memory", 0);
    for (size_t page = 0; page <= MEMORY_BYTES / CC_PAGE_BYTES; page++) {
        uint8_t *bytes = memory + page * CC_PAGE_BYTES;
        if (page % 50 > 40 || page % 9 == 1)
            memset(bytes, 0, CC_PAGE_BYTES);
        if (page % 50 <= 40)
            ck_assert_int_eq(pwrite(store->memory, bytes, CC_PAGE_BYTES, (off_t)(page * CC_PAGE_BYTES)), CC_PAGE_BYTES);
    }
    ck_assert(ftruncate(store->memory, MEMORY_BYTES) == 0 && futimens(store->memory, (struct timespec[2]){0}) == 0);
    cc_fd_close(create(store, "hole", 1 << 20));
    if (twist == LINK)
        ck_assert_int_eq(symlinkat("hole", store->directory, "empty"), 0);
    else if (twist != MISSING_FILE)
        cc_fd_close(create(store, "empty", 0));
    if (twist == UNLISTED_FILE || twist == STRAY_ENVELOPE)
        cc_fd_close(create(store, twist == UNLISTED_FILE ? "unlisted" : CC_SNAPSHOT_ENVELOPE, 1));
    cc_buf_init(&store->export, 1 << 16);
    fixture_add_entry(&store->export, CC_SNAPSHOT_ENVELOPE, store->row->envelope, strlen(store->row->envelope), NULL,
                      0);
    for (size_t i = 0; i < 3; i++)
        fixture_add_entry(&store->export, NAMES[i], EXPORTED, strlen(EXPORTED), NULL, 0);
    cc_tar_write_end(&store->export);
}

static void push_and_pull(void *index) {
    struct store store = {.progress.on_fetch = on_read, .row = &ROWS[*(int *)index]};
    struct cc_buf archive cc_cleanup(cc_buf_done);
    struct scene scene;
    cc_buf_init(&archive, 2 * MEMORY_BYTES);
    scene_open(&scene, 3, 701);
    paged_guest_touch(&scene.guest, 0, 701, 1);
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/id", scene.spool);
    ck_assert_int_eq(mkdir(path, 0700), 0);
    store.directory = open(path, O_DIRECTORY | O_CLOEXEC);
    fill(&store, scene.guest.files[0].bytes);
    const struct cc_pages_push_options options = {
        .snapshot = {.repository = VM, .tag = "t", .spool_directory = scene.spool},
        .store_directory = scene.spool,
        .store_progress = &store.progress};
    const struct cc_archive_source source = {open_export, close_export, &store};
    bool fails = store.row->result == FAILURE;

    ck_assert_int_eq(cc_pages_push(&scene.port, &options, &source, NULL, &scene.pushed, NULL), fails ? CC_IO : 0);
    ck_assert_int_eq(store.closes, 1);
    ck_assert_int_eq(cc_snapshot_pull(&scene.port, VM, "t", &(struct cc_writer){paged_append, &archive}, NULL),
                     fails ? CC_NOT_FOUND : 0);
    if (store.row->result == STORE) {
        expect_file(&archive, "empty", NULL, 0);
        expect_file(&archive, "hole", NULL, 1 << 20);
        expect_file(&archive, "memory", scene.guest.files[0].bytes, MEMORY_BYTES);
    } else if (!fails) {
        expect_file(&archive, "memory", EXPORTED, strlen(EXPORTED));
    }
    for (size_t i = 0; i < CC_ARRAY_LENGTH(NAMES); i++)
        unlinkat(store.directory, NAMES[i], 0);
    rmdir(path);
    cc_fd_close(store.memory);
    cc_fd_close(store.directory);
    cc_buf_done(&store.export);
    scene_close(&scene);
}

START_TEST(stored__row) {
    cc_test_run(push_and_pull, &_i);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("stored");
    tcase_add_loop_test(tests, stored__row, 0, CC_ARRAY_LENGTH(ROWS));
    return run_suite("stored_files", tests);
}
