/* The disk space of local snapshots, which the cocoon CLI does not report. */
#ifndef VK_SNAPSHOTS_DISK_USAGE_H
#define VK_SNAPSHOTS_DISK_USAGE_H

#include <stdint.h>

#include "base/attributes.h"

struct vk_disk_usage {
    /* Allocated by the files below the directory. The hard links of a file divide its size, so that a shared base
     * counts once in a sum. Removing the directory frees only the files that have no other link. */
    int64_t bytes;
    int64_t file_system_bytes;
};
/* What cannot be read counts as 0. */
CC_YIELDS struct vk_disk_usage vk_disk_usage_of(const char *directory);

#endif
