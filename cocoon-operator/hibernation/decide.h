/* What a pass makes of a CocoonHibernation and its pod. Pure.
 *
 * If two objects for one pod have opposite values of `spec.desire`, the pod is hibernated and resumed for ever.
 * Deleting a CocoonHibernation deletes the snapshot only if the VM runs, or if the pod is gone and no set would
 * recreate it. An unreachable registry does not block the deletion. */
#ifndef OP_HIBERNATION_DECIDE_H
#define OP_HIBERNATION_DECIDE_H

#include <stdbool.h>

#include "api/cocoonhibernation.h"
#include "api/cocoonset.h"
#include "api/pod.h"
#include "base/time.h"

#define OP_HIBERNATE_LIMIT_MS 180000
#define OP_WAKE_LIMIT_MS 300000

#define OP_DESIRE_HIBERNATE "Hibernate"
#define OP_DESIRE_WAKE "Wake"

/* Reason Pending (CocoonHibernation): The pod has not yet reached the desired state. */
#define OP_CR_PENDING "Pending"
#define OP_CR_HIBERNATING "Hibernating"
#define OP_CR_HIBERNATED "Hibernated"
#define OP_CR_WAKING "Waking"
#define OP_CR_ACTIVE "Active"
/* Reason Failed (CocoonHibernation): The attempt has failed, and the message has the cause. */
#define OP_CR_FAILED "Failed"

#define OP_WAITING_PREFIX "waiting: CocoonSet "
#define OP_REASON_PENDING "Pending"
/* Reason Done (CocoonHibernation): The pod has the desired state. */
#define OP_REASON_DONE "Done"
#define OP_REASON_FAILED "Failed"
/* Reason RegistryRequired (CocoonHibernation): There is no registry. */
#define OP_REASON_REGISTRY_REQUIRED "RegistryRequired"

enum op_hibernation_path { OP_PATH_HIBERNATE, OP_PATH_WAKE, OP_PATH_UNKNOWN };
/* A reversed desire never interrupts a transition in flight: until the node is done, the tag and the reports of the
 * round before still stand and would read as the new round's end. */
enum op_hibernation_path op_hibernation_path(const char *desire, const char *phase);

/* The node reports the VM asleep, at the set's generation that the pod is stamped with, or later. */
bool op_is_confirmed(const struct cc_pod *pod);
/* Active at this very generation: the wake is over, and what happens to the pod since is not this CR's. */
bool op_is_settled(const struct cc_cocoonhibernation *hibernation);
/* Condition Ready, NULL when there is none. */
const struct cc_condition *op_ready_condition(const struct cc_cocoonhibernation *hibernation);
/* It waits for its suspended set, or for an operator with a registry: no deadline runs. */
bool op_is_put_off(const struct cc_cocoonhibernation *hibernation);
/* Time is up: it is in `phase` for more than the limit. */
bool op_is_expired(const struct cc_cocoonhibernation *hibernation, const char *phase, int64_t limit_ms,
                   struct cc_wall now);
/* The phases whose snapshot is what the pod has to come back from: kept while the pod is away. */
bool op_carries_restore_intent(const char *phase);

/* The VMs that the set's annotations list, sorted; in the arena. */
struct cc_strlist op_recorded_vm_names(const struct cc_object_meta *set, struct cc_arena *arena);
/* The set makes, or made, the pod of that name and VM, whether the pod is there or not. */
bool op_set_owns_pod_name(const struct cc_cocoonset *set, const char *pod_name, const char *vm_name);
/* What the set's record says of a VM. Pure. */
enum op_recorded {
    OP_RECORDED_NOT,
    OP_RECORDED_RECLAIM, /* its tag is dropped once it lives, or when its slot is made anew */
    OP_RECORDED_RESTORE, /* its next pod gets its memory back, then the tag is dropped */
};
enum op_recorded op_set_records(const struct cc_cocoonset *set, const char *vm_name);
/* It is the VM of a sub-agent that the spec asks for. Pure. */
bool op_set_asks_for_slot(const struct cc_cocoonset *set, const char *vm_name);

#endif
