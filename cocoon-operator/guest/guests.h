/* status.guests: which slots have a guest, and in which pod. An entry outlives its pod, which is how a replacement that
 * boots fresh is noticed, also by an operator that has restarted since. Pure; strings are borrowed from the set and the
 * pods, arrays live in the arena. */
#ifndef OP_GUEST_GUESTS_H
#define OP_GUEST_GUESTS_H

#include "guest/classify.h"
#include "guest/reboot.h"
#include "meta/epoch.h"
#include "meta/records.h"

struct op_guests {
    struct cc_guest_status *items; /* in ascending pod name */
    size_t count, capacity;        /* a capacity of 0 is unknown */
};

/* The spec asks for a pod of that name with a VM of its own. */
bool op_is_managed_slot(const struct cc_cocoonset *set, const char *pod_name);

/* A copy of the stored entries. A status without any, which an older operator may have written, gives entries for the
 * missing pods that it shows to have had a guest. */
void op_guests_load(const struct cc_cocoonset *set, const struct cc_cocoonset_status *stored,
                    const struct op_pods *pods, const struct cc_reclaim_record *record, struct cc_arena *arena,
                    struct op_guests *ret);
/* NULL when absent. Valid until the next change. */
struct cc_guest_status *op_guests_find(const struct op_guests *guests, const char *pod_name);
/* Adds or replaces the entry of a hibernated guest. pod may be NULL. The strings are copied. */
void op_guests_put_hibernated(struct op_guests *guests, const char *pod_name, const struct cc_pod *pod,
                              struct cc_arena *arena);
void op_guests_remove(struct op_guests *guests, const char *pod_name);
/* Drops the entries of slots that have left the spec and have no pod. Only for a status that stops listing their VMs.
 */
void op_guests_drop_former(struct op_guests *guests, const struct cc_cocoonset *set, const struct op_pods *pods);
/* Adds and updates the entries of pods that have a guest. An entry of another pod of the same name is left alone. */
void op_guests_refresh(struct op_guests *guests, const struct cc_cocoonset *set, const struct op_pods *pods,
                       struct cc_arena *arena);
/* Stays the same from pod to pod while checkpoints are on. Borrowed from the entry; NULL for NULL. */
const char *op_guest_id(const struct cc_guest_status *guest);
/* The entry is that of this very pod. */
bool op_guest_is_in(const struct cc_guest_status *guest, const struct cc_pod *pod);

/* Only these functions change an entry's `hibernated`, which says that the guest's next VM resumes from a snapshot.
 * Its `hibernated_reason` is empty if that snapshot is the save of its last VM, and otherwise one of these. */
#define OP_HIBERNATED_NOT_SAVED "NotSaved"
#define OP_HIBERNATED_FAILED_OVER "FailedOver"
#define OP_HIBERNATED_BEFORE_REBOOT "BeforeReboot" /* a failover to a state from before a reboot */
void op_guest_mark_running(struct cc_guest_status *guest);
void op_guest_mark_saved(struct cc_guest_status *guest);
/* A new pod is to resume whatever the tag has. An entry that is hibernated already keeps its reason. */
void op_guest_mark_resuming(struct cc_guest_status *guest);
/* A failover has written a state with that epoch, which may be 0.0, to the guest's tag. If the state is from before a
 * reboot, the entry gets the size of that time. Returns a clause for the loss's message that says so, or "". */
const char *op_guest_mark_failed_over(struct cc_guest_status *guest, const struct cc_cocoonset *set,
                                      struct cc_epoch epoch, struct cc_arena *arena);
bool op_guest_is_saved(const struct cc_guest_status *guest);

/* Identifies the loss that the status has for that pod, or its absence. It is never empty. */
const char *op_loss_key(const struct cc_cocoonset *set, const char *pod_name, struct cc_arena *arena);
/* NULL when that pod name has none. */
const struct cc_loss_status *op_loss_find(const struct cc_loss_status *losses, size_t count, const char *pod_name);

#endif
