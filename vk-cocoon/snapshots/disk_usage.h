/* The disk space of local snapshots, which the cocoon CLI does not report. */
#ifndef VK_SNAPSHOTS_DISK_USAGE_H
#define VK_SNAPSHOTS_DISK_USAGE_H

#include <stdint.h>

#include "base/attributes.h"

struct vk_disk_usage {
    int64_t bytes; /* allocated by the files below the directory */
    int64_t file_system_bytes;
};
/* What cannot be read counts as 0. */
CC_YIELDS struct vk_disk_usage vk_disk_usage_of(const char *directory);

#endif
