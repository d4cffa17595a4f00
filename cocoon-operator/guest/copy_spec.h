/* Completes the spec of a set that has only spec.copyOf and what its user adds. It derives nothing that this user could
 * not have read in the snapshot or its set, and written into a new set. Pure. */
#ifndef OP_GUEST_COPY_SPEC_H
#define OP_GUEST_COPY_SPEC_H

#include <jansson.h>

#include "base/error.h"

/* All borrowed. snapshot: the CocoonSnapshot, with its members. source: the CocoonSet that now has the name of its set,
 * or NULL. *ret: a merge patch for `set`; a new reference. INVALID if no spec is known, or if an addition would lift a
 * restriction. */
CC_MUST_USE int op_copy_spec_patch(const json_t *set, const json_t *snapshot, const json_t *source, json_t **ret,
                                   struct cc_err *err);

#endif
