#include "provider/monitor/periodic_copies.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "api/cocoonpool.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "kube/patch.h"
#include "meta/claim.h"
#include "meta/epoch.h"
#include "meta/last_copy.h"
#include "meta/local_capture.h"
#include "oci/reference.h"
#include "provider/host/own_base.h"
#include "provider/monitor/copy_schedule.h"
#include "provider/publish/patch.h"
#include "provider/state/backoff.h"
#include "provider/state/inbox.h"
#include "runtime/resumable.h"
#include "snapshots/drafts.h"

/* Divisors of the interval, with their results for an hour. */
#define INTERRUPTED_RETRY 60 /* 1 minute */
#define FIRST_RETRY 30       /* 2 minutes */
#define LONGEST_RETRY 4      /* 15 minutes */
#define REPORT_DELAY 12      /* 5 minutes, after a resume, a claim or a failed write */

#define PASS_MS_MIN 100
#define PASS_MS_MAX 1000
#define RECOVERY_WAIT_MS 5000
#define BASE_READ_MS 5000
#define HEIRS_AT_ONCE 4

static int64_t interval_of(const struct vk_entry *entry) {
    return entry->provider->options.copy_interval_ms;
}

static int64_t ms_since(struct cc_mono time) {
    return cc_mono_diff_ms(cc_now_mono(), time);
}

static struct cc_mono after_ms(int64_t delay_ms) {
    return cc_mono_add_ms(cc_now_mono(), delay_ms);
}

/* --- one guest ---------------------------------------------------------------------------------------------------- */

static bool is_unclaimed(const struct cc_pod *pod) {
    return cc_strmap_has(&pod->base.meta.labels, CC_KEY_POOL_NAME);
}

/* A base needs a set, with which it is deleted. */
static bool runs_in_a_set(const struct vk_entry *entry) {
    return entry->state.vm == VK_VM_UP && cc_pod_is_managed(entry->pod) &&
           *vk_entry_annotation(entry, CC_KEY_CLUSTER) && !cc_text_is_empty(cc_owner_set(&entry->pod->base.meta));
}

/* Only the runtime that has drafts saves a guest while it runs. */
static bool can_be_copied(const struct vk_entry *entry) {
    return runs_in_a_set(entry) && !vk_vm_is_macos(entry->vm) && vk_vm_is_resumable(entry->vm) &&
           vk_drafts_are_supported(entry->provider->options.snapshots);
}

static bool is_worth_a_copy(const struct vk_entry *entry) {
    const struct cc_pod *pod = vk_entry_newest(entry, entry->pod);

    return !entry->has_left && !is_unclaimed(pod) && !cc_object_is_deleting(&pod->base.meta) &&
           !cc_text_equal(cc_pod_annotation(pod, CC_KEY_DISRUPTION_POLICY), CC_DISRUPTION_DISCARD);
}

bool vk_copies_protect(const struct vk_entry *entry) {
    return can_be_copied(entry) && is_worth_a_copy(entry);
}

static enum cc_uncopied uncopied_of(const struct vk_entry *entry) {
    if (!entry->pod || !runs_in_a_set(entry) || !is_worth_a_copy(entry) || can_be_copied(entry))
        return CC_UNCOPIED_NONE;
    if (vk_vm_is_macos(entry->vm))
        return CC_UNCOPIED_MACOS;
    return cc_pod_is_checkpointed(vk_entry_newest(entry, entry->pod)) ? CC_UNCOPIED_NONE : CC_UNCOPIED_RUNTIME;
}

enum cc_uncopied vk_copies_find_uncopied(const struct vk_provider *provider) {
    enum cc_uncopied found = CC_UNCOPIED_NONE;

    for (const struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next)
        found = MAX(found, uncopied_of(entry));
    return found;
}

/* Both times are of this host's clock. One in the future says nothing, since the clock has been set back. */
static bool is_past(struct cc_wall time) {
    return cc_wall_is_set(time) && time.ns <= cc_now_wall().ns;
}

static struct cc_mono mono_of(struct cc_wall past) {
    return (struct cc_mono){cc_now_mono().ns - (cc_now_wall().ns - past.ns)};
}

static struct cc_wall wall_of(struct cc_mono past) {
    return (struct cc_wall){cc_now_wall().ns - (cc_now_mono().ns - past.ns)};
}

/* The guest may be claimed from now on. A short-lived one costs no write for that. */
static void note_unclaimed(const struct vk_entry *entry, struct vk_copy_state *state) {
    state->begun = cc_now_mono();
    state->claimed = cc_now_wall();
    state->claim_due = after_ms(interval_of(entry) / REPORT_DELAY);
}

/* A claim that the pod does not show was made shortly before a restart, or under an agent without copies. It counts
 * from now, and is written at once, so that further restarts do not put the first copy off. */
static void restore_claim(const struct vk_entry *entry, const struct cc_pod *pod, struct vk_copy_state *state) {
    struct cc_wall claimed = cc_pod_claim_time(pod);

    if (is_past(claimed) && cc_text_equal(cc_pod_annotation(pod, CC_KEY_VM_ID), entry->vm->id)) {
        state->begun = mono_of(claimed);
        return;
    }
    note_unclaimed(entry, state);
    state->claim_due = cc_mono_add_ms(state->created, interval_of(entry) / REPORT_DELAY);
}

/* Its VM was cloned from a local capture. */
static bool is_local_fork(const struct cc_pod *pod) {
    return *cc_pod_annotation(pod, CC_KEY_FROM_CAPTURE) && !*cc_pod_memory(pod).digest;
}

/* The fork has had work at risk since then. If its copy is due already, that of its source has not been in time, as
 * when each guest is forked and deleted before its upload ends. So it counts as interrupted. */
static void date_back(const struct vk_entry *entry, struct vk_copy_state *state, struct cc_mono time) {
    state->begun = state->covered = cc_mono_is_before(time, state->covered) ? time : state->covered;
    state->interrupted_ms = ms_since(state->covered) >= interval_of(entry) ? interval_of(entry) / INTERRUPTED_RETRY : 0;
}

/* While the fork has no state, its pod shows that time as it does a claim's. */
static void note_stateless_fork(const struct vk_entry *entry, struct vk_copy_state *state) {
    state->claimed = wall_of(state->begun);
    state->claim_due = cc_mono_add_ms(state->created, interval_of(entry) / REPORT_DELAY);
}

/* All of its source's history may be at risk, so its copy does not wait for an idle host. */
static void note_lost_heritage(const struct vk_entry *entry, struct vk_copy_state *state) {
    date_back(entry, state, after_ms(-vk_copy_late_ms(interval_of(entry))));
    note_stateless_fork(entry, state);
}

/* A fork whose source is unknown, as after a restart or an upgrade, is due. */
static void restore_fork(const struct vk_entry *entry, const struct cc_pod *pod, struct vk_copy_state *state) {
    const struct vk_heritage heritage = vk_heritage_of(entry->capture.heritage);
    struct cc_wall shown = cc_pod_claim_time(pod), covered = is_past(shown) ? shown : heritage.covered;

    date_back(entry, state, is_past(covered) ? mono_of(covered) : after_ms(-interval_of(entry)));
    if (is_past(shown) || *heritage.repository)
        return;
    if (heritage.had_state)
        note_lost_heritage(entry, state);
    else
        note_stateless_fork(entry, state);
}

/* The state of the pod's present VM. At the first call for a VM, it is taken from the VM's record and from the pod. */
static struct vk_copy_state *state_of(struct vk_entry *entry) {
    struct vk_copy_state *state = &entry->capture.copy;
    char vm_id[sizeof state->vm_id];

    snprintf(vm_id, sizeof vm_id, "%s", entry->vm ? entry->vm->id : "");
    if (cc_text_equal(vm_id, state->vm_id))
        return state;
    const struct cc_pod *pod = vk_entry_newest(entry, entry->pod);
    struct cc_wall saved = cc_pod_last_copy(pod);

    *state = (struct vk_copy_state){.is_overdue_reported = *cc_pod_annotation(pod, CC_KEY_COPY_OVERDUE) != '\0'};
    memcpy(state->vm_id, vm_id, sizeof vm_id);
    state->created = entry->vm && is_past(entry->vm->created) ? mono_of(entry->vm->created) : cc_now_mono();
    state->begun = state->covered = state->created;
    if (entry->vm && cc_text_equal(cc_pod_annotation(pod, CC_KEY_VM_ID), entry->vm->id) && is_past(saved)) {
        state->saved = state->reported = saved;
        state->covered = mono_of(saved);
        if (cc_mono_is_before(state->covered, state->begun))
            state->begun = state->covered;
    } else if (entry->vm && cc_is_pooled(&pod->base.meta)) {
        restore_claim(entry, pod, state);
    } else if (entry->vm && is_local_fork(pod)) {
        restore_fork(entry, pod, state);
    }
    return state;
}

void vk_copies_note_state(struct vk_entry *entry, struct cc_wall saved) {
    struct vk_copy_state *state = state_of(entry);

    state->saved = saved;
    state->covered = is_past(saved) ? mono_of(saved) : cc_now_mono();
    state->delay_ms = 0;
    state->interrupted_ms = 0;
    state->cause[0] = '\0';
    json_decref(cc_take(entry->capture.heritage));
}

void vk_copies_note_failure(struct vk_entry *entry, const struct cc_err *failure) {
    struct vk_copy_state *state = state_of(entry);
    char *cause cc_cleanup(cc_free_p) = cc_utf8_publishable(failure->msg, sizeof state->cause - 1);
    bool is_interrupted = failure->code == CC_CANCELED;
    int64_t interval_ms = interval_of(entry);
    int64_t first_ms = interval_ms / (is_interrupted ? INTERRUPTED_RETRY : FIRST_RETRY);
    int64_t *delay_ms = is_interrupted ? &state->interrupted_ms : &state->delay_ms;

    if (!is_interrupted)
        state->interrupted_ms = 0; /* no user waits for a copy that is likely to fail again */
    state->is_cause_new |= !cc_text_equal(state->cause, cause);
    snprintf(state->cause, sizeof state->cause, "%s", cause);
    *delay_ms = vk_backoff_ms(*delay_ms, first_ms, interval_ms / LONGEST_RETRY);
    state->not_before = after_ms(*delay_ms);
}

static bool is_free(const struct vk_entry *entry) {
    return entry->state.phase == VK_PHASE_READY && vk_entry_goal(entry) == VK_GOAL_RUN &&
           entry->inbox.action == VK_ACTION_NONE && !entry->inbox.requests && !entry->inbox.update &&
           entry->inbox.events == 0;
}

static bool is_copying(const struct vk_entry *entry) {
    return entry->inbox.action == VK_ACTION_COPY || vk_inbox_expects(entry, VK_ON_COPY);
}

/* now: the same for all guests of a pass, so that those of one namespace have equal turns. */
static struct vk_copy_guest describe(const struct vk_entry *entry, const struct vk_copy_state *state,
                                     struct cc_mono now) {
    return (struct vk_copy_guest){
        .namespace = entry->namespace,
        .age_ms = ms_since(state->begun),
        .state_age_ms = MIN(ms_since(state->covered), ms_since(state->begun)),
        .is_checkpointed = cc_pod_is_checkpointed(entry->pod),
        .can_start = is_free(entry) && !cc_mono_is_before(cc_now_mono(), state->not_before),
        .is_copying = is_copying(entry),
        .since_turn_ms = cc_mono_diff_ms(now, entry->capture.copy_turn),
    };
}

/* --- local forks -------------------------------------------------------------------------------------------------- */

struct vk_heritage vk_copies_describe_source(struct vk_entry *entry) {
    const struct vk_copy_state *state = state_of(entry);
    bool is_older_than_claim = cc_mono_is_before(state->covered, state->begun);

    return (struct vk_heritage){.covered = wall_of(is_older_than_claim ? state->begun : state->covered),
                                .had_state = cc_wall_is_set(state->saved) || *cc_pod_memory(entry->pod).digest,
                                .repository = "",
                                .saved = wall_of(state->begun)};
}

bool vk_copies_is_heir(const struct vk_entry *entry) {
    return *vk_heritage_of(entry->capture.heritage).repository && entry->pod && vk_copies_protect(entry) &&
           is_local_fork(vk_entry_newest(entry, entry->pod));
}

void vk_copies_start_heirs(struct vk_provider *provider) {
    size_t count = 0;

    for (const struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next)
        count += is_copying(entry) && vk_copies_is_heir(entry);
    for (struct vk_entry *entry = provider->entries; entry && count < HEIRS_AT_ONCE; entry = entry->hh.next) {
        if (provider->is_quiet || !vk_copies_is_heir(entry) || !is_free(entry) || is_copying(entry))
            continue;
        count++;
        vk_inbox_post(entry, VK_ON_COPY);
    }
}

void vk_copies_end_heritage(struct vk_entry *entry, bool has_base) {
    struct vk_copy_state *state = state_of(entry);
    struct cc_wall saved = vk_heritage_of(entry->capture.heritage).saved;

    if (has_base) {
        vk_copies_note_state(entry, saved);
        date_back(entry, state, state->covered);
    } else {
        json_decref(cc_take(entry->capture.heritage));
        note_lost_heritage(entry, state);
    }
    vk_copies_start_heirs(entry->provider);
}

/* --- resumed guests ----------------------------------------------------------------------------------------------- */

/* The delay leaves the operator time to write the base, and a short-lived guest costs no request. What a guest has
 * resumed long before its claim has none of its user's work. */
static bool needs_base_check(struct vk_entry *entry) {
    if (!entry->pod || !vk_copies_protect(entry))
        return false;
    const struct vk_copy_state *state = state_of(entry);
    int64_t delay_ms = interval_of(entry) / REPORT_DELAY;

    return !cc_wall_is_set(state->saved) && ms_since(state->begun) >= delay_ms &&
           cc_mono_diff_ms(state->begun, state->created) < delay_ms &&
           !cc_mono_is_before(cc_now_mono(), state->next_base_check) && *cc_pod_memory(entry->pod).digest &&
           !*vk_entry_annotation(entry, CC_KEY_STATE_LOSS);
}

/* Returns 0 or the error of :base. One that had another owner holds no state of this guest, even once it is adopted. */
CC_YIELDS static int find_base(struct vk_entry *entry, bool *ret_is_found, struct cc_err *err) {
    const struct cc_pod *pod = cc_pod_ref(entry->pod);
    bool was_foreign = entry->capture.copy.had_foreign_base;
    CC_DEADLINE_MS(BASE_READ_MS);
    int rc = was_foreign ? 0 : vk_own_base_check(entry->provider, pod, CC_TAG_BASE, ret_is_found, err);

    if (!*ret_is_found)
        cc_ignore(vk_own_base_check(entry->provider, pod, CC_TAG_RESUMED_BASE, ret_is_found, &(struct cc_err){0}),
                  "a later pass looks again");
    cc_pod_unref(pod);
    return rc;
}

/* The snapshot that a VM has resumed is its state until the first copy, if it has become a base. A guest that has no
 * state, and whose copies another owner's base prevents, is overdue however young its VM is. */
CC_YIELDS static void check_base(struct vk_entry *entry) {
    const struct vk_copy_state before = *state_of(entry);
    struct cc_err failure = {0};
    bool is_found = false;
    int rc = find_base(entry, &is_found, &failure);

    if (!needs_base_check(entry) || !cc_text_equal(entry->capture.copy.vm_id, before.vm_id))
        return;
    struct vk_copy_state *state = state_of(entry);

    state->next_base_check = after_ms(interval_of(entry) / REPORT_DELAY);
    if (is_found) {
        state->saved = entry->vm->created;
        state->begun = state->covered = state->created;
    } else if (rc == CC_DENIED) {
        state->had_foreign_base = true;
        state->begun = state->covered = after_ms(-2 * interval_of(entry));
        vk_copies_note_failure(entry, &failure);
    }
}

CC_YIELDS static void check_next_base(struct vk_provider *provider) {
    struct vk_entry *entry = provider->entries;

    while (entry && !needs_base_check(entry))
        entry = entry->hh.next;
    if (!entry)
        return;
    vk_entry_pin(entry);
    check_base(entry);
    vk_entry_unpin(entry);
}

/* --- reports ------------------------------------------------------------------------------------------------------ */

static bool needs_claim_report(const struct vk_entry *entry, const struct vk_copy_state *state) {
    return cc_wall_is_set(state->claimed) && !cc_wall_is_set(state->saved) && vk_copies_protect(entry) &&
           !cc_mono_is_before(cc_now_mono(), state->claim_due);
}

static bool needs_report(const struct vk_entry *entry) {
    const struct vk_copy_state *state = &entry->capture.copy;

    return entry->pod && !entry->has_left && !cc_mono_is_before(cc_now_mono(), state->next_report) &&
           (state->saved.ns != state->reported.ns || state->is_overdue != state->is_overdue_reported ||
            (state->is_overdue && state->is_cause_new) || needs_claim_report(entry, state));
}

CC_YIELDS static int write_report(struct vk_entry *entry, const void *unused CC_UNUSED, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    if (!entry->pod)
        return 0;
    struct vk_copy_state *state = state_of(entry);
    const struct vk_copy_state sent = *state;
    const char *cause = *sent.cause ? sent.cause : CC_COPY_CAUSE_BACKLOG;
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(entry->pod->base.meta.uid);

    if (cc_wall_is_set(sent.saved))
        cc_patch_annotation(patch, CC_KEY_LAST_COPY, cc_last_copy_encode(sent.saved, sent.vm_id, &arena));
    else if (cc_wall_is_set(sent.claimed))
        cc_patch_annotation(patch, CC_KEY_LAST_COPY, cc_claim_time_encode(sent.claimed, sent.vm_id, &arena));
    cc_patch_annotation(patch, CC_KEY_COPY_OVERDUE, sent.is_overdue ? cause : NULL);
    int rc = vk_patch_pod(entry, NULL, patch, NULL, err);

    if (rc != 0) {
        state->next_report = after_ms(interval_of(entry) / REPORT_DELAY);
    } else if (cc_text_equal(state->vm_id, sent.vm_id)) {
        state->reported = sent.saved;
        state->is_overdue_reported = sent.is_overdue;
        state->is_cause_new = !cc_text_equal(state->cause, sent.cause);
        if (state->claimed.ns == sent.claimed.ns)
            state->claimed = (struct cc_wall){0};
    }
    return rc;
}

/* One write in each pass bounds the load on the API server, also when all guests become overdue together. */
CC_YIELDS static void report_next(struct vk_provider *provider) {
    struct vk_entry *entry = provider->entries;

    while (entry && !needs_report(entry))
        entry = entry->hh.next;
    if (!entry)
        return;
    vk_entry_pin(entry);
    cc_ignore(vk_publish(entry, "time of the last copy", 1, write_report, NULL), "a later pass tries again");
    vk_entry_unpin(entry);
}

/* --- the host ----------------------------------------------------------------------------------------------------- */

static bool is_awaited(const struct vk_entry *entry) {
    switch (entry->inbox.action) {
    case VK_ACTION_CREATE:
    case VK_ACTION_DELETE:
    case VK_ACTION_HIBERNATE:
    case VK_ACTION_RETRY_HIBERNATE:
    case VK_ACTION_RESUME_HIBERNATE:
    case VK_ACTION_WAKE:
    case VK_ACTION_SET_UP:
        return true;
    case VK_ACTION_CAPTURE:
        return entry->capture.tag && entry->capture.line != VK_LINE_CHECKPOINT;
    default:
        return false;
    }
}

bool vk_copies_should_yield(const struct vk_provider *provider) {
    const struct vk_entry *entry = provider->entries;

    while (entry && !is_awaited(entry))
        entry = entry->hh.next;
    return entry || provider->push_queue;
}

/* Brings each pod's state up to date, and returns the pod whose copy is to start, or NULL. */
static struct vk_entry *survey(struct vk_provider *provider, struct cc_mono last_start) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_copy_guest *guests = CC_ARENA_ARRAY(&arena, struct vk_copy_guest, HASH_COUNT(provider->entries) + 1);
    const struct vk_copy_host host = {provider->options.copy_interval_ms, ms_since(last_start),
                                      vk_copies_should_yield(provider)};
    struct vk_entry **entries = CC_ARENA_ARRAY(&arena, struct vk_entry *, HASH_COUNT(provider->entries) + 1);
    const struct cc_mono now = cc_now_mono();
    size_t count = 0, overdue = 0;

    for (struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next) {
        if (!entry->pod)
            continue;
        struct vk_copy_state *state = state_of(entry);

        state->is_overdue = false;
        if (is_unclaimed(vk_entry_newest(entry, entry->pod)))
            note_unclaimed(entry, state);
        if (!vk_copies_protect(entry))
            continue;
        guests[count] = describe(entry, state, now);
        state->is_overdue = vk_copy_need_of(&guests[count], host.interval_ms) == VK_COPY_OVERDUE;
        overdue += state->is_overdue;
        entries[count++] = entry;
    }
    cc_metric_set(provider->metrics.copies_overdue, (double)overdue, NULL);
    const struct vk_copy_guest *chosen = vk_copy_choose(&host, guests, count);

    return chosen ? entries[chosen - guests] : NULL;
}

/* Of the guests that the last process may have been copying, the one with the oldest state, which is the likeliest. */
static struct vk_entry *next_to_recover(struct vk_provider *provider) {
    struct vk_entry *oldest = NULL;

    for (struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next) {
        if (entry->capture.pause != VK_PAUSE_UNKNOWN || !can_be_copied(entry) || !is_free(entry))
            continue;
        const struct vk_copy_state *state = state_of(entry);
        int64_t age_ms = MAX(ms_since(state->created), ms_since(state->begun));
        bool is_old_enough = age_ms >= interval_of(entry) && !is_unclaimed(entry->pod);

        if ((cc_wall_is_set(state->saved) || is_old_enough) && !cc_mono_is_before(cc_now_mono(), state->not_before) &&
            (!oldest || cc_mono_is_before(state->covered, oldest->capture.copy.covered)))
            oldest = entry;
    }
    return oldest;
}

/* A save that was killed with the last process may have left its guest paused. VK_ON_COPY then only ends that pause. */
CC_YIELDS static void recover_next(struct vk_provider *provider) {
    struct vk_entry *entry = next_to_recover(provider);

    if (!entry)
        return;
    CC_DEADLINE_MS(RECOVERY_WAIT_MS);

    vk_entry_pin(entry);
    vk_inbox_post(entry, VK_ON_COPY);
    cc_ignore(vk_inbox_await_idle(entry, NULL), "the other guests do not wait for it");
    vk_entry_unpin(entry);
}

/* Each pod of the namespace records the turn, so that a tenant cannot erase it by deleting one. */
static void start_copy(struct vk_entry *chosen, struct cc_mono now) {
    struct vk_copy_state *state = state_of(chosen);
    const struct vk_copy_guest guest = describe(chosen, state, now);

    for (struct vk_entry *entry = chosen->provider->entries; entry; entry = entry->hh.next)
        if (cc_text_equal(entry->namespace, chosen->namespace))
            entry->capture.copy_turn = now;
    state->insists = state->interrupted_ms > 0 && vk_copy_need_of(&guest, interval_of(chosen)) >= VK_COPY_LATE;
    vk_inbox_post(chosen, VK_ON_COPY);
}

void vk_periodic_copies_loop(void *argument) {
    struct vk_provider *provider = argument;
    int64_t pass_ms = MAX(PASS_MS_MIN, MIN(provider->options.copy_interval_ms / 1000, PASS_MS_MAX));
    struct cc_mono last_start = cc_now_mono();

    while (cc_sleep_ms(pass_ms, NULL) == 0 && !provider->is_quiet) {
        vk_copies_start_heirs(provider);
        recover_next(provider);
        check_next_base(provider);
        struct vk_entry *chosen = survey(provider, last_start);

        if (chosen) {
            last_start = cc_now_mono();
            start_copy(chosen, last_start);
        }
        report_next(provider);
    }
}
