/* A hibernate may defer the read-back of its packs, and its node then repairs only :hibernate. So such a snapshot is
 * read before it is copied to a tag that outlives that one. The caller holds a slot (store/slots.h) for the download.
 */
#ifndef OP_STORE_REPAIRS_H
#define OP_STORE_REPAIRS_H

#include "kube/client.h"
#include "store/copies.h"

#define OP_REPAIR_PATIENCE_S 1800 /* a node begins its check ten minutes after the hibernate */

/* The manifest is marked as one whose read-back was deferred. */
bool op_stored_is_unread(const struct op_stored *stored);
/* Downloads all blobs, and removes that mark from *stored if they are intact. CC_PROTOCOL: one is damaged. */
CC_YIELDS CC_MUST_USE int op_stored_read_blobs(const struct cc_registry *registry, const char *vm_name,
                                               struct op_stored *stored, struct cc_err *err);
/* After that CC_PROTOCOL, with its *err. 0: *stored is now the node's repair, which is intact. CC_PROTOCOL: no repair
 * will come, or there is none yet and may_wait is false. After any other error, try again. */
CC_YIELDS CC_MUST_USE int op_follow_repair(const struct cc_kube *kube, const struct cc_registry *registry,
                                           const char *vm_name, bool may_wait, struct op_stored *stored,
                                           struct cc_err *err);

#endif
