#include "files/describe.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "process/user.h"
#include "system/io.h"
#include "system/text.h"

struct listing {
    const char *passwd, *group; /* the contents of those files, or NULL */
    size_t top_bytes;           /* at the start of each path, which are not printed */
};

static char *read_accounts(const char *path) {
    return cg_read_file(AT_FDCWD, path, CG_ACCOUNTS_BYTES_MAX, NULL);
}

static void print_entry(const struct listing *listing, const char *path, const struct stat *status) {
    char *owner CG_AUTO_FREE = cg_account_name(listing->passwd, status->st_uid);
    char *group CG_AUTO_FREE = cg_account_name(listing->group, status->st_gid);
    char target[PATH_MAX] = "";
    struct stat followed = *status;

    if (S_ISLNK(status->st_mode) && (!realpath(path, target) || stat(path, &followed) < 0)) {
        ssize_t bytes = readlink(path, target, sizeof target - 1);

        target[bytes < 0 ? 0 : bytes] = '\0';
    }
    printf("%u %u %lld %lld %ld %s%c%s%c%s%c%s%c", status->st_mode, followed.st_mode, (long long)status->st_size,
           (long long)status->st_mtim.tv_sec, status->st_mtim.tv_nsec, path + listing->top_bytes, 0, owner, 0, group, 0,
           target, 0);
}

/* Entries that vanish meanwhile are left out. */
static bool print_children(const struct listing *listing, const char *path, uint64_t depth) {
    DIR *directory = opendir(path);
    bool is_ok = true;

    if (!directory)
        return (path[listing->top_bytes] && errno == ENOENT) || cg_fail("list %s", path);
    for (struct dirent *entry; is_ok && (entry = readdir(directory));) {
        char *child CG_AUTO_FREE = cg_format("%s/%s", path, entry->d_name);
        struct stat status;

        if (cg_equal(entry->d_name, ".") || cg_equal(entry->d_name, ".."))
            continue;
        if (lstat(child, &status) < 0) {
            is_ok = errno == ENOENT || cg_fail("stat %s", child);
            continue;
        }
        print_entry(listing, child, &status);
        if (depth > 1 && S_ISDIR(status.st_mode))
            is_ok = print_children(listing, child, depth - 1);
    }
    closedir(directory);
    return is_ok;
}

bool cg_describe_files(const char *path, uint64_t depth) {
    char *passwd CG_AUTO_FREE = read_accounts("/etc/passwd");
    char *group CG_AUTO_FREE = read_accounts("/etc/group");
    struct listing listing = {passwd, group, strlen(path)};
    struct stat status;

    if (depth > 0)
        return print_children(&listing, path, depth);
    if (lstat(path, &status) < 0)
        return cg_fail("describe %s", path);
    print_entry(&listing, path, &status);
    return true;
}

bool cg_describe_account(const char *path) {
    char *passwd CG_AUTO_FREE = read_accounts("/etc/passwd");
    char *name CG_AUTO_FREE = cg_account_name(passwd, getuid());
    char *absolute CG_AUTO_FREE = realpath(path, NULL);
    const char *home = getenv("HOME");

    if (!absolute)
        return cg_fail("resolve %s", path);
    return printf("%s%c%s%c%s%c", name, 0, home && home[0] == '/' ? home : "/", 0, absolute, 0) > 0;
}
