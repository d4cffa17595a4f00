/* A local file, directory or symbolic link, from a physical walk with fts(3), as an entry of a tar archive. */
#ifndef KC_IMAGES_TAR_ENTRY_H
#define KC_IMAGES_TAR_ENTRY_H

#include <fts.h>
#include <limits.h>

#include "oci/tar_tree.h"
#include "aio/io.h"

#define KC_ENTRY_CHUNK_BYTES ((size_t)256 << 10)

/* IO if the walk could not read the entry. */
CC_MUST_USE int kc_entry_check_readable(const FTSENT *entry, struct cc_err *err);
/* Whether it is a file, a symbolic link, or a directory at its first visit. */
bool kc_entry_is_ordinary(const FTSENT *entry);
/* Replaces the content of `header`. ret_target: that of a link, and otherwise "". IO, or LIMIT from the buffer. */
CC_MUST_USE int kc_entry_make_header(const FTSENT *entry, const char *name, uint32_t mode, struct cc_buf *header,
                                     char ret_target[PATH_MAX], struct cc_err *err);
/* Writes a file's bytes with their padding, and nothing for other kinds. chunk: KC_ENTRY_CHUNK_BYTES of scratch space.
 * IO, also for a file that changes its size meanwhile; CANCELED; the sink's errors. It blocks on the disk. */
CC_YIELDS CC_MUST_USE int kc_entry_write_content(const FTSENT *entry, const struct cc_writer *sink, char *chunk,
                                                 struct cc_err *err);

#endif
