#include "machine/bundle.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "host/util.h"

/* An upgrade may rename `tools`, or delete this program, while it runs. */
#define INSTALLED_PATH "/tools(\\.[a-z]+)?/bin/cocoon( \\(deleted\\))?$"
#define INSTALLED_DEPTH 3
#define CURRENT "/qemu/current"
#define HOLD_ATTEMPTS 5

const char *bundle_home(void) {
    static char path[PATH_BYTES];
    memset(path, 0, sizeof path);
    if (readlink("/proc/self/exe", path, sizeof path - 1) < 0)
        die("read /proc/self/exe: %m");
    if (!matches(INSTALLED_PATH, path))
        return NULL;
    for (int i = 0; i < INSTALLED_DEPTH; i++)
        *strrchr(path, '/') = '\0';
    return path;
}

bool bundle_is_installed(void) {
    const char *home = bundle_home();
    char link[PATH_BYTES];
    if (!home)
        return false;
    path_of(link, "%s" CURRENT, home);
    return lstat(link, &(struct stat){0}) == 0 || errno != ENOENT;
}

/* -1 if the bundle is missing, or is no longer the current one. */
static int try_hold(const char *current_id, char ret_path[PATH_BYTES]) {
    char *id cc_cleanup(cc_free_p) = realpath(current_id, NULL);
    int fd = id ? open(id, O_RDONLY | O_CLOEXEC) : -1;
    struct stat held, current;
    if (fd < 0)
        return -1;
    /* Only a compromised QEMU would hold an exclusive lock on the current bundle. It must not block other guests. */
    lock_file(fd, LOCK_SH | LOCK_NB);
    if (fstat(fd, &held) || stat(current_id, &current) || held.st_ino != current.st_ino)
        cc_fd_close_p(&fd);
    path_of(ret_path, "%.*s", (int)(strrchr(id, '/') - id), id);
    return fd;
}

int bundle_hold(char ret_path[PATH_BYTES]) {
    char id[PATH_BYTES];
    path_of(id, "%s" CURRENT "/id", bundle_home());
    for (int attempt = 0; attempt < HOLD_ATTEMPTS; attempt++) {
        int fd = try_hold(id, ret_path);
        if (fd >= 0)
            return fd;
    }
    die("open QEMU's bundle: %s: %m; delete this host's vk-cocoon pod, so that it is installed again", id);
}
