/* The erasing of free blocks, on images from mkfs.ext4. e2fsck and debugfs judge the result. */
#include <check.h>
#include <errno.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#include "init/erase.h"
#include "support/runner.h"
#include "system/io.h"

#define DISK_BYTES ((size_t)20 << 20)

static char directory[] = "/tmp/cocoon-erase-XXXXXX";

static void shell(const char *script) {
    char *text CG_AUTO_FREE = cg_format("PATH=$PATH:/usr/sbin:/sbin; exec >/dev/null 2>&1; %s", script);
    pid_t pid = 0;
    int status = 1;

    ck_assert_int_eq(posix_spawn(&pid, "/bin/sh", NULL, NULL, (char *[]){"sh", "-ec", text, NULL}, environ), 0);
    ck_assert_msg(waitpid(pid, &status, 0) == pid && status == 0, "%s", script);
}

static void set_up(void) {
    ck_assert(mkdtemp(directory) && chdir(directory) == 0);
}

static void tear_down(void) {
    shell("rm -f disk kept gone");
    ck_assert_int_eq(rmdir(directory), 0);
}

/* With blocks of 1 KiB, the files span several groups. */
static int disk_with_deleted_files(const char *options, const char *then) {
    char *script CG_AUTO_FREE =
        cg_format("seq 20000 >kept; yes secret | head -c 400000 >gone; mkfs.ext4 -qF %s disk 20M\n"
                  "{ for n in $(seq 24); do echo write gone gone$n; echo write kept kept$n; done\n"
                  "  for n in $(seq 24); do echo rm gone$n; done; %s; } | debugfs -w -f - disk",
                  options, then);

    shell(script);
    return open("disk", O_RDWR | O_CLOEXEC);
}

static bool has_secret(void) {
    size_t bytes = 0;
    char *data CG_AUTO_FREE = cg_read_file(AT_FDCWD, "disk", DISK_BYTES, &bytes);

    ck_assert_ptr_nonnull(data);
    return memmem(data, bytes, "secret", strlen("secret")) != NULL;
}

static void expect_erased(int disk) {
    ck_assert(has_secret() && cg_erase_free_blocks(disk));
    ck_assert(!has_secret());
    shell("e2fsck -fn disk; for n in $(seq 24); do debugfs -R \"cat kept$n\" disk | cmp - kept; done");
}

/* With small groups, their descriptors take several blocks. The last layout is that of a disk that has grown. */
static const struct {
    const char *options, *then;
} LAYOUTS[] = {{"-b4096 -O^resize_inode", ":"},
               {"-b1024", ":"},
               {"-b1024 -O^64bit,^flex_bg", ":"},
               {"-b1024 -g256 -Ometa_bg,^resize_inode", ":"},
               {"-b1024 -g256 -O^resize_inode", "echo feature meta_bg; echo ssv first_meta_bg 5"}};

START_TEST(erase__zeroes_only_free_blocks) {
    int disk CG_AUTO_CLOSE = disk_with_deleted_files(LAYOUTS[_i].options, LAYOUTS[_i].then);

    expect_erased(disk);
}
END_TEST

/* The file gets the deleted files' blocks, in more extents than its inode holds. It begins with written ones. */
START_TEST(erase__zeroes_preallocated_blocks) {
    int disk CG_AUTO_CLOSE = disk_with_deleted_files(LAYOUTS[_i].options, LAYOUTS[_i].then);

    shell(
        "size=$(dumpe2fs -h disk | sed -n 's/^Block size: *//p'); debugfs -w -R 'write kept swap' disk\n"
        "debugfs -w -R \"sif swap size 9000000\" disk; debugfs -w -R \"fallocate swap 200 $((8000000 / size))\" disk\n"
        "debugfs -R 'stat swap' disk | grep ETB0");
    expect_erased(disk);
    shell("debugfs -R 'cat swap' disk | cmp -n $(wc -c <kept) - kept");
}
END_TEST

static const char *const OTHER_LAYOUTS[] = {"-Ometa_bg,^resize_inode,^sparse_super", "-b1024 -Obigalloc -C2048"};

START_TEST(erase__refuses_another_layout) {
    int disk CG_AUTO_CLOSE = disk_with_deleted_files(OTHER_LAYOUTS[_i], ":");
    bool is_erased = cg_erase_free_blocks(disk);
    int error = errno;

    ck_assert(!is_erased && error == ENOTSUP && has_secret());
}
END_TEST

int main(void) {
    Suite *suite = suite_create("erase");
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, erase__zeroes_only_free_blocks, 0, CG_LENGTH(LAYOUTS));
    tcase_add_loop_test(tcase, erase__zeroes_preallocated_blocks, 0, CG_LENGTH(LAYOUTS));
    tcase_add_loop_test(tcase, erase__refuses_another_layout, 0, CG_LENGTH(OTHER_LAYOUTS));
    suite_add_tcase(suite, tcase);
    return cc_test_suite_main(suite);
}
