/* Tells when a file was written or replaced, through inotify on its directory. */
#ifndef VK_NETWORK_FILE_WATCH_H
#define VK_NETWORK_FILE_WATCH_H

#include "base/attributes.h"
#include "base/error.h"

struct vk_file_watch;
/* path is copied. Nothing is watched before the first wait. */
struct vk_file_watch *vk_file_watch_new(const char *path);
void vk_file_watch_free(struct vk_file_watch *watch); /* nobody may be waiting; NULL is fine */
/* Returns 0 when the file may have changed since the previous call returned; the first call, and the first after an
 * error, returns at once. For one fiber at a time. NOT_FOUND when the directory is missing, IO, CANCELED, TIMEOUT. */
CC_YIELDS CC_MUST_USE int vk_file_watch_wait(struct vk_file_watch *watch, struct cc_err *err);

#endif
