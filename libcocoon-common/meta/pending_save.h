/* Whether the node of a pod that is gone may still be writing :latest. A forced deletion does not wait for that write,
 * and a registry has no conditional one (docs/internals/snapshot-record.md). Pure. */
#ifndef CC_META_PENDING_SAVE_H
#define CC_META_PENDING_SAVE_H

#include "api/cocoonset.h"

#define CC_ANNOTATION_VM_ID "cocoonstack.snapshot.vm-id" /* of a manifest that a pod's deletion has saved */

/* The last loss of that VM name, if its VM may have outlived its pod; else NULL. Borrowed from status. */
const struct cc_loss_status *cc_abandoned_vm(const struct cc_cocoonset_status *status, const char *vm_name);
/* abandoned may be NULL. latest: the annotations of that tag; NULL = it is absent. */
bool cc_save_may_be_pending(const struct cc_loss_status *abandoned, const struct cc_strmap *latest);
/* For the node of a pod that is gone: the set has another guest in its place, whose save would not wait for this VM's.
 */
bool cc_save_is_unexpected(const struct cc_cocoonset_status *status, const struct cc_object_meta *pod,
                           const char *vm_name, const char *vm_id, const struct cc_strmap *latest);
/* Such a node starts no write once a later pod is being deleted or has hibernated. One that it has started needs the
 * time of a request, and may then arrive late. */
static inline int64_t cc_pending_save_ms(int64_t late_write_ms) {
    return 2 * late_write_ms;
}

#endif
