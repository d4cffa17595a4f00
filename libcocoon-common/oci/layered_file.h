/* Reads a file of a local snapshot, whether it is flat or layered. All calls block, and need no fiber.
 *
 * A snapshot's folder has either the flat file NAME or, for memory-ranges and cow.raw, these three:
 *   NAME.base     a hard link to a flat sparse file that is never written again
 *   NAME.delta    the bytes that differ from the base, at any offsets
 *   NAME.extents  which ranges are in the delta, and which are zero (oci/layered_extents.h)
 * Either form may have NAME.hashes, in which pushes note what the flat file or the base contains. The runtime creates
 * it empty, and hard-links it wherever it links that file. Its content is never needed, synced or exported. */
#ifndef CC_OCI_LAYERED_FILE_H
#define CC_OCI_LAYERED_FILE_H

#include "base/strmap.h"
#include "oci/layered_extents.h"

#define CC_LAYERED_BASE ".base"
#define CC_LAYERED_DELTA ".delta"
#define CC_LAYERED_EXTENTS ".extents"
#define CC_LAYERED_HASHES ".hashes"
#define CC_LAYERED_ENTRIES_MAX 4096 /* of a folder */

/* A flat file is a base without a delta or extents. Several threads may read it at once. */
struct cc_layered_file {
    int base, delta; /* read-only; -1 = none */
    struct cc_layered_extents extents;
};

/* For a name such as "cow.raw.delta", the static string "cow.raw"; NULL for a name that is no part of a file. */
const char *cc_layered_owner(const char *entry);
/* The sorted names that cc_layered_open takes, in the arena: regular files, with the parts of a layered file as one
 * name, even if some parts are missing. The descriptor may be O_PATH. LIMIT, and errors of the file system. */
CC_MUST_USE int cc_layered_list(int directory, struct cc_arena *arena, struct cc_strlist *ret, struct cc_err *err);

/* Follows no symbolic link. NOT_FOUND: neither form exists. UNSUPPORTED: not a regular file. PROTOCOL: both forms
 * exist, or a part is missing, truncated or damaged. The caller calls cc_layered_close in any case. */
CC_MUST_USE int cc_layered_open(int directory, const char *name, struct cc_layered_file *ret, struct cc_err *err);
void cc_layered_close(struct cc_layered_file *file);
/* Exactly count bytes, which must lie within extents.file_bytes; otherwise IO. */
CC_MUST_USE int cc_layered_read(const struct cc_layered_file *file, int64_t offset, void *into, size_t count,
                                struct cc_err *err);

/* The ranges that may hold data, ascending; all other bytes are zero. Holes of up to gap_bytes count as data. If that
 * leaves more than count_max (at least 1) runs, larger holes do too. *ret is the caller's to free. IO. */
CC_MUST_USE int cc_layered_runs(const struct cc_layered_file *file, int64_t gap_bytes, size_t count_max,
                                struct cc_segment **ret, size_t *ret_count, struct cc_err *err);

#endif
