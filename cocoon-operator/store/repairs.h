/* A hibernate may defer the read-back of its packs, and its node then repairs only :hibernate. So such a snapshot is
 * read before it is copied to a tag that outlives that one. */
#ifndef OP_STORE_REPAIRS_H
#define OP_STORE_REPAIRS_H

#include "kube/client.h"
#include "kube/work_queue.h"
#include "store/copies.h"
#include "store/slots.h"

#define OP_REPAIR_PATIENCE_S 1800 /* an older node begins its check only ten minutes after the hibernate */
/* Reason Repairing (CocoonSnapshot, Pending): The guest's snapshot is damaged in the registry, and its node has been
 * asked to push it again. The wait ends after 30 minutes. */
/* Reason Repairing (Waiting): A rollback, reboot or discard waits for such a repair of the state that it keeps. */
/* Reason Repairing (Restored): The rollback waits for such a repair. */
#define OP_REASON_REPAIRING "Repairing"

/* The manifest is marked as one whose read-back was deferred. */
bool op_stored_is_unread(const struct op_stored *stored);
/* Asks the node that pushed such a manifest to check and repair it now. False: that node has no pending check, so no
 * repair will come. A failure counts as true, and the caller's next attempt repeats the request. */
CC_YIELDS bool op_repair_request(const struct cc_kube *kube, const struct op_stored *stored);

bool op_snapshot_awaits_repair(const struct cc_cocoonsnapshot *snapshot);

/* The end of a Warning's format, after the guest. Its argument is the damage. */
#define OP_UNREPAIRED " is damaged, and no node repairs it; restore the blob from a backup of the registry: %s"

/* All borrowed. */
struct op_deferred_read {
    const struct cc_kube *kube;
    const struct cc_registry *registry;
    const char *vm_name;
    struct cc_work_queue *queue; /* the reconcile of `object` moves to its background, and waits for one of `slots` */
    const struct cc_object_meta *object;
    struct op_slots *slots;
    /* For a guest that is kept even if it stays damaged, since a backup of the registry may have the blob; else NULL.
     * It is called once damage is found, and says that OP_REPAIR_PATIENCE_S has not passed. */
    CC_NO_YIELD bool (*may_wait)(void *ctx);
    void *ctx;
    bool *awaits_repair; /* set if the error is damage that its node was asked to repair; may be NULL */
};
/* Downloads all blobs, and removes that mark from *stored if they are intact. Damage leads to op_repair_request, and is
 * CC_PROTOCOL; also cc_snapshot_is_unusable if a whole response has proved it. With may_wait, *stored may become the
 * node's repair, and damage is CC_UNAVAILABLE while a repair may still come. After any other error, try again. */
CC_YIELDS CC_MUST_USE int op_stored_read_back(const struct op_deferred_read *read, struct op_stored *stored,
                                              struct cc_err *err);

#endif
