/* Reasons and metric families of the loop. */
#ifndef OP_COCOONSET_PASS_EVENTS_H
#define OP_COCOONSET_PASS_EVENTS_H

#include "api/pod.h"
#include "obs/metrics.h"

/* Event SuspendTimedOut (Warning, CocoonSet): The suspend made no progress for 3 minutes and the set became `Failed`.
 * It is retried. */
#define OP_EVENT_SUSPEND_TIMED_OUT "SuspendTimedOut"
/* Event PodLifecycleFailed (Warning, CocoonSet): The main agent's node reported `failed`, and the set became
 * `Failed`. */
#define OP_EVENT_POD_LIFECYCLE_FAILED "PodLifecycleFailed"
/* Event MainAgentFailed (Warning, CocoonSet): The main agent's pod is `Failed`, and so is the set. */
#define OP_EVENT_MAIN_AGENT_FAILED "MainAgentFailed"
/* Event RecoveredFromFailure (Normal, CocoonSet): A main agent that had failed is Ready again. */
#define OP_EVENT_RECOVERED "RecoveredFromFailure"
/* Event MainAgentRebuilding, SubAgentRebuilding, ToolboxRebuilding (Normal, CocoonSet): The pod is deleted to be
 * recreated. */
#define OP_EVENT_MAIN_REBUILDING "MainAgentRebuilding"
#define OP_EVENT_SUB_AGENT_REBUILDING "SubAgentRebuilding"
#define OP_EVENT_TOOLBOX_REBUILDING "ToolboxRebuilding"
/* Event SubAgentDeadLetter (Warning, CocoonSet): An owned pod has used up its four rebuilds and is left alone. */
#define OP_EVENT_DEAD_LETTER "SubAgentDeadLetter"
/* Event PodNameTaken (Warning, CocoonSet): A pod that is not the set's has a name that the set needs. Nothing happens
 * to that pod. */
#define OP_EVENT_POD_NAME_TAKEN "PodNameTaken"
/* Event MalformedAnnotation (Warning, CocoonSet): `keep-awake-until` is not a time, or an annotation with the
 * operator's records cannot be read. Such a record counts as empty, so a snapshot that only it listed stays until the
 * set is deleted. */
#define OP_EVENT_MALFORMED_ANNOTATION "MalformedAnnotation"
/* Event UnreadableValue (Warning, CocoonSet): A time, duration or quantity passed the schema and cannot be read; the
 * first four are reported. */
#define OP_EVENT_UNREADABLE_VALUE "UnreadableValue"
/* Event WakeNoCapacity (Warning, CocoonSet): The main agent of a released set finds no node. */
#define OP_EVENT_WAKE_NO_CAPACITY "WakeNoCapacity"
/* Event MigrateNoCapacity (Warning, CocoonSet): A moving main agent finds no capacity on its new node. */
#define OP_EVENT_MIGRATE_NO_CAPACITY "MigrateNoCapacity"
/* Event SnapshotStorageNotFreed (Warning, CocoonSet, CocoonSnapshot): A tag was dropped, but the registry keeps its
 * manifest. */
#define OP_EVENT_STORAGE_NOT_FREED "SnapshotStorageNotFreed"
/* Event ForkCopyMissing (Warning, CocoonSet): The copy of `fromSnapshot` for a pod is gone before that pod has run, so
 * it starts as a new guest. */
#define OP_EVENT_FORK_COPY_MISSING "ForkCopyMissing"
/* Event SnapshotTagOutdated (Warning, CocoonSet): `:hibernate` named an older snapshot than the set records, or one
 * that may be older. */
#define OP_EVENT_TAG_OUTDATED "SnapshotTagOutdated"
/* Event ResumingElsewhere (Warning, CocoonSet): A hibernated pod was deleted by force, because its Node is not Ready;
 * or a pod was replaced, because its host cannot resume it or lacks the memory. */
#define OP_EVENT_RESUMING_ELSEWHERE "ResumingElsewhere"
/* Event ResumeRepeated (Warning, CocoonSet): A resume had begun, and its pod is missing without the operator having
 * seen how it ended. If the guest ran in between, that work is lost. */
#define OP_EVENT_RESUME_REPEATED "ResumeRepeated"
/* Event StartRepeated (Warning, CocoonSet): Without a registry, a new guest's pod is missing without the operator
 * having seen how it ended, and no Node lists it as saved. The guest starts again. */
#define OP_EVENT_START_REPEATED "StartRepeated"
/* Event StartNotRecorded (Warning, CocoonSet): Without a registry, the API server refuses the annotation
 * `starting-pods`, usually because the set's annotations are full. */
#define OP_EVENT_START_NOT_RECORDED "StartNotRecorded"
/* Event RestoreFailed (Warning, CocoonSet): A pod's node could not restore its snapshot. The snapshot is kept and the
 * node retries. */
#define OP_EVENT_RESTORE_FAILED "RestoreFailed"
/* Event DiscardIgnored (Warning, CocoonSet): A pod that has a VM was annotated to discard its snapshot. The annotation
 * is removed. */
#define OP_EVENT_DISCARD_IGNORED "DiscardIgnored"
/* Event ContainersNotRun (Warning, CocoonSet): Admission has added containers to a new pod, as a service mesh does.
 * They never run. */
#define OP_EVENT_CONTAINERS_NOT_RUN "ContainersNotRun"
/* Event GuestStateLost (Warning, CocoonSet): A guest booted fresh, or resumed from an older snapshot, where its memory
 * was expected. The set's `status.stateLosses` has the cause. */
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
