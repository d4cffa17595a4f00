/* A queue that holds one range of a byte stream. It starts zeroed. Its owner bounds its length. */
#ifndef CG_SYSTEM_BUFFER_H
#define CG_SYSTEM_BUFFER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct cg_buffer {
    uint64_t begin, end; /* positions in the stream */
    char *memory;
    size_t skipped, capacity;
};

size_t cg_buffer_length(const struct cg_buffer *buffer);
/* `position` is within the range. The result is valid until the buffer grows or shrinks. */
const char *cg_buffer_at(const struct cg_buffer *buffer, uint64_t position);
void cg_buffer_append(struct cg_buffer *buffer, const void *data, size_t bytes);
/* Discards what lies before `position`, which is at most the end. */
void cg_buffer_drop(struct cg_buffer *buffer, uint64_t position);
/* Reads once. Returns the number of bytes, 0 if the call would block, or -1 at the end or after an error. */
ssize_t cg_buffer_fill(struct cg_buffer *buffer, int fd, size_t most);
/* Writes once, and discards what was written. Returns false after an error other than EAGAIN. */
bool cg_buffer_flush(struct cg_buffer *buffer, int fd);
/* Frees the memory that the content does not need. */
void cg_buffer_shrink(struct cg_buffer *buffer);
/* Discards the content and frees the memory. The buffer stays usable. */
void cg_buffer_clear(struct cg_buffer *buffer);

#endif
