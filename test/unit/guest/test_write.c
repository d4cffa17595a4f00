/* Writes in place on a file system that refuses chmod, as some FUSE and FAT mounts do. */
#include "files/write.h"

#include <check.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "files/input.h"
#include "support/runner.h"

#define FILE_NAME "file"

static char directory[sizeof "/tmp/cocoon-write-XXXXXX"];

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): it replaces the C library's */
int fchmod(int fd, mode_t mode) {
    (void)fd;
    (void)mode;
    errno = EPERM;
    return -1;
}

static void set_up(void) {
    int input[2];

    umask(022);
    memcpy(directory, "/tmp/cocoon-write-XXXXXX", sizeof directory);
    ck_assert(mkdtemp(directory) && chdir(directory) == 0);
    ck_assert(pipe(input) == 0 && write(input[1], "onetwo", 6) == 6 && dup2(input[0], STDIN_FILENO) == STDIN_FILENO);
    close(input[0]);
    close(input[1]);
}

static void tear_down(void) {
    ck_assert(unlink(FILE_NAME) == 0 && rmdir(directory) == 0);
}

static void expect_file(const char *content, mode_t mode) {
    int fd = open(FILE_NAME, O_RDONLY | O_CLOEXEC);
    struct stat status = {0};
    char found[8] = "";

    ck_assert(fstat(fd, &status) == 0 && read(fd, found, sizeof found - 1) >= 0);
    close(fd);
    ck_assert_str_eq(found, content);
    ck_assert_uint_eq(status.st_mode & ALLPERMS, mode);
}

START_TEST(write__the_default_mode_needs_no_chmod) {
    ck_assert(cg_write_in_place(FILE_NAME, 3, CG_KEEP_MODE));
    expect_file("one", 0644);
}
END_TEST

START_TEST(write__a_refused_mode_keeps_the_content) {
    ck_assert(cg_write_in_place(FILE_NAME, 3, CG_KEEP_MODE));
    ck_assert(!cg_write_in_place(FILE_NAME, 3, 0600));
    expect_file("one", 0644);
}
END_TEST

START_TEST(entry__a_new_file_is_complete_or_absent) {
    char first;

    cg_input_read_ahead(STDIN_FILENO);
    ck_assert(cg_input_read_exactly(STDIN_FILENO, &first, 1));
    ck_assert(!cg_write_entry(FILE_NAME, 2, 0666)); /* the umask makes it need a chmod */
    ck_assert_int_eq(errno, EPERM);
    ck_assert_int_lt(access(FILE_NAME, F_OK), 0);
    ck_assert(cg_write_entry(FILE_NAME, 2, 0755));
    expect_file("tw", 0755);
    ck_assert(!cg_write_entry("short", 2, 0644));
    ck_assert_int_lt(access("short", F_OK), 0);
    cg_input_read_ahead(-1);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("write");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, write__the_default_mode_needs_no_chmod);
    tcase_add_test(tcase, write__a_refused_mode_keeps_the_content);
    tcase_add_test(tcase, entry__a_new_file_is_complete_or_absent);
    suite_add_tcase(suite, tcase);
    return cc_test_suite_main(suite);
}
