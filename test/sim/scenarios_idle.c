/* Stories of sets that are suspended when idle, are woken, and expire. */
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "scenarios.h"

#define IDLE "{'spec':{'idle':{'suspendAfter':'10s'}}}"
#define PATIENCE_MS 900000

static void expect_reason(struct sim_world *world, const char *wanted) {
    const char *reason = cc_text_or(cc_json_text(cc_json_member(sim_set(world, "a"), "status"), "suspendReason"), "");

    if (!cc_text_equal(reason, wanted))
        sim_violation(world, "k", "the suspendReason is '%s', not '%s'", reason, wanted);
}

CC_YIELDS static void expect_awake(struct sim_world *world) {
    story_settle(world);
    expect_reason(world, "");
}

CC_YIELDS static void fall_idle(struct sim_world *world, const char *pod) {
    sim_guest_behave(world, pod, SIM_QUIET);
    story_settle(world);
    expect_reason(world, "Idle");
}

CC_YIELDS static void idle_and_connect(struct sim_world *world, const struct sim_set_spec *spec, const char *pod) {
    story_create(world, spec);
    sim_guest_behave(world, pod, spec->releases ? SIM_UNMEASURED : SIM_COMPUTES);
    sim_user_patch_set(world, "a", IDLE);
    expect_awake(world);
    fall_idle(world, pod);
    sim_guest_behave(world, pod, SIM_SENDS);
    sim_user_connect(world, "a");
    expect_awake(world);
    story_suspend(world, true);
    story_settle(world);
    sim_user_connect(world, "a");
    story_settle(world);
    story_delete_set(world);
}

void story_idle(struct sim_world *world) {
    idle_and_connect(world, &(struct sim_set_spec){.replicas = 1, .policy = "never"}, "a-1");
}

void story_idle_released(struct sim_world *world) {
    idle_and_connect(world, &(struct sim_set_spec){.releases = true, .policy = "never"}, "a-0");
}

CC_YIELDS static void await_annotation(struct sim_world *world, const char *key, const char *prefix) {
    for (int64_t ms = 0; ms < PATIENCE_MS && !cc_text_starts_with(sim_annotation(sim_pod(world, "a-0"), key), prefix);
         ms += 20)
        sim_sleep(world, 20);
}

/* The session opens when the operator has asked for the hibernate, and the node is on its way to it. */
void story_idle_late_session(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    world->nodes[0].slow_registry_ms = 3000;
    sim_user_patch_set(world, "a", IDLE);
    await_annotation(world, CC_KEY_LIFECYCLE_STATE, CC_STATE_HIBERNATING);
    world->operators[0].held = "pods";
    sim_user_session(world, "a-0", 40000);
    sim_sleep(world, 20000);
    world->nodes[0].slow_registry_ms = 0;
    world->operators[0].held = NULL;
    fall_idle(world, "a-0");
    story_delete_set(world);
}

/* A session that its daemon's death cuts off is opened again. */
CC_YIELDS static void resume_by_session(struct sim_world *world) {
    const struct sim_use *use = &sim_ledger_of_pod(world, "a-0")->use;

    for (int64_t ms = 0; use->sessions[0] == 0 && !world->is_failed; ms += 1000) {
        if (ms % 200000 == 0)
            sim_user_session(world, "a-0", 30000);
        if (ms > PATIENCE_MS)
            sim_violation(world, "k", "a session does not wake the guest");
        sim_sleep(world, 1000);
    }
    sim_sleep(world, 30000);
}

void story_idle_exec(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    sim_user_patch_set(world, "a", IDLE);
    fall_idle(world, "a-0");
    resume_by_session(world);
    fall_idle(world, "a-0");
    story_delete_set(world);
}

/* The set is woken and suspended again before its node has answered the wake: the report of before does not count. */
void story_idle_stale_report(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    sim_user_patch_set(world, "a", IDLE);
    fall_idle(world, "a-0");
    world->nodes[0].held = "pods";
    sim_user_connect(world, "a");
    sim_sleep(world, 5000);
    sim_user_expire(world, "a", 20, "Suspend");
    sim_sleep(world, 40000);
    bool was_woken = !*sim_annotation(sim_pod(world, "a-0"), CC_KEY_HIBERNATE);

    if (!world->options->crash_call && (!was_woken || story_await_phase(world, "Suspended", 100)))
        sim_violation(world, "k", "the report of the last hibernate completes the next suspend");
    world->nodes[0].held = NULL;
    story_settle(world);
    story_delete_set(world);
}

/* The node reports the woken guest idle before the operator has deleted its tag, and nothing happens after that. */
void story_idle_slow_reclaim(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    sim_user_patch_set(world, "a", IDLE);
    fall_idle(world, "a-0");
    world->operators[0].slow_write_ms = 20000;
    sim_user_connect(world, "a");
    sim_sleep(world, 15000);
    world->operators[0].slow_write_ms = 0;
    fall_idle(world, "a-0");
    story_delete_set(world);
}

void story_expiry(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "always"});
    sim_user_expire(world, "a", 30, "Suspend");
    sim_sleep(world, 30000);
    story_settle(world);
    expect_reason(world, "Expired");
    sim_user_expire(world, "a", 100000, "Delete");
    expect_awake(world);
    sim_user_expire(world, "a", 10, "Delete");
    sim_sleep(world, 10000);
    story_settle(world);
    if (sim_set(world, "a"))
        sim_violation(world, "k", "the expired set is not deleted");
}

void story_idle_pod_replaced(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    const struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");

    sim_user_patch_set(world, "a", IDLE);
    fall_idle(world, "a-0");
    uint64_t memory = vm->value;

    sim_user_delete_pod(world, "a-0");
    fall_idle(world, "a-0");
    if (vm->value != memory)
        sim_violation(world, "k", "the guest of an idle set has resumed without a request");
    resume_by_session(world);
    story_expect_memory(world, "a-0", memory);
    story_delete_set(world);
}
