/* Does a pod still match its spec? Pure. */
#ifndef CC_META_DRIFT_H
#define CC_META_DRIFT_H

#include <stdbool.h>
#include <stdint.h>

#include "api/cocoonset.h"
#include "api/pod.h"
#include "meta/built_from.h"

enum cc_drift {
    CC_DRIFT_NONE, /* at most fields that are patched in place */
    CC_DRIFT_BOOT, /* its guest keeps the field until it boots, and so does the pod */
    CC_DRIFT_POD,  /* it needs a new pod, to which its guest can move */
    CC_DRIFT_VM,   /* the spec names another guest */
};
#define CC_DRIFT_REASON_POOL "nodePool" /* the only CC_DRIFT_POD that needs another node */

/* A field has drifted when the spec agrees neither with the pod nor with the pod's record of the spec. toolbox NULL =
 * an agent in that slot. *ret_reason (may be NULL): a literal naming the first difference. A spec that cannot be built
 * (malformed quantity) has no drift: nothing is deleted for it. */
enum cc_drift cc_pod_drift(const struct cc_cocoonset *set, const struct cc_toolbox_spec *toolbox, int32_t slot,
                           const struct cc_pod *pod, const char **ret_reason);
/* The two kinds of CC_DRIFT_BOOT, whatever else has drifted: that of the CPUs, memory, storage or mounts, and a
 * network that the spec no longer names. */
bool cc_pod_has_size_drift(const struct cc_cocoonset *set, const struct cc_toolbox_spec *toolbox, int32_t slot,
                           const struct cc_pod *pod);
bool cc_pod_has_dropped_network(const struct cc_cocoonset *set, const struct cc_toolbox_spec *toolbox, int32_t slot,
                                const struct cc_pod *pod);
/* The comparisons behind that drift. "" = absent, and a malformed quantity matches. */
bool cc_quantity_matches(const char *wanted, const char *present);
bool cc_compute_matches(struct cc_compute wanted, struct cc_compute present);

/* The admitted pod agrees with the spec in every field, as the Go operator requires. Arguments as above. */
bool cc_agent_pod_matches(const struct cc_cocoonset *set, int32_t slot, const struct cc_pod *pod,
                          const char **ret_reason);
bool cc_toolbox_pod_matches(const struct cc_cocoonset *set, const struct cc_toolbox_spec *toolbox,
                            const struct cc_pod *pod, const char **ret_reason);

#endif
