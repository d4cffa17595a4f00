#include "process/mounted.h"

#include <sched.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include "process/spawn.h"
#include "system/io.h"
#include "system/text.h"

enum { SOURCE, TARGET, ACCESS, FIELDS };

static bool attach(const char *source, const char *target) {
    struct stat status;

    return stat(source, &status) == 0 && cg_make_path(target, S_ISDIR(status.st_mode) ? S_IFDIR : S_IFREG) &&
           mount(source, target, NULL, MS_BIND, NULL) == 0;
}

/* As in Docker, the tmpfs gets the mode of the directory that it hides. */
static bool attach_tmpfs(const char *target) {
    struct stat hidden;
    mode_t mode = stat(target, &hidden) == 0 ? hidden.st_mode & ALLPERMS : S_ISVTX | ACCESSPERMS;

    return cg_make_path(target, S_IFDIR) && mount("tmpfs", target, "tmpfs", 0, NULL) == 0 && chmod(target, mode) == 0;
}

static bool mount_all(size_t count, char **words) {
    if (unshare(CLONE_NEWNS) < 0 || mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) < 0)
        return cg_fail("create a mount namespace");
    for (char **entry = words; entry < words + count; entry += FIELDS) {
        if (!(entry[SOURCE][0] ? attach(entry[SOURCE], entry[TARGET]) : attach_tmpfs(entry[TARGET])))
            return cg_fail("mount %s", entry[TARGET]);
    }
    /* Mounts become read-only last, because a target may have to be created in an earlier mount. */
    for (char **entry = words; entry < words + count; entry += FIELDS) {
        if (cg_equal(entry[ACCESS], "ro") &&
            mount(NULL, entry[TARGET], NULL, MS_REMOUNT | MS_BIND | MS_RDONLY, NULL) < 0)
            return cg_fail("make %s read-only", entry[TARGET]);
    }
    return true;
}

int cg_run_mounted(const struct cg_guest *guest, size_t count, char **words) {
    size_t end = 0;

    while (end < count && !cg_equal(words[end], "--"))
        end += FIELDS;
    if (end >= count) {
        fputs("cocoon-guest: usage: run-mounted [SOURCE TARGET ro|rw]... -- USER PROGRAM [ARGUMENT...]\n", stderr);
        return CG_EXIT_USAGE;
    }
    return mount_all(end, words) ? cg_run(guest, count - end - 1, words + end + 1) : CG_EXIT_CANNOT_RUN;
}
