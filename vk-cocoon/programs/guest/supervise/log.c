#include "supervise/log.h"

#include <stdio.h>
#include <sys/param.h>

#include "supervise/order.h"
#include "system/io.h"

#define RELEASE_BYTES (128 << 10)

static char *name_of(unsigned number) {
    return cg_format("log.%u", number);
}

/* It lags behind what readers begin at, so that a busy writer does not overtake them at once. */
static off_t released_bytes(off_t size) {
    return MAX((size - CG_LOG_BYTES_KEPT) / RELEASE_BYTES - 1, 0) * RELEASE_BYTES;
}

int cg_log_open(const struct cg_guest *guest, unsigned number) {
    char *name CG_AUTO_FREE = name_of(number);

    return openat(guest->state, name, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
}

void cg_log_remove(const struct cg_guest *guest, unsigned number) {
    char *name CG_AUTO_FREE = name_of(number);

    unlinkat(guest->state, name, 0);
}

void cg_log_append(int log, const void *data, size_t bytes) {
    cg_write_all(log, data, bytes);
    off_t size = lseek(log, 0, SEEK_END);

    if (released_bytes(size) > released_bytes(size - (off_t)bytes))
        fallocate(log, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, released_bytes(size));
}

int cg_logs(const struct cg_guest *guest, size_t count, char **words) {
    uint64_t wanted, offset;

    if (count != 2 || !cg_parse_number(words[0], INT64_MAX, &wanted) ||
        !cg_parse_number(words[1], INT64_MAX, &offset)) {
        fputs("cocoon-guest: usage: logs NUMBER OFFSET\n", stderr);
        return CG_EXIT_USAGE;
    }
    unsigned number = cg_status_load(guest).number;
    char *name CG_AUTO_FREE = name_of(number);
    int log CG_AUTO_CLOSE = openat(guest->state, name, O_RDONLY | O_CLOEXEC);

    if (log < 0)
        return 0;
    off_t end = lseek(log, 0, SEEK_END), at = MAX(end - CG_LOG_BYTES_KEPT, 0);

    /* An offset beyond the end is from before a reboot or a rollback. */
    if (wanted == number && (off_t)offset <= end)
        at = MAX(at, (off_t)offset);
    dprintf(STDOUT_FILENO, "%u %jd\n", number, (intmax_t)at);
    while (at < end) {
        char chunk[32 << 10];
        ssize_t bytes = pread(log, chunk, sizeof chunk, at);

        if (bytes <= 0 || at < released_bytes(lseek(log, 0, SEEK_END)) ||
            !cg_write_all(STDOUT_FILENO, chunk, (size_t)bytes))
            break;
        at += bytes;
    }
    return 0;
}
