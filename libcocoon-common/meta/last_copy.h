/* What a node reports on a pod about the newest state of its running guest outside the host, and on its Node about
 * the guests that get none. Only the node can write these annotations and that condition. Pure. */
#ifndef CC_META_LAST_COPY_H
#define CC_META_LAST_COPY_H

#include "api/pod.h"

/* "<RFC 3339 time> <VM id>": the registry has all that this VM did until then, by the host's clock. Until a
 * guest from a pool has a state, the value is "claimed <RFC 3339 time> <VM id>": it was claimed no later than that. */
#define CC_KEY_LAST_COPY "vm.cocoonstack.io/last-copy"
/* Present while the guest's periodic copy is overdue. Its value is the cause, for people. */
#define CC_KEY_COPY_OVERDUE "vm.cocoonstack.io/copy-overdue"
/* The cause while no attempt has failed or been interrupted. */
#define CC_COPY_CAUSE_BACKLOG "it waits for its turn, as after an upgrade, or is still under way"

/* A condition of a virtual Node. It is True while copies are on and a running guest gets none because of its runtime.
 */
#define CC_NODE_CONDITION_UNCOPIED "VMGuestsUncopied"
#define CC_UNCOPIED_REASON_RUNTIME "RuntimeStopsGuests"
#define CC_UNCOPIED_REASON_MACOS "MacOSGuests"
/* A Node reports the last of these that applies to one of its guests. */
enum cc_uncopied { CC_UNCOPIED_COPIES_OFF, CC_UNCOPIED_NONE, CC_UNCOPIED_MACOS, CC_UNCOPIED_RUNTIME };

const char *cc_last_copy_encode(struct cc_wall time, const char *vm_id, struct cc_arena *arena);
/* Unset if the annotation is absent or malformed, or is about another VM than the pod's present one. */
struct cc_wall cc_pod_last_copy(const struct cc_pod *pod);
const char *cc_claim_time_encode(struct cc_wall time, const char *vm_id, struct cc_arena *arena);
/* Unset in the same cases. */
struct cc_wall cc_pod_claim_time(const struct cc_pod *pod);
/* The cause, borrowed from the pod; "" if the pod has no VM or its copy is not overdue. */
const char *cc_pod_copy_overdue(const struct cc_pod *pod);

#endif
