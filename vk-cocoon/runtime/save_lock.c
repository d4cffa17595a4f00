#include "runtime/save_lock.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"

/* FNV-1a. Processes of different releases must agree on it. Two ids with one offset only wait for each other. */
struct vk_save_lock vk_save_lock_of(const char *path, const char *vm_id) {
    uint64_t hash = UINT64_C(0xcbf29ce484222325);

    for (const char *at = vm_id; *at; at++)
        hash = (hash ^ (unsigned char)*at) * UINT64_C(0x100000001b3);
    return (struct vk_save_lock){.path = path, .offset = (int64_t)(hash >> 2)};
}

static struct flock range_of(const struct vk_save_lock *lock, short type) {
    return (struct flock){.l_type = type, .l_whence = SEEK_SET, .l_start = lock->offset, .l_len = 1};
}

static int open_file(const struct vk_save_lock *lock) {
    return open(lock->path, O_RDONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
}

/* The descriptor must not stay open across a fork: a child that closed its copy at exec would lose its lock. */
int vk_save_lock_is_held(const struct vk_save_lock *lock, bool *ret, struct cc_err *err) {
    struct flock range = range_of(lock, F_WRLCK);
    int fd cc_cleanup(cc_fd_close_p) = open_file(lock);

    if (fd < 0 || fcntl(fd, F_GETLK, &range) != 0)
        return cc_err_set(err, CC_IO, "check %s for a running save: %s", lock->path, strerror(errno));
    *ret = range.l_type != F_UNLCK;
    return 0;
}

int vk_save_lock_take(const struct vk_save_lock *lock) {
    struct flock range = range_of(lock, F_RDLCK);
    int fd = open_file(lock);

    /* Closing any descriptor of the file drops the lock, so the spare one goes first. */
    if (fd < 0 || dup2(fd, STDIN_FILENO) < 0 || close(fd) != 0)
        return -1;
    return fcntl(STDIN_FILENO, F_SETLK, &range);
}
