#include "network/file_watch.h"

#include <errno.h>
#include <string.h>
#include <sys/inotify.h>

#include "aio/io.h"
#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"

#define EVENT_BYTES 4096

struct vk_file_watch {
    char *directory, *name;
    int fd; /* -1 = not watching */
};

struct vk_file_watch *vk_file_watch_new(const char *path) {
    struct vk_file_watch *watch = CC_NEW(struct vk_file_watch);
    const char *slash = strrchr(path, '/');

    watch->directory = slash ? cc_xstrndup(path, (size_t)(slash - path) + 1) : cc_xstrdup(".");
    watch->name = cc_xstrdup(slash ? slash + 1 : path);
    watch->fd = -1;
    return watch;
}

void vk_file_watch_free(struct vk_file_watch *watch) {
    if (!watch)
        return;
    cc_fd_close_p(&watch->fd);
    free(watch->directory);
    free(watch->name);
    free(watch);
}

static int begin(struct vk_file_watch *watch, struct cc_err *err) {
    watch->fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
    if (watch->fd >= 0 && inotify_add_watch(watch->fd, watch->directory, IN_CLOSE_WRITE | IN_MOVED_TO) >= 0)
        return 0;
    int rc = cc_err_errno(err, errno, "watch %s", watch->directory);

    cc_fd_close_p(&watch->fd);
    return rc;
}

/* An event without a name says that events were lost, or that the directory is gone. */
static bool concerns_file(struct vk_file_watch *watch, const char *bytes, size_t count) {
    struct inotify_event event;
    bool concerns = false;

    for (size_t at = 0; at + sizeof event <= count; at += sizeof event + event.len) {
        memcpy(&event, bytes + at, sizeof event);
        concerns |= event.len == 0 || cc_text_equal(bytes + at + sizeof event, watch->name);
        if (event.mask & IN_IGNORED)
            cc_fd_close_p(&watch->fd);
    }
    return concerns;
}

int vk_file_watch_wait(struct vk_file_watch *watch, struct cc_err *err) {
    char bytes[EVENT_BYTES];
    size_t count = 0;
    int rc;

    if (watch->fd < 0)
        return begin(watch, err);
    do
        rc = cc_io_read(watch->fd, bytes, sizeof bytes, &count, err);
    while (rc == 0 && !concerns_file(watch, bytes, count));
    return rc;
}
