/* The domain list of a claim that has one: never more than its pool allows. Pure. */
#ifndef OP_POOL_NARROWING_H
#define OP_POOL_NARROWING_H

#include <jansson.h>

#include "base/attributes.h"
#include "base/error.h"

/* allowed: spec.egress of the pool's template, NULL = all names. wanted: that of the claim. *ret: the set's, a new
 * reference. A name without ports has the pool's, and a name that stays allowed on port 443 keeps its credential.
 * INVALID for a name or port that the pool does not allow, LIMIT for a result that is too long. */
CC_MUST_USE int op_narrow_egress(const json_t *allowed, const json_t *wanted, json_t **ret, struct cc_err *err);

#endif
