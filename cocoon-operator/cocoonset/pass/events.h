/* Reasons and metric families of the loop. */
#ifndef OP_COCOONSET_PASS_EVENTS_H
#define OP_COCOONSET_PASS_EVENTS_H

#include "api/pod.h"
#include "obs/metrics.h"

#define OP_EVENT_SUSPEND_TIMED_OUT "SuspendTimedOut"
#define OP_EVENT_POD_LIFECYCLE_FAILED "PodLifecycleFailed"
#define OP_EVENT_MAIN_AGENT_FAILED "MainAgentFailed"
#define OP_EVENT_RECOVERED "RecoveredFromFailure"
#define OP_EVENT_MAIN_REBUILDING "MainAgentRebuilding"
#define OP_EVENT_SUB_AGENT_REBUILDING "SubAgentRebuilding"
#define OP_EVENT_TOOLBOX_REBUILDING "ToolboxRebuilding"
#define OP_EVENT_DEAD_LETTER "SubAgentDeadLetter"
#define OP_EVENT_POD_NAME_TAKEN "PodNameTaken"              /* by a pod that is not the set's */
#define OP_EVENT_MALFORMED_ANNOTATION "MalformedAnnotation" /* a record that was edited by hand; it counts as empty */
#define OP_EVENT_UNREADABLE_VALUE "UnreadableValue"
#define OP_EVENT_WAKE_NO_CAPACITY "WakeNoCapacity"
#define OP_EVENT_MIGRATE_NO_CAPACITY "MigrateNoCapacity"
#define OP_EVENT_STORAGE_NOT_FREED "SnapshotStorageNotFreed"
#define OP_EVENT_FORK_COPY_MISSING "ForkCopyMissing"
#define OP_EVENT_TAG_OUTDATED "SnapshotTagOutdated"
#define OP_EVENT_RESUMING_ELSEWHERE "ResumingElsewhere"
#define OP_EVENT_RESUME_REPEATED "ResumeRepeated"
#define OP_EVENT_START_REPEATED "StartRepeated"
#define OP_EVENT_START_NOT_RECORDED "StartNotRecorded"
#define OP_EVENT_RESTORE_FAILED "RestoreFailed"
#define OP_EVENT_DISCARD_IGNORED "DiscardIgnored"
#define OP_EVENT_CONTAINERS_NOT_RUN "ContainersNotRun"
#define OP_EVENT_STATE_LOST "GuestStateLost"

/* Causes of a loss that the operator finds; those of the node are in meta/state_loss.h. */
#define OP_LOSS_IMAGE_CHANGED "ImageChanged" /* the snapshot was deleted because the spec names another image */
#define OP_LOSS_REBOOTED "Rebooted"          /* a user asked for the guest to boot from its disk */
#define OP_LOSS_SNAPSHOT_DISCARDED "SnapshotDiscarded" /* a user asked for the snapshot to be deleted */

/* NULL members count nowhere. */
struct op_cocoonset_metrics {
    struct cc_metric *rebuilds;            /* namespace, cocoonset */
    struct cc_metric *dead_letters;        /* namespace, cocoonset */
    struct cc_metric *failed_lifecycle;    /* phase */
    struct cc_metric *released_pods;       /* namespace, cocoonset */
    struct cc_metric *wakes;               /* namespace, cocoonset, placement */
    struct cc_metric *wakes_unschedulable; /* namespace, cocoonset */
    struct cc_metric *moves_unschedulable; /* namespace, cocoonset */
    struct cc_metric *checkpoint_deadline; /* namespace, cocoonset */
    struct cc_metric *idle_suspends;
    struct cc_metric *idle_wakes; /* cause */
    struct cc_metric *losses;     /* cause */
};
/* Counts a loss. A cause that this program does not know counts as "Other": a node cannot add series. */
void op_count_loss(const struct op_cocoonset_metrics *families, const char *cause);
/* Declares the families; metrics NULL = all members NULL. Once per registry. */
void op_cocoonset_metrics_init(struct op_cocoonset_metrics *families, struct cc_metrics *metrics);
/* The set is gone. Its counters stay, unless it is of a pool: such a name is never used again. */
void op_cocoonset_metrics_forget(const struct op_cocoonset_metrics *families, const struct cc_object_meta *set);
/* Event reason of a terminal main; NULL when it is not terminal. Pure. */
const char *op_failure_reason(const struct cc_pod *pod);

#endif
