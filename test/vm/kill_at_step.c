/* Preloaded into cocoon-qemu by test/vm/guest_dumps.py. Kills the process before its step number $KILL_AT_STEP. A
 * step is a sync, a change of a directory, a message to QEMU other than a query, a scan of its pages, or the second of
 * several writes that patch a file. */
#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "save_hooks.h"

static pid_t victim;
static long steps_left, writes_since_step;

__attribute__((constructor)) static void read_setting(void) {
    const char *step = getenv("KILL_AT_STEP");
    victim = getpid();
    steps_left = step ? strtol(step, NULL, 10) : 0;
}

static void step(const char *call, const char *object, size_t length) {
    writes_since_step = 0;
    if (getpid() != victim || --steps_left != 0)
        return;
    fprintf(stderr, "killed before %s %.*s\n", call, (int)(length < 120 ? length : 120), object);
    raise(SIGKILL);
}

int fsync(int fd) {
    step("fsync", "", 0);
    return (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fildes) {
    before_data_sync(fildes);
    step("fdatasync", "", 0);
    return (int)syscall(SYS_fdatasync, fildes);
}

ssize_t pwrite(int fd, const void *buf, size_t n, off_t offset) {
    if (++writes_since_step == 2) {
        step("pwrite", "", 0);
        writes_since_step = 2;
    }
    return syscall(SYS_pwrite64, fd, buf, n, offset);
}

int ioctl(int fd, unsigned long request, ...) {
    va_list arguments;
    va_start(arguments, request);
    void *argument = va_arg(arguments, void *);
    va_end(arguments);
    if (_IOC_TYPE(request) == 'f')
        step("ioctl", "", 0);
    return (int)syscall(SYS_ioctl, fd, request, argument);
}

int renameat2(int oldfd, const char *old, int newfd, const char *new, unsigned flags) {
    step("rename", new, strlen(new));
    return (int)syscall(SYS_renameat2, oldfd, old, newfd, new, flags);
}

int renameat(int oldfd, const char *old, int newfd, const char *new) {
    return renameat2(oldfd, old, newfd, new, 0);
}

int rename(const char *old, const char *new) {
    return renameat2(AT_FDCWD, old, AT_FDCWD, new, 0);
}

int linkat(int fromfd, const char *from, int tofd, const char *to, int flags) {
    step("link", to, strlen(to));
    return (int)syscall(SYS_linkat, fromfd, from, tofd, to, flags);
}

int link(const char *from, const char *to) {
    return linkat(AT_FDCWD, from, AT_FDCWD, to, 0);
}

int unlinkat(int fd, const char *name, int flag) {
    step("unlink", name, strlen(name));
    return (int)syscall(SYS_unlinkat, fd, name, flag);
}

int unlink(const char *name) {
    return unlinkat(AT_FDCWD, name, 0);
}

ssize_t sendmsg(int fd, const struct msghdr *message, int flags) {
    const struct iovec *text = message->msg_iov;
    if (message->msg_iovlen > 0 && !memmem(text->iov_base, text->iov_len, "\"query-", strlen("\"query-")))
        step("sendmsg", *(const char *)text->iov_base == '{' ? text->iov_base : "", text->iov_len);
    return syscall(SYS_sendmsg, fd, message, flags);
}
