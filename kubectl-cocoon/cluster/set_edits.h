/* Patches of the CocoonSet change->name. The response becomes change->object, and errors are those of the request. */
#ifndef KC_CLUSTER_SET_EDITS_H
#define KC_CLUSTER_SET_EDITS_H

#include "cluster/apply.h"

CC_YIELDS CC_MUST_USE int kc_patch_spec(struct kc_change *change, const char *field, json_t *take_value,
                                        struct cc_err *err);
/* Also resumes a set that is suspended for idleness. INVALID if it has expired. */
CC_YIELDS CC_MUST_USE int kc_write_wake(struct kc_change *change, struct cc_err *err);
/* Whether the operator has seen the set's wake request, which changes no generation. A later request, such as a
 * connection's, does the work of ours. */
bool kc_wake_is_observed(const struct cc_cocoonset *set);
/* INVALID, with the remedy. */
CC_MUST_USE int kc_check_not_expired(const struct cc_cocoonset *set, struct cc_err *err);

#endif
