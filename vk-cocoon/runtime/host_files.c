#include "runtime/host_files.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/file.h"

int vk_host_open(const char *root, const char *path, int flags) {
    int top cc_cleanup(cc_fd_close_p) = open(root, O_PATH | O_CLOEXEC);
    struct open_how how = {.flags = (unsigned)(flags | O_CLOEXEC), .resolve = RESOLVE_IN_ROOT};
    int fd = top < 0 ? -1 : (int)syscall(SYS_openat2, top, path, &how, sizeof how);

    /* Linux before 5.6, or a mount elsewhere during the lookup. */
    if (fd < 0 && (errno == ENOSYS || errno == EAGAIN))
        fd = openat(top, path + strspn(path, "/"), flags | O_CLOEXEC);
    return fd;
}

size_t vk_host_read(const char *root, const char *path, char *ret, size_t capacity) {
    int fd cc_cleanup(cc_fd_close_p) = vk_host_open(root, path, O_RDONLY | O_NONBLOCK);
    ssize_t count = fd < 0 ? 0 : read(fd, ret, capacity - 1);
    size_t length = count > 0 ? (size_t)count : 0;

    ret[length] = '\0';
    return length;
}
