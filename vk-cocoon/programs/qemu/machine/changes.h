/* A file as a base and the extents in which it differs: a mapped guest's RAM, an overlay, or a layered file of a
 * snapshot. A guest decides how many extents there are, so they are visited rather than listed. */
#ifndef CQ_MACHINE_CHANGES_H
#define CQ_MACHINE_CHANGES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "host/files.h"
#include "oci/layered_extents.h"

struct visitor {
    void (*visit)(void *ctx, struct cc_layered_extent extent);
    void *ctx;
};

struct changes {
    const char *name; /* for messages */
    int base;         /* borrowed; has file_bytes */
    int64_t file_bytes;
    /* Visits the extents in ascending order. */
    void (*walk)(const struct changes *changes, struct visitor visitor);
    void (*read)(const struct changes *changes, int64_t delta_offset, void *into, size_t count);
    void *ctx;
};

/* Bytes of data, without holes. */
struct tally {
    int64_t base, changed;
    int64_t freed; /* data of the base that is now zero */
    int64_t flat;  /* at most what changes_flatten writes */
    int64_t extents;
};

/* Describes a file that has no base, with an extent for each run of data and each hole. The result borrows the file,
 * which may be written meanwhile. */
struct changes changes_of_flat(int file, const char *name);

/* This delta offset marks an extent whose data is in the base. */
#define CHANGES_OF_BASE INT64_C(-2)
/* Visits the extents, and between them the base's data and holes, so that each page is visited once. */
void changes_walk_whole(const struct changes *changes, struct visitor visitor);
/* Reads a part of an extent from changes_walk_whole, which must not be an extent of zeros. `offset` counts from the
 * start of the file. */
void changes_read(const struct changes *changes, struct cc_layered_extent extent, int64_t offset, void *into,
                  size_t count);

struct tally changes_tally(const struct changes *changes);

#define RUNS_MAX (1 << 20)
struct runs {
    struct run *items;
    size_t count;
    int64_t bytes; /* the sum of the runs' lengths */
};
/* Returns the runs of the base's data that the extents replace. It lists only runs of at least bytes_min, and at most
 * the first RUNS_MAX. */
struct runs changes_unused(const struct changes *changes, int64_t bytes_min);
void runs_done(struct runs *runs);

/* Writes the whole file, sparse, into an empty one. Does not sync. writes_behind: as copy_data_to_disk. */
void changes_flatten(const struct changes *changes, int to, bool writes_behind);
/* Writes the list of a layered file, which must have at most CC_LAYERED_EXTENTS_MAX extents. With `delta`, an empty
 * file, the data is packed into that; with -1 the list keeps the delta offsets. Does not sync. */
void changes_store(const struct changes *changes, int list, int delta);

#endif
