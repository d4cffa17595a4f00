#include "files/tools.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>

#include "files/describe.h"
#include "files/disk_tools.h"
#include "files/tree.h"
#include "files/unpack.h"
#include "files/watch.h"
#include "files/write.h"
#include "system/io.h"

enum { NAME, PATH, SIZE, MODE, MANNER, DESTINATION = SIZE, DEPTH = SIZE, PURPOSE = SIZE, USE = MODE };

static bool read_file(char *const *argv) {
    int fd CG_AUTO_CLOSE = open(argv[PATH], O_RDONLY | O_NOCTTY | O_CLOEXEC);

    return (fd >= 0 && cg_copy_bytes(fd, STDOUT_FILENO, CG_TO_THE_END)) || cg_fail("read %s", argv[PATH]);
}

static cg_writer *writer_of(char *const *argv) {
    if (cg_equal(argv[NAME], "overwrite"))
        return cg_write_in_place;
    return argv[SIZE] && argv[MODE] && argv[MANNER] && cg_equal(argv[MANNER], "copy") ? cg_write_copy
                                                                                      : cg_write_replacing;
}

static bool write_file(char *const *argv) {
    uint64_t size = CG_TO_THE_END, mode = CG_KEEP_MODE;

    errno = EINVAL;
    if ((argv[SIZE] && !cg_parse_number(argv[SIZE], INT64_MAX, &size)) ||
        (argv[SIZE] && argv[MODE] && !cg_parse_number(argv[MODE], ALLPERMS, &mode)))
        return cg_fail("parse the size and mode");
    return cg_make_parents(argv[PATH]) && writer_of(argv)(argv[PATH], size, (mode_t)mode);
}

static bool describe(int directory, const char *name, int flags) {
    char target[PATH_MAX] = "";
    struct stat status;

    if (fstatat(directory, name, &status, flags) < 0 ||
        (S_ISLNK(status.st_mode) && readlinkat(directory, name, target, sizeof target - 1) < 0))
        return (directory != AT_FDCWD && errno == ENOENT) || cg_fail("stat %s", name);
    return printf("%u %u %u %lld %lld %ld %s%c%s%c", status.st_mode, status.st_uid, status.st_gid,
                  (long long)status.st_size, (long long)status.st_mtim.tv_sec, status.st_mtim.tv_nsec, name, 0, target,
                  0) > 0;
}

static bool stat_file(char *const *argv) {
    return describe(AT_FDCWD, argv[PATH], cg_equal(argv[NAME], "lstat") ? AT_SYMLINK_NOFOLLOW : 0);
}

static bool list(char *const *argv) {
    DIR *directory = opendir(argv[PATH]);
    bool is_ok = true;

    if (!directory)
        return cg_fail("list %s", argv[PATH]);
    for (struct dirent *entry; is_ok && (entry = readdir(directory));) {
        if (!cg_equal(entry->d_name, ".") && !cg_equal(entry->d_name, ".."))
            is_ok = describe(dirfd(directory), entry->d_name, AT_SYMLINK_NOFOLLOW);
    }
    closedir(directory);
    return is_ok;
}

static bool remove_file(char *const *argv) {
    return remove(argv[PATH]) == 0 || cg_fail("remove %s", argv[PATH]);
}

static bool remove_tree(char *const *argv) {
    return cg_tree_remove(argv[PATH]);
}

static bool pack(char *const *argv) {
    if (!argv[PURPOSE] || !cg_equal(argv[PURPOSE], "build"))
        return cg_tree_pack(argv[PATH], ".", CG_PACK_PLAIN);
    return cg_tree_pack(argv[PATH], ".", argv[USE] && cg_equal(argv[USE], "copy") ? CG_PACK_COPY : CG_PACK_BUILD);
}

static bool make_directory(char *const *argv) {
    char *inside CG_AUTO_FREE = cg_format("%s/", argv[PATH]);

    return cg_make_parents(inside);
}

static bool unpack(char *const *argv) {
    return make_directory(argv) && (chdir(argv[PATH]) == 0 || cg_fail("enter %s", argv[PATH])) &&
           cg_unpack(cg_write_entry);
}

/* A missing source must not leave new directories. */
static bool rename_file(char *const *argv) {
    struct stat status;

    errno = EINVAL;
    if (!argv[DESTINATION] || lstat(argv[PATH], &status) < 0)
        return cg_fail("rename %s", argv[PATH]);
    return cg_make_parents(argv[DESTINATION]) &&
           (rename(argv[PATH], argv[DESTINATION]) == 0 || cg_fail("move it to %s", argv[DESTINATION]));
}

static bool watch(char *const *argv) {
    return cg_watch(argv[PATH], cg_equal(argv[NAME], "watch-tree"));
}

static bool describe_files(char *const *argv) {
    uint64_t depth;

    errno = EINVAL;
    if (!argv[DEPTH] || !cg_parse_number(argv[DEPTH], UINT32_MAX, &depth))
        return cg_fail("parse the depth");
    return cg_describe_files(argv[PATH], depth);
}

static bool describe_account(char *const *argv) {
    return cg_describe_account(argv[PATH]);
}

static int exit_code_of(bool is_ok) {
    if (is_ok && fflush(stdout) == 0)
        return 0;
    return errno > 0 && errno < CG_EXIT_CANNOT_RUN ? errno : EIO;
}

int cg_file_tool(char *const *argv) {
    static const struct {
        const char *name;
        bool (*run)(char *const *argv);
    } tools[] = {
        {"read", read_file},  {"write", write_file}, {"overwrite", write_file},    {"stat", stat_file},
        {"lstat", stat_file}, {"list", list},        {"remove", remove_file},      {"remove-tree", remove_tree},
        {"pack", pack},       {"unpack", unpack},    {"mkdir", make_directory},    {"rename", rename_file},
        {"watch", watch},     {"watch-tree", watch}, {"describe", describe_files}, {"account", describe_account}};

    for (size_t i = 0; argv[PATH] && i < CG_LENGTH(tools); i++) {
        if (cg_equal(argv[NAME], tools[i].name))
            return exit_code_of(tools[i].run(argv));
    }
    if (argv[PATH] && cg_tool_reads_disks(argv[NAME]))
        return exit_code_of(cg_disk_tool(argv[NAME], argv[PATH]));
    errno = ENOSYS;
    cg_fail("%s", argv[NAME]);
    return ENOSYS;
}
