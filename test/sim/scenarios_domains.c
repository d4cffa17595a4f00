/* Stories of domain lists that change. Invariant (l) judges each confirmation. */
#include <stdio.h>

#include "base/json.h"
#include "domains.h"
#include "late_requests.h"
#include "meta/guest_network.h"
#include "meta/keys.h"
#include "pools.h"
#include "scenarios.h"

#define STEP_MS 5000
#define SUSPEND_MS 120000
#define PODS_PATH "/api/v1/namespaces/" SIM_NAMESPACE "/pods"
#define SETS_PATH "/apis/cocoonset.cocoonstack.io/v1/namespaces/" SIM_NAMESPACE "/cocoonsets"

CC_YIELDS static void set_domains(struct sim_world *world, const char *set, const char *name) {
    sim_user_set_domains(world, set, name);
    sim_sleep(world, STEP_MS);
}

static void patch(struct sim_world *world, const char *path, const char *single_quoted) {
    json_t *body cc_cleanup(cc_json_decref_p) = sim_json(single_quoted);

    fake_kube_request(world->api, "PATCH", path, "application/merge-patch+json", body, NULL);
}

void story_domains(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.replicas = 0});
    struct sim_daemon *node = &world->nodes[story_index_of(world, "a-0")];

    node->has_broken_firewall = true;
    set_domains(world, "a", "a.example");
    node->has_broken_firewall = false;
    story_settle(world);
    story_suspend(world, true);
    story_settle(world);
    set_domains(world, "a", "b.example");
    story_settle(world);
    story_suspend(world, false);
    story_settle(world);
    node->held = "pods";
    sim_user_drain(world, node->name);
    set_domains(world, "a", "a.example");
    node->held = NULL;
    story_settle(world);
    story_delete_set(world);
}

/* One pod has left the spec of a suspended set. Later, one that has never had a guest waits for a resume. */
void story_domains_suspended(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.replicas = 1});
    story_suspend(world, true);
    story_settle(world);
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'replicas':0}}}");
    set_domains(world, "a", "a.example");
    story_settle(world);
    story_delete_set(world);
    sim_user_create_set(world, "a", &(struct sim_set_spec){.image = STORY_BASE_IMAGE, .policy = "never"});
    story_await_state(world, "a-0", CC_STATE_FAILED); /* its image is not in the registry yet */
    story_suspend(world, true);
    story_await_phase(world, "Suspended", SUSPEND_MS);
    sim_bases_put(world);
    set_domains(world, "a", "a.example");
    story_settle(world);
    story_suspend(world, false);
    story_settle(world);
    story_delete_set(world);
}

/* The node installs the second list but cannot report that. It does not see the third list, which equals the first. */
void story_domains_repeated(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.replicas = 0});
    set_domains(world, "a", "a.example");
    story_settle(world);
    world->nodes[0].is_read_only = true;
    set_domains(world, "a", "b.example");
    world->nodes[0].held = "pods";
    set_domains(world, "a", "a.example");
    world->nodes[0].is_read_only = false;
    world->nodes[0].held = NULL;
    story_settle(world);
    story_delete_set(world);
}

/* An operator before 0.7.0 writes the pod's list without updating the list's number. The node does not see that
 * write. */
void story_domains_rolled_back(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.replicas = 0});
    set_domains(world, "a", "a.example");
    story_settle(world);
    world->nodes[0].held = "pods";
    sim_daemon_kill(&world->operators[0], "for an older release");
    sim_user_set_domains(world, "a", "b.example");
    json_t *body cc_cleanup(cc_json_decref_p) = json_pack("{s:{s:{s:s}}}", "metadata", "annotations", CC_KEY_EGRESS,
                                                          "{\"domains\":[{\"name\":\"b.example\",\"ports\":[443]}]}");

    fake_kube_request(world->api, "PATCH", PODS_PATH "/a-0", "application/merge-patch+json", body, NULL);
    sim_sleep(world, SIM_LATE_MAX_MS);
    world->nodes[0].held = NULL;
    story_settle(world);
    story_delete_set(world);
}

/* The write that gives a warm pod its claim's list times out, and arrives after the user has replaced that list. */
void story_domains_late_hand_over(struct sim_world *world) {
    char set[64];

    sim_user_apply_pool(world, "'replicas':1");
    story_settle(world);
    world->late_order = (struct sim_late_order){SIM_KUBE_LATE, "PATCH", CC_KEY_EGRESS};
    sim_user_claim(world, 0, SIM_BRINGS_LIST);
    sim_sleep(world, 3 * STEP_MS);
    world->late_order.method = NULL;
    snprintf(set, sizeof set, "%s", sim_text(sim_claim(world, 0), "status", "setName"));
    if (*sim_text(sim_claim(world, 0), "status", "podIP"))
        set_domains(world, set, "a.example");
    world->operators[0].held = "pods"; /* or it would repair the pod before the node installs the old list */
    sim_sleep(world, SIM_LATE_MAX_MS);
    world->operators[0].held = NULL;
    story_settle(world);
    sim_user_delete_pool(world);
    sim_user_delete_claim(world, 0);
    story_settle(world);
}

/* The create of a toolbox's pod times out, and arrives after the set was suspended and has got another list. */
CC_YIELDS static void late_create(struct sim_world *world, bool replaces_operator) {
    story_create(world, &(struct sim_set_spec){.replicas = 0});
    set_domains(world, "a", "a.example");
    story_settle(world);
    world->late_order = (struct sim_late_order){SIM_KUBE_LATE, "POST", CC_KEY_EGRESS};
    sim_user_patch_set(world, "a", "{'spec':{'toolboxes':[{'name':'tb','image':'r/y:1','mode':'run'}]}}");
    sim_sleep(world, STEP_MS);
    world->late_order.method = NULL;
    if (replaces_operator)
        sim_daemon_kill(&world->operators[0], "with a create on its way");
    story_suspend(world, true);
    set_domains(world, "a", "b.example");
    sim_sleep(world, SIM_LATE_MAX_MS - 3 * STEP_MS);
    world->operators[0].held = "pods"; /* or it would repair the pod before its guest runs */
    sim_sleep(world, 6 * STEP_MS);
    world->operators[0].held = NULL;
    story_settle(world);
    story_delete_set(world);
}

void story_domains_late_create(struct sim_world *world) {
    late_create(world, false);
}

void story_domains_late_create_of_old_leader(struct sim_world *world) {
    late_create(world, true);
}

void story_domains_forged(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.replicas = 0});
    world->operators[0].is_read_only = true;
    sim_user_set_domains(world, "a", "a.example");
    patch(world, SETS_PATH "/a/status",
          "{'status':{'conditions':[{'type':'" CC_SET_CONDITION_EGRESS_CONFIRMED "','status':'True','reason':'R',"
          "'message':'','observedGeneration':2,'lastTransitionTime':'2030-01-01T00:00:00Z'}]}}");
    sim_sleep(world, STEP_MS);
}
