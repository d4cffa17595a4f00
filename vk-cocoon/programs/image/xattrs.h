/* Selects the extended attributes that a guest gets. */
#ifndef CI_XATTRS_H
#define CI_XATTRS_H

#include "base/buf.h"

struct archive_entry;
/* Replaces the content of `records` with those of the entry, in the form of ci_attributes. LIMIT. */
CC_MUST_USE int ci_xattrs_encode(struct archive_entry *entry, struct cc_buf *records, struct cc_err *err);

#endif
