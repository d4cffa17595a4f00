#include "cocoonset/pass/events.h"

#include <stddef.h>

#include "base/text.h"
#include "meta/claim.h"
#include "meta/state_loss.h"
#include "meta/vm_spec.h"

static const char *const set_labels[] = {"namespace", "cocoonset", NULL};
static const char *const placement_labels[] = {"namespace", "cocoonset", "placement", NULL};
static const char *const no_labels[] = {NULL};
static const char *const phase_labels[] = {"phase", NULL};
static const char *const cause_labels[] = {"cause", NULL};
static const char *const known_causes[] = {
    CC_LOSS_POD_REPLACED, CC_LOSS_SNAPSHOT_GONE, OP_LOSS_IMAGE_CHANGED,  OP_LOSS_SNAPSHOT_DISCARDED, OP_LOSS_REBOOTED,
    CC_LOSS_VM_STOPPED,   CC_LOSS_VM_GONE,       CC_LOSS_OLDER_SNAPSHOT, CC_LOSS_CHECKPOINT};

void op_count_loss(const struct op_cocoonset_metrics *families, const char *cause) {
    const char *label = "Other";
    for (size_t i = 0; i < CC_ARRAY_LENGTH(known_causes); i++)
        if (cc_text_equal(cause, known_causes[i]))
            label = known_causes[i];
    cc_metric_add(families->losses, 1, (const char *[]){label});
}

void op_cocoonset_metrics_init(struct op_cocoonset_metrics *families, struct cc_metrics *metrics) {
    *families = (struct op_cocoonset_metrics){0};
    if (!metrics)
        return;
    families->rebuilds = cc_metrics_counter(metrics, "cocoon_operator_subagent_rebuild_total",
                                            "Owned pods of any role that were deleted to be recreated.", set_labels);
    families->dead_letters = cc_metrics_counter(metrics, "cocoon_operator_subagent_dead_letter_total",
                                                "Owned pods that are left alone after four rebuilds.", set_labels);
    families->failed_lifecycle =
        cc_metrics_counter(metrics, "cocoon_operator_lifecycle_state_failed_observed_total",
                           "Reconciles that found the main agent failed, by the phase of its set.", phase_labels);
    families->released_pods =
        cc_metrics_counter(metrics, "cocoon_operator_slot_release_pods_deleted_total",
                           "Pods of suspended sets deleted by hibernatePolicy release.", set_labels);
    families->wakes = cc_metrics_counter(
        metrics, "cocoon_operator_slot_release_wake_total",
        "Wakes of released main agents. The placement is hint-node, where the local copy is, or pool.",
        placement_labels);
    families->wakes_unschedulable =
        cc_metrics_counter(metrics, "cocoon_operator_slot_release_wake_unschedulable_total",
                           "Reconciles that found a waking main agent without a node.", set_labels);
    families->moves_unschedulable =
        cc_metrics_counter(metrics, "cocoon_operator_migrate_unschedulable_total",
                           "Reconciles that found a moving main agent without a node.", set_labels);
    families->checkpoint_deadline =
        cc_metrics_gauge(metrics, "cocoon_operator_checkpoint_deadline_timestamp_seconds",
                         "When the set's next checkpoint is overdue: two intervals and 60 s after the last. No series "
                         "while checkpoints are off or no guest runs.",
                         set_labels);
    families->idle_suspends = cc_metrics_counter(metrics, "cocoon_operator_idle_suspend_total",
                                                 "Sets that were suspended because they were idle.", no_labels);
    families->idle_wakes =
        cc_metrics_counter(metrics, "cocoon_operator_idle_wake_total",
                           "Resumes of idle sets, by cause: connection, activity, request or edit.", cause_labels);
    families->losses = cc_metrics_counter(
        metrics, "cocoon_operator_guest_state_lost_total",
        "Guests whose memory was lost in whole or in part, by cause. An unknown cause counts as Other.", cause_labels);
}

void op_cocoonset_metrics_forget(const struct op_cocoonset_metrics *families, const struct cc_object_meta *set) {
    struct cc_metric *counters[] = {families->rebuilds, families->dead_letters, families->released_pods,
                                    families->wakes_unschedulable, families->moves_unschedulable};
    const char *labels[] = {set->namespace, set->name};
    cc_metric_remove(families->checkpoint_deadline, labels);
    if (!cc_is_pooled(set))
        return;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(counters); i++)
        cc_metric_remove(counters[i], labels);
    cc_metric_remove(families->wakes, (const char *[]){set->namespace, set->name, "hint-node"});
    cc_metric_remove(families->wakes, (const char *[]){set->namespace, set->name, "pool"});
}

const char *op_failure_reason(const struct cc_pod *pod) {
    if (cc_pod_is_lifecycle_failed(pod))
        return OP_EVENT_POD_LIFECYCLE_FAILED;
    return cc_pod_is_failed(pod) ? OP_EVENT_MAIN_AGENT_FAILED : NULL;
}
