/* Guests that first boot while no operator runs, and are lost before any status has listed them. */
#include "base/json.h"
#include "base/text.h"
#include "copies.h"
#include "events.h"
#include "lost_hosts.h"
#include "meta/keys.h"
#include "meta/state_loss.h"
#include "oci/reference.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"

#define COPY_INTERVAL_MS 120000
#define AWAY_MS 300000
#define OUTAGE_MS 600000
#define POLL_MS 200

/* For what holds only when no call is made to fail. */
static void expect(struct sim_world *world, bool holds, const char *what) {
    if (!holds && world->options->crash_call == 0)
        sim_violation(world, "j", "expected that %s", what);
}

static const json_t *loss_of(const struct sim_world *world) {
    return sim_find_by(cc_json_path(sim_set(world, "a"), "status", "stateLosses", NULL), "podName", "a-0");
}

static void make_copies(struct sim_world *world) {
    world->copy_interval_ms = COPY_INTERVAL_MS;
    for (size_t i = 0; i < world->node_count; i++)
        world->hosts[i]->has_drafts = true;
}

static void hang_next_create(struct sim_world *world) {
    fake_kube_fail(world->api,
                   &(struct fake_kube_fault){.kind = FAKE_KUBE_HANG_AFTER, .method = "POST", .path = "/pods"});
}

/* The operator dies as it creates the pod, and is away for OUTAGE_MS. Returns the guest's host. */
CC_YIELDS static size_t die_at_create(struct sim_world *world) {
    for (int64_t ms = 0; ms < AWAY_MS && !sim_pod(world, "a-0"); ms += POLL_MS)
        sim_sleep(world, POLL_MS);
    world->operators[0].restart_ms = OUTAGE_MS;
    sim_daemon_kill(&world->operators[0], "for a while");
    fake_kube_heal(world->api);
    story_await_state(world, "a-0", CC_STATE_READY);
    return story_index_of(world, "a-0");
}

CC_YIELDS static size_t boot_unseen(struct sim_world *world) {
    hang_next_create(world);
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a", &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never"});
    size_t host = die_at_create(world);

    expect(world, !cc_json_path(sim_set(world, "a"), "status", "phase", NULL), "the set has no status");
    return host;
}

/* Returns the memory in :base, which is there before the operator is back. */
CC_YIELDS static uint64_t await_base(struct sim_world *world) {
    sim_sleep(world, AWAY_MS);
    uint64_t memory = sim_ledger_value_at(world, sim_ledger_of_pod(world, "a-0")->name, CC_TAG_BASE);

    expect(world, memory > 0, "the guest has a base");
    return memory;
}

/* The same, with a periodic copy as the base. */
CC_YIELDS static size_t copy_unseen(struct sim_world *world, uint64_t *ret_memory) {
    make_copies(world);
    size_t host = boot_unseen(world);

    *ret_memory = await_base(world);
    sim_copies_end(world);
    return host;
}

CC_YIELDS static void replace_tainted(struct sim_world *world, size_t host) {
    sim_user_taint_out_of_service(world, sim_host_name(host), true);
    sim_sleep(world, OUTAGE_MS);
    sim_user_taint_out_of_service(world, sim_host_name(host), false);
    sim_host_replace(world, host);
}

CC_YIELDS static void end_resumed(struct sim_world *world, uint64_t memory) {
    story_settle(world);
    expect(world, sim_memory_includes(world, story_memory(world, "a-0"), memory), "the guest has resumed its base");
    expect(world, cc_text_equal(cc_json_text(loss_of(world), "cause"), CC_LOSS_OLDER_SNAPSHOT), "that is reported");
    story_delete_set(world);
}

/* The next operator dies too, after it has recorded the eviction and before it gives the set a phase. */
CC_YIELDS static void interrupt_record(struct sim_world *world) {
    fake_kube_fail(world->api,
                   &(struct fake_kube_fault){.kind = FAKE_KUBE_HANG_AFTER, .method = "PATCH", .path = "/pods/a-0"});
    for (int64_t ms = 0; ms < OUTAGE_MS && !*sim_annotation(sim_pod(world, "a-0"), CC_KEY_EVICTION_RECORDED);
         ms += POLL_MS)
        sim_sleep(world, POLL_MS);
    world->operators[0].restart_ms = AWAY_MS / 10;
    sim_daemon_kill(&world->operators[0], "again");
    fake_kube_heal(world->api);
    expect(world, !cc_json_path(sim_set(world, "a"), "status", "phase", NULL), "the set still has no phase");
    sim_sleep(world, AWAY_MS);
}

/* The base is the drain's pre-copy, and the pod goes with its Node. */
CC_YIELDS static void evicted(struct sim_world *world) {
    size_t host = boot_unseen(world);

    fake_host_set_latency(world->hosts[host], "vm hibernate", 2 * OUTAGE_MS);
    sim_user_drain(world, world->nodes[host].name);
    uint64_t memory = await_base(world);

    fake_host_set_latency(world->hosts[host], "vm hibernate", 0);
    sim_host_lose(world, host);
    interrupt_record(world);
    expect(world, !loss_of(world), "no loss is reported while the host may return");
    sim_user_delete_node(world, world->nodes[host].name);
    sim_sleep(world, AWAY_MS);
    sim_host_replace(world, host);
    end_resumed(world, memory);
}

CC_YIELDS static void tainted(struct sim_world *world) {
    uint64_t memory;
    size_t host = copy_unseen(world, &memory);

    sim_host_lose(world, host);
    replace_tainted(world, host);
    end_resumed(world, memory);
}

CC_YIELDS static void vanished(struct sim_world *world) {
    uint64_t memory;
    struct fake_host *host = world->hosts[copy_unseen(world, &memory)];
    struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");

    sim_ledger_permit_awake(world, vm, "its VM vanished");
    if (fake_host_has_vm(host, vm->name))
        fake_host_lose_vm(host, vm->name, true);
    sim_sleep(world, OUTAGE_MS);
    end_resumed(world, memory);
}

CC_YIELDS static void deleted(struct sim_world *world) {
    size_t host = copy_unseen(world, &(uint64_t){0});

    sim_host_lose(world, host);
    sim_user_delete_pod(world, "a-0");
    replace_tainted(world, host);
    story_settle(world);
    expect(world, sim_ledger_of_pod(world, "a-0")->lineage.is_fresh, "a pod that a user has deleted boots fresh");
    story_delete_set(world);
}

/* The pod goes with its Node before the operator is back. */
CC_YIELDS static void lose_with_node(struct sim_world *world, size_t host, int64_t replaced_after_ms) {
    sim_host_lose(world, host);
    sim_user_delete_node(world, world->nodes[host].name);
    sim_sleep(world, replaced_after_ms);
    sim_host_replace(world, host);
    sim_sleep(world, OUTAGE_MS);
}

CC_YIELDS static void gone(struct sim_world *world) {
    uint64_t memory;

    lose_with_node(world, copy_unseen(world, &memory), OUTAGE_MS);
    end_resumed(world, memory);
}

CC_YIELDS static void gone_and_replaced(struct sim_world *world) {
    uint64_t memory;

    lose_with_node(world, copy_unseen(world, &memory), AWAY_MS / 5);
    end_resumed(world, memory);
}

CC_YIELDS static void gone_without_copy(struct sim_world *world) {
    lose_with_node(world, boot_unseen(world), OUTAGE_MS);
    story_settle(world);
    expect(world, story_has_event(world, "GuestMayBeLost"), "the set has a Warning");
    story_delete_set(world);
}

/* The status shows the guest hibernated, and its tag is older than its base. */
CC_YIELDS static void gone_after_resume(struct sim_world *world) {
    make_copies(world);
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a", &(struct sim_set_spec){.releases = true, .image = STORY_IMAGE, .policy = "never"});
    story_await_phase(world, "Running", AWAY_MS);
    story_suspend(world, true);
    story_settle(world);
    hang_next_create(world);
    story_suspend(world, false);
    size_t host = die_at_create(world);
    uint64_t memory = await_base(world);

    expect(world, memory > sim_ledger_tag_value(world, sim_ledger_of_pod(world, "a-0")->name), "the base is newer");
    sim_copies_end(world);
    lose_with_node(world, host, OUTAGE_MS);
    end_resumed(world, memory);
}

/* The operator dies before the next pod exists, and its successor finds the base of the guest that was given up. */
CC_YIELDS static void given_up(struct sim_world *world) {
    size_t host = copy_unseen(world, &(uint64_t){0});

    sim_sleep(world, OUTAGE_MS);
    sim_host_lose(world, host);
    sim_user_delete_pod(world, "a-0");
    fake_kube_fail(world->api, &(struct fake_kube_fault){.kind = FAKE_KUBE_HANG, .method = "POST", .path = "/pods"});
    sim_user_taint_out_of_service(world, sim_host_name(host), true);
    for (int64_t ms = 0; ms < OUTAGE_MS && !loss_of(world); ms += POLL_MS)
        sim_sleep(world, POLL_MS);
    world->operators[0].restart_ms = POLL_MS;
    sim_daemon_kill(&world->operators[0], "before the next pod");
    fake_kube_heal(world->api);
    replace_tainted(world, host);
    story_settle(world);
    expect(world, sim_ledger_of_pod(world, "a-0")->lineage.is_fresh, "a guest that was given up stays so");
    story_delete_set(world);
}

/* A sub-agent gets its next pod only once the main agent is Ready. */
CC_YIELDS static void slot_waits(struct sim_world *world) {
    make_copies(world);
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a", &(struct sim_set_spec){.replicas = 1, .image = STORY_IMAGE, .policy = "always"});
    sim_sleep(world, OUTAGE_MS);
    sim_copies_end(world);
    size_t host = story_index_of(world, "a-0");

    sim_user_cordon(world, world->nodes[1 - host].name, true);
    sim_host_lose(world, host);
    sim_user_delete_pod(world, "a-1");
    sim_user_taint_out_of_service(world, sim_host_name(host), true);
    sim_sleep(world, 2 * (int64_t)OUTAGE_MS);
    const json_t *loss =
        sim_find_by(cc_json_path(sim_set(world, "a"), "status", "stateLosses", NULL), "podName", "a-1");
    json_t *snapshots cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    expect(world, json_array_size(snapshots) == 0, "the last copy has expired");
    expect(world, cc_text_contains(cc_text_or(cc_json_text(loss, "message"), ""), "a-1-discarded-"),
           "the loss names the last copy");
    sim_user_cordon(world, world->nodes[1 - host].name, false);
    replace_tainted(world, host);
    story_settle(world);
    story_delete_set(world);
}

SIM_SCENARIOS = {
    {"v3-unlisted-evicted", "a guest that no status has listed is evicted, and its host is lost", 2, evicted},
    {"v3-unlisted-tainted", "such a guest has a periodic copy, and its host is lost", 2, tainted},
    {"v3-unlisted-vanished", "its VM vanishes instead", 2, vanished},
    {"v3-unlisted-deleted", "its user deletes its pod on the lost host", 2, deleted},
    {"v3-unlisted-gone", "its pod goes with its Node before the operator is back", 2, gone},
    {"v3-unlisted-replaced", "and an empty host has registered that Node again", 2, gone_and_replaced},
    {"v3-unlisted-uncopied", "its pod goes with its Node before its first copy", 2, gone_without_copy},
    {"v3-unlisted-resumed", "a guest resumes, is copied and is lost while no operator runs", 2, gone_after_resume},
    {"v3-unlisted-given-up", "a new operator finds the base of a guest whose pod was deleted", 2, given_up},
    {"brief-undo-slot-waits", "a deleted guest's last copy expires while its slot has no pod", 2, slot_waits},
};
