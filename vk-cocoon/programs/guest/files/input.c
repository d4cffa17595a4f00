#include "files/input.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

static int ahead_fd = -1;
static char ahead[CG_INPUT_BYTES], chunk[CG_INPUT_BYTES];
static size_t start, end; /* in `ahead` */
static uint64_t taken;

void cg_input_read_ahead(int fd) {
    ahead_fd = fd;
    start = end = 0;
}

static ssize_t take(int fd, size_t most, const char **ret_data) {
    if (fd != ahead_fd) {
        *ret_data = chunk;
        return read(fd, chunk, MIN(most, sizeof chunk));
    }
    if (start == end) {
        ssize_t count = read(fd, ahead, sizeof ahead);

        if (count <= 0)
            return count;
        start = 0;
        end = (size_t)count;
    }
    size_t bytes = MIN(most, end - start);

    *ret_data = ahead + start;
    start += bytes;
    return (ssize_t)bytes;
}

ssize_t cg_input_take(int fd, size_t most, const char **ret_data) {
    ssize_t count = take(fd, most, ret_data);

    taken += (uint64_t)MAX(count, 0);
    return count;
}

uint64_t cg_input_taken(void) {
    return taken;
}

bool cg_input_has(int fd, size_t bytes) {
    return fd == ahead_fd && bytes <= end - start;
}

bool cg_input_read_exactly(int fd, void *data, size_t bytes) {
    for (size_t done = 0; done < bytes;) {
        const char *part;
        ssize_t count = cg_input_take(fd, bytes - done, &part);

        if (count == 0)
            errno = ENODATA;
        if (count <= 0)
            return false;
        memcpy((char *)data + done, part, (size_t)count);
        done += (size_t)count;
    }
    return true;
}
