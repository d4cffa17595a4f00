/* Rewrites JSON that Go's decoder accepts and cc_json_parse refuses, so that the rest of the document can be read.
 * Lossy: for documents that are only read, not for those that are stored or passed on. Pure. */
#ifndef CC_BASE_JSON_REPAIR_H
#define CC_BASE_JSON_REPAIR_H

#include <stddef.h>

#include "base/buf.h"

/* Initializes *ret (caller cc_buf_done) with the repaired text, at most about three times as long:
 * - U+FFFD replaces an escaped NUL in a key, an unpaired surrogate and each byte that is not UTF-8;
 * - 1e308 or -1e308 replaces a number beyond the range of a double;
 * - null replaces an object or array nested deeper than CC_JSON_DEPTH_MAX.
 * Syntax errors are copied, for the parser to report. */
void cc_json_repair(const char *bytes, size_t count, struct cc_buf *ret);
/* The same for the beginning of a document: it is cut at its last comma, and what is open there is closed. Empty when
 * there is no comma. */
void cc_json_repair_prefix(const char *bytes, size_t count, struct cc_buf *ret);

#endif
