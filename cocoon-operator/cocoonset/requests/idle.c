#include "cocoonset/requests/idle.h"

#include <string.h>

#include "base/date_time.h"
#include "base/text.h"
#include "cocoonset/pass/pod_writes.h"
#include "cocoonset/pass/status_writes.h"
#include "cocoonset/requests/expiry_policy.h"
#include "guest/reclaim.h"
#include "meta/idle.h"
#include "meta/program.h"
#include "meta/vm_spec.h"
#include "plan/decide.h"
#include "store/copies.h"

#define WAKE_REQUEST_BYTES_MAX 256
#define RECHECK_LONGEST_MS 3600000 /* the clock may be set meanwhile */

/* False when that time has come. Otherwise a reconcile follows then. */
static bool is_ahead(struct op_pass *pass, struct cc_wall time, int64_t further_ms) {
    int64_t left_ms = time.ns / CC_NS_PER_MS + further_ms - cc_now_wall().ns / CC_NS_PER_MS;
    if (left_ms > 0)
        op_pass_recheck_after(pass, left_ms < RECHECK_LONGEST_MS ? left_ms : RECHECK_LONGEST_MS);
    return left_ms > 0;
}

/* --- what is known of its use ------------------------------------------------------------------------------------- */

static bool is_kept_awake(struct op_pass *pass) {
    const char *text = op_pass_set_annotation(pass, CC_KEY_KEEP_AWAKE);
    struct cc_wall until;
    if (!*text || cc_date_time_parse(text, &until))
        return *text && is_ahead(pass, until, 0);
    op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_MALFORMED_ANNOTATION,
                  "annotation " CC_KEY_KEEP_AWAKE " is not a time such as 2030-01-31T18:00:00Z: the set stays awake "
                  "until it is corrected or removed");
    return true;
}

/* A pod that is hibernated for another reason has no say. */
static bool is_held_otherwise(const struct cc_pod *pod) {
    return cc_pod_is_hibernating(pod) && !cc_pod_hibernates_if_idle(pod);
}

static bool is_any_in_use(const struct op_pass *pass) {
    for (size_t i = 0; i < pass->pods.count; i++) {
        const struct cc_pod *pod = pass->pods.items[i].pod;
        if (!is_held_otherwise(pod) && cc_text_equal(cc_pod_annotation(pod, CC_KEY_ACTIVITY), CC_ACTIVITY_IN_USE))
            return true;
    }
    return false;
}

/* Every VM of the spec is reported idle. *last grows to their last use. */
static bool are_all_idle(struct op_pass *pass, struct cc_wall *last) {
    struct cc_strlist slots;
    bool has_report = false;
    op_managed_slots(pass->set, &pass->arena, &slots);
    for (size_t i = 0; i < slots.count; i++) {
        const struct op_owned_pod *owned = op_pods_find(&pass->pods, slots.items[i]);
        struct cc_wall since;
        if (owned && op_pass_hold(pass, slots.items[i]).hibernates && is_held_otherwise(owned->pod))
            continue;
        /* One that is still recorded has the tag of its last hibernate, which must not pass for that of the next. */
        if (!owned || !cc_pod_guest_is_ready(owned->pod) || cc_pod_is_hibernating(owned->pod) ||
            op_reclaim_has(&pass->record, cc_pod_annotation(owned->pod, CC_KEY_VM_NAME)) ||
            op_drift_of(pass->set, owned, NULL) == CC_DRIFT_VM ||
            !cc_idle_report_parse(cc_pod_annotation(owned->pod, CC_KEY_ACTIVITY),
                                  cc_pod_annotation(owned->pod, CC_KEY_VM_ID), &since))
            return false;
        last->ns = since.ns > last->ns ? since.ns : last->ns;
        has_report = true;
    }
    return has_report && !is_any_in_use(pass);
}

/* Why an idle set resumes; NULL = it does not. request: the wake request if it is new, else NULL. */
static const char *wake_cause(struct op_pass *pass, const char *request) {
    if (request)
        return cc_text_starts_with(request, CC_WAKE_BY_CONNECTION) ? "connection" : "request";
    if (op_reboot_is_active(&pass->reboot))
        return "request";
    if (pass->set->idle.suspend_after_s == 0 || is_kept_awake(pass))
        return "edit";
    return is_any_in_use(pass) ? "activity" : NULL;
}

/* --- the decision ------------------------------------------------------------------------------------------------- */

struct decision {
    struct cc_activity_status status;
    const char *wake_cause; /* NULL = none */
};

static struct decision decide(struct op_pass *pass, bool is_expired) {
    const struct cc_cocoonset *set = pass->set;
    const char *annotated = op_pass_set_annotation(pass, CC_KEY_WAKE_REQUEST);
    const char *request =
        cc_arena_strndup(&pass->arena, annotated, cc_utf8_cut(annotated, strlen(annotated), WAKE_REQUEST_BYTES_MAX));
    bool is_requested = *request && !cc_text_equal(request, set->activity.wake_request);
    struct decision next = {.status = set->activity};
    struct cc_wall last = set->activity.last_activity;
    next.status.suspend_reason = is_expired ? CC_SUSPEND_EXPIRED : "";
    if (is_requested && set->idle.suspend_after_s > 0) {
        next.status.wake_request = request;
        next.status.last_activity = cc_now_wall();
    }
    if (is_expired || set->suspend || cc_cocoonset_is_restoring(set))
        return next;
    if (cc_cocoonset_is_idle_suspended(set)) {
        next.wake_cause = wake_cause(pass, is_requested ? request : NULL);
        if (next.wake_cause)
            next.status.last_activity = cc_now_wall();
        else
            next.status.suspend_reason = CC_SUSPEND_IDLE;
    } else if (set->idle.suspend_after_s > 0 && !is_requested && !op_reboot_is_active(&pass->reboot) &&
               are_all_idle(pass, &last) && !is_kept_awake(pass) &&
               !is_ahead(pass, last, set->idle.suspend_after_s * 1000)) {
        next.status.suspend_reason = CC_SUSPEND_IDLE;
        next.status.last_activity = last;
    }
    if (is_requested && set->idle.suspend_after_s > 0)
        op_pass_recheck_after(pass, set->idle.suspend_after_s * 1000);
    return next;
}

static void announce(struct op_pass *pass, const char *old_reason, const struct decision *decision) {
    const char *reason = decision->status.suspend_reason;
    char time[CC_RFC3339_BYTES];
    if (decision->wake_cause) {
        cc_metric_add(pass->controller->metrics.idle_wakes, 1, (const char *[]){decision->wake_cause});
        op_pass_event(pass, CC_EVENT_NORMAL, OP_EVENT_IDLE_WAKE, "the set resumes (cause: %s)", decision->wake_cause);
    } else if (cc_text_equal(reason, old_reason)) {
        return;
    } else if (cc_text_equal(reason, CC_SUSPEND_IDLE)) {
        cc_metric_add(pass->controller->metrics.idle_suspends, 1, NULL);
        op_pass_event(pass, CC_EVENT_NORMAL, OP_EVENT_IDLE_SUSPEND, "no VM has been in use since %s",
                      cc_rfc3339_seconds(decision->status.last_activity, time));
    } else if (*reason) {
        op_pass_event(pass, CC_EVENT_NORMAL, OP_EVENT_EXPIRED,
                      "spec.lifecycle.shutdownTime has passed: the set is suspended");
    }
}

CC_YIELDS static int store(struct op_pass *pass, const struct decision *decision, struct cc_err *err) {
    const struct cc_activity_status *old = &pass->set->activity, *next = &decision->status;
    char time[CC_RFC3339_BYTES];
    if (cc_text_equal(old->suspend_reason, next->suspend_reason) &&
        cc_text_equal(old->wake_request, next->wake_request))
        return 0;
    json_t *fields =
        json_pack("{s:s?, s:s?, s:s?}", "suspendReason", *next->suspend_reason ? next->suspend_reason : NULL,
                  "wakeRequest", cc_text_is_empty(next->wake_request) ? NULL : next->wake_request, "lastActivityTime",
                  cc_wall_is_set(next->last_activity) ? cc_rfc3339_seconds(next->last_activity, time) : NULL);
    int rc = op_pass_write_fields(pass, fields, err);
    if (rc == 0)
        announce(pass, old->suspend_reason, decision);
    return rc;
}

/* Only the version that was read: its user may have moved the time since. */
CC_YIELDS static int delete_set(struct op_pass *pass, const char *field, struct cc_err *err) {
    const struct cc_object_meta *meta = &pass->set->base.meta;
    int rc = cc_kube_delete(pass->controller->options.kube,
                            &(struct cc_kube_ref){&cc_cocoonset_resource, meta->namespace, meta->name, NULL},
                            &(struct cc_kube_delete_options){meta->uid, -1, meta->resource_version}, err);
    if (rc == 0)
        op_pass_event(pass, CC_EVENT_NORMAL, OP_EVENT_EXPIRED, "%s has passed: the set is deleted", field);
    return rc == 0 || rc == CC_NOT_FOUND ? 0 : cc_err_wrap(err, "delete the expired set");
}

/* A CocoonHibernation holds whether or not the guest is in use, and its controller knows nothing of the condition. */
CC_YIELDS static int drop_conditions(struct op_pass *pass, struct cc_err *err) {
    int rc = 0;
    for (size_t i = 0; i < pass->pods.count && rc == 0; i++) {
        struct op_owned_pod *owned = &pass->pods.items[i];
        if (cc_strmap_has(&owned->pod->base.meta.annotations, CC_KEY_HIBERNATE_IF_IDLE) &&
            (!cc_pod_is_hibernating(owned->pod) || op_pass_hold(pass, owned->pod->base.meta.name).hibernates))
            rc = op_pass_annotate_pod(pass, owned, (struct cc_pair){CC_KEY_HIBERNATE_IF_IDLE, NULL}, false, err);
    }
    return rc;
}

/* A connection that reached the guest while it is being stopped would be lost. The status has whole seconds. */
static bool waits_for_service(struct op_pass *pass) {
    const struct cc_service *service = &pass->set->service;
    if (!cc_cocoonset_is_idle_suspended(pass->set) || service->port_count == 0 || !pass->pods.main ||
        cc_pod_is_hibernating(pass->pods.main->pod))
        return false;
    if (cc_wall_is_set(service->holding_since))
        return is_ahead(pass, service->holding_since, (pass->controller->options.endpoints_delay_s + 1) * 1000);
    op_pass_recheck_after(pass, OP_REQUEUE_WRITE_MS);
    return true;
}

static bool has_expired(struct op_pass *pass) {
    return cc_wall_is_set(pass->set->expiry.time) && !is_ahead(pass, pass->set->expiry.time, 0);
}

int op_step_delete_expired(struct op_pass *pass, bool *ret_ends, struct cc_err *err) {
    int rc = op_expiry_decide(pass, err);
    *ret_ends = op_pass_is_overtaken(pass);
    if (rc != 0 || *ret_ends)
        return rc;
    *ret_ends = cc_wall_is_set(pass->set->fork.deadline) && !is_ahead(pass, pass->set->fork.deadline, 0);
    if (*ret_ends)
        return delete_set(pass, "spec.fork.deadline", err);
    *ret_ends = op_expiry_deletes(pass->set) && has_expired(pass);
    return *ret_ends ? delete_set(pass, "spec.lifecycle.shutdownTime", err) : 0;
}

int op_step_idle(struct op_pass *pass, bool *ret_ends, struct cc_err *err) {
    struct decision decision = decide(pass, !op_expiry_deletes(pass->set) && has_expired(pass));
    int rc = store(pass, &decision, err);
    *ret_ends = op_pass_is_overtaken(pass) || waits_for_service(pass);
    return rc != 0 || *ret_ends ? rc : drop_conditions(pass, err);
}
