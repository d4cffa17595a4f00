#include "plan/predicates.h"

#include "api/summary.h"
#include "base/text.h"
#include "meta/program.h"
#include "meta/vm_spec.h"
#include "plan/network.h"
#include "plan/status.h"
#include "plan/waiting.h"

static bool deletion_began(const struct cc_object_meta *before, const struct cc_object_meta *after) {
    return !cc_object_is_deleting(before) && cc_object_is_deleting(after);
}

/* Whoever replaces the whole object by that of a file (`kubectl replace`, `helm upgrade --force`) takes our finalizer
 * off it, and our books with it. Unless a pass puts them back, a set deleted after that leaves its snapshots behind. */
static bool lost_finalizer(const struct cc_object_meta *before, const struct cc_object_meta *after) {
    return !cc_object_is_deleting(after) && cc_strlist_has(&before->finalizers, CC_FINALIZER_SET) &&
           !cc_strlist_has(&after->finalizers, CC_FINALIZER_SET);
}

bool op_set_is_edited(const struct cc_cocoonset *before, const struct cc_cocoonset *after) {
    /* Another UID is another set: the store saw a deletion and a creation as one update. */
    if (!cc_text_equal(before->base.meta.uid, after->base.meta.uid))
        return true;
    return before->base.meta.generation != after->base.meta.generation ||
           cc_cocoonset_is_suspended(before) != cc_cocoonset_is_suspended(after) ||
           !cc_text_equal(before->activity.suspend_reason, after->activity.suspend_reason) ||
           !cc_text_equal(before->restore_status.phase, after->restore_status.phase) ||
           !cc_text_equal(before->origin_status.phase, after->origin_status.phase) ||
           deletion_began(&before->base.meta, &after->base.meta) ||
           lost_finalizer(&before->base.meta, &after->base.meta) ||
           op_status_omits_ready(before) != op_status_omits_ready(after);
}

/* A set is not idle while the record lists one of its VMs. Deleting the tag may be the last thing that happens to a
 * woken set, after its nodes have reported the guests idle. */
static bool may_have_become_idle(const struct cc_cocoonset *before, const struct cc_cocoonset *after) {
    return after->idle.suspend_after_s > 0 && !cc_cocoonset_is_suspended(after) &&
           !cc_text_equal(cc_strmap_text(&before->base.meta.annotations, CC_KEY_HIBERNATE_RECLAIM),
                          cc_strmap_text(&after->base.meta.annotations, CC_KEY_HIBERNATE_RECLAIM));
}

bool op_set_update_is_relevant(const struct cc_cocoonset *before, const struct cc_cocoonset *after) {
    return op_set_is_edited(before, after) || !cc_cocoonset_status_equal(&before->status, &after->status) ||
           may_have_become_idle(before, after) ||
           !cc_text_equal(cc_strmap_text(&before->base.meta.annotations, CC_KEY_CREATED_BY),
                          cc_strmap_text(&after->base.meta.annotations, CC_KEY_CREATED_BY));
}

static bool program_changed(const struct cc_pod *before, const struct cc_pod *after) {
    const struct cc_condition *was = cc_pod_program_problem(before), *is = cc_pod_program_problem(after);

    return cc_pod_program_is_ready(before) != cc_pod_program_is_ready(after) ||
           !cc_text_equal(was ? was->message : "", is ? is->message : "");
}

bool op_pod_update_is_relevant(const struct cc_pod *before, const struct cc_pod *after) {
    if (!cc_text_equal(before->base.meta.uid, after->base.meta.uid))
        return true;
    return deletion_began(&before->base.meta, &after->base.meta) || !cc_text_equal(before->phase, after->phase) ||
           cc_pod_is_ready(before) != cc_pod_is_ready(after) || op_network_report_changed(before, after) ||
           program_changed(before, after) || op_pod_lacks_space(before) != op_pod_lacks_space(after) ||
           !cc_text_equal(op_pod_stop(before), op_pod_stop(after)) ||
           !cc_text_equal(cc_pod_unschedulable(before), cc_pod_unschedulable(after)) ||
           !cc_text_equal(op_pod_failure(before), op_pod_failure(after)) ||
           !cc_strmap_equal(&before->base.meta.labels, &after->base.meta.labels) ||
           !cc_strmap_equal(&before->base.meta.annotations, &after->base.meta.annotations);
}

const char *op_pod_set_name(const struct cc_pod *pod) {
    const struct cc_owner_reference *owner = cc_object_controller(&pod->base.meta);
    if (!owner || !cc_text_equal(owner->kind, cc_cocoonset_resource.kind) || cc_text_is_empty(owner->name))
        return NULL;
    /* Any version of our group: the reference may have been written by another one. */
    return cc_text_starts_with(owner->api_version, "cocoonset.cocoonstack.io/") ? owner->name : NULL;
}
