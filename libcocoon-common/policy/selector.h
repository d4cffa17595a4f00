/* Kubernetes label selectors. Pure. */
#ifndef CC_POLICY_SELECTOR_H
#define CC_POLICY_SELECTOR_H

#include "base/json.h"

/* Zeroed storage selects everything. */
struct cc_selector {
    struct cc_selector_term *terms;
    size_t count;
};

/* json: a LabelSelector; NULL = an empty one. The result lives in the arena. INVALID leaves *ret alone. */
CC_MUST_USE int cc_selector_decode(const json_t *json, struct cc_arena *arena, struct cc_selector *ret,
                                   struct cc_err *err);
/* labels: NULL = unknown, which only the empty selector matches. */
bool cc_selector_matches(const struct cc_selector *selector, const struct cc_strmap *labels);

#endif
