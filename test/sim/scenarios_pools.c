/* Stories of pools and claims. */
#include "api/cocoonclaim.h"
#include "base/json.h"
#include "base/text.h"
#include "pools.h"
#include "quotas.h"
#include "scenarios.h"

#define POLL_MS 10
#define STEP_MS 2000
#define STALE_MS 150000 /* longer than a claim waits for the garbage collector */

CC_YIELDS static void fill(struct sim_world *world, const char *spec) {
    sim_user_apply_pool(world, spec);
    story_settle(world);
}

CC_YIELDS static void claim(struct sim_world *world, enum sim_brings brings) {
    world->nodes[0].held = "pods"; /* or the node would always be faster than the claim's status */
    sim_user_claim(world, 0, brings);
    sim_sleep(world, STEP_MS);
    world->nodes[0].held = NULL;
    story_settle(world);
}

static const char *claimed_set(const struct sim_world *world) {
    return sim_text(sim_claim(world, 0), "status", "setName");
}

CC_YIELDS static void delete_all(struct sim_world *world) {
    sim_user_delete_pool(world);
    for (int i = 0; i < SIM_CLAIMS; i++)
        sim_user_delete_claim(world, i);
    story_settle(world);
}

/* Returns when the next such request has timed out, unless a crash point prevents it. The operator then restarts. */
CC_YIELDS static void delay(struct sim_world *world, const char *method, const char *text) {
    world->late_order = (struct sim_late_order){SIM_KUBE_LATE, method, text};
    for (int ms = 0; ms < STEP_MS && world->late_order.method; ms += POLL_MS)
        sim_sleep(world, POLL_MS);
    if (world->late_order.method && world->options->crash_call == 0)
        sim_violation(world, "f", "the operator sent no %s with %s", method, text);
    world->late_order.method = NULL;
    sim_daemon_kill(&world->operators[0], "before it can retry");
}

void story_pool_claim(struct sim_world *world) {
    fill(world,
         "'commandStart':'OnClaim','template':{'spec':{'hibernatePolicy':'release','agent':{'command':['serve']}}}");
    claim(world, SIM_BRINGS_SECRET);
    sim_user_delete_pool(world);
    sim_user_pause_claim(world, 0, true);
    story_settle(world);
    sim_user_pause_claim(world, 0, false);
    story_settle(world);
    delete_all(world);
}

void story_pool_narrowed(struct sim_world *world) {
    fill(world, "'commandStart':'OnClaim','template':{'spec':{'agent':{'command':['serve']}}}");
    world->nodes[0].has_broken_firewall = true;
    sim_user_claim(world, 0, SIM_BRINGS_LIST);
    sim_sleep(world, STEP_MS);
    world->nodes[0].has_broken_firewall = false;
    story_settle(world);
    delete_all(world);
}

void story_pool_empty(struct sim_world *world) {
    fill(world, "'replicas':0,'whenEmpty':'Wait','maxClaimDuration':'2m'");
    claim(world, SIM_BRINGS_VARIABLE);
    fill(world, "'whenEmpty':'Create'");
    sim_sleep(world, STALE_MS);
    story_settle(world);
    if (sim_claim(world, 0))
        sim_violation(world, "m", "a claim outlives maxClaimDuration");
    delete_all(world);
}

static bool is_claim_ready(const struct sim_world *world) {
    return *sim_text(sim_claim(world, 0), "status", "podIP") != '\0';
}

void story_pool_gives_way(struct sim_world *world) {
    fill(world, "'template':{'spec':{'hibernatePolicy':'release'}}");
    claim(world, SIM_BRINGS_NOTHING);
    sim_user_pause_claim(world, 0, true);
    story_settle(world);
    sim_quota_set(world, SIM_QUOTA_PODS, 0);
    sim_user_pause_claim(world, 0, false);
    for (int ms = 0; ms < 4 * STALE_MS && !is_claim_ready(world); ms += STEP_MS)
        sim_sleep(world, STEP_MS);
    if (!is_claim_ready(world))
        sim_violation(world, "m", "an unclaimed guest keeps a claim from resuming");
    sim_quota_remove(world, SIM_QUOTA_PODS);
    delete_all(world);
}

void story_pool_drain(struct sim_world *world) {
    sim_user_cordon(world, world->nodes[1].name, true);
    fill(world, "'replicas':2");
    world->operators[0].held = "/api/v1/"; /* pods and Nodes */
    sim_user_cordon(world, world->nodes[1].name, false);
    sim_user_drain(world, world->nodes[0].name);
    sim_sleep(world, STEP_MS);
    sim_user_claim(world, 0, SIM_BRINGS_NOTHING);
    sim_sleep(world, STEP_MS);
    world->operators[0].held = NULL;
    story_settle(world);
    if (world->options->crash_call == 0 && cc_json_path(sim_claim(world, 0), "status", "stateLosses", NULL))
        sim_violation(world, "m", "a guest that was claimed during a drain was not saved");
    delete_all(world);
}

void story_pool_edit(struct sim_world *world) {
    fill(world, "'whenEmpty':'Wait'");
    sim_user_apply_pool(world, "'template':{'spec':{'agent':{'image':'r/y:2'}}}");
    world->operators[0].is_read_only = true; /* so that the old set is still there */
    sim_sleep(world, STEP_MS);
    world->operators[0].is_read_only = false;
    claim(world, SIM_BRINGS_NOTHING);
    /* After a fault the operator may see the claim before the edit. */
    if (world->options->crash_call == 0 &&
        !cc_text_equal(sim_text(cc_json_member(sim_set(world, claimed_set(world)), "spec"), "agent", "image"), "r/y:2"))
        sim_violation(world, "m", "a set of an earlier template is handed out");
    delete_all(world);
}

void story_pool_late_hand_over(struct sim_world *world) {
    fill(world, "");
    sim_user_claim(world, 1, SIM_BRINGS_VARIABLE);
    delay(world, "PATCH", CC_KEY_CLAIM_UID);
    sim_user_delete_claim(world, 1);
    claim(world, SIM_BRINGS_VARIABLE);
    delete_all(world);
}

void story_pool_late_create(struct sim_world *world) {
    fill(world, "'replicas':0");
    sim_user_claim(world, 0, SIM_BRINGS_NOTHING);
    delay(world, "POST", CC_KEY_CLAIM_UID);
    fill(world, "'replicas':1,'whenEmpty':'Wait'");
    delete_all(world);
}

void story_pool_late_delete(struct sim_world *world) {
    fill(world, "");
    sim_user_apply_pool(world, "'replicas':0");
    delay(world, "DELETE", "preconditions");
    sim_user_apply_pool(world, "'replicas':1");
    claim(world, SIM_BRINGS_NOTHING);
    delete_all(world);
}

/* The operator sees neither the pool's deletion in time, nor then the set's. */
void story_pool_deleted(struct sim_world *world) {
    fill(world, "");
    world->operators[0].held = "cocoonpools";
    sim_user_delete_pool(world);
    sim_sleep(world, STEP_MS);
    sim_user_claim(world, 0, SIM_BRINGS_NOTHING);
    sim_sleep(world, STEP_MS);
    world->operators[0].held = "cocoonsets";
    sim_sleep(world, STALE_MS);
    world->operators[0].held = NULL;
    fill(world, "'replicas':0");
    delete_all(world);
}

void story_pool_breaks_one_guest(struct sim_world *world) {
    fill(world, "");
    claim(world, SIM_BRINGS_NOTHING);
    json_t *copy cc_cleanup(cc_json_decref_p) = json_deep_copy(sim_claim(world, 0));

    cc_json_set_text(json_object_get(copy, "status"), "setUID", "another");
    fake_kube_put(world->api, copy);
}

void story_pool_breaks_one_claim(struct sim_world *world) {
    fill(world, "");
    claim(world, SIM_BRINGS_NOTHING);
    sim_user_patch_set(world, claimed_set(world),
                       "{'metadata':{'ownerReferences':[{'apiVersion':'cocoonset.cocoonstack.io/v1',"
                       "'kind':'CocoonClaim','name':'c1','uid':'another'}]}}");
}

void story_pool_breaks_keeping(struct sim_world *world) {
    fill(world, "");
    claim(world, SIM_BRINGS_NOTHING);
    sim_user_delete_set(world, claimed_set(world));
}
