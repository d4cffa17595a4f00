/* Stories of late writes of CocoonSnapshots and bases, which the process that sent them may not live to see. */
#include "scenarios_late_named.h"

#include "base/alloc.h"
#include "base/json.h"
#include "late_requests.h"
#include "meta/keys.h"
#include "oci/reference.h"
#include "tag_clones.h"

#define SEND_MS 60000
#define WORK_MS 8000
#define STEP_MS 15000

static void expect_held_write(struct sim_world *world) {
    if (world->late_order.method && world->options->crash_call == 0)
        sim_violation(world, "f", "the write of %s that this story delays was never sent", world->late_order.text);
}

CC_YIELDS static void await_held_write(struct sim_world *world, const char *tag) {
    world->late_order = (struct sim_late_order){SIM_REGISTRY_LATE_PUT, "PUT", tag};
    for (int ms = 0; ms < SEND_MS && world->late_order.method; ms += ms < 1000 ? 1 : 100)
        sim_sleep(world, ms < 1000 ? 1 : 100);
    expect_held_write(world);
}

CC_YIELDS static void begin_snapshot(struct sim_world *world, bool is_suspended) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    if (is_suspended) {
        story_suspend(world, true);
        story_settle(world);
    }
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    await_held_write(world, CC_TAG_SNAPSHOT_PREFIX);
}

void story_late_capture_copied(struct sim_world *world) {
    begin_snapshot(world, false);
    sim_sleep(world, WORK_MS);
    story_suspend(world, true);
    sim_sleep(world, WORK_MS);
    sim_daemon_kill(&world->operators[0], "while a capture is on its way");
    story_settle(world);
    story_delete_set(world);
}

void story_late_capture_resumed(struct sim_world *world) {
    begin_snapshot(world, false);
    sim_sleep(world, WORK_MS);
    story_suspend(world, true);
    story_await_state(world, "a-0", CC_STATE_HIBERNATED);
    sim_daemon_kill(&world->nodes[0], "while its capture is on its way");
    sim_daemon_kill(&world->operators[0], "with the node");
    story_suspend(world, false);
    story_settle(world);
    story_delete_set(world);
}

void story_late_copy_restart(struct sim_world *world) {
    begin_snapshot(world, true);
    sim_sleep(world, WORK_MS);
    sim_daemon_kill(&world->operators[0], "while its copy is on its way");
    sim_user_delete_snapshot(world, "s");
    story_delete_set(world);
}

CC_YIELDS static void delete_before_base(struct sim_world *world, const char *tag) {
    story_suspend(world, true);
    await_held_write(world, tag);
    sim_sleep(world, WORK_MS);
    sim_daemon_kill(&world->nodes[0], "while a base is on its way");
    story_delete_set(world);
}

void story_late_own_base(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    delete_before_base(world, CC_TAG_BASE);
}

void story_late_fork_base(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.replicas = 1, .policy = "never"});
    delete_before_base(world, CC_TAG_FORK_BASE);
}

CC_YIELDS static void delete_template_before_base(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    story_settle(world);
    char *tag cc_cleanup(cc_free_p) =
        cc_xstrdup(cc_json_text(cc_json_member(sim_snapshot(world, "s"), "status"), "tag"));

    world->late_order = (struct sim_late_order){SIM_REGISTRY_LATE_PUT, "PUT", CC_TAG_BASE_OF};
    sim_clone_tag(world, sim_ledger_of_pod(world, "a-0"), tag, STEP_MS);
    expect_held_write(world);
    sim_user_delete_snapshot(world, "s");
}

void story_late_template_base(struct sim_world *world) {
    delete_template_before_base(world);
    story_delete_set(world);
}

void story_late_checkpoint(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    world->late_order = (struct sim_late_order){SIM_KUBE_LATE, "POST", CC_KEY_SNAPSHOT_KIND};
    sim_user_patch_set(world, "a", "{'spec':{'checkpoints':{'interval':'1h'}}}");
    sim_sleep(world, STEP_MS);
    expect_held_write(world);
    story_delete_set(world);
}

void story_late_checkpoint_number(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    world->late_order = (struct sim_late_order){SIM_KUBE_LATE, "POST", CC_KEY_SNAPSHOT_KIND};
    sim_user_checkpoints(world, "a", 10, 1);
    sim_sleep(world, 2 * (int64_t)STEP_MS);
    expect_held_write(world);
    sim_user_patch_set(world, "a", "{'spec':{'checkpoints':{'interval':'720h','keep':2}}}");
    story_settle(world);
    if (world->options->crash_call == 0 && sim_snapshot(world, "a-0-checkpoint-1"))
        sim_violation(world, "j", "the newest checkpoint has the lowest number");
    story_delete_set(world);
}

/* The pin that has timed out delays the clean-up, so the tag of the toolbox falls behind its checkpoints. */
CC_YIELDS static void remove_toolbox_with_stale_tag(struct sim_world *world, bool deletes_pod) {
    story_create(world, &(struct sim_set_spec){.has_toolbox = true, .policy = "never"});
    json_t *spec cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:O}}", "spec", "toolboxes", cc_json_path(sim_set(world, "a"), "spec", "toolboxes", NULL));
    char *with_toolbox cc_cleanup(cc_free_p) = cc_json_dump(spec);

    story_suspend(world, true);
    await_held_write(world, CC_TAG_HIBERNATE "-");
    story_await_phase(world, "Suspended", SEND_MS);
    story_suspend(world, false);
    sim_user_checkpoints(world, "a", 20, 1);
    sim_sleep(world, 2 * STEP_MS);
    sim_user_patch_set(world, "a", "{'spec':{'toolboxes':[],'checkpoints':{'interval':'720h'}}}");
    if (deletes_pod)
        sim_user_delete_pod(world, "a-tb");
    story_settle(world);
    if (!deletes_pod && world->options->crash_call == 0 &&
        sim_ledger_tag_value(world, sim_ledger_of_pod(world, "a-tb")->name) > 0)
        sim_violation(world, "d", "the toolbox was removed before the snapshot that it had resumed");
    sim_user_patch_set(world, "a", with_toolbox);
    story_settle(world);
    story_delete_set(world);
}

void story_stale_tag_removed(struct sim_world *world) {
    remove_toolbox_with_stale_tag(world, false);
}

void story_stale_tag_deleted(struct sim_world *world) {
    remove_toolbox_with_stale_tag(world, true);
}

CC_YIELDS static void hibernate_again_before_pin(struct sim_world *world, bool restarts) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    story_suspend(world, true);
    await_held_write(world, CC_TAG_HIBERNATE "-");
    if (restarts)
        sim_daemon_kill(&world->operators[0], "while its pin is on its way");
    story_suspend(world, false);
    story_await_state(world, "a-0", CC_STATE_READY);
    story_suspend(world, true);
    sim_sleep(world, SEND_MS);
    story_settle(world);
    story_delete_set(world);
}

void story_late_pin(struct sim_world *world) {
    hibernate_again_before_pin(world, false);
}

void story_late_pin_restart(struct sim_world *world) {
    hibernate_again_before_pin(world, true);
}

void story_late_base_host_lost(struct sim_world *world) {
    delete_template_before_base(world);
    sim_host_lose(world, 0);
    sim_sleep(world, SEND_MS);
    sim_host_replace(world, 0);
    story_settle(world);
    story_delete_set(world);
}

/* Neither the node's journal nor the operator's list of deleted sets outlasts the deletion. */
void story_late_base_forgotten(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    story_suspend(world, true);
    await_held_write(world, CC_TAG_BASE);
    sim_user_delete_set(world, "a");
    for (int ms = 0; ms < 10 * SEND_MS && sim_set(world, "a"); ms += 1000)
        sim_sleep(world, 1000);
    sim_daemon_kill(&world->operators[0], "before its sweep");
    sim_host_lose(world, 0);
    sim_sleep(world, SEND_MS);
    sim_host_replace(world, 0);
    story_settle(world);
}

/* No pod waits for the write, and its host is lost with the journal. */
CC_YIELDS static void delete_set_before_base(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    story_suspend(world, true);
    await_held_write(world, CC_TAG_BASE);
    sim_host_lose(world, 0);
    sim_user_delete_set(world, "a");
    sim_user_delete_node(world, world->nodes[0].name);
    for (int ms = 0; ms < 10 * SEND_MS && sim_set(world, "a"); ms += 100)
        sim_sleep(world, 100);
}

CC_YIELDS static void replace_host(struct sim_world *world) {
    sim_sleep(world, 2 * (int64_t)SIM_LATE_MAX_MS);
    sim_host_replace(world, 0);
    story_settle(world);
}

CC_YIELDS static void base_after_restart(struct sim_world *world) {
    delete_set_before_base(world);
    sim_daemon_kill(&world->operators[0], "before its sweep");
    replace_host(world);
}

CC_YIELDS static void base_before_outage(struct sim_world *world) {
    delete_set_before_base(world);
    sim_sleep(world, SIM_LATE_MAX_MS + WORK_MS);
    world->registry_is_down = true;
    sim_sleep(world, 20 * (int64_t)SEND_MS);
    world->registry_is_down = false;
    replace_host(world);
}

/* The first set is removed without its finalizer, and the second has no sub-agent. */
CC_YIELDS static void base_of_namesake(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.replicas = 1, .policy = "never"});
    story_suspend(world, true);
    story_settle(world);
    story_suspend(world, false);
    story_settle(world);
    sim_host_lose(world, 0);
    sim_user_delete_set(world, "a");
    sim_sleep(world, WORK_MS);
    fake_kube_drop(world->api, "cocoonsets", SIM_NAMESPACE, "a");
    sim_user_delete_node(world, world->nodes[0].name);
    sim_sleep(world, WORK_MS);
    sim_user_create_set(world, "a", &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never"});
    sim_sleep(world, 4 * (int64_t)SEND_MS);
    replace_host(world);
    story_delete_set(world);
}

SIM_SCENARIOS = {
    {"v3-base-of-namesake", "a removed set leaves a base in a slot that the next set of its name lacks", 1,
     base_of_namesake},
    {"v3-late-base-outage", "a base arrives after its set and host have gone, and the registry then fails", 1,
     base_before_outage},
    {"v3-late-base-unawaited", "a base arrives after its set and host have gone, and the operator restarts", 1,
     base_after_restart},
};
