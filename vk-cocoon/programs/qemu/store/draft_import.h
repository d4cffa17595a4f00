/* The files of a draft: an import that no guest may use, and that one later import takes over and patches. */
#ifndef CQ_STORE_DRAFT_IMPORT_H
#define CQ_STORE_DRAFT_IMPORT_H

#include <jansson.h>

#include "base/attributes.h"
#include "base/error.h"

/* Returns the draft's seal, a new object with the inode, size and times of each file that has one link. Any write,
 * truncation, link or replacement changes a file's ctime, which no process can set back. */
json_t *draft_seal(const char *directory);
/* For each NAME.extents in `directory`, moves NAME there from the draft, applies NAME.delta to it, syncs it and removes
 * both parts. The caller syncs the directory, and removes both directories after an error.
 * CONFLICT if the file is not the one that was sealed; PROTOCOL, and errors of the file system. */
CC_MUST_USE int draft_patch(const char *draft, const json_t *seal, const char *directory, struct cc_err *err);

#endif
