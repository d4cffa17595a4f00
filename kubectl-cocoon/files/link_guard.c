#include "files/link_guard.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"

/* 0 for a path at which nothing is. What cannot be inspected counts as a link, which then cannot be read. */
static mode_t type_of(const struct kc_link_guard *guard, const char *path) {
    struct stat status;

    if (fstatat(guard->directory, path, &status, AT_SYMLINK_NOFOLLOW) == 0)
        return status.st_mode & S_IFMT;
    return errno == ENOENT ? 0 : S_IFLNK;
}

static bool go_up(char *path) {
    char *slash = strrchr(path, '/');

    if (slash)
        *slash = '\0';
    return slash != nullptr;
}

/* Finds the target, or the first entry on the way that is not a directory. False unless each ".." stays inside the
 * top and leaves a real directory. No entry replaces a directory, but anything else can become a link to elsewhere. */
static bool find_destination(const struct kc_link_guard *guard, const char *link, const char *target,
                             char ret[PATH_MAX]) {
    char *copy cc_cleanup(cc_free_p) = cc_xstrdup(target);
    bool has_arrived = false;

    if (!*target || *target == '/' || snprintf(ret, PATH_MAX, "%s", link) >= PATH_MAX || !go_up(ret))
        return false;
    for (char *rest = copy, *part; (part = strsep(&rest, "/"));) {
        size_t used = strlen(ret);

        if (cc_text_equal(part, "..")) {
            if (has_arrived || !go_up(ret))
                return false;
        } else if (*part && !cc_text_equal(part, ".") && !has_arrived) {
            if ((size_t)snprintf(ret + used, PATH_MAX - used, "/%s", part) >= PATH_MAX - used)
                return false;
            has_arrived = type_of(guard, ret) != S_IFDIR;
        }
    }
    return true;
}

static bool add_children(const struct kc_link_guard *guard, const char *path, struct kc_name_set *reached) {
    int fd = openat(guard->directory, path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    DIR *directory = fd < 0 ? nullptr : fdopendir(fd);

    if (!directory) {
        cc_fd_close(fd);
        return false;
    }
    errno = 0;
    for (const struct dirent *entry; (entry = readdir(directory)); errno = 0) {
        if (entry->d_type == DT_REG || cc_text_equal(entry->d_name, ".") || cc_text_equal(entry->d_name, ".."))
            continue;
        char *child cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", path, entry->d_name);

        kc_name_set_add(reached, child);
    }
    bool is_listed = errno == 0;

    closedir(directory);
    return is_listed;
}

static bool add_destination(const struct kc_link_guard *guard, const char *link, struct kc_name_set *reached) {
    char target[PATH_MAX] = "", destination[PATH_MAX];

    if (readlinkat(guard->directory, link, target, sizeof target - 1) < 0 ||
        !find_destination(guard, link, target, destination))
        return false;
    kc_name_set_add(reached, destination);
    return true;
}

static bool explore(struct kc_link_guard *guard, const char *start) {
    struct kc_name_set reached cc_cleanup(kc_name_set_done) = {0};

    kc_name_set_add(&reached, start);
    for (size_t i = 0; i < reached.names.count; i++) {
        const char *path = reached.names.items[i];
        mode_t type = kc_name_set_has(&guard->confined, path) ? 0 : type_of(guard, path);

        if ((type == S_IFLNK && !add_destination(guard, path, &reached)) ||
            (type == S_IFDIR && !add_children(guard, path, &reached)))
            return false;
    }
    for (size_t i = 0; i < reached.names.count; i++) {
        if (type_of(guard, reached.names.items[i]) != 0)
            kc_name_set_add(&guard->confined, reached.names.items[i]);
    }
    return true;
}

bool kc_link_guard_admits(struct kc_link_guard *guard, const char *path, const char *target) {
    char start[PATH_MAX];

    if (!find_destination(guard, path, target, start) || kc_name_set_has(&guard->open, start))
        return false;
    if (explore(guard, start))
        return true;
    if (type_of(guard, start) == S_IFDIR)
        kc_name_set_add(&guard->open, start);
    return false;
}

void kc_link_guard_done(struct kc_link_guard *guard) {
    kc_name_set_done(&guard->confined);
    kc_name_set_done(&guard->open);
}
