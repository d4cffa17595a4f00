/* A hibernate may defer the read-back of its packs, and its node then repairs only :hibernate. So such a snapshot is
 * read before it is copied to a tag that outlives that one. */
#ifndef OP_STORE_REPAIRS_H
#define OP_STORE_REPAIRS_H

#include "kube/client.h"
#include "kube/work_queue.h"
#include "store/copies.h"
#include "store/slots.h"

#define OP_REPAIR_PATIENCE_S 1800 /* a node begins its check ten minutes after the hibernate */

/* The manifest is marked as one whose read-back was deferred. */
bool op_stored_is_unread(const struct op_stored *stored);

/* For a guest that is kept even if it stays damaged, since a backup of the registry may have the blob. */
struct op_repair_watch {
    const struct cc_kube *kube;
    const char *subject, *pod_name;          /* for the warning; subject is such as "the guest" */
    CC_NO_YIELD bool (*may_wait)(void *ctx); /* called once damage is found: OP_REPAIR_PATIENCE_S has not passed */
    CC_NO_YIELD void (*warn)(void *ctx, const char *message); /* no repair will come */
    void *ctx;
};
/* All borrowed. */
struct op_deferred_read {
    const struct cc_registry *registry;
    const char *vm_name;
    struct cc_work_queue *queue; /* the reconcile of `object` moves to its background, and waits for one of `slots` */
    const struct cc_object_meta *object;
    struct op_slots *slots;
    const struct op_repair_watch *watch; /* may be NULL */
};
/* Downloads all blobs, and removes that mark from *stored if they are intact. Without a watch, damage is CC_PROTOCOL,
 * and cc_snapshot_is_unusable if a whole response has proved it.
 * With one, *stored may become the node's repair; damage is CC_UNAVAILABLE while a repair may still come, and then 0
 * with a warning. After any other error, try again. */
CC_YIELDS CC_MUST_USE int op_stored_read_back(const struct op_deferred_read *read, struct op_stored *stored,
                                              struct cc_err *err);

#endif
