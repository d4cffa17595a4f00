/* The ledger checks that no story loses memory, so a resume from a stale draft fails each of them. */
#include "drafts.h"

#include <stdio.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "encryption.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"

#define SOON_MS 10000
#define REVIEW_MS 25000
#define HELD_MS 90000 /* between the import of the draft and the guest's stop */
#define GIB (INT64_C(1) << 30)

static struct fake_snapshot *draft_on(const struct fake_host *host) {
    struct fake_snapshot *snapshot = host->snapshots;

    while (snapshot && !snapshot->is_draft)
        snapshot = snapshot->next;
    return snapshot;
}

void sim_drafts_check_clone(struct sim_daemon *daemon, const char *snapshot) {
    const struct fake_snapshot *found =
        fake_snapshot_find(daemon->world->hosts[daemon->index], cc_text_or(snapshot, ""));

    if (found && found->is_draft)
        sim_violation(daemon->world, "i", "%s clones the draft %s", daemon->name, snapshot);
}

bool sim_drafts_rest(const struct sim_world *world, char *buffer, size_t bytes) {
    for (size_t i = 0; i < world->node_count; i++) {
        if (draft_on(world->hosts[i]) && !world->nodes[i].is_dead) {
            snprintf(buffer, bytes, "%s still has a draft", world->nodes[i].name);
            return false;
        }
    }
    return true;
}

/* --- stories ------------------------------------------------------------------------------------------------------ */

/* For expectations that hold only in a run without an injected failure. */
static void expect(struct sim_world *world, bool holds, const char *what) {
    if (!holds && world->options->crash_call == 0)
        sim_violation(world, "f", "expected that %s", what);
}

/* Indexes of nodes. */
struct move {
    size_t source, target, other;
};

CC_YIELDS static struct move create(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    size_t source = story_index_of(world, "a-0");

    fake_host_set_latency(world->hosts[source], "vm hibernate", HELD_MS);
    return (struct move){source, source == world->node_count - 1 ? source - 1 : world->node_count - 1, source == 0};
}

CC_YIELDS static void request_move(struct sim_world *world, struct move move) {
    story_pin_away_from(world, world->nodes[move.source].name);
    sim_sleep(world, SOON_MS);
}

CC_YIELDS static struct move begin_move(struct sim_world *world) {
    struct move move = create(world);

    request_move(world, move);
    expect(world, draft_on(world->hosts[move.target]), "the target has a draft");
    return move;
}

/* The other node is uncordoned only after the operator has chosen the target. */
CC_YIELDS static struct move begin_drain(struct sim_world *world) {
    struct move move = create(world);

    sim_user_cordon(world, world->nodes[move.other].name, true);
    sim_sleep(world, SOON_MS);
    sim_user_drain(world, world->nodes[move.source].name);
    sim_sleep(world, SOON_MS);
    sim_user_cordon(world, world->nodes[move.other].name, false);
    expect(world, draft_on(world->hosts[move.target]) && !draft_on(world->hosts[move.other]),
           "only the schedulable node has a draft");
    return move;
}

CC_YIELDS static void end(struct sim_world *world, size_t node, size_t patched_drafts) {
    for (size_t i = 0; i < world->node_count; i++)
        fake_host_set_latency(world->hosts[i], "vm hibernate", 0);
    story_settle(world);
    expect(world, story_index_of(world, "a-0") == node, "the guest runs where it should");
    expect(world, world->hosts[node]->patched_drafts == patched_drafts, "a draft is patched only if it is usable");
    expect(world, !json_array_size(cc_json_path(sim_set(world, "a"), "status", "stateLosses", NULL)),
           "no loss is reported");
    story_delete_set(world);
}

CC_YIELDS static void expect_draft_to_go(struct sim_world *world, struct move move) {
    sim_sleep(world, REVIEW_MS);
    expect(world, !draft_on(world->hosts[move.target]), "the draft is removed");
}

void story_draft_move(struct sim_world *world) {
    struct move move = begin_move(world);

    expect(world, world->hosts[move.source]->shared_saves == 1, "the guest continues on its pre-copy");
    end(world, move.target, 1);
}

void story_draft_drain(struct sim_world *world) {
    end(world, begin_drain(world).target, 1);
}

/* All guests of the set begin on the first node. */
CC_YIELDS static void create_family(struct sim_world *world, int replicas) {
    sim_sleep(world, SOON_MS); /* until the Nodes are registered */
    for (size_t i = 1; i < world->node_count; i++)
        sim_user_cordon(world, world->nodes[i].name, true);
    story_create(world, &(struct sim_set_spec){.replicas = replicas, .policy = "never"});
    for (size_t i = 1; i < world->node_count; i++)
        sim_user_cordon(world, world->nodes[i].name, false);
    sim_sleep(world, SOON_MS);
}

/* There are more guests than push slots. */
void story_draft_slow_target(struct sim_world *world) {
    create_family(world, 3);
    size_t saves = fake_host_calls(world->hosts[0], "snapshot save");

    fake_host_set_latency(world->hosts[1], "snapshot import", HELD_MS);
    sim_user_drain(world, world->nodes[0].name);
    sim_sleep(world, REVIEW_MS);
    expect(world, fake_host_calls(world->hosts[0], "snapshot save") == saves + 4,
           "every guest gets its pre-copy while the target imports the first");
    fake_host_set_latency(world->hosts[1], "snapshot import", 0);
    end(world, 1, 4);
}

void story_draft_family(struct sim_world *world) {
    create_family(world, 2);
    sim_user_drain(world, world->nodes[0].name);
    story_settle(world);
    end(world, story_index_of(world, "a-0"), 3);
}

/* A disruption budget lets the sub-agent go first. Its main agent is then on a node that takes no pod. */
void story_draft_sub_agent_first(struct sim_world *world) {
    create_family(world, 1);
    sim_user_cordon(world, world->nodes[0].name, true);
    sim_user_cordon(world, world->nodes[1].name, true);
    fake_host_set_latency(world->hosts[0], "vm hibernate", HELD_MS);
    sim_sleep(world, SOON_MS);
    sim_user_evict_pod(world, "a-1");
    sim_sleep(world, SOON_MS);
    sim_user_cordon(world, world->nodes[1].name, false);
    story_settle(world);
    const json_t *affinity = cc_json_path(sim_pod(world, "a-1"), "spec", "affinity", NULL);
    char *text cc_cleanup(cc_free_p) = affinity ? json_dumps(affinity, 0) : NULL;

    expect(world, text && cc_text_contains(text, world->nodes[2].name), "the next pod prefers the node with its draft");
    expect(world, world->hosts[2]->patched_drafts == 1, "the draft is used");
    story_delete_set(world);
}

void story_draft_wrong_guess(struct sim_world *world) {
    struct move move = begin_drain(world);

    sim_user_cordon(world, world->nodes[move.target].name, true);
    sim_sleep(world, HELD_MS);
    expect_draft_to_go(world, move);
    end(world, move.other, 0);
}

void story_draft_damaged(struct sim_world *world) {
    struct move move = begin_move(world);
    struct fake_snapshot *draft = draft_on(world->hosts[move.target]);

    if (draft)
        draft->is_unusable = true;
    sim_sleep(world, HELD_MS);
    expect(world,
           !json_array_size(cc_json_path(sim_set(world, "a"), "status", "stateLosses", NULL)) &&
               fake_host_vm_count(world->hosts[move.target]) == 1,
           "the guest resumes at once");
    end(world, move.target, 0);
}

void story_draft_restart(struct sim_world *world) {
    struct move move = begin_move(world);

    sim_daemon_kill(&world->nodes[move.target], "with a draft");
    expect_draft_to_go(world, move);
    end(world, move.target, 0);
}

/* The runtime lists no partial snapshot, and this host has no later save or import that would remove it. */
void story_draft_cut_short(struct sim_world *world) {
    struct move move = create(world);
    struct fake_host *target = world->hosts[move.target];

    fake_host_set_latency(target, "snapshot import", HELD_MS);
    request_move(world, move);
    expect(world, fake_host_calls(target, "snapshot import") == 1 && !draft_on(target), "the target is importing");
    sim_user_patch_set(world, "a", "{'spec':{'nodeName':null}}");
    sim_daemon_kill(&world->nodes[move.target], "during an import");
    fake_host_set_latency(target, "snapshot import", 0);
    sim_sleep(world, SOON_MS);
    size_t collections = fake_host_calls(target, "gc");

    sim_sleep(world, HELD_MS);
    expect(world, fake_host_calls(target, "gc") == collections + 1, "the runtime removes the partial draft");
    end(world, move.source, 0);
}

void story_draft_cancelled(struct sim_world *world) {
    struct move move = begin_move(world);

    sim_user_patch_set(world, "a", "{'spec':{'nodeName':null}}");
    expect_draft_to_go(world, move);
    end(world, move.source, 0);
}

void story_draft_set_deleted(struct sim_world *world) {
    struct move move = begin_drain(world);

    sim_user_delete_set(world, "a");
    expect_draft_to_go(world, move);
    story_settle(world);
}

void story_draft_key_deleted(struct sim_world *world) {
    struct move move = begin_move(world);
    const char *name = fake_kube_text(world->api, "configmaps", SIM_KEY_NAMESPACE, SIM_NAMESPACE, "data/current");

    /* After a fault the guest may be in the registry already, where it needs that key. */
    if (name && world->options->crash_call == 0) {
        fake_kube_drop(world->api, "secrets", SIM_KEY_NAMESPACE, name);
        fake_kube_drop(world->api, "configmaps", SIM_KEY_NAMESPACE, SIM_NAMESPACE);
        sim_ledger_forget_tags(world);
    }
    expect_draft_to_go(world, move);
    end(world, move.target, 0);
}

static void patch_node(struct sim_world *world, size_t node, const char *single_quoted) {
    json_t *patch cc_cleanup(cc_json_decref_p) = sim_json(single_quoted);
    char path[128];

    snprintf(path, sizeof path, "/api/v1/nodes/%s", world->nodes[node].name);
    sim_user_send(world, "PATCH", path, "application/merge-patch+json", patch);
}

void story_draft_unschedulable(struct sim_world *world) {
    struct move move = create(world);

    patch_node(world, move.target, "{'spec':{'taints':[{'key':'reserved','effect':'NoSchedule'}]}}");
    request_move(world, move);
    expect(world, fake_host_calls(world->hosts[move.target], "snapshot import") == 0, "the target imports nothing");
    expect(world, world->result->tally.actions[SIM_PREFETCH][1] == 0, "the target caches no packs either");
    patch_node(world, move.target, "{'spec':{'taints':null}}");
    end(world, move.target, 0);
}

void story_draft_no_space(struct sim_world *world) {
    struct move move = create(world);
    struct fake_host *target = world->hosts[move.target];

    target->free_bytes = 2 * GIB + GIB / 2; /* the draft takes two, and the reserve is larger than the rest */
    sim_daemon_kill(&world->nodes[move.target], "to watch its disk");
    sim_sleep(world, REVIEW_MS);
    request_move(world, move);
    expect(world, fake_host_calls(target, "snapshot import") == 0, "a draft does not take the reserve");
    target->free_bytes = 1000 * GIB;
    sim_user_patch_set(world, "a", "{'spec':{'nodeName':null}}");
    story_settle(world);
    request_move(world, move);
    expect(world, draft_on(target), "the target has a draft");
    target->free_bytes = GIB / 2;
    expect_draft_to_go(world, move);
    target->free_bytes = 1000 * GIB;
    end(world, move.target, 0);
}

void story_draft_paused(struct sim_world *world) {
    struct move move = create(world);
    struct fake_host *source = world->hosts[move.source];

    source->free_bytes = 1000 * GIB;
    sim_daemon_kill(&world->nodes[move.source], "to watch its disk");
    sim_sleep(world, REVIEW_MS);
    fake_host_set_latency(source, "vm unpause", SOON_MS);
    if (source->vms)
        source->vms->is_paused = true;
    sim_user_drain(world, world->nodes[move.source].name);
    sim_sleep(world, SOON_MS);
    expect(world, fake_host_calls(source, "snapshot save") == 0, "the guest gets no pre-copy");
    end(world, move.target, 0);
}
