#include "files/watch.h"

#include <dirent.h>
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/ioctl.h>
#include <sys/stat.h>

#include "system/io.h"
#include "system/text.h"

#define CHANGES (IN_CREATE | IN_MODIFY | IN_ATTRIB | IN_DELETE | IN_MOVE | IN_MOVE_SELF)

struct directory {
    int number;   /* inotify's watch descriptor */
    char *prefix; /* of its entries: "" at the top, and otherwise a relative path with a final slash */
};
struct watch {
    const char *top; /* absolute */
    bool is_recursive;
    int fd;
    struct directory *directories; /* sorted by number, because inotify's numbers only grow */
    size_t count;
};

static void report(const char *kind, const char *path) {
    printf("%s %s%c", kind, path, 0);
}

static int compare_numbers(const void *number, const void *directory) {
    return *(const int *)number - ((const struct directory *)directory)->number;
}

static struct directory *find(const struct watch *watch, int number) {
    if (watch->count == 0)
        return NULL;
    return bsearch(&number, watch->directories, watch->count, sizeof *watch->directories, compare_numbers);
}

static void remember(struct watch *watch, int number, const char *prefix) {
    struct directory *directory = find(watch, number);

    if (directory) {
        free(directory->prefix);
    } else {
        watch->directories = cg_resize(watch->directories, (watch->count + 1) * sizeof *directory);
        directory = &watch->directories[watch->count++];
    }
    *directory = (struct directory){number, cg_format("%s", prefix)};
}

static void forget(struct watch *watch, struct directory *directory) {
    inotify_rm_watch(watch->fd, directory->number);
    free(directory->prefix);
    watch->count--;
    memmove(directory, directory + 1, (size_t)(watch->directories + watch->count - directory) * sizeof *directory);
}

static void forget_tree(struct watch *watch, const char *prefix) {
    for (size_t i = watch->count; i > 0; i--) {
        if (cg_after(watch->directories[i - 1].prefix, prefix))
            forget(watch, &watch->directories[i - 1]);
    }
}

static bool is_directory(DIR *parent, const struct dirent *entry) {
    struct stat status;

    if (entry->d_type != DT_UNKNOWN)
        return entry->d_type == DT_DIR;
    return fstatat(dirfd(parent), entry->d_name, &status, AT_SYMLINK_NOFOLLOW) == 0 && S_ISDIR(status.st_mode);
}

/* A subdirectory is skipped if it has vanished meanwhile, or is closed to this user. */
static bool skip_or_fail(const char *prefix, const char *path) {
    if (prefix[0] && (errno == ENOENT || errno == ENOTDIR || errno == EACCES))
        return true;
    return cg_fail("watch %s%s", path, errno == ENOSPC ? ", beyond the sysctl fs.inotify.max_user_watches" : "");
}

/* A new directory can have entries before it is watched, so those are reported as created. */
static bool add_tree(struct watch *watch, const char *prefix, bool is_new) {
    char *path CG_AUTO_FREE = cg_format("%s/%s", watch->top, prefix);

    path[strlen(path) - 1] = '\0'; /* with the final slash, a link would be followed */
    int number = inotify_add_watch(watch->fd, path, CHANGES | IN_ONLYDIR | IN_DONT_FOLLOW | IN_EXCL_UNLINK);

    if (number < 0)
        return skip_or_fail(prefix, path);
    remember(watch, number, prefix);
    if (!watch->is_recursive)
        return true;
    DIR *directory = opendir(path);
    bool is_ok = true;

    if (!directory)
        return skip_or_fail(prefix, path);
    for (struct dirent *entry; is_ok && (entry = readdir(directory));) {
        if (cg_equal(entry->d_name, ".") || cg_equal(entry->d_name, ".."))
            continue;
        bool descends = is_directory(directory, entry);
        char *child CG_AUTO_FREE = cg_format("%s%s%s", prefix, entry->d_name, descends ? "/" : "");

        if (is_new)
            report("create", child);
        is_ok = !descends || add_tree(watch, child, is_new);
    }
    closedir(directory);
    return is_ok;
}

static void stop(struct watch *watch) {
    while (watch->count > 0)
        free(watch->directories[--watch->count].prefix);
    cg_close(&watch->fd);
}

/* Begins with the directories as they are now, and then reports `kind`. */
static bool restart(struct watch *watch, const char *kind) {
    stop(watch);
    watch->fd = inotify_init1(IN_CLOEXEC);
    if (watch->fd < 0)
        return cg_fail("create a watch, within the sysctl fs.inotify.max_user_instances");
    if (!add_tree(watch, "", false))
        return false;
    report(kind, "");
    return true;
}

static const char *kind_of(uint32_t mask) {
    if (mask & (IN_CREATE | IN_MOVED_TO))
        return "create";
    if (mask & IN_MOVED_FROM)
        return "rename";
    if (mask & IN_DELETE)
        return "remove";
    return mask & IN_MODIFY ? "write" : "attributes";
}

static bool handle(struct watch *watch, const struct inotify_event *event) {
    struct directory *directory = find(watch, event->wd);

    if (!directory)
        return true;
    if (!directory->prefix[0] && (event->mask & (IN_IGNORED | IN_MOVE_SELF))) {
        errno = ENOENT;
        return cg_fail("the directory was removed or moved");
    }
    /* An event without a name is about the directory itself, and its parent reports that too. */
    if (event->len == 0) {
        if (event->mask & IN_IGNORED)
            forget(watch, directory);
        return true;
    }
    char *path CG_AUTO_FREE = cg_format("%s%s%s", directory->prefix, event->name, event->mask & IN_ISDIR ? "/" : "");

    report(kind_of(event->mask), path);
    if (!watch->is_recursive || !(event->mask & IN_ISDIR))
        return true;
    if (event->mask & IN_MOVED_FROM)
        forget_tree(watch, path);
    return !(event->mask & (IN_CREATE | IN_MOVED_TO)) || add_tree(watch, path, true);
}

/* Takes only what is queued now, so that a busy directory cannot delay a mark for ever. */
static bool report_queued(struct watch *watch) {
    int bytes = 0;

    if (ioctl(watch->fd, FIONREAD, &bytes) < 0)
        return cg_fail("count the events");
    char *events CG_AUTO_FREE = cg_resize(NULL, (size_t)bytes + 1);

    if (!cg_read_exactly(watch->fd, events, (size_t)bytes))
        return cg_fail("read the events");
    for (size_t at = 0; at < (size_t)bytes;) {
        const struct inotify_event *event = (const void *)(events + at);

        /* The lost events may have created or moved directories. */
        if (event->mask & IN_Q_OVERFLOW)
            return restart(watch, "overflow");
        if (!handle(watch, event))
            return false;
        at += sizeof *event + event->len;
    }
    return true;
}

static bool serve(struct watch *watch) {
    for (;;) {
        struct pollfd sources[] = {{.fd = STDIN_FILENO, .events = POLLIN}, {.fd = watch->fd, .events = POLLIN}};
        char mark[CG_WATCH_MARK_BYTES + 1] = "";

        if (fflush(stdout) != 0 || poll(sources, CG_LENGTH(sources), -1) < 0)
            return cg_fail("wait for events");
        if (sources[0].revents && !cg_read_exactly(STDIN_FILENO, mark, CG_WATCH_MARK_BYTES))
            return true;
        if (!report_queued(watch))
            return false;
        if (sources[0].revents)
            report("mark", mark);
    }
}

bool cg_watch(const char *path, bool is_recursive) {
    char *top CG_AUTO_FREE = realpath(path, NULL);
    struct watch watch = {.top = top, .is_recursive = is_recursive, .fd = -1};

    /* The kernel does not report the removal of a directory while it is a working directory. */
    if (!top || chdir("/") < 0)
        return cg_fail("watch %s", path);
    bool is_ok = restart(&watch, "mark") && serve(&watch);
    int cause = errno;

    fflush(stdout);
    stop(&watch);
    free(watch.directories);
    errno = cause;
    return is_ok;
}
