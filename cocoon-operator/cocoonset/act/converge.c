#include "cocoonset/act/converge.h"

#include "base/text.h"
#include "cocoonset/act/actions.h"
#include "cocoonset/act/create.h"
#include "cocoonset/memory/checkpoints.h"
#include "cocoonset/memory/late_writes.h"
#include "cocoonset/memory/undo.h"
#include "cocoonset/pass/late_creates.h"
#include "cocoonset/pass/pod_writes.h"
#include "cocoonset/pass/set_writes.h"
#include "cocoonset/pass/status_writes.h"
#include "meta/program.h"
#include "meta/vm_spec.h"
#include "plan/decide.h"
#include "plan/edit.h"
#include "plan/status.h"
#include "store/tags.h"

#define FAILURES_MAX 8 /* after so many the cause is not the guests' own, and each may have waited for a timeout */
#define CREATES_PER_WRITE 128 /* of the set's records */

struct machine {
    struct op_guest guest;
    struct op_decision next;
    bool is_read_live, has_ended;
};

struct run {
    struct op_pass *pass;
    struct op_decision (*decide)(const struct op_view *view, const struct op_guest *guest);
    struct op_view view;
    struct machine *machines; /* one for each pod, in the same order */
    const char *phase;
    int64_t wait_ms;
    bool has_created;
    size_t failures;
    struct cc_err first_failure;
};

/* NULL for the other phases. */
static const char *transit_of(const char *phase) {
    return cc_text_equal(phase, OP_PHASE_MIGRATING) ? "migrate" : cc_text_equal(phase, OP_PHASE_WAKING) ? "wake" : NULL;
}

static void wait_at_most(struct run *run, int64_t wait_ms) {
    if (wait_ms > 0 && (run->wait_ms == 0 || wait_ms < run->wait_ms))
        run->wait_ms = wait_ms;
}

/* Nothing may act on records that could not be stored, or on a set that has changed. */
static void fail(struct run *run, const char *operation, struct cc_err *failure) {
    bool is_fatal = failure->code == CC_CANCELED || failure->code == CC_CONFLICT ||
                    run->pass->written.has_store_failed || run->pass->written.has_status_failed;
    if (operation)
        cc_err_wrap(failure, "%s", operation);
    if (run->failures == 0 || is_fatal)
        run->first_failure = *failure;
    run->failures = is_fatal ? FAILURES_MAX : run->failures + 1;
}

static int end(const struct run *run, struct cc_err *err) {
    *err = run->first_failure;
    return err->code;
}

/* --- observe and decide ------------------------------------------------------------------------------------------- */

static struct machine machine_of(struct op_owned_pod *owned) {
    return (struct machine){.guest = {.pod_name = owned->pod->base.meta.name,
                                      .vm_name = cc_pod_annotation(owned->pod, CC_KEY_VM_NAME),
                                      .owned = owned,
                                      .is_misplaced = true}};
}

static bool has_valid_replicas(const struct cc_cocoonset *set) {
    return set->agent.replicas >= 0 && set->agent.replicas <= CC_REPLICAS_MAX;
}

static struct run begin(struct op_pass *pass) {
    const struct op_pods *pods = &pass->pods;
    struct run run = {pass, op_decide, op_pass_view(pass),
                      .machines = CC_ARENA_ARRAY(&pass->arena, struct machine, pods->count + 1)};

    for (size_t i = 0; i < pods->count; i++)
        run.machines[i] = machine_of(&pods->items[i]);
    if (pods->main)
        run.machines[pods->main - pods->items].guest.is_misplaced = false;
    for (size_t i = has_valid_replicas(pass->set) ? pods->sub_agent_count : 0; i-- > 0;)
        run.machines[pods->sub_agents[i] - pods->items].guest.is_misplaced = false;
    for (size_t i = op_toolboxes_check(pass->set, NULL) == 0 ? pods->toolbox_count : 0; i-- > 0;)
        run.machines[pods->toolboxes[i] - pods->items].guest.is_misplaced = false;
    return run;
}

/* The CocoonHibernations of the whole namespace are listed only for a pod that one could hold. */
static struct op_decision decide(struct run *run, struct op_guest *guest) {
    struct op_pass *pass = run->pass;
    const struct cc_pod *pod = guest->owned->pod;

    run->view.set = pass->set;
    run->view.last_node = op_pass_set_annotation(pass, CC_KEY_HIBERNATED_ON_NODE);
    guest->rebuilds = cc_rebuild_find(&pass->rebuilds, guest->pod_name);
    if (pod && run->decide == op_decide && !pass->was_suspended) {
        guest->keeps_snapshot =
            op_lacks_first_checkpoint(pass, pod) || op_undo_is_pending(&pass->snapshots, guest->pod_name, "");
        /* Clean-ups that keep failing must not end the reconcile before it has created the missing pods. */
        guest->keeps_snapshot |= run->failures >= FAILURES_MAX / 2 || op_late_copies_are_pending(pass);
        if (cc_pod_is_hibernating(pod) ||
            (guest->owned == pass->pods.main &&
             (op_is_off_target(pass->set, pod) || op_pass_phase_is(pass, OP_PHASE_MIGRATING))))
            guest->hold = op_pass_hold(pass, guest->pod_name);
    }
    return run->decide(&run->view, guest);
}

/* Decides, and reads what the decision asks for. False: nothing more is done for this guest in this reconcile. */
CC_YIELDS static bool resolve(struct run *run, struct machine *it) {
    struct cc_err failure = {0};
    bool is_present = false;
    int rc = 0;

    if (it->has_ended || run->failures >= FAILURES_MAX)
        return false;
    it->next = decide(run, &it->guest);
    if (it->next.action == OP_DO_READ_TAG) {
        rc = op_has_snapshot(op_pass_registry(run->pass), it->guest.vm_name, &is_present, &failure);
        it->guest.tag = rc != 0 ? OP_UNREAD : is_present ? OP_PRESENT : OP_ABSENT;
        it->next = decide(run, &it->guest);
    }
    if (rc == 0 && (it->next.guards & OP_IF_POD_AGREES) && !it->is_read_live) {
        rc = op_pass_read_pod(run->pass, it->guest.owned, &is_present, &failure);
        it->is_read_live = true;
        it->next = decide(run, &it->guest);
        is_present = is_present && !cc_object_is_deleting(&it->guest.owned->pod->base.meta);
        it->has_ended = !is_present || !(it->next.guards & OP_IF_POD_AGREES);
        if (it->has_ended)
            wait_at_most(run, is_present ? OP_REQUEUE_WRITE_MS : OP_REQUEUE_WAIT_MS);
    }
    if (rc != 0)
        fail(run, transit_of(it->next.phase), &failure);
    it->has_ended |= rc != 0;
    return !it->has_ended;
}

/* --- act ---------------------------------------------------------------------------------------------------------- */

/* The set's phase follows its main. A clean-up that fails does not keep the other guests waiting. */
static void follow_main(struct run *run, const struct machine *main) {
    const struct cc_pod *pod = main->guest.owned->pod;
    const struct op_decision *next = &main->next;
    bool cleans_up = next->action == OP_DO_COLLECT || next->action == OP_DO_FORGET_NODE;

    run->phase = next->phase;
    run->view.has_main_failed = cc_pod_is_terminal(pod);
    run->pass->is_past_wake = !transit_of(next->phase);
    run->view.is_main_ready = cleans_up ? cc_pod_guest_is_ready(pod) && !op_is_off_target(run->view.set, pod) &&
                                              op_edit_decide(&run->view, &main->guest).pod == OP_EDIT_IN_PLACE
                                        : next->action == OP_DO_NOTHING && !next->phase && next->wait_ms == 0;
    run->view.is_main_ready &= !op_reboot_is_active(&run->view.reboot);
}

/* A resume or a clean-up that has succeeded lets the guest take its next step at once. A move shows each in its phase.
 */
CC_YIELDS static void step(struct run *run, struct machine *it) {
    const struct op_decision *next = &it->next;
    struct cc_err failure = {0};

    if (it->guest.owned == run->pass->pods.main)
        follow_main(run, it);
    int rc = next->action == OP_DO_REMOVE ? 0 : op_carry_out(run->pass, &run->view, &it->guest, next, &failure);
    if (rc == 0)
        op_announce(run->pass, &run->view, &it->guest, next);
    else if (rc != CC_NOT_FOUND || op_guest_state_of(it->guest.owned->pod) != OP_GUEST_TERMINATING)
        fail(run, transit_of(next->phase), &failure);
    bool is_done =
        (next->action == OP_DO_RESUME && !cc_pod_is_hibernating(it->guest.owned->pod) && it->guest.tag == OP_UNREAD) ||
        (next->action == OP_DO_COLLECT && it->guest.tag == OP_ABSENT) ||
        (next->action == OP_DO_FORGET_NODE && next->wait_ms == 0 &&
         !*op_pass_set_annotation(run->pass, CC_KEY_HIBERNATED_ON_NODE));
    it->has_ended = rc != 0 || !is_done || cc_text_equal(next->phase, OP_PHASE_MIGRATING);
    if (it->has_ended)
        wait_at_most(run, next->wait_ms);
}

CC_YIELDS static void advance(struct run *run, struct machine *it) {
    while (resolve(run, it))
        step(run, it);
}

/* All resumes are recorded in one write, before the first. With a registry the tag restores a VM whose pod goes after
 * that. Without one only the record does, so the VMs stay suspended there until every pod has been asked. */
CC_YIELDS static void resume_all(struct run *run) {
    struct op_pass *pass = run->pass;
    struct op_pods_by_vm by_vm = op_pods_sort_by_vm(&pass->pods, &pass->arena);
    struct machine **resumed = CC_ARENA_ARRAY(&pass->arena, struct machine *, pass->pods.count + 1);
    size_t count = 0;

    for (struct machine *it = run->machines; it < run->machines + pass->pods.count; it++) {
        if (!cc_pod_is_hibernating(it->guest.owned->pod) || !resolve(run, it) ||
            (it->next.guards & OP_IF_SET_UNCHANGED))
            continue;
        if (cc_pod_is_managed(it->guest.owned->pod))
            op_pass_record(pass, it->guest.vm_name, it->next.record);
        if (it->next.action == OP_DO_RESUME) {
            op_record_set_stage(&pass->memories, it->guest.pod_name, OP_MEMORY_RESUMING);
            resumed[count++] = it;
        }
    }
    if (run->failures >= FAILURES_MAX || (count == 0 && !op_reclaim_has_suspended(&pass->record)))
        return;
    for (size_t i = 0; i < pass->record.vms.count; i++) {
        const char *vm_name = pass->record.vms.items[i];
        if (op_reclaim_is_suspended(&pass->record, vm_name) && !op_pods_by_vm_find(&by_vm, vm_name))
            op_pass_record(pass, vm_name, OP_VM_ON_POD_GONE);
    }
    op_pass_record_resume(pass, run->view.has_registry);
    for (size_t i = 0; i < count && run->failures < FAILURES_MAX; i++) {
        const struct op_guest *guest = &resumed[i]->guest;
        step(run, resumed[i]);
        if (op_guest_state_of(guest->owned->pod) == OP_GUEST_TERMINATING &&
            op_reclaim_has(&pass->record, guest->vm_name) &&
            (run->view.has_registry || op_reclaim_is_suspended(&pass->record, guest->vm_name)))
            op_pass_record(pass, guest->vm_name, OP_VM_ON_POD_GONE);
    }
    op_pass_record_resume(pass, run->failures == 0);
}

static bool is_to_create(struct run *run, enum op_pod_kind kind, struct op_creation *item) {
    struct op_decision next =
        decide(run, &(struct op_guest){.pod_name = item->pod_name, .owned = &(struct op_owned_pod){.kind = kind}});
    item->phase = next.phase;
    return next.action == OP_DO_CREATE;
}

CC_YIELDS static void create_main(struct run *run) {
    struct op_pass *pass = run->pass;
    struct op_creation main = {.pod_name = cc_agent_pod_name(op_pass_set_name(pass), 0, &pass->arena)};
    struct cc_err failure = {0};

    if (!is_to_create(run, OP_POD_MAIN, &main) || run->failures >= FAILURES_MAX) {
        run->phase = main.phase;
        return;
    }
    if (op_create_pods(pass, &main, 1, &failure) != 0)
        fail(run, transit_of(main.phase), &failure);
    pass->is_past_wake = !main.phase;
    run->has_created = main.is_created;
    run->phase = run->has_created ? main.phase : NULL;
    wait_at_most(run, OP_REQUEUE_WAIT_MS);
}

CC_YIELDS static void create_all(struct run *run, struct op_creation *items, size_t count) {
    struct cc_err failure = {0};

    for (size_t i = 0; i < count && run->failures < FAILURES_MAX; i += CREATES_PER_WRITE)
        if (op_create_pods(run->pass, items + i, count - i < CREATES_PER_WRITE ? count - i : CREATES_PER_WRITE,
                           &failure) != 0)
            fail(run, items->toolbox ? "toolboxes" : "sub-agents", &failure);
    for (size_t i = 0; i < count; i++) {
        run->has_created |= items[i].is_created;
        wait_at_most(run, OP_MISSING_POD_MS);
    }
}

CC_YIELDS static int create_sub_agents(struct run *run, struct cc_err *err) {
    struct op_pass *pass = run->pass;
    int32_t replicas = pass->set->agent.replicas;
    size_t count = 0, present = 0;

    if (!has_valid_replicas(pass->set))
        return cc_err_set(err, CC_LIMIT, "spec.agent.replicas is %d, accepted is 0..%d", replicas, CC_REPLICAS_MAX);
    struct op_creation *items = CC_ARENA_ARRAY(&pass->arena, struct op_creation, (size_t)replicas + 1);
    for (int32_t slot = 1; slot <= replicas; slot++) {
        if (present < pass->pods.sub_agent_count && pass->pods.sub_agents[present]->slot == slot) {
            present++;
            continue;
        }
        items[count] =
            (struct op_creation){cc_agent_pod_name(op_pass_set_name(pass), slot, &pass->arena), .slot = slot};
        count += is_to_create(run, OP_POD_SUB_AGENT, &items[count]);
    }
    create_all(run, items, count);
    return 0;
}

CC_YIELDS static int create_toolboxes(struct run *run, struct cc_err *err) {
    struct op_pass *pass = run->pass;
    const struct cc_cocoonset *set = pass->set;
    struct op_creation *items = CC_ARENA_ARRAY(&pass->arena, struct op_creation, set->toolbox_count + 1);
    size_t count = 0;
    int rc = op_toolboxes_check(set, err);

    for (size_t i = 0, valid = rc == 0 ? set->toolbox_count : 0; i < valid; i++) {
        const struct cc_toolbox_spec *toolbox = &set->toolboxes[i];
        items[count] = (struct op_creation){cc_toolbox_pod_name(op_pass_set_name(pass), toolbox->name, &pass->arena),
                                            .toolbox = toolbox};
        const struct op_owned_pod *owned = op_pods_find(&pass->pods, items[count].pod_name);
        if (owned && owned != op_pods_toolbox(&pass->pods, toolbox->name) && op_name_collision(owned->pod, err) != 0)
            rc = cc_err_wrap(err, "create toolbox %s", toolbox->name);
        count += !owned && is_to_create(run, OP_POD_TOOLBOX, &items[count]);
    }
    create_all(run, items, count);
    return rc;
}

/* No status lists them once they are gone, so their names are stored for the deletion of the set first. */
CC_YIELDS static int remove_surplus(struct run *run, struct cc_err *err) {
    struct op_pass *pass = run->pass;
    struct cc_strlist names = {0};

    for (size_t i = 0; i < pass->pods.count; i++)
        if (run->machines[i].next.action == OP_DO_REMOVE)
            cc_strlist_add(&names, &pass->arena, run->machines[i].guest.vm_name);
    if (names.count == 0)
        return 0;
    int rc = op_pass_stash(pass, &names, err);
    if (rc == 0)
        rc = op_pass_confirm_set(pass, err);
    for (size_t i = 0; i < pass->pods.count && rc == 0; i++)
        if (run->machines[i].next.action == OP_DO_REMOVE && !op_late_create_keeps_pod(pass, pass->pods.items[i].pod))
            rc = op_pass_delete_pod(pass, pass->pods.items[i].pod, false, err);
    return rc;
}

/* --- the three runs ----------------------------------------------------------------------------------------------- */

int op_converge_urgent(struct op_pass *pass, struct cc_err *err) {
    struct run run = {pass, op_decide_urgent, .view = op_pass_view(pass)};
    struct op_pods all cc_cleanup(op_pods_done);

    op_pass_all_pods(pass, &all);
    for (size_t i = 0; i < all.count; i++) {
        const struct cc_object_meta *meta = &all.items[i].pod->base.meta;
        /* It was evicted during this reconcile, whose status writes would list its guest as running. Another follows.
         */
        if (cc_object_is_deleting(meta) && op_pods_find(&pass->pods, meta->name))
            continue;
        struct machine it = machine_of(&all.items[i]);
        advance(&run, &it);
    }
    return end(&run, err);
}

void op_explain_edits(struct op_pass *pass) {
    const char *main_name = cc_agent_pod_name(op_pass_set_name(pass), 0, &pass->arena);
    struct op_guest absent = {main_name, op_pass_vm_name(pass, main_name),
                              .owned = &(struct op_owned_pod){.kind = OP_POD_MAIN}};
    struct op_view view = op_pass_view(pass);

    for (size_t i = 0; i < pass->pods.count + !pass->pods.main; i++) {
        struct op_guest guest = i < pass->pods.count ? machine_of(&pass->pods.items[i]).guest : absent;
        struct op_edit edit = op_edit_decide(&view, &guest);

        /* Reason EditNotApplied (Waiting): A size or another edit cannot be applied to a guest, which is kept. */
        if (edit.obstacle)
            op_pass_wait_for(pass, "EditNotApplied", "pod %s keeps its old %s and its guest: %s; %s", guest.pod_name,
                             edit.kept_field, edit.obstacle, edit.remedy);
    }
}

int op_converge_suspended(struct op_pass *pass, bool is_saved, struct cc_reconcile_result *ret, struct cc_err *err) {
    struct run run = begin(pass);

    run.view.is_saved = is_saved;
    for (size_t i = 0; i < pass->pods.count; i++)
        advance(&run, &run.machines[i]);
    if (!pass->pods.main)
        create_main(&run);
    if (run.failures > 0)
        return end(&run, err);
    if (is_saved)
        op_explain_edits(pass);
    ret->requeue_after_ms = run.has_created ? OP_REQUEUE_WRITE_MS : run.wait_ms;
    return run.phase ? op_pass_write_status(pass, run.phase, err) : 0;
}

static void explain(struct op_pass *pass, const struct op_view *view) {
    const struct cc_pod *main = pass->pods.main ? pass->pods.main->pod : NULL;

    if (main && op_pass_phase_is(pass, OP_PHASE_FAILED) && cc_pod_guest_is_ready(main) && !cc_pod_is_terminal(main))
        op_pass_event(pass, CC_EVENT_NORMAL, OP_EVENT_RECOVERED, "main pod %s/%s is Ready again",
                      op_pass_namespace(pass), main->base.meta.name);
    if (!view->has_registry && op_is_off_target(pass->set, main))
        pass->refusal = "spec.nodeName names another node than the main's, and moving it needs a registry: "
                        "OCI_REGISTRY is \"none\"";
}

int op_converge(struct op_pass *pass, struct cc_reconcile_result *ret, struct cc_err *err) {
    struct run run = begin(pass);

    explain(pass, &run.view);
    resume_all(&run);
    if (pass->pods.main)
        advance(&run, &run.machines[pass->pods.main - pass->pods.items]);
    else
        create_main(&run);
    for (size_t i = 0; i < pass->pods.count; i++)
        advance(&run, &run.machines[i]);
    if (run.view.is_main_ready && create_sub_agents(&run, err) != 0 && run.failures < FAILURES_MAX)
        fail(&run, NULL, err);
    if (run.view.is_main_ready && create_toolboxes(&run, err) != 0 && run.failures < FAILURES_MAX)
        fail(&run, "toolboxes", err);
    if (run.failures < FAILURES_MAX && (remove_surplus(&run, err) != 0 || op_pass_store(pass, err) != 0))
        fail(&run, NULL, err);
    if (run.failures > 0)
        return end(&run, err);
    if (!run.phase)
        op_explain_edits(pass);
    /* The list of pods is out of date, and the next reconcile follows at once. */
    bool is_outdated = !run.phase && (run.has_created || pass->written.has_deleted_pod);
    ret->requeue_after_ms = is_outdated ? OP_REQUEUE_WRITE_MS : run.wait_ms;
    return is_outdated ? 0 : op_pass_write_status(pass, run.phase ? run.phase : op_standing_phase(pass), err);
}
