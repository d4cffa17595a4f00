/* Files of the host, as a vk-cocoon in a container reaches them. Nothing yields. */
#ifndef VK_RUNTIME_HOST_FILES_H
#define VK_RUNTIME_HOST_FILES_H

#include <stddef.h>

/* open(2) with `root` as "/", also for absolute symbolic links. -1 with errno set; the caller closes the result. */
int vk_host_open(const char *root, const char *path, int flags);
/* Reads the start of the file and adds a NUL. Returns its length in bytes, which is 0 if it cannot be read. */
size_t vk_host_read(const char *root, const char *path, char *ret, size_t capacity);

#endif
