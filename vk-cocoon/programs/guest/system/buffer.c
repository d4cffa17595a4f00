#include "system/buffer.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "system/text.h"

size_t cg_buffer_length(const struct cg_buffer *buffer) {
    return (size_t)(buffer->end - buffer->begin);
}

const char *cg_buffer_at(const struct cg_buffer *buffer, uint64_t position) {
    return buffer->memory ? buffer->memory + buffer->skipped + (position - buffer->begin) : "";
}

/* The content moves only after as many bytes were discarded, which keeps the cost of each byte constant. */
static char *reserve(struct cg_buffer *buffer, size_t bytes) {
    size_t length = cg_buffer_length(buffer);

    if (buffer->memory && buffer->skipped >= length) {
        memcpy(buffer->memory, buffer->memory + buffer->skipped, length);
        buffer->skipped = 0;
    }
    size_t used = buffer->skipped + length;

    if (!buffer->memory || used + bytes > buffer->capacity) {
        buffer->capacity = 2 * used + bytes;
        buffer->memory = cg_resize(buffer->memory, buffer->capacity);
    }
    return buffer->memory + used;
}

void cg_buffer_append(struct cg_buffer *buffer, const void *data, size_t bytes) {
    if (bytes > 0)
        memcpy(reserve(buffer, bytes), data, bytes);
    buffer->end += bytes;
}

void cg_buffer_drop(struct cg_buffer *buffer, uint64_t position) {
    if (position <= buffer->begin)
        return;
    buffer->skipped += (size_t)(position - buffer->begin);
    buffer->begin = position;
}

ssize_t cg_buffer_fill(struct cg_buffer *buffer, int fd, size_t most) {
    ssize_t count = read(fd, reserve(buffer, most), most);

    if (count <= 0)
        return count < 0 && errno == EAGAIN ? 0 : -1;
    buffer->end += (size_t)count;
    return count;
}

bool cg_buffer_flush(struct cg_buffer *buffer, int fd) {
    ssize_t count = write(fd, cg_buffer_at(buffer, buffer->begin), cg_buffer_length(buffer));

    if (count < 0)
        return errno == EAGAIN;
    cg_buffer_drop(buffer, buffer->begin + (size_t)count);
    return true;
}

void cg_buffer_shrink(struct cg_buffer *buffer) {
    size_t length = cg_buffer_length(buffer);

    if (length == 0) {
        cg_buffer_clear(buffer);
        return;
    }
    memmove(buffer->memory, buffer->memory + buffer->skipped, length);
    buffer->memory = cg_resize(buffer->memory, length);
    buffer->capacity = length;
    buffer->skipped = 0;
}

void cg_buffer_clear(struct cg_buffer *buffer) {
    free(buffer->memory);
    *buffer = (struct cg_buffer){.begin = buffer->end, .end = buffer->end};
}
