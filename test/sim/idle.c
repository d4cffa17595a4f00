/* Guests that are in use or idle, users who connect to them, and sets that expire. Invariant (k):
 *
 * - no guest is hibernated for idleness while it has an open session, computes, sends, or cannot be measured;
 * - the operator writes no spec, and deletes only a set that has expired and asks for that;
 * - at rest, a set is suspended if it is idle or has expired, and not for idleness if a connection has asked for it
 * since. */
#include <stdio.h>
#include <string.h>

#include "backups.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "inheritance.h"
#include "meta/keys.h"
#include "pools.h"
#include "reboots.h"
#include "sim.h"

#define ACTION_MEAN_MS 7000
#define NOTICED_AFTER_MS 1000 /* of use: a shorter one may stay below the thresholds */

static const char *reason_of(const json_t *set) {
    return cc_text_or(cc_json_text(cc_json_member(set, "status"), "suspendReason"), "");
}

bool sim_is_suspended(const json_t *set) {
    return cc_json_bool(cc_json_member(set, "spec"), "suspend") || *reason_of(set);
}

static bool has_passed(const struct sim_world *world, const char *text, int64_t further_s) {
    struct cc_wall time;

    return cc_rfc3339_parse(text, &time) && time.ns + further_s * CC_NS_PER_S <= cc_loop_now_wall(world->loop).ns;
}

/* A limit from a backup lasts for its whole duration again. */
static bool has_expired(const struct sim_world *world, const json_t *set) {
    const json_t *lifecycle = cc_json_path(set, "spec", "lifecycle", NULL);
    const char *time = cc_json_text(lifecycle, "shutdownTime");
    int64_t duration_s = cc_json_int(lifecycle, "durationSeconds", 0);
    bool starts_again = duration_s > 0 && cc_text_equal(time, sim_annotation(set, SIM_RESTORED_LIMIT));

    return has_passed(world, time, 0) &&
           (!starts_again || has_passed(world, sim_text(set, "metadata", "creationTimestamp"), duration_s));
}

/* --- guests ------------------------------------------------------------------------------------------------------- */

/* One processor, or 1 MB a second. */
static void count_use(const struct sim_world *world, struct sim_use *use) {
    int64_t now_ms = sim_clock_ms(&world->clock), amount = (now_ms - use->counted_ms) * 1000;

    use->usage.cpu_us += use->kind == SIM_COMPUTES ? amount : 0;
    use->usage.network_bytes += use->kind == SIM_SENDS ? amount : 0;
    use->counted_ms = now_ms;
}

bool sim_idle_read_usage(void *daemon, const struct vk_vm *record, struct vk_usage *ret) {
    struct sim_world *world = ((struct sim_daemon *)daemon)->world;
    struct sim_vm *vm = sim_ledger_vm(world, record->name);

    if (!vm)
        return false;
    count_use(world, &vm->use);
    *ret = vm->use.usage;
    return vm->use.kind != SIM_UNMEASURED;
}

void sim_guest_behave(struct sim_world *world, const char *pod, int kind) {
    static const char *const words[] = {"is quiet", "computes", "sends", "cannot be measured"};
    struct sim_use *use = &sim_ledger_of_pod(world, pod)->use;

    sim_trace(world, "guest", "%s %s", pod, words[kind]);
    count_use(world, use);
    use->kind = kind;
    use->since_ms = sim_clock_ms(&world->clock);
}

/* --- invariants --------------------------------------------------------------------------------------------------- */

/* Use that begins during the calls before the stop is not seen. A guest that was never reported on belongs to a pod
 * that was replaced while its set was idle. */
void sim_idle_check_save(struct sim_daemon *daemon, const char *vm_name) {
    struct sim_world *world = daemon->world;
    const struct sim_vm *vm = sim_ledger_vm(world, vm_name);
    const json_t *pod = vm ? sim_pod(world, vm->pod) : NULL;

    if (!pod || sim_is_deleting(pod) || daemon->is_shutting_down || vm->is_stray[daemon->index] ||
        !*sim_annotation(pod, CC_KEY_HIBERNATE_IF_IDLE) || !*sim_annotation(pod, CC_KEY_HIBERNATE))
        return;
    if (vm->use.sessions[daemon->index] > 0)
        sim_violation(world, "k", "%s hibernates %s for idleness, and a session is open", daemon->name, vm_name);
    if (world->options->scenario && vm->use.kind != SIM_QUIET && *sim_annotation(pod, CC_KEY_ACTIVITY) &&
        sim_clock_ms(&world->clock) - vm->use.since_ms > NOTICED_AFTER_MS && !world->options->crash_call)
        sim_violation(world, "k", "%s hibernates %s for idleness while it is in use", daemon->name, vm_name);
}

void sim_idle_check_set_write(struct sim_daemon *daemon, const char *method, const char *path, const json_t *body) {
    struct sim_world *world = daemon->world;
    const char *at = strstr(path, "/cocoonsets/");
    char name[64];

    if (!at)
        return;
    snprintf(name, sizeof name, "%.*s", (int)strcspn(at + 12, "/?"), at + 12);
    const json_t *set = sim_set(world, name);
    const char *version = cc_json_text(cc_json_member(body, "preconditions"), "resourceVersion");

    if (sim_pools_judges(set, method, body))
        return;
    if (cc_json_member(body, "spec") && !sim_reboots_ask_for(set, body) && !sim_inheritance_completes(world, set, body))
        sim_violation(world, "k", "%s writes the spec of %s", daemon->name, name);
    if (strcmp(method, "DELETE") != 0 || !set ||
        (version && !cc_text_equal(version, cc_json_text(cc_json_member(set, "metadata"), "resourceVersion"))))
        return;
    if (!cc_text_equal(cc_json_text(cc_json_path(set, "spec", "lifecycle", NULL), "shutdownPolicy"), "Delete") ||
        (world->options->scenario && !has_expired(world, set))) /* elsewhere the clock jumps back too */
        sim_violation(world, "k", "%s deletes set %s, which does not ask for that", daemon->name, name);
    for (struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        if (strcmp(vm->set, name) == 0) {
            sim_ledger_permit(world, vm, "its set has expired");
            vm->is_forfeit = true;
        }
    }
}

static bool is_quiet(const struct sim_world *world, const char *set) {
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        if (strcmp(vm->set, set) == 0 && sim_pod(world, vm->pod) &&
            (vm->use.kind != SIM_QUIET || sim_hibernation_of(world, vm->pod)))
            return false;
    }
    return true;
}

bool sim_idle_rest(struct sim_world *world, const json_t *set, char *buffer, size_t bytes) {
    const char *name = cc_json_text(cc_json_member(set, "metadata"), "name");
    const char *request = sim_annotation(set, CC_KEY_WAKE_REQUEST), *why = NULL;
    bool has_idle = cc_json_path(set, "spec", "idle", NULL);

    if (has_expired(world, set) != cc_text_equal(reason_of(set), "Expired"))
        why = "does not follow its shutdownTime";
    else if (has_idle && !sim_is_suspended(set) && is_quiet(world, name))
        why = "is idle and not suspended";
    else if (cc_text_equal(reason_of(set), "Idle") &&
             (!has_idle ||
              (*request && !cc_text_equal(request, cc_json_text(cc_json_member(set, "status"), "wakeRequest")))))
        why = "is suspended for idleness, and should not be";
    if (why)
        snprintf(buffer, bytes, "set %s %s", name, why);
    return !why;
}

/* --- users -------------------------------------------------------------------------------------------------------- */

bool sim_user_session(struct sim_world *world, const char *pod, int64_t ms) {
    const char *node = cc_json_text(cc_json_member(sim_pod(world, pod), "spec"), "nodeName");

    for (size_t i = 0; i < world->node_count; i++)
        if (cc_text_equal(world->nodes[i].name, node))
            return sim_node_open_session(&world->nodes[i], pod, ms);
    return false;
}

static bool annotate(struct sim_world *world, const char *set, const char *key, const char *value) {
    char *patch cc_cleanup(cc_free_p) = cc_xasprintf("{'metadata':{'annotations':{'%s':'%s'}}}", key, value);

    return sim_user_patch_set(world, set, patch);
}

bool sim_user_connect(struct sim_world *world, const char *set) {
    char value[48];

    snprintf(value, sizeof value, CC_WAKE_BY_CONNECTION "%lld", (long long)sim_clock_ms(&world->clock));
    return annotate(world, set, CC_KEY_WAKE_REQUEST, value);
}

static const char *time_in(const struct sim_world *world, int64_t seconds, char ret[CC_RFC3339_BYTES]) {
    return cc_rfc3339_seconds((struct cc_wall){cc_loop_now_wall(world->loop).ns + seconds * CC_NS_PER_S}, ret);
}

bool sim_user_expire(struct sim_world *world, const char *set, int64_t in_s, const char *policy) {
    char time[CC_RFC3339_BYTES];
    char *patch cc_cleanup(cc_free_p) =
        cc_xasprintf("{'spec':{'lifecycle':{'shutdownTime':'%s','shutdownPolicy':'%s','durationSeconds':%lld}}}",
                     time_in(world, in_s, time), policy, in_s > 0 ? (long long)in_s : 0);

    return sim_user_patch_set(world, set, patch);
}

static uint64_t below(struct sim_world *world, uint64_t count) {
    return sim_random_below(&world->idle_random, count);
}

static bool act(struct sim_world *world, const struct sim_vm *vm, enum sim_action *ret) {
    static const char *const policies[] = {"{'spec':{'idle':{'suspendAfter':'10s'}}}",
                                           "{'spec':{'idle':{'suspendAfter':'10s'}}}",
                                           "{'spec':{'idle':{'suspendAfter':'30s'}}}", "{'spec':{'idle':null}}"};
    uint64_t choice = below(world, 16);
    char time[CC_RFC3339_BYTES];

    world->user_errs = below(world, 10) == 0;
    if (choice < 2 || !cc_json_path(sim_set(world, vm->set), "spec", "idle", NULL))
        return *ret = SIM_EDIT_IDLE,
               sim_user_patch_set(world, vm->set, policies[below(world, CC_ARRAY_LENGTH(policies))]);
    if (choice < 5)
        return *ret = SIM_CONNECT, sim_user_connect(world, vm->set);
    if (choice < 6)
        return *ret = SIM_KEEP_AWAKE,
               annotate(world, vm->set, CC_KEY_KEEP_AWAKE, time_in(world, (int64_t)below(world, 60), time));
    if (choice < 7)
        return *ret = SIM_EXPIRE, sim_user_expire(world, vm->set, below(world, 2) ? (int64_t)below(world, 40) : 100000,
                                                  below(world, 4) ? "Suspend" : "Delete");
    world->user_errs = false;
    if (choice < 10)
        sim_guest_behave(world, vm->pod, below(world, 2) ? SIM_QUIET : (int)below(world, SIM_UNMEASURED + 1));
    *ret = SIM_SESSION;
    return sim_user_session(world, vm->pod, (int64_t)below(world, 25000));
}

void sim_idle_run(void *arg) {
    struct sim_world *world = arg;

    while (world->has_idle && cc_sleep_ms(1 + (int64_t)below(world, 2 * ACTION_MEAN_MS), NULL) == 0 &&
           world->faults_on) {
        const struct sim_vm *chosen = NULL;
        enum sim_action action;
        uint64_t count = 0;

        for (const struct sim_vm *vm = world->vms; vm; vm = vm->next)
            if (sim_set(world, vm->set) && sim_is_for_users(world, vm) &&
                (sim_pod(world, vm->pod) || cc_text_ends_with(vm->pod, "-0")) && below(world, ++count) == 0)
                chosen = vm;
        if (!chosen)
            continue;
        bool done = act(world, chosen, &action);

        world->result->tally.actions[action][0]++;
        world->result->tally.actions[action][1] += done;
    }
}
