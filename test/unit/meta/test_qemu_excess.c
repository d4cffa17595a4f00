/* Goal: the files that a QEMU can fill are counted once, against the guest's storage or its memory, and those that it
 * only reads are not. This process stands for QEMU. */
#include <check.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/qemu_excess.h"
#include "meta/qemu_layout.h"

#define MIB (INT64_C(1) << 20)
#define MEMORY (4 * MIB)
#define STORAGE (16 * MIB)

static char *directory, *disk_path;
static int disk;

static void set_up(void) {
    directory = mkdtemp(cc_xstrdup("/var/tmp/cocoon-excess-XXXXXX"));
    ck_assert_ptr_nonnull(directory);
    disk_path = cc_xasprintf("%s/" CC_QEMU_OVERLAY, directory);
    disk = open(disk_path, O_RDWR | O_CREAT, 0600);
}

static void tear_down(void) {
    unlink(disk_path);
    rmdir(directory);
    free(disk_path);
    free(directory);
}

static enum cc_qemu_excess excess(void) {
    return cc_qemu_excess_of((struct cc_qemu_guest){getpid(), directory, MEMORY, STORAGE});
}

/* Allocates beyond the file's end, which a limit on the file's length does not prevent. */
static void allocate(int file, int64_t bytes) {
    ck_assert_int_eq(fallocate(file, FALLOC_FL_KEEP_SIZE, 0, CC_QEMU_SLACK_BYTES + bytes), 0);
}

START_TEST(excess__has_two_levels) {
    ck_assert(dup(disk) >= 0 && ftruncate(disk, 1000 * STORAGE) == 0);
    allocate(disk, 2 * STORAGE - 2 * MIB);
    ck_assert_int_eq(excess(), CC_QEMU_EXCESS_NONE);
    allocate(disk, 2 * STORAGE + MIB);
    ck_assert_int_eq(excess(), CC_QEMU_EXCESS_LARGE);
    allocate(disk, 3 * STORAGE - 2 * MIB);
    ck_assert_int_eq(excess(), CC_QEMU_EXCESS_LARGE);
    allocate(disk, 3 * STORAGE + MIB);
    ck_assert_int_eq(excess(), CC_QEMU_EXCESS_EXTREME);
    ck_assert_int_eq(cc_qemu_excess_of((struct cc_qemu_guest){INT32_MAX, directory, MEMORY, STORAGE}),
                     CC_QEMU_EXCESS_EXTREME);
    ck_assert_int_eq(cc_qemu_excess_of((struct cc_qemu_guest){getpid(), directory, MEMORY, 0}), CC_QEMU_EXCESS_NONE);
}
END_TEST

START_TEST(excess__counts_a_deleted_file_unless_it_is_a_base) {
    int other = open(directory, O_TMPFILE | O_RDWR, 0600);
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("/proc/self/fd/%d", other);
    allocate(other, 2 * STORAGE + MIB);
    ck_assert_int_eq(excess(), CC_QEMU_EXCESS_LARGE);
    int base = open(path, O_RDONLY);
    close(other);
    ck_assert_int_eq(excess(), CC_QEMU_EXCESS_NONE);
    if (fchown(base, geteuid() + 1, (gid_t)-1) == 0)
        ck_assert_int_eq(excess(), CC_QEMU_EXCESS_LARGE);
}
END_TEST

START_TEST(excess__compares_a_file_in_memory_with_the_guests_memory) {
    int memory = memfd_create("guest", 0);
    allocate(memory, MEMORY);
    ck_assert_int_eq(excess(), CC_QEMU_EXCESS_NONE);
    allocate(memory, 2 * MEMORY + MIB);
    ck_assert_int_eq(excess(), CC_QEMU_EXCESS_LARGE);
}
END_TEST

START_TEST(excess__bounds_the_descriptors) {
    struct rlimit files;
    ck_assert(getrlimit(RLIMIT_NOFILE, &files) == 0);
    ck_assert(setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max}) == 0);
    for (int last = 0; last >= 0 && last < CC_QEMU_DESCRIPTORS_MAX - 100;)
        last = dup(disk);
    ck_assert_int_eq(excess(), CC_QEMU_EXCESS_NONE);
    for (int last = 0; last >= 0 && last < CC_QEMU_DESCRIPTORS_MAX;)
        last = dup(disk);
    if (files.rlim_max > CC_QEMU_DESCRIPTORS_MAX + 1)
        ck_assert_int_eq(excess(), CC_QEMU_EXCESS_EXTREME);
}
END_TEST

START_TEST(limit__is_seen) {
    ck_assert(!cc_qemu_is_limited(getpid()) && !cc_qemu_is_limited(INT32_MAX));
    ck_assert(setrlimit(RLIMIT_FSIZE, &(struct rlimit){1 << 30, RLIM_INFINITY}) == 0);
    ck_assert(cc_qemu_is_limited(getpid()));
}
END_TEST

int main(void) {
    Suite *suite = suite_create("qemu excess");
    TCase *tests = tcase_create("all");
    tcase_set_timeout(tests, 120);
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, excess__has_two_levels);
    tcase_add_test(tests, excess__counts_a_deleted_file_unless_it_is_a_base);
    tcase_add_test(tests, excess__compares_a_file_in_memory_with_the_guests_memory);
    tcase_add_test(tests, excess__bounds_the_descriptors);
    tcase_add_test(tests, limit__is_seen);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_set_fork_status(runner, CK_FORK); /* the tests change their process */
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
