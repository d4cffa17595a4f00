/* Writes the subset of the pax format on which Go, mkfs.erofs and tar2sqfs agree. The writer of libarchive is not used:
 * it converts names between character sets, and shortens fractions of seconds, which mkfs.erofs then misreads. */
#ifndef CI_PAX_H
#define CI_PAX_H

#include "base/buf.h"
#include "entry.h"
#include "output.h"

#define CI_TAR_BLOCK_BYTES 512

/* Appends the record whose key is `prefix` followed by `key`. The caller checks the buffer for overflow. */
void ci_pax_record(struct cc_buf *records, const char *prefix, const char *key, const void *value, size_t count);
/* Pads the previous entry and writes the headers of this one. The caller then writes entry->size bytes. IO. */
CC_MUST_USE int ci_pax_begin(struct ci_output *output, const struct ci_entry *entry, struct cc_err *err);
/* Pads the last entry and ends the archive. IO. */
CC_MUST_USE int ci_pax_end(struct ci_output *output, struct cc_err *err);

#endif
