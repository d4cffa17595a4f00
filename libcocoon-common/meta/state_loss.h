/* The pod annotation by which a node reports that a guest's memory was lost, so that the operator can show it on the
 * set (decision 86). Pure. */
#ifndef CC_META_STATE_LOSS_H
#define CC_META_STATE_LOSS_H

#include <stdbool.h>

#include "api/pod.h"
#include "base/arena.h"
#include "base/time.h"

#define CC_STATE_LOSS_BYTES_MAX 4096
#define CC_STATE_LOSS_MESSAGE_BYTES 512

/* Of a CocoonSet, set to "true" by its user: CC_LOSS_VM_STOPPED is intended, and is only recorded in the status. */
#define CC_KEY_REBOOTS_ITSELF "client.cocoonstack.io/reboots-itself"

#define CC_LOSS_VM_STOPPED "VMStopped"         /* the VM stopped unsaved, with its host or alone, and was cold-booted */
#define CC_LOSS_VM_GONE "VMGone"               /* the VM vanished unsaved */
#define CC_LOSS_OLDER_SNAPSHOT "OlderSnapshot" /* the VM went down unsaved; an earlier snapshot stands in for it */
#define CC_LOSS_SNAPSHOT_GONE "SnapshotGone"   /* the guest was hibernated, and its snapshot was not found */
/* The operator finds these itself. */
#define CC_LOSS_POD_REPLACED "PodReplaced" /* the pod went away while its VM ran, and the next one boots fresh */
#define CC_LOSS_CHECKPOINT "ResumedFromCheckpoint" /* the VM was lost, and its newest checkpoint stands in for it */

struct cc_state_loss {
    struct cc_wall time; /* on the node's clock; identifies the loss */
    const char *cause, *message;
    const char *vm_id; /* of the VM that was lost; NULL or "" = the loss is of a snapshot */
};

/* {"time":"<RFC 3339>","cause":"...","message":"...","vmID":"..."}, in the arena. The message is cut to its limit. */
const char *cc_state_loss_encode(const struct cc_state_loss *loss, struct cc_arena *arena);
/* False when the text is absent, malformed, longer than the limit, or its cause is not one word of up to 64 letters.
 * The strings are in the arena; the message is cut to its limit, and "" when absent. Nodes up to 0.2.0 report no
 * vmID: it is then taken from the message. */
bool cc_state_loss_parse(const char *text, struct cc_arena *arena, struct cc_state_loss *ret);
/* True for a report with cause VMGone that is of this very VM. For reports that were stored without their
 * vmID. */
bool cc_state_loss_is_vm_gone(const char *cause, const char *message, const char *vm_id);
/* The pod reports VMGone of the VM whose id it still has, as after a restart of a node that has lost it. */
bool cc_pod_has_id_of_lost_vm(const struct cc_pod *pod);

#endif
