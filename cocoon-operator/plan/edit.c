#include "plan/edit.h"

#include "base/text.h"
#include "guest/reclaim.h"
#include "meta/mounts.h"
#include "meta/pod_metadata.h"
#include "meta/pod_reason.h"
#include "meta/state_loss.h"
#include "meta/vm_spec.h"
#include "plan/status.h"

#define BY_RETRY "request a reboot to apply the edit"
#define BY_REBOOT BY_RETRY ", or revert it"
#define BY_DELETION "delete the pod to apply the edit and boot a new guest, or revert it"

/* --- what the guest has ------------------------------------------------------------------------------------------- */

static const struct cc_guest_status *entry_of(const struct op_view *view, const char *pod_name) {
    return view->guests && view->guests->count > 0 ? op_guests_find(view->guests, pod_name) : NULL;
}

static bool is_main_name(const struct op_view *view, const char *pod_name, struct cc_arena *arena) {
    return cc_text_equal(pod_name, cc_agent_pod_name(view->set->base.meta.name, 0, arena));
}

static bool may_have_vm(const struct cc_pod *pod) {
    return op_pod_may_have_run(pod) || cc_pod_reason(pod) == CC_POD_REASON_VM_UNKNOWN;
}

struct op_sizes op_guest_sizes(const struct op_view *view, const char *pod_name, const struct cc_pod *pod,
                               struct cc_arena *arena) {
    const struct cc_guest_status *entry = entry_of(view, pod_name);
    const struct op_reboot *reboot = &view->reboot;

    if (pod && may_have_vm(pod))
        return op_sizes_of_pod(pod, arena);
    if (entry && !cc_text_is_empty(entry->size))
        return op_sizes_parse(entry->size, arena);
    if (pod && (op_pod_reports_hibernated(pod) || cc_wall_is_set(pod->start_time)))
        return op_sizes_of_pod(pod, arena);
    /* Release 0.7.0 recorded a guest's size only for its reboot. */
    bool is_recorded = op_reboot_is_active(reboot) || (entry && !cc_text_is_empty(reboot->history.obstacle));

    return is_recorded && is_main_name(view, pod_name, arena) ? reboot->previous : (struct op_sizes){0};
}

static bool is_decided(const struct op_view *view, struct cc_arena *arena) {
    return cc_text_equal(view->reboot.history.decided_sizes, op_sizes_encode(op_sizes_of_spec(view->set), arena));
}

static bool may_take_spec(const struct op_view *view, const char *pod_name, struct cc_arena *arena) {
    return is_main_name(view, pod_name, arena) && is_decided(view, arena) &&
           cc_text_is_empty(view->reboot.history.obstacle);
}

struct cc_vm_options op_options_of_kept_guest(const struct op_view *view, const char *pod_name,
                                              const struct cc_vm_options *stated, struct cc_arena *arena) {
    const struct cc_guest_status *entry = entry_of(view, pod_name);
    struct op_sizes present = op_guest_sizes(view, pod_name, NULL, arena);
    bool keeps_size = present.storage && op_sizes_differ(op_sizes_of_options(stated), present) &&
                      !may_take_spec(view, pod_name, arena);
    struct cc_vm_options options = keeps_size ? op_options_with_sizes(stated, present, arena) : *stated;

    if (entry && cc_text_is_empty(stated->network) && !cc_text_is_empty(entry->network))
        options.network = entry->network;
    return options;
}

/* --- the pod ------------------------------------------------------------------------------------------------------ */

struct subject {
    const struct op_view *view;
    const struct op_guest *guest;
    const struct cc_pod *pod; /* NULL = none */
    const struct cc_toolbox_spec *toolbox;
    const struct cc_vm_options *stated;
    struct cc_arena *arena;
};

static void keep(struct op_edit *edit, const char *field, const char *obstacle, const char *remedy) {
    edit->kept_field = field;
    edit->obstacle = obstacle;
    edit->remedy = remedy;
}

bool op_pod_has_no_guest(const struct cc_pod *pod) {
    enum op_guest_state state = op_guest_state_of(pod);

    return !cc_pod_is_managed(pod) || state == OP_GUEST_FAILED || state == OP_GUEST_UNSCHEDULED;
}

/* A resume without a network joins that of the snapshot, so only a fresh boot finds the host's default. */
static void decide_network(const struct subject *it, struct op_edit *edit) {
    const struct cc_guest_status *entry = entry_of(it->view, it->guest->pod_name);
    const char *named = cc_pod_annotation(it->pod, CC_KEY_NETWORK);

    if (!cc_pod_has_dropped_network(it->view->set, it->toolbox, it->guest->owned->slot, it->pod))
        return;
    if (cc_pod_is_managed(it->pod) && (may_have_vm(it->pod) || (entry && cc_text_equal(entry->network, named)))) {
        keep(edit, "network", "a resumed guest leaves its network only for one that the spec names",
             "name the default network, or delete the pod to boot a new guest");
    } else if (edit->pod == OP_EDIT_IN_PLACE) {
        edit->pod = OP_EDIT_NEW_POD;
        edit->field = "network";
    }
}

/* Returns why the pod's guest cannot move to a new pod, or NULL. */
static const char *find_obstacle_to_move(const struct subject *it, const char *field) {
    if (op_pod_has_no_guest(it->pod) || (cc_pod_is_lifecycle_failed(it->pod) && !cc_pod_may_hold_guest(it->pod)))
        return NULL;
    if (!cc_os_can_hibernate(cc_pod_annotation(it->pod, CC_KEY_OS)))
        return "a macOS guest cannot be hibernated";
    return !it->view->has_registry && cc_text_equal(field, CC_DRIFT_REASON_POOL)
               ? "without a registry its guest cannot leave its node"
               : NULL;
}

/* --- the size ----------------------------------------------------------------------------------------------------- */

const char *op_reboot_obstacle_of_set(const struct op_view *view) {
    if (!view->has_registry)
        return "a reboot needs a registry, and OCI_REGISTRY is \"none\"";
    if (view->set->agent.replicas > 0)
        return "a set with sub-agents cannot be rebooted";
    return cc_text_equal(cc_text_or(view->set->agent.vm.os, "linux"), "linux") ? NULL
                                                                               : "only a Linux guest can be rebooted";
}

/* The edit may come with the end of the pause, which the record shows until every pod has been asked to resume. */
static bool is_paused(const struct subject *it) {
    return cc_cocoonset_is_suspended(it->view->set) || op_view_phase_is(it->view, OP_PHASE_SUSPENDED) ||
           op_reclaim_is_suspended(it->view->record, it->guest->vm_name) || it->guest->hold.hibernates ||
           cc_cocoonset_is_restoring(it->view->set);
}

/* A guest that is still starting could not sync. */
static bool is_running(const struct cc_pod *pod) {
    return pod && op_pod_has_vm(pod) && !op_pod_has_no_guest(pod) && !cc_pod_has_id_of_lost_vm(pod) &&
           !cc_pod_is_hibernating(pod) && !op_pod_reports_hibernated(pod) &&
           !cc_text_equal(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_CREATING);
}

const char *op_obstacle_to_mounts(const struct cc_cocoonset *set, const struct cc_pod *pod) {
    return !cc_text_is_empty(set->agent.vm.mounts) && is_running(pod) && !*cc_pod_annotation(pod, CC_KEY_MOUNTED)
               ? "the guest cannot mount images, because release 0.7.0 or earlier has created it, or its node lacks "
                 "the label " CC_KEY_MOUNTS_IMAGES
               : NULL;
}

/* A guest that has resumed a snapshot has the mounts of that, whatever its pod lists. No edit has asked for a reboot,
 * so the difference is only reported. A spec without mounts accepts any. */
static void explain_resumed_mounts(const struct subject *it, struct op_edit *edit) {
    const char *stated = it->stated->mounts, *mounted = cc_pod_annotation(it->pod, CC_KEY_MOUNTED);

    if (cc_text_is_empty(stated) || it->guest->owned->kind != OP_POD_MAIN || !is_running(it->pod) ||
        op_reboot_is_active(&it->view->reboot) || cc_text_equal(cc_mounts_canonical(mounted, it->arena), stated))
        return;
    const char *obstacle = op_obstacle_to_mounts(it->view->set, it->pod);

    keep(edit, "mounts", cc_text_or(obstacle, "the guest has resumed a snapshot with other mounts"),
         obstacle || op_reboot_obstacle_of_set(it->view) ? BY_DELETION : BY_REBOOT);
}

static bool edits_mounts(const struct subject *it, struct op_sizes present) {
    return !cc_text_equal(it->stated->mounts, present.mounts);
}

static const char *name_edit(const struct subject *it, struct op_sizes present) {
    if (!edits_mounts(it, present))
        return "size";
    present.mounts = it->stated->mounts;
    return op_sizes_differ(op_sizes_of_options(it->stated), present) ? "size and mounts" : "mounts";
}

/* A guest that has resumed a snapshot may already have the mounts that an edit lists, and then needs no reboot. */
static struct op_sizes with_resumed_mounts(const struct subject *it, struct op_sizes present) {
    const char *mounted = it->pod ? cc_pod_annotation(it->pod, CC_KEY_MOUNTED) : "";

    if (*mounted && cc_text_equal(cc_mounts_canonical(mounted, it->arena), it->stated->mounts))
        present.mounts = it->stated->mounts;
    return present;
}

/* For a main agent whose size or mounts were edited. */
static void decide_reboot(const struct subject *it, struct op_sizes present, struct op_edit *edit) {
    const struct op_view *view = it->view;
    const char *field = name_edit(it, present);
    const char *obstacle = op_reboot_obstacle_of_set(view), *remedy = obstacle ? BY_DELETION : BY_REBOOT;

    if (is_decided(view, it->arena)) {
        edit->size = OP_SIZE_DECIDED;
        if (!cc_text_is_empty(view->reboot.history.obstacle))
            keep(edit, field, view->reboot.history.obstacle,
                 obstacle || view->reboot.history.is_unsupported ? BY_DELETION
                 : edits_mounts(it, present)                     ? "correct or revert the mounts, or " BY_RETRY
                                                                 : BY_REBOOT);
        return;
    }
    if (view->has_registry && cc_os_can_hibernate(it->stated->os) &&
        op_sizes_give_same_guest(with_resumed_mounts(it, present), op_sizes_of_spec(view->set), it->pod)) {
        edit->size = OP_SIZE_NEW_POD;
        return;
    }
    if (!obstacle && !cc_text_equal_fold(view->set->agent.mode, "run"))
        obstacle = edits_mounts(it, present) ? "a clone has the mounts of its source until it is rebooted"
                                             : "a clone has the size of its source until it is rebooted";
    if (!obstacle && is_paused(it))
        obstacle = edits_mounts(it, present) ? "the guest was hibernated when the mounts were edited"
                                             : "the guest was hibernated when the size was edited";
    edit->size = obstacle ? OP_SIZE_DECLINE : is_running(it->pod) ? OP_SIZE_REBOOT : OP_SIZE_WAITS;
    if (obstacle)
        keep(edit, field, obstacle, remedy);
}

/* Its node may run a guest that it has not been able to report. */
static bool is_booting(const struct cc_pod *pod) {
    return !op_pod_has_no_guest(pod) &&
           cc_text_equal(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_CREATING);
}

static void decide_size(const struct subject *it, struct op_edit *edit) {
    const struct op_owned_pod *owned = it->guest->owned;
    const char *pod_name = it->guest->pod_name;
    struct op_sizes present = op_guest_sizes(it->view, pod_name, it->pod, it->arena);
    bool pod_differs = it->pod && cc_pod_has_size_drift(it->view->set, it->toolbox, owned->slot, it->pod);

    if (owned->kind == OP_POD_MAIN && op_reboot_is_active(&it->view->reboot)) {
        edit->size = OP_SIZE_WAITS;
        return;
    }
    /* A new sub-agent has the size of its main agent, whatever the spec says. */
    if (!present.storage || (it->pod && (!cc_pod_is_managed(it->pod) || cc_pod_is_failed(it->pod)))) {
        if (pod_differs && is_booting(it->pod))
            edit->size = OP_SIZE_WAITS;
        else if (pod_differs && owned->kind != OP_POD_SUB_AGENT)
            *edit = (struct op_edit){.pod = OP_EDIT_REBUILD, .field = "size"};
        return;
    }
    bool pod_fits_guest = it->pod && cc_text_equal(op_sizes_encode(op_sizes_of_pod(it->pod, it->arena), it->arena),
                                                   op_sizes_encode(present, it->arena));
    bool is_edited = pod_fits_guest ? pod_differs : op_sizes_differ(op_sizes_of_options(it->stated), present);

    if (is_edited && owned->kind == OP_POD_MAIN) {
        decide_reboot(it, present, edit);
    } else if (is_edited) {
        edit->size = OP_SIZE_DECIDED;
        keep(edit, name_edit(it, present), "only a main agent can be rebooted", BY_DELETION);
    }
    bool gets_spec = !is_edited || may_take_spec(it->view, pod_name, it->arena);

    if (it->pod && edit->pod == OP_EDIT_IN_PLACE && (gets_spec ? pod_differs : !pod_fits_guest)) {
        edit->pod = OP_EDIT_NEW_POD;
        edit->field = "size";
    }
}

/* --- the decision ------------------------------------------------------------------------------------------------- */

struct op_edit op_edit_decide(const struct op_view *view, const struct op_guest *guest) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct subject it = {view, guest, guest->owned->pod, .arena = &arena};
    struct op_edit edit = {.field = ""};

    if (!view->set->has_spec || !op_is_in_spec(view->set, guest->owned, &it.toolbox))
        return edit;
    it.stated = it.toolbox ? &it.toolbox->vm : &view->set->agent.vm;
    enum cc_drift drift = it.pod ? op_drift_of(view->set, guest->owned, &edit.field) : CC_DRIFT_NONE;

    edit.pod = drift == CC_DRIFT_VM ? OP_EDIT_REBUILD : drift == CC_DRIFT_POD ? OP_EDIT_NEW_POD : OP_EDIT_IN_PLACE;
    if (drift == CC_DRIFT_VM)
        return edit;
    /* Nothing else differs for most pods in most reconciles. */
    if (drift == CC_DRIFT_NONE && it.pod && may_have_vm(it.pod)) {
        explain_resumed_mounts(&it, &edit);
        return edit;
    }
    if (it.pod)
        decide_network(&it, &edit);
    decide_size(&it, &edit);
    const char *obstacle = edit.pod == OP_EDIT_NEW_POD ? find_obstacle_to_move(&it, edit.field) : NULL;

    if (obstacle) {
        edit.pod = OP_EDIT_IN_PLACE;
        keep(&edit, edit.field, obstacle, BY_DELETION);
    }
    return edit;
}
