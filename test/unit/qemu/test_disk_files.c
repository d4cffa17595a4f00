/* Goal: an overlay, a list of extents and a delta each give back the bytes that the guest had, however QEMU has placed
 * them, and an interrupted replacement of the overlay leaves either the old disk or the new one. */
#include <check.h>
#include <endian.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "host/files.h"
#include "machine/disk.h"
#include "machine/overlay.h"
#include "machine/qcow2.h"
#include "machine/saved_file.h"
#include "support/runner.h"

#define CLUSTER ((int64_t)QCOW2_CLUSTER_BYTES)
#define ENTRIES (CLUSTER / 8)
#define CLUSTERS (2 * ENTRIES + 77) /* the last L2 table is partly used */
#define BYTES (CLUSTERS * CLUSTER)
#define L1_OFFSET (3 * CLUSTER)
#define COPIED (UINT64_C(1) << 63)
#define ZERO UINT64_C(1)
#define SEEDS 12

static char directory[PATH_BYTES];
static uint64_t state;
static struct disk disk;
static int64_t tables[howmany(CLUSTERS, ENTRIES)], next_offset;
static char wanted[BYTES], found[BYTES];
static bool is_in_base[CLUSTERS];
static struct tally tally;

static int64_t below(int64_t bound) {
    state = state * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (int64_t)(state >> 33) % bound;
}

static int create(const char *name) {
    return open_file(directory, name, O_RDWR | O_CREAT | O_EXCL);
}

static void put(int file, int64_t offset, const void *bytes, size_t count) {
    ck_assert(pwrite(file, bytes, count, offset) == (ssize_t)count);
}

static void put_entry(int64_t offset, uint64_t value) {
    put(disk.top, offset, &(uint64_t){htobe64(value)}, sizeof value);
}

/* Gives the cluster new bytes, which are not all zero, and writes them at that offset of the file. */
static void write_cluster(int64_t cluster, int file, int64_t offset) {
    char *bytes = wanted + cluster * CLUSTER;
    memset(bytes, (int)below(255) + 1, CLUSTER);
    memcpy(bytes + below(CLUSTER - 8), &state, sizeof state);
    put(file, offset, bytes, CLUSTER);
}

static int64_t allocate(void) {
    next_offset += CLUSTER;
    ck_assert(ftruncate(disk.top, next_offset) == 0);
    return next_offset - CLUSTER;
}

static int64_t entry_offset(int64_t cluster) {
    int64_t *table = &tables[cluster / ENTRIES];
    if (!*table)
        put_entry(L1_OFFSET + cluster / ENTRIES * 8, (uint64_t)(*table = allocate()) | COPIED);
    return *table + cluster % ENTRIES * 8;
}

static void set_up(void) {
    path_of(directory, "/tmp/cocoon-disk-files-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(directory));
    disk = (struct disk){create(OVERLAY_FILE), create(OVERLAY_BASE)};
    ck_assert(qcow2_create(disk.top, BYTES, NULL) == 0 && ftruncate(disk.base, BYTES) == 0);
    next_offset = file_size(disk.top);
    tally = (struct tally){0};
    memset(tables, 0, sizeof tables);
    memset(wanted, 0, sizeof wanted);
    memset(is_in_base, 0, sizeof is_in_base);
}

static void tear_down(void) {
    disk_close(&disk);
    remove_tree(directory);
}

static void fill_base(void) {
    for (int64_t cluster = below(3); cluster < CLUSTERS; cluster += below(80))
        for (int64_t end = MIN(cluster + 1 + below(100), CLUSTERS); cluster < end; cluster++) {
            write_cluster(cluster, disk.base, cluster * CLUSTER);
            is_in_base[cluster] = true;
            tally.base += CLUSTER;
        }
    tally.flat = tally.base;
}

/* A cluster that QEMU has zeroed may keep its stale data. */
static void change_cluster(int64_t cluster, bool is_zero) {
    int64_t entry = entry_offset(cluster), data = is_zero && below(4) ? 0 : allocate();
    if (data)
        write_cluster(cluster, disk.top, data);
    if (is_zero)
        memset(wanted + cluster * CLUSTER, 0, CLUSTER);
    put_entry(entry, (uint64_t)data | (data ? COPIED : 0) | (is_zero ? ZERO : 0));
    tally.changed += is_zero ? 0 : CLUSTER;
    tally.freed += is_zero && is_in_base[cluster] ? CLUSTER : 0;
    tally.flat += (is_zero ? 0 : CLUSTER) - (is_in_base[cluster] ? CLUSTER : 0);
}

/* Runs of data and zeros, from the disk's end to its start. Odd seeds leave gaps of up to 4 GiB in the overlay. */
static void use_disk(int seed) {
    state = (uint64_t)seed;
    fill_base();
    for (int64_t end = CLUSTERS - below(2), begin; seed > 0 && end > 0; end = begin - below(seed * INT64_C(8))) {
        bool is_zero = below(3) == 0;
        begin = end - 1 - below(below(2) ? 3 : 90);
        for (int64_t cluster = MAX(begin, 0); cluster < end; cluster++)
            change_cluster(cluster, is_zero);
        next_offset += seed % 2 * below(1 << 20) * CLUSTER;
    }
}

static void expect_flattened(const struct changes *changes) {
    int flat cc_cleanup(cc_fd_close_p) = disk_draft(directory);
    struct tally counted = changes_tally(changes);
    ck_assert(counted.base == tally.base && counted.changed == tally.changed && counted.freed == tally.freed);
    ck_assert_int_eq(counted.flat, tally.flat);
    changes_flatten(changes, flat, false);
    ck_assert(file_size(flat) == BYTES && read_all_at(flat, found, BYTES, 0) && memcmp(found, wanted, BYTES) == 0);
}

/* Reads the saved disk through the runtime's reader, and through the one that pushes use. */
static void expect_saved(void) {
    struct cc_layered_file saved cc_cleanup(cc_layered_close) = saved_open(directory, DISK_FILE);
    const struct changes changes = saved_changes(&saved, DISK_FILE);
    expect_flattened(&changes);
    memset(found, 1, BYTES);
    for (int64_t at = 0, count; at < BYTES; at += count) {
        count = 1 + below(MIN(BYTES - at, 40 * CLUSTER));
        ck_assert_int_eq(cc_layered_read(&saved, at, found + at, (size_t)count, NULL), 0);
    }
    ck_assert(memcmp(found, wanted, BYTES) == 0);
}

static void store(int delta) {
    const struct changes changes = disk_changes(&disk);
    int list cc_cleanup(cc_fd_close_p) = create(DISK_FILE CC_LAYERED_EXTENTS);
    ck_assert(saved_link_base(disk.base, directory, DISK_HASHES, directory, DISK_FILE));
    changes_store(&changes, list, delta);
}

START_TEST(overlay__flattens_to_the_guests_disk) {
    use_disk(_i);
    const struct changes changes = disk_changes(&disk);
    expect_flattened(&changes);
}
END_TEST

START_TEST(overlay__is_copied_as_a_delta_without_its_gaps) {
    use_disk(_i);
    int delta cc_cleanup(cc_fd_close_p) = create(DISK_FILE CC_LAYERED_DELTA);
    ck_assert(copy_data_leaving(disk.top, delta, 0, "overlay"));
    ck_assert(_i % 2 == 0 || file_size(delta) > 1000 * BYTES);
    ck_assert_int_le(allocated_bytes(delta), allocated_bytes(disk.top) + 16 * CLUSTER);
    store(-1);
    expect_saved();
}
END_TEST

START_TEST(delta__is_packed) {
    use_disk(_i);
    int delta cc_cleanup(cc_fd_close_p) = create(DISK_FILE CC_LAYERED_DELTA);
    store(delta);
    ck_assert_int_eq(file_size(delta), tally.changed);
    expect_saved();
}
END_TEST

START_TEST(base__loses_only_what_the_overlay_hides) {
    use_disk(_i);
    const struct changes changes = disk_changes(&disk);
    struct runs large cc_cleanup(runs_done) = changes_unused(&changes, 8 * CLUSTER);
    struct runs all cc_cleanup(runs_done) = changes_unused(&changes, CLUSTER);
    for (size_t i = 0; i < large.count; i++)
        ck_assert_int_ge(large.items[i].length, 8 * CLUSTER);
    ck_assert_int_eq(all.bytes, tally.base + tally.changed - tally.flat);
    memset(found, 1, BYTES);
    for (size_t i = 0; i < all.count; i++)
        put(disk.base, all.items[i].offset, found, (size_t)all.items[i].length);
    expect_flattened(&changes);
}
END_TEST

static void count_bytes(void *ctx, struct cc_layered_extent extent) {
    *(int64_t *)ctx += extent.length;
}

static int walk(int64_t disk_bytes, int64_t *ret_visited) {
    *ret_visited = 0;
    return qcow2_walk(disk.top, disk_bytes, (struct visitor){count_bytes, ret_visited}, NULL);
}

START_TEST(extents__join_only_what_continues) {
    const struct changes changes = disk_changes(&disk);
    const int64_t order[] = {ENTRIES - 1, ENTRIES, ENTRIES + 2, ENTRIES + 1};
    entry_offset(0);
    entry_offset(ENTRIES);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(order); i++)
        change_cluster(order[i], false);
    for (int64_t cluster = ENTRIES + 3; cluster < CLUSTERS; cluster++)
        put_entry(entry_offset(cluster), ZERO);
    ck_assert_int_eq(changes_tally(&changes).extents, 4);
}
END_TEST

/* The overlay has its first L2 table in cluster 4, and data in cluster 5. */
static const struct {
    int64_t offset;
    uint64_t value;
} DAMAGE[] = {
    {0, 0},                                         /* the magic number */
    {8, CLUSTER},                                   /* the name of a backing file */
    {24, BYTES + CLUSTER},                          /* the disk's size */
    {40, L1_OFFSET + 8},                            /* an unaligned L1 table */
    {40, 6 * CLUSTER},                              /* one beyond the end */
    {72, 2},                                        /* QEMU's mark of corruption */
    {L1_OFFSET, 4 * CLUSTER + 2},                   /* a reserved bit */
    {L1_OFFSET, 6 * CLUSTER},                       /* an L2 table beyond the end */
    {4 * CLUSTER, 5 * CLUSTER | UINT64_C(1) << 62}, /* a compressed cluster */
    {4 * CLUSTER, 6 * CLUSTER},                     /* data beyond the end */
};

START_TEST(overlay__is_refused_if_it_is_damaged) {
    int64_t visited;
    change_cluster(0, false);
    ck_assert(walk(BYTES, &visited) == 0 && visited == CLUSTER);
    put_entry(DAMAGE[_i].offset, DAMAGE[_i].value);
    ck_assert_int_eq(walk(BYTES, &visited), CC_PROTOCOL);
}
END_TEST

START_TEST(overlay__visits_no_more_than_its_file_or_its_disk) {
    int64_t visited;
    for (int64_t cluster = 0; cluster < CLUSTERS; cluster++)
        put_entry(entry_offset(cluster), L1_OFFSET);
    ck_assert(walk(BYTES, &visited) == CC_PROTOCOL && visited <= file_size(disk.top));
    put_entry(entry_offset(CLUSTERS), L1_OFFSET);
    ck_assert(ftruncate(disk.top, INT64_C(1) << 40) == 0 && walk(BYTES, &visited) == 0 && visited == BYTES);
}
END_TEST

START_TEST(overlay__has_a_largest_size) {
    int64_t visited;
    ck_assert(ftruncate(disk.top, 0) == 0);
    ck_assert_int_eq(qcow2_create(disk.top, QCOW2_DISK_BYTES_MAX + CLUSTER, NULL), CC_PROTOCOL);
    ck_assert_int_eq(qcow2_create(disk.top, BYTES + 512, NULL), CC_PROTOCOL);
    ck_assert_int_eq(qcow2_create(disk.top, QCOW2_DISK_BYTES_MAX, NULL), 0);
    ck_assert(walk(QCOW2_DISK_BYTES_MAX, &visited) == 0 && visited == 0);
    ck_assert_int_le(allocated_bytes(disk.top), 16 * CLUSTER);
}
END_TEST

static bool is_same_file(int a, int b) {
    struct stat first, second;
    return fstat(a, &first) == 0 && fstat(b, &second) == 0 && first.st_ino == second.st_ino;
}

/* The replacement is interrupted after _i of its steps. */
START_TEST(overlay__is_replaced_as_a_whole) {
    struct disk next cc_cleanup(disk_close) = {overlay_new(directory, BYTES), create("snapshot")};
    ck_assert(overlay_propose(directory, next));
    if (_i == 0)
        remove_file(directory, OVERLAY_BASE ".new");
    if (_i >= 2)
        overlay_accept(directory);
    if (_i == 3)
        overlay_settle(directory, true);
    disk_prepare_boot(directory);
    struct disk booted cc_cleanup(disk_close) = disk_open(directory, O_RDONLY), expected = _i >= 2 ? next : disk;
    ck_assert(is_same_file(booted.top, expected.top) && is_same_file(booted.base, expected.base));
    ck_assert(!has_file(directory, OVERLAY_PROPOSED) && !has_file(directory, OVERLAY_BASE ".new"));
}
END_TEST

START_TEST(overlay__gives_way_to_a_flat_disk) {
    int flat cc_cleanup(cc_fd_close_p) = create(DISK_FILE);
    disk_prepare_boot(directory);
    struct disk booted cc_cleanup(disk_close) = disk_open(directory, O_RDONLY);
    ck_assert(is_same_file(booted.top, flat) && booted.base < 0);
    ck_assert(!has_file(directory, OVERLAY_FILE) && !has_file(directory, OVERLAY_BASE));
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");
    tcase_set_timeout(tests, 120);
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_loop_test(tests, overlay__flattens_to_the_guests_disk, 0, SEEDS);
    tcase_add_loop_test(tests, overlay__is_copied_as_a_delta_without_its_gaps, 0, SEEDS);
    tcase_add_loop_test(tests, delta__is_packed, 0, SEEDS);
    tcase_add_loop_test(tests, base__loses_only_what_the_overlay_hides, 0, SEEDS);
    tcase_add_test(tests, extents__join_only_what_continues);
    tcase_add_loop_test(tests, overlay__is_refused_if_it_is_damaged, 0, CC_ARRAY_LENGTH(DAMAGE));
    tcase_add_test(tests, overlay__visits_no_more_than_its_file_or_its_disk);
    tcase_add_test(tests, overlay__has_a_largest_size);
    tcase_add_loop_test(tests, overlay__is_replaced_as_a_whole, 0, 4);
    tcase_add_test(tests, overlay__gives_way_to_a_flat_disk);
    return cc_test_main("qemu disk files", tests);
}
