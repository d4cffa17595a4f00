/* The limits of an image, besides those in oci/image_merge.h. Beyond one, a call fails with LIMIT. */
#ifndef CI_BOUNDS_H
#define CI_BOUNDS_H

#include <stdint.h>

#include "oci/image_merge.h"

#define CI_PATH_BYTES 4096 /* with the NUL; also of a link's target */
#define CI_NAME_BYTES_MAX 255
#define CI_DEPTH_MAX 128
#define CI_SYMLINKS_MAX 255         /* followed for one path */
#define CI_XATTRS_MAX 128           /* of one file */
#define CI_XATTR_BYTES_MAX 49152    /* of one file, names included: tar2sqfs takes 64 KiB of pax records */
#define CI_ZSTD_WINDOW_LOG_MAX 27   /* 128 MiB, as for the zstd command */
#define CI_PROCESS_BYTES (1u << 30) /* of address space */
#define CI_PROCESS_CPU_SECONDS 3600

/* Sums over all layers, which tests lower. */
struct ci_limits {
    int64_t bytes;       /* of the decompressed layers, and of their files with the holes filled */
    int64_t entries;     /* of the layers, and the directories that they imply */
    int64_t index_bytes; /* of the names, link targets and directory attributes that are kept in memory */
    int64_t steps;       /* path components resolved */
};
#define CI_LIMITS                                                                                                      \
    ((struct ci_limits){.bytes = CC_MERGE_BYTES_MAX, .entries = 2000000, .index_bytes = 128 << 20, .steps = 100000000})

#endif
