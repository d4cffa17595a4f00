/* Takes bytes from the front of a buffer, at a constant cost for each byte. */
#ifndef VK_KUBELET_BACKLOG_H
#define VK_KUBELET_BACKLOG_H

#include <stddef.h>

#include "base/buf.h"

/* Copies at most `capacity` bytes, and returns their number. *taken starts at 0, and counts the bytes that were taken
 * but are still in the buffer. They are fewer than the others, so the buffer is empty once all are taken. */
size_t vk_backlog_take(struct cc_buf *backlog, size_t *taken, void *bytes, size_t capacity);

#endif
