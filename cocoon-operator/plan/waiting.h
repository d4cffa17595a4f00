/* What a set waits for, read from its pods: the reason and message of its conditions Reconciling and Stalled. Pure.
 *
 * An ordinary wait is described only by what the status lists anyway (which pods exist, are Ready and have a VM id), so
 * its message never costs a status write of its own. */
#ifndef OP_PLAN_WAITING_H
#define OP_PLAN_WAITING_H

#include "guest/classify.h"

#define OP_CONDITION_RECONCILING "Reconciling"
#define OP_CONDITION_STALLED "Stalled"
/* Reason Evicting (Waiting): An evicted pod is still terminating. */
#define OP_REASON_EVICTING "Evicting"
#define OP_NODE_RESPONSE_MS 30000    /* a node that has not acknowledged a pod for so long is named */
#define OP_WAIT_QUOTE_BYTES_MAX 1024 /* of a node's or the scheduler's message */

/* In ascending importance: a set reports the last one that applies to any of its pods. */
enum op_wait_kind {
    OP_WAIT_NONE,
    OP_WAIT_SURPLUS,
    OP_WAIT_MISSING,
    OP_WAIT_NOT_READY,
    OP_WAIT_HIBERNATED,
    OP_WAIT_HIBERNATING,
    OP_WAIT_UNSCHEDULABLE, /* this and the following ones may need a person */
    OP_WAIT_MEMORY,
    OP_WAIT_DISK_FULL,
    OP_WAIT_FAILED,
    OP_WAIT_NODE,
    OP_WAIT_KIND_COUNT,
};

struct op_wait {
    enum op_wait_kind kind;
    const char *message; /* in the arena; "" with OP_WAIT_NONE */
};

const char *op_wait_reason(enum op_wait_kind kind);    /* "" for OP_WAIT_NONE */
enum op_wait_kind op_wait_kind_of(const char *reason); /* OP_WAIT_NONE for other reasons */

/* pods: those that are not terminating. The set's present conditions tell since when it has been waiting. */
struct op_wait op_wait_find(const struct cc_cocoonset *set, const struct op_pods *pods, struct cc_wall now,
                            struct cc_arena *arena);
/* Milliseconds until op_wait_find names a node, if nothing changes; 0 = no such time is ahead. */
int64_t op_wait_recheck_ms(const struct cc_cocoonset *set, const struct op_pods *pods, struct cc_wall now);

/* The message of the pod's last failure, also while its node retries; NULL when it has not failed. Borrowed. */
const char *op_pod_failure(const struct cc_pod *pod);
/* Its node has paused the guest for lack of disk space. */
bool op_pod_lacks_space(const struct cc_pod *pod);
/* The message of a guest that its host has stopped for another cause; otherwise NULL. Borrowed. */
const char *op_pod_stop(const struct cc_pod *pod);

#endif
