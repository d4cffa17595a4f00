/* Guests that are lost with their hosts, and have a base or a CocoonSnapshot. */
#include <string.h>

#include "api/cocoonset.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "base_failovers.h"
#include "forks.h"
#include "lost_hosts.h"
#include "meta/deferred_check.h"
#include "meta/keys.h"
#include "meta/local_capture.h"
#include "meta/state_loss.h"
#include "oci/manifest.h"
#include "oci/reference.h"
#include "reboots.h"
#include "returns.h"
#include "scenarios.h"
#include "store/copies.h"
#include "support/node/fake_host_internal.h"

#define AWAY_MS 300000 /* for the Node to become Unknown, and for a request of the operator that hangs */
#define POLL_MS 200
#define SLOW_WRITE_MS 15000 /* within the request's timeout */
#define QUIET_INTERVAL_S (720 * 3600)

/* An injected failure may hit the write of the base, so in such a run only the invariant judges the guest. */
static void expect(struct sim_world *world, bool holds, const char *what) {
    if (!holds && world->options->crash_call == 0)
        sim_violation(world, "j", "expected that %s", what);
}

CC_YIELDS static void hibernate_and_resume(struct sim_world *world) {
    story_suspend(world, true);
    story_settle(world);
    story_suspend(world, false);
    story_settle(world);
}

CC_YIELDS static void begin(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    hibernate_and_resume(world);
}

static const char *name_of(struct sim_world *world, const char *pod) {
    return sim_ledger_of_pod(world, pod)->name;
}

static uint64_t base_of(struct sim_world *world, const char *pod) {
    return sim_ledger_value_at(world, name_of(world, pod), CC_TAG_BASE);
}

static uint64_t in_snapshot(struct sim_world *world, const char *snapshot) {
    const char *tag = cc_json_text(cc_json_member(sim_snapshot(world, snapshot), "status"), "tag");

    return sim_ledger_value_at(world, name_of(world, "a-0"), cc_text_or(tag, ""));
}

CC_YIELDS static uint64_t capture(struct sim_world *world, const char *snapshot) {
    sim_user_snapshot(world, snapshot, "CocoonSet", "a", 0);
    story_settle(world);
    return in_snapshot(world, snapshot);
}

static size_t lose_host_of(struct sim_world *world, const char *pod) {
    size_t host = story_index_of(world, pod);

    sim_host_lose(world, host);
    return host;
}

CC_YIELDS static void taint(struct sim_world *world, size_t host) {
    sim_user_taint_out_of_service(world, sim_host_name(host), true);
    sim_sleep(world, AWAY_MS);
}

CC_YIELDS static size_t bring_back(struct sim_world *world, size_t host) {
    sim_user_taint_out_of_service(world, sim_host_name(host), false);
    sim_host_replace(world, host);
    story_settle(world);
    return host;
}

CC_YIELDS static size_t fail_over(struct sim_world *world, size_t host) {
    taint(world, host);
    return bring_back(world, host);
}

static void expect_loss(struct sim_world *world, const char *pod, size_t host, const char *cause, const char *part) {
    const json_t *set = sim_set(world, sim_ledger_of_pod(world, pod)->set);
    const json_t *loss = sim_find_by(cc_json_path(set, "status", "stateLosses", NULL), "podName", pod);
    const char *message = cc_json_text(loss, "message");
    char *lost cc_cleanup(cc_free_p) = cc_xasprintf("its VM on node %s was lost", world->nodes[host].name);

    expect(world, cc_text_equal(cc_json_text(loss, "cause"), cause), cause);
    expect(world, cc_text_contains(message, lost) && cc_text_contains(message, part), lost);
}

static void expect_resumed(struct sim_world *world, const char *pod, size_t host, uint64_t memory) {
    expect(world, memory > 0 && sim_memory_includes(world, story_memory(world, pod), memory),
           "the guest has the memory of its base");
    expect_loss(world, pod, host, CC_LOSS_OLDER_SNAPSHOT, "seconds old");
}

static void expect_fresh(struct sim_world *world, const char *pod, size_t host) {
    expect(world, sim_ledger_of_pod(world, pod)->lineage.is_fresh, "the guest has booted fresh");
    expect_loss(world, pod, host, CC_LOSS_POD_REPLACED, "boots fresh");
}

/* After a move, the guest's new host is tainted. The Node of its next host is deleted before the guest is saved
 * again. */
void story_base_failover(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    story_pin_away_from(world, story_node_of(world, "a-0"));
    story_settle(world);
    sim_user_patch_set(world, "a", "{'spec':{'nodeName':null}}");
    story_settle(world);
    uint64_t memory = base_of(world, "a-0");

    expect_resumed(world, "a-0", fail_over(world, lose_host_of(world, "a-0")), memory);
    size_t host = lose_host_of(world, "a-0");

    sim_user_delete_node(world, world->nodes[host].name);
    sim_sleep(world, AWAY_MS);
    expect_resumed(world, "a-0", bring_back(world, host), memory);
    story_delete_set(world);
}

/* The host is lost after the pre-copy has replaced the base, and before the guest is stopped. */
CC_YIELDS static void lose_after_pre_copy(struct sim_world *world, bool drains) {
    struct fake_host *home = story_host_of(world, "a-0");
    size_t hibernates = fake_host_calls(home, "vm hibernate");
    uint64_t recorded = base_of(world, "a-0");

    fake_host_set_latency(home, "vm hibernate", AWAY_MS);
    if (drains)
        sim_user_drain(world, world->nodes[story_index_of(world, "a-0")].name);
    else
        story_pin_away_from(world, story_node_of(world, "a-0"));
    story_await_call(world, home, "vm hibernate", hibernates);
    fake_host_set_latency(home, "vm hibernate", 0);
    uint64_t memory = base_of(world, "a-0");

    expect(world, memory > recorded, "the pre-copy has replaced the base");
    expect_resumed(world, "a-0", fail_over(world, lose_host_of(world, "a-0")), memory);
}

void story_base_of_pre_copy(struct sim_world *world) {
    begin(world);
    lose_after_pre_copy(world, false);
    story_delete_set(world);
}

void story_base_of_drain(struct sim_world *world) {
    begin(world);
    lose_after_pre_copy(world, true);
    story_delete_set(world);
}

/* The move is cancelled once the base has been replaced. */
CC_YIELDS static void leave_pre_copy(struct sim_world *world) {
    struct fake_host *other = world->hosts[1 - story_index_of(world, "a-0")];
    uint64_t before = base_of(world, "a-0");

    fake_host_set_latency(other, "snapshot import", AWAY_MS);
    story_pin_away_from(world, story_node_of(world, "a-0"));
    sim_sleep(world, AWAY_MS / 10);
    fake_host_set_latency(other, "snapshot import", 0);
    sim_user_patch_set(world, "a", "{'spec':{'nodeName':null}}");
    story_settle(world);
    expect(world, base_of(world, "a-0") > before, "the pre-copy has replaced the base");
}

/* A failover uses no pre-copy from before a reboot or a rollback. It does use the snapshot that the reboot has booted,
 * since nothing else has the guest's files. */
void story_base_of_outdated_pre_copy(struct sim_world *world) {
    for (size_t i = 0; i < world->node_count; i++)
        world->hosts[i]->platform = SIM_BOOTS_DISKS;
    sim_sleep(world, AWAY_MS);
    begin(world);
    leave_pre_copy(world);
    uint64_t pre_copy = base_of(world, "a-0");

    sim_user_reboot(world, "a", NULL);
    story_settle(world);
    uint64_t memory = base_of(world, "a-0");

    expect(world, memory > pre_copy, "the reboot has replaced the base");
    expect_resumed(world, "a-0", fail_over(world, lose_host_of(world, "a-0")), memory);
    hibernate_and_resume(world);
    memory = capture(world, "s");
    leave_pre_copy(world);
    sim_user_restore(world, "a", "s");
    story_settle(world);
    expect_resumed(world, "a-0", fail_over(world, lose_host_of(world, "a-0")), memory);
    sim_user_delete_snapshot(world, "s");
    story_delete_set(world);
}

/* By the host's clock, the pre-copy is an hour older than the snapshot that it follows. */
CC_YIELDS static void clock_set_back(struct sim_world *world) {
    begin(world);
    capture(world, "s");
    world->clock.wall_offset_ns -= 3600 * CC_NS_PER_S;
    lose_after_pre_copy(world, false);
    sim_user_delete_snapshot(world, "s");
    story_delete_set(world);
}

void story_base_of_each_guest(struct sim_world *world) {
    static const char *const pods[] = {"a-0", "a-1", "a-tb"};
    uint64_t memory[CC_ARRAY_LENGTH(pods)];

    sim_sleep(world, 5000); /* until the Nodes are registered */
    sim_user_cordon(world, world->nodes[1].name, true);
    story_create(world, &(struct sim_set_spec){.replicas = 1, .has_toolbox = true, .policy = "never"});
    sim_user_cordon(world, world->nodes[1].name, false);
    hibernate_and_resume(world);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(pods); i++)
        memory[i] = base_of(world, pods[i]);
    size_t host = fail_over(world, lose_host_of(world, "a-0"));

    for (size_t i = 0; i < CC_ARRAY_LENGTH(pods); i++)
        expect_resumed(world, pods[i], host, memory[i]);
    story_delete_set(world);
}

/* Users delete the pods of guests whose hosts are down, so no node can delete their bases. The second guest's Node is
 * not tainted, and only stops responding. */
void story_base_given_up(struct sim_world *world) {
    begin(world);
    size_t host = lose_host_of(world, "a-0");

    sim_user_delete_pod(world, "a-0");
    expect_fresh(world, "a-0", fail_over(world, host));
    /* The base is now that of an earlier guest. */
    expect_fresh(world, "a-0", fail_over(world, lose_host_of(world, "a-0")));
    hibernate_and_resume(world);
    host = lose_host_of(world, "a-0");
    sim_sleep(world, AWAY_MS);
    sim_user_force_pod(world, "a-0");
    sim_sleep(world, AWAY_MS);
    bring_back(world, host);
    expect(world, sim_ledger_of_pod(world, "a-0")->lineage.is_fresh, "a pod that a user has deleted boots fresh");
    story_delete_set(world);
}

CC_YIELDS static void reboot(struct sim_world *world) {
    sim_cut_power(&world->nodes[story_index_of(world, "a-0")]);
    sim_sleep(world, AWAY_MS);
    story_settle(world);
}

/* A cold boot keeps the guest's files, so its earlier states still count. */
void story_base_after_reboot(struct sim_world *world) {
    begin(world);
    uint64_t memory = base_of(world, "a-0");

    reboot(world);
    expect_resumed(world, "a-0", fail_over(world, lose_host_of(world, "a-0")), memory);
    reboot(world);
    hibernate_and_resume(world);
    memory = base_of(world, "a-0");
    expect_resumed(world, "a-0", fail_over(world, lose_host_of(world, "a-0")), memory);
    story_delete_set(world);
}

/* Borrowed; "" = absent. */
static const char *base_manifest(struct sim_world *world) {
    const char *name = name_of(world, "a-0"), *digest = cc_memory_registry_tag(world->store, name, CC_TAG_BASE);

    return digest ? cc_memory_registry_manifest(world->store, name, digest, NULL) : "";
}

/* A guest fails over to the state of its rollback. If a late write then gives its base the state that a rollback has
 * replaced, the guest must not resume that. */
void story_base_of_other_state(struct sim_world *world) {
    begin(world);
    uint64_t memory = capture(world, "s");

    sim_user_restore(world, "a", "s");
    story_settle(world);
    expect_resumed(world, "a-0", fail_over(world, lose_host_of(world, "a-0")), memory);
    capture(world, "t");
    capture(world, "u");
    char *replaced cc_cleanup(cc_free_p) = cc_xstrdup(base_manifest(world));

    sim_user_restore(world, "a", "t");
    story_settle(world);
    if (*replaced)
        cc_memory_registry_put_tag(world->store, name_of(world, "a-0"), CC_TAG_BASE, replaced);
    expect_fresh(world, "a-0", fail_over(world, lose_host_of(world, "a-0")));
    expect(world, cc_text_equal(sim_condition(sim_set(world, "a"), "Restored", "reason"), CC_RESTORE_REASON_STATE_LOST),
           "the rollback no longer shows as restored");
    story_delete_set(world);
}

/* The guest resumes before its node reads the snapshot back. */
CC_YIELDS static bool leave_base_unread(struct sim_world *world) {
    story_suspend(world, true);
    story_await_phase(world, "Suspended", AWAY_MS);
    char *manifest cc_cleanup(cc_free_p) = story_tagged_manifest(world, name_of(world, "a-0"));

    story_suspend(world, false);
    story_settle(world);
    return cc_text_contains(manifest, CC_ANNOTATION_DEFERRED_CHECK);
}

void story_base_unread(struct sim_world *world) {
    begin(world);
    expect(world, leave_base_unread(world), "the read-back is deferred");
    uint64_t memory = base_of(world, "a-0");

    expect_resumed(world, "a-0", fail_over(world, lose_host_of(world, "a-0")), memory);
    hibernate_and_resume(world);
    expect(world, leave_base_unread(world) && sim_damage_base(world, name_of(world, "a-0"), 2), "a pack is damaged");
    expect_fresh(world, "a-0", fail_over(world, lose_host_of(world, "a-0")));
    story_delete_set(world);
}

/* The damage follows the node's read-back. */
void story_base_damaged(struct sim_world *world) {
    begin(world);
    expect(world, sim_damage_base(world, name_of(world, "a-0"), 2), "a pack is damaged");
    expect_fresh(world, "a-0", fail_over(world, lose_host_of(world, "a-0")));
    story_delete_set(world);
}

/* The host was only partitioned, and returns with its VM before the registry does. */
void story_base_unreachable(struct sim_world *world) {
    begin(world);
    uint64_t memory = base_of(world, "a-0");
    size_t host = story_index_of(world, "a-0");

    world->registry_is_down = world->nodes[host].is_cut_off = true;
    sim_user_delete_node(world, world->nodes[host].name);
    sim_sleep(world, AWAY_MS);
    expect(world, !sim_pod(world, "a-0"), "the pod waits for the registry");
    world->nodes[host].is_cut_off = false;
    sim_sleep(world, AWAY_MS);
    world->registry_is_down = false;
    story_settle(world);
    expect_resumed(world, "a-0", host, memory);
    json_t *kept cc_cleanup(cc_json_decref_p) = sim_snapshots(world);
    const json_t *old = json_array_get(kept, 0);
    const char *tag = cc_text_or(cc_json_text(cc_json_member(old, "status"), "tag"), "");

    expect(world,
           sim_ledger_value_at(world, name_of(world, "a-0"), tag) > memory &&
               !cc_json_path(old, "spec", "ttlSecondsAfterFinished", NULL),
           "the old VM is kept until its user deletes it");
    story_delete_set(world);
}

/* The first checkpoint of the resumed VM is deleted, which leaves one from before the hibernate. */
void story_base_or_checkpoint(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    sim_user_checkpoints(world, "a", QUIET_INTERVAL_S, 3);
    story_await_checkpoint(world, 1);
    hibernate_and_resume(world);
    uint64_t memory = base_of(world, "a-0");
    size_t host = lose_host_of(world, "a-0");

    sim_sleep(world, AWAY_MS);
    sim_user_delete_snapshot(world, "a-0-checkpoint-2");
    expect_resumed(world, "a-0", fail_over(world, host), memory);
    /* This VM's own checkpoint is at least as new as its base. */
    expect_loss(world, "a-0", fail_over(world, lose_host_of(world, "a-0")), CC_LOSS_CHECKPOINT, "seconds old");
    story_delete_set(world);
}

static bool says_restored(const struct sim_world *world, const char *reason, const char *status) {
    const json_t *set = sim_set(world, "b"), *origin = cc_json_path(set, "status", "fromSnapshot", NULL);

    return cc_text_equal(cc_json_text(origin, "phase"), CC_RESTORE_COMPLETED) &&
           cc_text_equal(cc_json_text(origin, "reason"), reason) &&
           cc_text_equal(sim_condition(set, "Restored", "status"), status);
}

/* A fork's base is the copy that it started from. */
void story_base_of_fork(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    story_settle(world);
    sim_ledger_add_set(world, "b");
    sim_user_create_set(world, "b",
                        &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never", .more = "'fromSnapshot':'s',"});
    story_settle(world);
    sim_user_delete_snapshot(world, "s");
    story_delete_set(world);
    uint64_t memory = base_of(world, "b-0");

    expect_resumed(world, "b-0", fail_over(world, lose_host_of(world, "b-0")), memory);
    expect(world, says_restored(world, "Restored", "True"), "the fork is still restored");
    cc_memory_registry_drop_tag(world->store, name_of(world, "b-0"), CC_TAG_BASE);
    expect_fresh(world, "b-0", fail_over(world, lose_host_of(world, "b-0")));
    expect(world, says_restored(world, CC_RESTORE_REASON_STATE_LOST, "False"), "the fork has lost its state");
    sim_user_delete_set(world, "b");
    story_settle(world);
}

static void expect_capture(struct sim_world *world, size_t host, const char *snapshot, uint64_t memory) {
    char *source cc_cleanup(cc_free_p) = cc_xasprintf("CocoonSnapshot %s of ", snapshot);

    expect_resumed(world, "a-0", host, memory);
    expect_loss(world, "a-0", host, CC_LOSS_OLDER_SNAPSHOT, source);
}

CC_YIELDS static int delete_amid_copy(void *world, enum cc_registry_op op, const char *repository CC_UNUSED,
                                      const char *reference, struct cc_err *err) {
    if (op != CC_REGISTRY_PUT_MANIFEST || !cc_text_equal(reference, CC_TAG_HIBERNATE) || !sim_snapshot(world, "t"))
        return 0;
    sim_user_delete_snapshot(world, "t");
    return cc_sleep_ms(5000, err);
}

/* The first host is only partitioned. The snapshot that the second failover uses is deleted while it is copied. */
void story_capture_failover(struct sim_world *world) {
    begin(world);
    capture(world, "z");
    uint64_t memory = capture(world, "s");
    size_t host = story_index_of(world, "a-0");

    world->nodes[host].is_cut_off = true;
    sim_user_delete_node(world, world->nodes[host].name);
    sim_sleep(world, AWAY_MS);
    world->nodes[host].is_cut_off = false;
    sim_sleep(world, AWAY_MS);
    story_settle(world);
    expect_capture(world, host, "s", memory);
    json_t *kept cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    expect(world, json_array_size(kept) == 3, "the user's snapshots stay, and the old VM is kept");
    for (size_t i = 0; i < json_array_size(kept); i++)
        expect(world, !cc_json_path(json_array_get(kept, i), "spec", "ttlSecondsAfterFinished", NULL), "none expires");
    memory = capture(world, "t");
    host = lose_host_of(world, "a-0");
    cc_memory_registry_set_hook(world->store, delete_amid_copy, world);
    taint(world, host);
    cc_memory_registry_set_hook(world->store, NULL, NULL);
    expect(world, !sim_snapshot(world, "t"), "the snapshot has been deleted");
    expect_capture(world, bring_back(world, host), "t", memory);
    /* The copy has become the base. */
    expect_resumed(world, "a-0", fail_over(world, lose_host_of(world, "a-0")), memory);
    story_delete_set(world);
}

void story_capture_or_checkpoint(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    capture(world, "s");
    sim_user_checkpoints(world, "a", QUIET_INTERVAL_S, 3);
    story_await_checkpoint(world, 1);
    expect_loss(world, "a-0", fail_over(world, lose_host_of(world, "a-0")), CC_LOSS_CHECKPOINT, "seconds old");
    uint64_t memory = capture(world, "t");

    expect_capture(world, fail_over(world, lose_host_of(world, "a-0")), "t", memory);
    /* The newest snapshot is deleted and the base is gone, so the failover uses the one before it. */
    memory = capture(world, "u");
    capture(world, "v");
    size_t host = lose_host_of(world, "a-0");

    sim_user_delete_snapshot(world, "v");
    cc_memory_registry_drop_tag(world->store, name_of(world, "a-0"), CC_TAG_BASE);
    expect_capture(world, fail_over(world, host), "u", memory);
    story_delete_set(world);
}

/* These guests have never been hibernated. */
void story_capture_given_up(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    capture(world, "s");
    size_t host = lose_host_of(world, "a-0");

    sim_user_delete_pod(world, "a-0");
    expect_fresh(world, "a-0", fail_over(world, host));
    uint64_t memory = capture(world, "t");

    reboot(world);
    expect_capture(world, fail_over(world, lose_host_of(world, "a-0")), "t", memory);
    reboot(world);
    memory = capture(world, "u");
    expect_capture(world, fail_over(world, lose_host_of(world, "a-0")), "u", memory);
    story_delete_set(world);
}

/* The guest has never been hibernated. */
CC_YIELDS static void first_drain(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    lose_after_pre_copy(world, true);
    story_delete_set(world);
}

/* The CocoonSnapshot and the later pre-copy have the same position. */
CC_YIELDS static void pre_copy_after_capture(struct sim_world *world) {
    begin(world);
    capture(world, "s");
    lose_after_pre_copy(world, true);
    sim_user_delete_snapshot(world, "s");
    story_delete_set(world);
}

/* A fork to another host uploads such a capture, and its client then deletes the CocoonSnapshot. */
CC_YIELDS static void deleted_capture(struct sim_world *world) {
    begin(world);
    uint64_t memory = capture(world, "s");

    sim_user_delete_snapshot(world, "s");
    story_settle(world);
    expect_resumed(world, "a-0", fail_over(world, lose_host_of(world, "a-0")), memory);
    story_delete_set(world);
}

/* Nothing of such a fork is in the registry before its first pre-copy. */
CC_YIELDS static void local_fork(struct sim_world *world) {
    sim_ledger_add_set(world, "b");
    sim_user_create_set(world, "b", &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never"});
    story_settle(world);
    sim_user_snapshot(world, "s" SIM_LOCAL_FORK, "Pod", "b-0", 0);
    for (int64_t ms = 0; ms < AWAY_MS && !sim_fork_can_begin(world, "s" SIM_LOCAL_FORK); ms += POLL_MS)
        sim_sleep(world, POLL_MS);
    story_create(world, &(struct sim_set_spec){.policy = "never", .more = "'fromSnapshot':'s" SIM_LOCAL_FORK "',"});
    expect(world, *sim_annotation(sim_pod(world, "a-0"), CC_KEY_FROM_CAPTURE), "the fork is local");
    sim_user_delete_snapshot(world, "s" SIM_LOCAL_FORK);
    sim_user_delete_set(world, "b");
    story_settle(world);
    lose_after_pre_copy(world, true);
    story_delete_set(world);
}

CC_YIELDS static void leave_base(struct sim_world *world) {
    capture(world, "t");
    sim_user_delete_snapshot(world, "t");
    story_settle(world);
}

/* The base is that of a guest whose pod a user has deleted. Later the base of a deleted set is left behind for the next
 * set of that name. */
CC_YIELDS static void other_guest(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    leave_base(world);
    size_t host = lose_host_of(world, "a-0");

    sim_user_delete_pod(world, "a-0");
    expect_fresh(world, "a-0", fail_over(world, host));
    expect_fresh(world, "a-0", fail_over(world, lose_host_of(world, "a-0")));
    story_delete_set(world);
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    leave_base(world);
    char *left cc_cleanup(cc_free_p) = cc_xstrdup(base_manifest(world));

    story_delete_set(world);
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    if (*left)
        cc_memory_registry_put_tag(world->store, name_of(world, "a-0"), CC_TAG_BASE, left);
    expect_fresh(world, "a-0", fail_over(world, lose_host_of(world, "a-0")));
    story_delete_set(world);
}

static bool has_discarded_tag(struct sim_world *world) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};

    cc_memory_registry_tags(world->store, name_of(world, "a-0"), &arena, &tags);
    for (size_t i = 0; i < tags.count; i++)
        if (cc_text_starts_with(tags.items[i], "discarded-"))
            return true;
    return false;
}

/* The damaged blob is one that the base does not share with the CocoonSnapshot, which has that memory. */
CC_YIELDS static size_t lose_with_damaged_base(struct sim_world *world, uint64_t memory) {
    struct cc_manifest *base cc_cleanup(cc_manifest_free_p) = NULL;

    leave_base(world);
    size_t host = lose_host_of(world, "a-0");
    const char *text = base_manifest(world);

    if (base_of(world, "a-0") > memory && cc_manifest_parse(text, strlen(text), &base, NULL) == 0) {
        cc_memory_registry_damage_blob(world->store, name_of(world, "a-0"), base->config.digest, 0);
        sim_ledger_forget_tags(world);
    }
    return host;
}

CC_YIELDS static void damaged_base(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    uint64_t memory = capture(world, "s");

    expect_capture(world, fail_over(world, lose_with_damaged_base(world, memory)), "s", memory);
    expect(world, has_discarded_tag(world), "the damaged base is kept");
    sim_user_delete_snapshot(world, "s");
    story_delete_set(world);
    expect(world, !has_discarded_tag(world), "the damaged base goes with its set");
}

CC_YIELDS static int garble_blobs(void *ctx CC_UNUSED, enum cc_registry_op op, const char *repository CC_UNUSED,
                                  const char *reference CC_UNUSED, struct cc_err *err) {
    return op == CC_REGISTRY_GET_BLOB ? cc_err_set(err, CC_PROTOCOL, "the redirect is refused") : 0;
}

CC_YIELDS static void garbled_responses(struct sim_world *world) {
    begin(world);
    uint64_t memory = base_of(world, "a-0");
    size_t host = lose_host_of(world, "a-0");

    cc_memory_registry_set_hook(world->store, garble_blobs, NULL);
    taint(world, host);
    expect(world, sim_pod(world, "a-0") && !*sim_annotation(sim_pod(world, "a-0"), CC_KEY_VM_ID),
           "the new pod waits for the registry");
    cc_memory_registry_set_hook(world->store, NULL, NULL);
    sim_sleep(world, AWAY_MS);
    expect_resumed(world, "a-0", bring_back(world, host), memory);

    /* The operator itself reads the state of a suspended set. */
    host = lose_host_of(world, "a-0");
    story_suspend(world, true);
    cc_memory_registry_set_hook(world->store, garble_blobs, NULL);
    taint(world, host);
    cc_memory_registry_set_hook(world->store, NULL, NULL);
    bring_back(world, host);
    story_suspend(world, false);
    story_settle(world);
    expect_resumed(world, "a-0", host, memory);
    story_delete_set(world);
}

CC_YIELDS static int refuse_base(void *ctx CC_UNUSED, enum cc_registry_op op, const char *repository CC_UNUSED,
                                 const char *reference, struct cc_err *err) {
    return op == CC_REGISTRY_PUT_MANIFEST && cc_text_starts_with(reference, CC_TAG_BASE)
               ? cc_err_set(err, CC_UNAVAILABLE, "503")
               : 0;
}

/* The guest resumes while the registry refuses its base, and is lost after the registry has recovered. */
CC_YIELDS static void resume_without_base(struct sim_world *world) {
    uint64_t memory = sim_ledger_tag_value(world, name_of(world, "a-0"));

    story_suspend(world, false);
    sim_sleep(world, AWAY_MS / 10);
    expect(world, sim_ledger_tag_value(world, name_of(world, "a-0")) == memory, "the guest's last state stays");
    cc_memory_registry_set_hook(world->store, NULL, NULL);
    sim_sleep(world, AWAY_MS);
    story_settle(world);
    expect(world, sim_ledger_tag_value(world, name_of(world, "a-0")) == 0, "the snapshot is deleted");
    expect_resumed(world, "a-0", fail_over(world, lose_host_of(world, "a-0")), memory);
}

CC_YIELDS static void unwritten_base(struct sim_world *world) {
    begin(world);
    cc_memory_registry_set_hook(world->store, refuse_base, NULL);
    story_suspend(world, true);
    story_settle(world);
    resume_without_base(world);
    capture(world, "s");
    story_suspend(world, true);
    story_settle(world);
    cc_memory_registry_set_hook(world->store, refuse_base, NULL);
    sim_user_restore(world, "a", "s");
    story_settle(world);
    resume_without_base(world);
    sim_user_delete_snapshot(world, "s");
    story_delete_set(world);
}

/* The VM vanishes while only :hibernate has the snapshot that it had resumed, so its next pod resumes that again. */
CC_YIELDS static void leftover_tag(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    story_suspend(world, true);
    story_settle(world);
    char *left cc_cleanup(cc_free_p) = story_tagged_manifest(world, name_of(world, "a-0"));
    uint64_t memory = sim_ledger_tag_value(world, name_of(world, "a-0"));

    story_suspend(world, false);
    story_settle(world);
    if (!cc_text_is_empty(left))
        cc_memory_registry_put_tag(world->store, name_of(world, "a-0"), CC_TAG_HIBERNATE, left);
    cc_memory_registry_drop_tag(world->store, name_of(world, "a-0"), CC_TAG_BASE);
    cc_memory_registry_drop_tag(world->store, name_of(world, "a-0"), CC_TAG_RESUMED_BASE);
    sim_ledger_permit_awake(world, sim_ledger_of_pod(world, "a-0"), "its VM vanished");
    if (fake_host_has_vm(story_host_of(world, "a-0"), name_of(world, "a-0")))
        fake_host_lose_vm(story_host_of(world, "a-0"), name_of(world, "a-0"), true);
    sim_sleep(world, AWAY_MS);
    story_settle(world);
    expect_resumed(world, "a-0", fail_over(world, lose_host_of(world, "a-0")), memory);
    story_delete_set(world);
}

/* Returns the index of its host. */
static size_t lose_vm_of(struct sim_world *world, const char *pod) {
    size_t host = story_index_of(world, pod);

    sim_ledger_permit_awake(world, sim_ledger_of_pod(world, pod), "its VM vanished");
    if (fake_host_has_vm(world->hosts[host], name_of(world, pod)))
        fake_host_lose_vm(world->hosts[host], name_of(world, pod), true);
    return host;
}

CC_YIELDS static size_t return_empty(struct sim_world *world, size_t host) {
    sim_sleep(world, AWAY_MS);
    return bring_back(world, host);
}

/* No Node is tainted. The guest has the snapshot that it has resumed, and then a later state. */
CC_YIELDS static void empty_host(struct sim_world *world) {
    begin(world);
    uint64_t memory = base_of(world, "a-0");

    expect_resumed(world, "a-0", return_empty(world, lose_host_of(world, "a-0")), memory);
    leave_base(world);
    memory = base_of(world, "a-0");
    expect_resumed(world, "a-0", return_empty(world, lose_host_of(world, "a-0")), memory);
    story_delete_set(world);
}

CC_YIELDS static void empty_host_after_requests(struct sim_world *world) {
    begin(world);
    uint64_t memory = base_of(world, "a-0");
    size_t host = lose_host_of(world, "a-0");

    story_suspend(world, true);
    return_empty(world, host);
    story_suspend(world, false);
    story_settle(world);
    expect_resumed(world, "a-0", host, memory);
    leave_base(world);
    memory = base_of(world, "a-0");
    host = lose_host_of(world, "a-0");
    sim_user_drain(world, world->nodes[host].name);
    expect_resumed(world, "a-0", return_empty(world, host), memory);
    story_delete_set(world);
}

/* The pod still shows that hibernate when its node finds the VM gone. */
CC_YIELDS static void empty_host_amid_hibernate(struct sim_world *world) {
    begin(world);
    uint64_t memory = base_of(world, "a-0");
    struct fake_host *home = story_host_of(world, "a-0");
    size_t hibernates = fake_host_calls(home, "vm hibernate");

    fake_host_set_latency(home, "vm hibernate", AWAY_MS);
    story_suspend(world, true);
    story_await_call(world, home, "vm hibernate", hibernates);
    fake_host_set_latency(home, "vm hibernate", 0);
    size_t host = lose_host_of(world, "a-0");

    sim_user_drain(world, world->nodes[host].name);
    return_empty(world, host);
    story_suspend(world, false);
    story_settle(world);
    expect_resumed(world, "a-0", host, memory);
    story_delete_set(world);
}

CC_YIELDS static void stop_operator(struct sim_world *world, int64_t ms) {
    world->operators[0].restart_ms = ms;
    sim_daemon_kill(&world->operators[0], "for a while");
}

/* The operator has recorded the eviction, which would let the node remove the pod with its report of the loss. */
CC_YIELDS static void empty_host_unseen(struct sim_world *world) {
    begin(world);
    uint64_t memory = base_of(world, "a-0");
    size_t host = lose_host_of(world, "a-0");

    sim_user_drain(world, world->nodes[host].name);
    sim_sleep(world, AWAY_MS / 10);
    expect(world, *sim_annotation(sim_pod(world, "a-0"), CC_KEY_EVICTION_RECORDED), "the eviction is recorded");
    stop_operator(world, AWAY_MS);
    sim_host_replace(world, host);
    sim_sleep(world, AWAY_MS + AWAY_MS / 2);
    story_settle(world);
    expect_resumed(world, "a-0", host, memory);
    story_delete_set(world);
}

/* The agent runs on. The second VM has no state, so its rollback no longer counts as restored. */
CC_YIELDS static void vanished_vm(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    uint64_t memory = capture(world, "s");

    sim_user_restore(world, "a", "s");
    story_settle(world);
    stop_operator(world, AWAY_MS / 2);
    size_t host = lose_vm_of(world, "a-0");

    sim_sleep(world, AWAY_MS);
    story_settle(world);
    expect_resumed(world, "a-0", host, memory);
    expect(world, cc_text_equal(sim_condition(sim_set(world, "a"), "Restored", "status"), "True"), "it is restored");
    cc_memory_registry_drop_tag(world->store, name_of(world, "a-0"), CC_TAG_BASE);
    cc_memory_registry_drop_tag(world->store, name_of(world, "a-0"), CC_TAG_RESUMED_BASE);
    lose_vm_of(world, "a-0");
    sim_sleep(world, AWAY_MS);
    story_settle(world);
    expect(world, sim_ledger_of_pod(world, "a-0")->lineage.is_fresh, "the guest has booted fresh");
    expect(world, cc_text_equal(sim_condition(sim_set(world, "a"), "Restored", "reason"), CC_RESTORE_REASON_STATE_LOST),
           "the rollback no longer shows as restored");
    sim_user_delete_snapshot(world, "s");
    story_delete_set(world);
}

/* Returns when the guest has resumed, which the operator will see only after AWAY_MS / 2. */
CC_YIELDS static void resume_unseen(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    story_suspend(world, true);
    story_settle(world);
    struct fake_host *home = story_host_of(world, "a-0");
    size_t clones = fake_host_calls(home, "vm clone");

    fake_host_set_latency(home, "vm clone", SLOW_WRITE_MS);
    story_suspend(world, false);
    story_await_call(world, home, "vm clone", clones);
    fake_host_set_latency(home, "vm clone", 0);
    stop_operator(world, AWAY_MS / 2);
    story_await_state(world, "a-0", CC_STATE_READY);
}

/* The drain's pre-copy names the resumed VM, and the pod goes with its Node. */
CC_YIELDS static void evicted_after_unseen_resume(struct sim_world *world) {
    resume_unseen(world);
    size_t host = story_index_of(world, "a-0");

    fake_host_set_latency(world->hosts[host], "vm hibernate", 2 * AWAY_MS);
    sim_user_drain(world, world->nodes[host].name);
    sim_sleep(world, AWAY_MS);
    fake_host_set_latency(world->hosts[host], "vm hibernate", 0);
    uint64_t memory = base_of(world, "a-0");

    sim_host_lose(world, host);
    sim_user_delete_node(world, world->nodes[host].name);
    sim_sleep(world, AWAY_MS);
    expect_resumed(world, "a-0", bring_back(world, host), memory);
    story_delete_set(world);
}

/* The operator was killed after it had deleted :hibernate, and before it wrote the status. */
CC_YIELDS static void vanished_after_unseen_resume(struct sim_world *world) {
    resume_unseen(world);
    uint64_t memory = base_of(world, "a-0");

    if (world->options->crash_call == 0) /* else the guest may not have resumed yet */
        cc_memory_registry_drop_tag(world->store, name_of(world, "a-0"), CC_TAG_HIBERNATE);
    size_t host = lose_vm_of(world, "a-0");

    sim_sleep(world, AWAY_MS);
    story_settle(world);
    expect_resumed(world, "a-0", host, memory);
    story_delete_set(world);
}

/* The next operator is killed too, as it deletes that VM's pod. The status must have the VM's id by then, in its loss
 * too, since the pod has gone when a third operator starts. */
CC_YIELDS static void deleted_after_unseen_resume(struct sim_world *world) {
    resume_unseen(world);
    uint64_t memory = base_of(world, "a-0");

    if (world->options->crash_call == 0) /* else the guest may not have resumed yet */
        cc_memory_registry_drop_tag(world->store, name_of(world, "a-0"), CC_TAG_HIBERNATE);
    char *vm_id cc_cleanup(cc_free_p) = cc_xstrdup(cc_text_or(sim_annotation(sim_pod(world, "a-0"), CC_KEY_VM_ID), ""));

    fake_kube_fail(world->api,
                   &(struct fake_kube_fault){.kind = FAKE_KUBE_HANG_AFTER, .method = "DELETE", .path = "/pods/a-0"});
    size_t host = lose_vm_of(world, "a-0");

    for (int64_t ms = 0; ms < AWAY_MS && sim_pod(world, "a-0") && !sim_is_deleting(sim_pod(world, "a-0"));
         ms += POLL_MS)
        sim_sleep(world, POLL_MS);
    stop_operator(world, AWAY_MS / 2);
    fake_kube_heal(world->api);
    const json_t *loss =
        sim_find_by(cc_json_path(sim_set(world, "a"), "status", "stateLosses", NULL), "podName", "a-0");

    expect(world, *vm_id && cc_text_equal(cc_json_text(loss, "vmID"), vm_id),
           "the loss names the VM that has vanished");
    sim_sleep(world, AWAY_MS);
    story_settle(world);
    expect_resumed(world, "a-0", host, memory);
    story_delete_set(world);
}

CC_YIELDS static int stall_base(void *ctx CC_UNUSED, enum cc_registry_op op, const char *repository CC_UNUSED,
                                const char *reference, struct cc_err *err) {
    if (op != CC_REGISTRY_PUT_MANIFEST || !cc_text_equal(reference, CC_TAG_BASE))
        return 0;
    return cc_sleep_ms(AWAY_MS / 10, err) != 0 ? err->code : cc_err_set(err, CC_UNAVAILABLE, "503");
}

/* The host is lost after it has written :hibernate, and before the base and the commit. */
CC_YIELDS static size_t lose_amid_hibernate(struct sim_world *world) {
    cc_memory_registry_set_hook(world->store, stall_base, NULL);
    story_suspend(world, true);
    for (int64_t ms = 0; ms < AWAY_MS && sim_ledger_tag_value(world, name_of(world, "a-0")) == 0; ms += POLL_MS)
        sim_sleep(world, POLL_MS);
    size_t host = lose_host_of(world, "a-0");

    cc_memory_registry_set_hook(world->store, NULL, NULL);
    return host;
}

CC_YIELDS static size_t fail_over_and_resume(struct sim_world *world, size_t host) {
    fail_over(world, host);
    story_suspend(world, false);
    story_settle(world);
    return host;
}

/* Damages the config blob of that manifest, which may be NULL. A second call repairs it. */
static void flip_config(struct sim_world *world, const char *text) {
    struct cc_manifest *saved cc_cleanup(cc_manifest_free_p) = NULL;

    if (!text || cc_manifest_parse(text, strlen(text), &saved, NULL) != 0 ||
        !cc_memory_registry_blob(world->store, name_of(world, "a-0"), saved->config.digest, NULL))
        return;
    cc_memory_registry_damage_blob(world->store, name_of(world, "a-0"), saved->config.digest, 0);
    sim_ledger_forget_tags(world);
}

/* The first save is intact, and the second is damaged. */
CC_YIELDS static void damaged_tag(struct sim_world *world) {
    begin(world);
    size_t host = lose_amid_hibernate(world);
    uint64_t memory = sim_ledger_tag_value(world, name_of(world, "a-0"));

    expect(world, memory > base_of(world, "a-0"), "the save is the newest state");
    expect_resumed(world, "a-0", fail_over_and_resume(world, host), memory);
    hibernate_and_resume(world);
    memory = base_of(world, "a-0");
    host = lose_amid_hibernate(world);
    char *text cc_cleanup(cc_free_p) = story_tagged_manifest(world, name_of(world, "a-0"));

    if (*sim_annotation(sim_pod(world, "a-0"), CC_KEY_VM_ID)) {
        sim_ledger_permit_awake(world, sim_ledger_of_pod(world, "a-0"), "its host was lost, and its save is damaged");
        flip_config(world, text);
    }
    expect_resumed(world, "a-0", fail_over_and_resume(world, host), memory);
    expect(world, has_discarded_tag(world), "the damaged save is kept");
    story_delete_set(world);
}

/* The guest's only state is damaged, so the set fails, names the damage, and keeps the save for a restored blob. */
CC_YIELDS static void damaged_only_state(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    size_t host = lose_amid_hibernate(world);
    uint64_t memory = sim_ledger_tag_value(world, name_of(world, "a-0"));
    char *text cc_cleanup(cc_free_p) = story_tagged_manifest(world, name_of(world, "a-0"));
    bool is_shown = false;

    sim_ledger_permit(world, sim_ledger_of_pod(world, "a-0"), "its host was lost, and its save is damaged");
    flip_config(world, text);
    taint(world, host);
    story_suspend(world, false);
    for (int64_t ms = 0; ms < AWAY_MS / 5 && !is_shown; ms += POLL_MS) {
        sim_sleep(world, POLL_MS);
        is_shown = cc_text_contains(sim_condition(sim_set(world, "a"), "Stalled", "message"), "digest");
    }
    expect(world, is_shown, "the set is stalled, and names the damage");
    sim_sleep(world, 12 * AWAY_MS);
    flip_config(world, text);
    bring_back(world, host);
    expect(world, memory > 0 && sim_memory_includes(world, story_memory(world, "a-0"), memory),
           "the guest resumes once its blob is restored");
    story_delete_set(world);
}

CC_YIELDS static void suspend_without_base(struct sim_world *world) {
    begin(world);
    cc_memory_registry_set_hook(world->store, refuse_base, NULL);
    story_suspend(world, true);
    story_settle(world);
}

/* Holds up the first write of a base, and counts all of them in *ctx. */
CC_YIELDS static int hold_base(void *ctx, enum cc_registry_op op, const char *repository CC_UNUSED,
                               const char *reference, struct cc_err *err) {
    unsigned *writes = ctx;

    if (op != CC_REGISTRY_PUT_MANIFEST || !cc_text_starts_with(reference, CC_TAG_BASE) || ++*writes > 1)
        return 0;
    return cc_sleep_ms(SLOW_WRITE_MS, err);
}

/* The operator's write of the resumed snapshot is slow, and a capture replaces the base meanwhile. */
CC_YIELDS static void overtaken_base(struct sim_world *world) {
    unsigned writes = 0;

    suspend_without_base(world);
    uint64_t resumed = sim_ledger_tag_value(world, name_of(world, "a-0"));

    cc_memory_registry_set_hook(world->store, hold_base, &writes);
    story_suspend(world, false);
    for (int64_t ms = 0; ms < AWAY_MS && writes == 0; ms += POLL_MS)
        sim_sleep(world, POLL_MS);
    sim_sleep(world, SLOW_WRITE_MS * 4 / 5); /* the guest works */
    uint64_t memory = capture(world, "s");

    cc_memory_registry_set_hook(world->store, NULL, NULL);
    expect(world, writes > 1 && memory > resumed && base_of(world, "a-0") == memory, "the base has the newer state");
    sim_user_delete_snapshot(world, "s");
    story_settle(world);
    expect_resumed(world, "a-0", fail_over(world, lose_host_of(world, "a-0")), memory);
    story_delete_set(world);
}

CC_YIELDS static void refused_base(struct sim_world *world) {
    suspend_without_base(world);
    story_suspend(world, false);
    sim_sleep(world, 4 * AWAY_MS);
    expect(world, sim_ledger_tag_value(world, name_of(world, "a-0")) == 0, "the resume has been completed");
    cc_memory_registry_set_hook(world->store, NULL, NULL);
    story_settle(world);
    story_delete_set(world);
}

CC_YIELDS static void node_registered_again(struct sim_world *world) {
    begin(world);
    uint64_t memory = base_of(world, "a-0");

    stop_operator(world, 2 * AWAY_MS);
    size_t host = lose_host_of(world, "a-0");

    sim_user_delete_node(world, world->nodes[host].name);
    return_empty(world, host);
    sim_sleep(world, AWAY_MS);
    story_settle(world);
    expect_resumed(world, "a-0", host, memory);
    story_delete_set(world);
}

/* The status has the guest as running, although its host has completed the hibernate and has a good copy. */
CC_YIELDS static void damaged_tag_of_live_host(struct sim_world *world) {
    begin(world);
    size_t host = story_index_of(world, "a-0");

    cc_memory_registry_set_hook(world->store, stall_base, NULL);
    story_suspend(world, true);
    story_await_state(world, "a-0", CC_STATE_HIBERNATING);
    stop_operator(world, 3 * AWAY_MS);
    story_await_state(world, "a-0", CC_STATE_HIBERNATED);
    cc_memory_registry_set_hook(world->store, NULL, NULL);
    char *text cc_cleanup(cc_free_p) = story_tagged_manifest(world, name_of(world, "a-0"));

    world->nodes[host].is_cut_off = true;
    sim_user_delete_node(world, world->nodes[host].name);
    sim_sleep(world, AWAY_MS);
    world->nodes[host].is_cut_off = false;
    flip_config(world, text);
    sim_sleep(world, 3 * AWAY_MS);
    expect(world, !has_discarded_tag(world), "the save is not given up");
    flip_config(world, text);
    story_suspend(world, false);
    story_settle(world);
    story_delete_set(world);
}

/* --- guests that are removed while their host is dead --------------------------------------------------------------
 */

/* Whether a tag with that prefix has the memory. */
static bool is_kept_under(struct sim_world *world, const char *vm_name, const char *prefix, uint64_t memory) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};
    bool is_kept = false;

    cc_memory_registry_tags(world->store, vm_name, &arena, &tags);
    for (size_t i = 0; i < tags.count; i++)
        is_kept |=
            cc_text_starts_with(tags.items[i], prefix) && sim_ledger_value_at(world, vm_name, tags.items[i]) == memory;
    return memory > 0 && is_kept;
}

static void story_deleted_on_a_dead_host(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "until-deleted"});
    hibernate_and_resume(world);
    uint64_t memory = base_of(world, "a-0");
    size_t host = lose_host_of(world, "a-0");

    sim_user_delete_pod(world, "a-0");
    expect_fresh(world, "a-0", fail_over(world, host));
    expect_loss(world, "a-0", host, CC_LOSS_POD_REPLACED, "kubectl cocoon restore");
    expect(world, is_kept_under(world, name_of(world, "a-0"), CC_TAG_SNAPSHOT_PREFIX, memory),
           "a CocoonSnapshot has the base of the deleted pod");
    json_t *kept cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    for (size_t i = 0; i < json_array_size(kept); i++)
        sim_user_delete_snapshot(world, cc_json_text(cc_json_member(json_array_get(kept, i), "metadata"), "name"));
    story_settle(world);
    expect(world, !is_kept_under(world, name_of(world, "a-0"), "discarded-", memory), "the copy's tag goes with it");
    hibernate_and_resume(world);
    memory = base_of(world, "a-0");
    host = lose_host_of(world, "a-0");
    sim_user_force_pod(world, "a-0");
    sim_sleep(world, AWAY_MS);
    bring_back(world, host);
    expect(world, is_kept_under(world, name_of(world, "a-0"), CC_TAG_SNAPSHOT_PREFIX, memory),
           "a CocoonSnapshot has the base of the pod that was deleted by force");
    story_delete_set(world);
}

static void story_scaled_down_on_a_dead_host(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.replicas = 1, .policy = "until-deleted"});
    hibernate_and_resume(world);
    uint64_t memory = base_of(world, "a-1");
    size_t host = lose_host_of(world, "a-1");

    sim_user_patch_set(world, "a", "{'spec':{'agent':{'replicas':0}}}");
    sim_forfeit_unwanted(world, "a", "it was scaled away");
    fail_over(world, host);
    expect(world, is_kept_under(world, name_of(world, "a-1"), CC_TAG_SNAPSHOT_PREFIX, memory),
           "a CocoonSnapshot has the base of the sub-agent");
    story_delete_set(world);
}

static void story_set_deleted_on_a_dead_host(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "always"});
    hibernate_and_resume(world);
    uint64_t memory = base_of(world, "a-0");
    size_t host = lose_host_of(world, "a-0");

    sim_user_delete_set(world, "a");
    fail_over(world, host);
    expect(world, is_kept_under(world, name_of(world, "a-0"), CC_TAG_PREVIOUS, memory), "a kept tag has the base");
}

static size_t count_tags(struct sim_world *world, const char *vm_name, const char *prefix) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};
    size_t count = 0;

    cc_memory_registry_tags(world->store, vm_name, &arena, &tags);
    for (size_t i = 0; i < tags.count; i++)
        count += cc_text_starts_with(tags.items[i], prefix);
    return count;
}

/* No node takes the next pod, so the deletion is the first to read the copy. From then on, no failure is an excuse. */
CC_YIELDS static void delete_with_damaged_copy(struct sim_world *world, bool has_older_state) {
    story_create(world, &(struct sim_set_spec){.policy = "always"});
    uint64_t memory = has_older_state ? capture(world, "s") : 0;
    const char *vm_name = name_of(world, "a-0"), *other = world->nodes[1 - story_index_of(world, "a-0")].name;

    sim_user_cordon(world, other, true);
    size_t host = lose_with_damaged_base(world, memory);

    taint(world, host);
    char *copy cc_cleanup(cc_free_p) = story_tagged_manifest(world, vm_name);
    bool is_damaged =
        cc_text_contains(copy, OP_ANNOTATION_UNREAD_FOR) && sim_ledger_value_at(world, vm_name, CC_TAG_HIBERNATE) == 0;

    expect(world, is_damaged, "the failover has copied the damaged base unread");
    sim_user_delete_set(world, "a");
    sim_sleep(world, AWAY_MS);
    sim_user_cordon(world, other, false);
    bring_back(world, host);
    if (is_damaged && count_tags(world, vm_name, CC_TAG_PREVIOUS "-") == 0)
        sim_violation(world, "j", "the damaged copy has no kept tag");
    if (is_damaged && (sim_ledger_value_at(world, vm_name, CC_TAG_LATEST) != memory ||
                       count_tags(world, vm_name, CC_TAG_LATEST) != (memory > 0)))
        sim_violation(world, "j", ":latest is not the guest's newest intact state");
}

CC_YIELDS static void deleted_with_older_state(struct sim_world *world) {
    delete_with_damaged_copy(world, true);
}

CC_YIELDS static void deleted_without_intact_state(struct sim_world *world) {
    delete_with_damaged_copy(world, false);
}

SIM_SCENARIOS = {
    {"v3-base-skipped-at-deletion", "a set is deleted before its failover's damaged copy is read", 2,
     deleted_with_older_state},
    {"v3-base-damaged-at-deletion", "the same without an older state", 2, deleted_without_intact_state},
    {"base-of-deleted-pod", "the base of a pod that is deleted on a dead host is kept", 2,
     story_deleted_on_a_dead_host},
    {"base-of-scaled-down", "so is that of a sub-agent that is scaled away", 2, story_scaled_down_on_a_dead_host},
    {"base-of-deleted-set", "so is that of a deleted set whose policy keeps its guests", 2,
     story_set_deleted_on_a_dead_host},
    {"v3-base-behind-live-tag", "a damaged save stays while its host may have a copy", 2, damaged_tag_of_live_host},
    {"v3-base-node-replaced", "a Node is deleted and registered again while no operator runs", 2,
     node_registered_again},
    {"v3-base-overtaken", "a node uploads a newer state while the operator keeps the resumed one", 2, overtaken_base},
    {"v3-base-clock-set-back", "the host's clock is set back between a snapshot and a pre-copy", 2, clock_set_back},
    {"v3-base-refused", "the registry refuses every base", 2, refused_base},
    {"v3-base-behind-tag", "a host is lost during a hibernate, whose save is intact and then damaged", 2, damaged_tag},
    {"v3-base-empty-host", "a host returns without its VM", 2, empty_host},
    {"v3-base-empty-host-asked", "the same after a suspend, and after a drain", 2, empty_host_after_requests},
    {"v3-base-empty-host-saving", "the same after a drain amid a hibernate", 2, empty_host_amid_hibernate},
    {"v3-base-empty-host-unseen", "the same after a recorded drain, while no operator runs", 2, empty_host_unseen},
    {"v3-base-only-state-damaged", "a lost guest has only a damaged save", 2, damaged_only_state},
    {"v3-base-vanished-vm", "a VM vanishes while no operator runs, and then one without a state", 2, vanished_vm},
    {"v3-base-unseen-evicted", "a guest is evicted and lost before the operator has seen its resume", 2,
     evicted_after_unseen_resume},
    {"v3-base-unseen-vanished", "its VM vanishes at that point", 2, vanished_after_unseen_resume},
    {"v3-base-unseen-deleted", "the operator then dies as it deletes the pod", 2, deleted_after_unseen_resume},
    {"v3-base-unwritten", "neither a hibernate nor a rollback can write the base", 2, unwritten_base},
    {"v3-base-of-leftover-tag", "a guest is lost after it has resumed an outdated :hibernate", 2, leftover_tag},
    {"v3-base-of-local-fork", "a local fork that was never hibernated is lost in a drain", 2, local_fork},
    {"v3-base-of-other-guest", "the base is of a deleted pod, and then of a deleted set", 2, other_guest},
    {"v3-base-skipped", "a damaged base gives way to an older CocoonSnapshot", 2, damaged_base},
    {"v3-base-garbled", "the registry's responses are garbled during a failover", 2, garbled_responses},
    {"v3-base-of-first-drain", "a guest that was never hibernated is lost in a drain", 2, first_drain},
    {"v3-base-after-capture", "a lost guest has a pre-copy and an older CocoonSnapshot", 2, pre_copy_after_capture},
    {"v3-base-of-deleted-capture", "a capture has replaced the base, and was deleted", 2, deleted_capture},
};
