/* Preloaded into QEMU. On request, it replaces the guest's RAM with private mappings of a read-only file, so that
 * guests share the pages that they have not written. It also lets a save track the guest's writes. It links only libc,
 * and knows nothing of QEMU but its calls of madvise. */
#include <errno.h>
#include <fcntl.h>
#include <linux/userfaultfd.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "remap/protocol.h"

#define ASYNCHRONOUS_PROTECTION (1 << 15) /* UFFD_FEATURE_WP_ASYNC of Linux 6.7 */

enum { BASE, LOCK, PASSED };

/* These are zero until the first request to remap. */
static char *_Atomic ram;
static _Atomic size_t ram_bytes;
/* These are zero until the first request to track. */
static _Atomic uintptr_t tracked_begin, tracked_end;
static _Atomic char is_freed[REMAP_UNITS_MAX];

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

/* Marks the units of this range as freed. QEMU calls madvise after each hole that it punches into the memory file. */
static void note_freed(uintptr_t begin, uintptr_t end) {
    uintptr_t first = tracked_begin;
    for (uintptr_t at = MAX(begin, first); at < MIN(end, tracked_end);) {
        size_t unit = (at - first) / REMAP_UNIT_BYTES;
        is_freed[unit % REMAP_UNITS_MAX] = 1;
        at = first + (unit + 1) * REMAP_UNIT_BYTES;
    }
}

/* In a private mapping, memory that the guest has freed would show the base again, and stay in every snapshot. */
int madvise(void *address, size_t bytes, int advice) {
    size_t offset = (uintptr_t)address - (uintptr_t)ram;
    if (advice == MADV_DONTNEED || advice == MADV_REMOVE)
        note_freed((uintptr_t)address, (uintptr_t)address + bytes);
    if (advice == MADV_DONTNEED && offset < ram_bytes && bytes <= ram_bytes - offset &&
        (offset | bytes) % REMAP_UNIT_BYTES == 0 && replace(offset, bytes, REMAP_ANONYMOUS, -1) == 0)
        return 0;
    return (int)syscall(SYS_madvise, address, bytes, advice);
}

static bool receive_request(int connection, struct remap_request *request, int passed[PASSED]) {
    alignas(struct cmsghdr) char control[CMSG_SPACE(PASSED * sizeof(int))];
    struct msghdr message = {.msg_iov = &(struct iovec){request, sizeof *request},
                             .msg_iovlen = 1,
                             .msg_control = control,
                             .msg_controllen = sizeof control};
    ssize_t got = recvmsg(connection, &message, MSG_WAITALL | MSG_CMSG_CLOEXEC);
    const struct cmsghdr *header = got > 0 ? CMSG_FIRSTHDR(&message) : NULL;
    if (header)
        memcpy(passed, CMSG_DATA(header), MIN(header->cmsg_len - CMSG_LEN(0), PASSED * sizeof(int)));
    return got == sizeof *request && request->bytes <= (uint64_t)REMAP_UNITS_MAX * REMAP_UNIT_BYTES;
}

static void respond(int connection, int32_t cause) {
    send(connection, &cause, sizeof cause, MSG_NOSIGNAL);
}

/* The kernel resolves each fault by itself, so this needs neither a privilege nor a thread. */
static void serve_tracking(int connection, struct remap_request request) {
    struct uffdio_api api = {.api = UFFD_API, .features = ASYNCHRONOUS_PROTECTION};
    struct uffdio_register range = {.range = {request.address, request.bytes}, .mode = UFFDIO_REGISTER_MODE_WP};
    struct remap_tracking response = {(uintptr_t)is_freed};
    alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))] = {0};
    struct msghdr message = {.msg_iov = &(struct iovec){&response, sizeof response},
                             .msg_iovlen = 1,
                             .msg_control = control,
                             .msg_controllen = sizeof control};
    tracked_begin = request.address;
    tracked_end = request.address + request.bytes;
    for (size_t unit = 0; unit < howmany(request.bytes, REMAP_UNIT_BYTES); unit++)
        is_freed[unit] = 0;
    int tracker = (int)syscall(SYS_userfaultfd, O_CLOEXEC | UFFD_USER_MODE_ONLY);
    struct cmsghdr *header = CMSG_FIRSTHDR(&message);
    *header = (struct cmsghdr){.cmsg_len = CMSG_LEN(sizeof tracker), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    memcpy(CMSG_DATA(header), &tracker, sizeof tracker);
    if (tracker < 0 || ioctl(tracker, UFFDIO_API, &api) || ioctl(tracker, UFFDIO_REGISTER, &range) ||
        sendmsg(connection, &message, MSG_NOSIGNAL) < 0)
        respond(connection, errno);
    if (tracker >= 0)
        close(tracker);
}

/* Moves the page tables of the memory file's mapping to another address, so that they can be freed later. The RAM keeps
 * its content, since it still maps the file. A private mapping would lose its content, and QEMU reads the queues of
 * even a stopped guest, so such a mapping is never moved. A result of MAP_FAILED only makes the remapping slower. */
static void *move_aside(void) {
    return mremap(ram, ram_bytes, ram_bytes, MREMAP_MAYMOVE | MREMAP_DONTUNMAP, NULL);
}

/* Returns 0 or an errno. Changes nothing unless the request is complete. */
static int remap(int connection, struct remap_request request, int base, void **ret_aside) {
    static char units[REMAP_UNITS_MAX];
    size_t count = howmany(request.bytes, REMAP_UNIT_BYTES);
    bool is_first = !ram;
    if (recv(connection, units, count, MSG_WAITALL) != (ssize_t)count)
        return EPROTO;
    ram = (char *)request.address; /* NOLINT(performance-no-int-to-ptr) */
    ram_bytes = request.bytes;
    if (is_first)
        *ret_aside = move_aside();
    for (size_t first = 0, end = 0; first < count; first = end) {
        while (end < count && units[end] == units[first])
            end++;
        size_t offset = first * REMAP_UNIT_BYTES;
        int cause =
            replace(offset, MIN(end * REMAP_UNIT_BYTES, request.bytes) - offset, (enum remap_unit)units[first], base);
        if (cause)
            return cause;
    }
    return 0;
}

static void close_passed(int passed[PASSED]) {
    for (int i = 0; i < PASSED; i++)
        if (passed[i] >= 0)
            close(passed[i]);
}

static void serve_remapping(int connection, struct remap_request request, int passed[PASSED]) {
    void *aside = MAP_FAILED;
    int cause = remap(connection, request, passed[BASE], &aside);
    close_passed(passed);
    respond(connection, cause);
    recv(connection, &(char){0}, 1, 0);
    if (aside != MAP_FAILED)
        munmap(aside, ram_bytes);
    if (cause == 0) /* nothing maps that file any longer */
        fallocate(REMAP_MEMORY_FD, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, (off_t)request.bytes);
}

static void *serve(void *unused) {
    for (;;) {
        int connection = accept4(REMAP_LISTENER_FD, NULL, NULL, SOCK_CLOEXEC), passed[PASSED] = {-1, -1};
        if (connection < 0 && (errno == EINTR || errno == ECONNABORTED))
            continue;
        if (connection < 0)
            break;
        struct remap_request request;
        bool is_received = receive_request(connection, &request, passed);
        if (is_received && passed[LOCK] >= 0) {
            serve_remapping(connection, request, passed);
        } else if (is_received && passed[BASE] < 0) {
            serve_tracking(connection, request);
        } else {
            close_passed(passed);
            respond(connection, EPROTO);
        }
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
