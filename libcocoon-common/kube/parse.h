/* Parses one object or watch frame of the API server. Any user who may create a pod chooses part of this input, so
 * nothing that the server accepts may fail the list or watch that carries it. */
#ifndef CC_KUBE_PARSE_H
#define CC_KUBE_PARSE_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>

#include "base/attributes.h"
#include "base/error.h"
#include "kube/reader.h"

/* Drops managedFields (text is modified) and repairs what only jansson refuses (base/json_repair.h). PROTOCOL for a
 * syntax error. The `unread` fields (may be NULL) may be missing from *ret, which is a new reference. */
CC_MUST_USE int cc_kube_parse_without(char *text, size_t count, const struct cc_kube_unread *unread, json_t **ret,
                                      struct cc_err *err);
/* text is the first `count` bytes of an object, or of a frame, that is too large. The object becomes a placeholder with
 * its name, namespace, uid and resourceVersion, marked with CC_OBJECT_UNREADABLE. LIMIT when these bytes do not
 * identify it. *ret is a new reference. */
CC_MUST_USE int cc_kube_parse_oversized(const char *text, size_t count, bool is_frame, json_t **ret,
                                        struct cc_err *err);

#endif
