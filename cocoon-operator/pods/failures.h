/* Which failed passes users hear of. A pass that fails is run again with growing delays, and so far only the log knew
 * why; an object that waits for its registry, or has a spec that makes no sense, must say so itself. */
#ifndef OP_PODS_FAILURES_H
#define OP_PODS_FAILURES_H

#include <stdbool.h>

#include "base/error.h"
#include "kube/event_recorder.h"

/* Event ReconcileFailed (Warning, any reconciled object): A reconcile failed, for example on an invalid spec, a name
 * collision, a refused write or a registry error. It is retried at least every 5 minutes. A transient error is reported
 * after 5 s, and the same message once a minute. */
/* Reason ReconcileFailed (Waiting): A request of the operator keeps failing. */
/* Reason ReconcileFailed (CocoonSnapshot, Pending): A request of the operator keeps failing. */
#define OP_EVENT_RECONCILE_FAILED "ReconcileFailed"
/* Event SnapshotNotEncrypted (Warning, CocoonSet, CocoonSnapshot): Encryption is on, and a pod is on a node that does
 * not encrypt (at most every 10 minutes), or a snapshot has plain memory. */
#define OP_EVENT_SNAPSHOT_NOT_ENCRYPTED "SnapshotNotEncrypted"
#define OP_FAILURE_PATIENCE_MS 5000 /* what may pass by itself is told after so long */
#define OP_FAILURE_REPEAT_MS 60000  /* the same message is told again after so long: events of one object are scarce */

struct op_failures; /* of one controller, by "namespace/name"; holds only what fails now */
struct op_failures *op_failures_new(void);
void op_failures_free(struct op_failures *failures);
/* A pass has failed. True when an event is due. A lost optimistic lock and an end of the process are no failures. */
bool op_failures_note(struct op_failures *failures, const char *key, const struct cc_err *err);
/* The last pass failed over a write that may have taken effect: what the caches show of the object may be older than
 * that, and must not be acted upon. */
bool op_failures_leave_doubt(const struct op_failures *failures, const char *key);
/* A pass has succeeded, or the object is gone. */
void op_failures_clear(struct op_failures *failures, const char *key);

/* A retry alone is unlikely to help: for example admission, a quota or RBAC has refused, or a webhook is down. */
bool op_failure_needs_person(const struct cc_err *err);
/* Records such a failure as a Warning, for objects that have no status to show it. about may be NULL. */
void op_failure_warn(struct cc_event_recorder *events, const struct cc_kube_resource *resource,
                     const struct cc_object_meta *about, const struct cc_err *err);

#endif
