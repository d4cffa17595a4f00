/* Preloaded into QEMU. On request, it replaces the guest's RAM with private mappings of a read-only file, so that
 * guests share the pages that they have not written. It links only libc, and knows nothing of QEMU but its calls of
 * madvise. */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "remap/protocol.h"

enum { BASE, LOCK, PASSED };

/* Empty until the first request. */
static char *_Atomic ram;
static _Atomic size_t ram_bytes;

/* Returns 0 or an errno. MAP_FIXED would drop the old pages before it finds that the kernel refuses new ones. */
static int replace(size_t offset, size_t bytes, enum remap_unit unit, int base) {
    int access = PROT_READ | PROT_WRITE, flags = MAP_PRIVATE | MAP_NORESERVE;
    void *fresh = unit == REMAP_BASE ? mmap(NULL, bytes, access, flags, base, (off_t)offset)
                                     : mmap(NULL, bytes, access, flags | MAP_ANONYMOUS, -1, 0);
    if (fresh == MAP_FAILED)
        return errno;
    /* A huge page across two units would stay allocated when the guest frees one. A kernel may refuse the advice. */
    if (unit != REMAP_BASE)
        syscall(SYS_madvise, fresh, bytes,
                unit == REMAP_ANONYMOUS && (uintptr_t)ram % REMAP_UNIT_BYTES == 0 ? MADV_HUGEPAGE : MADV_NOHUGEPAGE);
    if (mremap(fresh, bytes, bytes, MREMAP_MAYMOVE | MREMAP_FIXED, ram + offset) != MAP_FAILED)
        return 0;
    int cause = errno;
    munmap(fresh, bytes);
    return cause;
}

/* In a private mapping, memory that the guest has freed would show the base again, and stay in every snapshot. */
int madvise(void *address, size_t bytes, int advice) {
    size_t offset = (uintptr_t)address - (uintptr_t)ram;
    if (advice == MADV_DONTNEED && offset < ram_bytes && bytes <= ram_bytes - offset &&
        (offset | bytes) % REMAP_UNIT_BYTES == 0 && replace(offset, bytes, REMAP_ANONYMOUS, -1) == 0)
        return 0;
    return (int)syscall(SYS_madvise, address, bytes, advice);
}

static bool receive_request(int connection, struct remap_request *request, int passed[PASSED]) {
    _Alignas(struct cmsghdr) char control[CMSG_SPACE(PASSED * sizeof(int))];
    struct msghdr message = {.msg_iov = &(struct iovec){request, sizeof *request},
                             .msg_iovlen = 1,
                             .msg_control = control,
                             .msg_controllen = sizeof control};
    ssize_t got = recvmsg(connection, &message, MSG_WAITALL | MSG_CMSG_CLOEXEC);
    const struct cmsghdr *header = got > 0 ? CMSG_FIRSTHDR(&message) : NULL;
    if (header)
        memcpy(passed, CMSG_DATA(header), MIN(header->cmsg_len - CMSG_LEN(0), PASSED * sizeof(int)));
    return got == sizeof *request && passed[LOCK] >= 0 &&
           request->bytes <= (uint64_t)REMAP_UNITS_MAX * REMAP_UNIT_BYTES;
}

/* Changes nothing unless the request is complete. */
static int respond(int connection, int passed[PASSED]) {
    static char units[REMAP_UNITS_MAX];
    struct remap_request request;
    if (!receive_request(connection, &request, passed))
        return EPROTO;
    size_t count = howmany(request.bytes, REMAP_UNIT_BYTES);
    if (recv(connection, units, count, MSG_WAITALL) != (ssize_t)count)
        return EPROTO;
    ram = (char *)request.address; /* NOLINT(performance-no-int-to-ptr) */
    ram_bytes = request.bytes;
    for (size_t first = 0, end = 0; first < count; first = end) {
        while (end < count && units[end] == units[first])
            end++;
        size_t offset = first * REMAP_UNIT_BYTES;
        int cause = replace(offset, MIN(end * REMAP_UNIT_BYTES, request.bytes) - offset, (enum remap_unit)units[first],
                            passed[BASE]);
        if (cause)
            return cause;
    }
    /* Nothing maps that file any longer. */
    if (fallocate(REMAP_MEMORY_FD, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, (off_t)request.bytes))
        return errno;
    return 0;
}

static void *serve(void *unused) {
    for (;;) {
        int connection = accept4(REMAP_LISTENER_FD, NULL, NULL, SOCK_CLOEXEC), passed[PASSED] = {-1, -1};
        if (connection < 0 && (errno == EINTR || errno == ECONNABORTED))
            continue;
        if (connection < 0)
            break;
        int32_t cause = respond(connection, passed);
        for (int i = 0; i < PASSED; i++)
            if (passed[i] >= 0)
                close(passed[i]);
        send(connection, &cause, sizeof cause, MSG_NOSIGNAL);
        close(connection);
    }
    close(REMAP_LISTENER_FD); /* so that no request waits, or keeps its lock */
    return unused;
}

/* The thread takes none of QEMU's signals. QEMU's seccomp filter applies to it too. */
__attribute__((constructor)) static void start(void) {
    sigset_t all, before;
    pthread_t thread;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    if (pthread_create(&thread, NULL, serve, NULL))
        close(REMAP_LISTENER_FD);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
}
