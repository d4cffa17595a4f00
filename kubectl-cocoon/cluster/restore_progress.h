/* What --wait reads from status.restore. */
#ifndef KC_CLUSTER_RESTORE_PROGRESS_H
#define KC_CLUSTER_RESTORE_PROGRESS_H

#include "cluster/apply.h"

/* One poll of a set that is to get its guests from a snapshot. status: that of the awaited request, or NULL while the
 * operator has not reported on it. It is done when the request is Completed and the set has settled. INVALID, with the
 * operator's message, when the request has failed, was skipped, or is pending for another cause than a snapshot that is
 * still being taken; `if_pending` is then appended to that message. The set and the status are borrowed. */
CC_YIELDS CC_MUST_USE int kc_restore_progress(const struct kc_change *change, const struct cc_cocoonset *set,
                                              const struct cc_restore_status *status, const char *if_pending,
                                              struct kc_progress *ret, struct cc_err *err);

#endif
