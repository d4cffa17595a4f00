/* Stories of the snapshot cache and the deferred read-back. Nodes defer it if a story's name has "-deferred-". */
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "local_copies.h"
#include "meta/keys.h"
#include "oci/reference.h"
#include "quotas.h"
#include "reboots.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"

#define FIRST_PACK 2 /* among the layers */
#define PATIENCE_MS 900000
#define PROMPT_MS (SIM_CHECK_DELAY_MS * 2 / 3) /* a repair that waits for its check to be due takes longer */
#define POLL_MS 100
#define FORK_SNAPSHOT "s" SIM_FOR_FORK

static bool is_plain(const struct sim_world *world) {
    return world->options->crash_call == 0;
}

static const char *main_vm(struct sim_world *world) {
    return sim_ledger_of_pod(world, "a-0")->name;
}

static bool is_ready(const struct sim_world *world, const char *snapshot) {
    return cc_json_bool(cc_json_member(sim_snapshot(world, snapshot), "status"), "readyToUse");
}

CC_YIELDS static void fork_twice(struct sim_world *world, const char *snapshot, const char *node) {
    char *more cc_cleanup(cc_free_p) = cc_xasprintf("'fromSnapshot':'%s',", snapshot);
    const struct sim_set_spec spec = {.image = STORY_IMAGE, .node = node, .policy = "never", .more = more};

    sim_ledger_add_set(world, "b");
    sim_ledger_add_set(world, "c");
    sim_user_create_set(world, "b", &spec);
    sim_user_create_set(world, "c", &spec);
    story_settle(world);
    if (sim_ledger_of_pod(world, "b-0")->lineage.is_fresh || sim_ledger_of_pod(world, "c-0")->lineage.is_fresh)
        sim_violation(world, "j", "a set has booted a new guest instead of starting from its snapshot");
}

static void expect_imports(struct sim_world *world, const struct fake_host *host, size_t count) {
    if (is_plain(world) && fake_host_calls(host, "snapshot import") != count)
        sim_violation(world, "n", "the host has imported %zu snapshots, not %zu",
                      fake_host_calls(host, "snapshot import"), count);
}

CC_YIELDS static void delete_all(struct sim_world *world, const char *snapshot) {
    sim_user_delete_snapshot(world, snapshot);
    story_settle(world);
    sim_user_delete_set(world, "b");
    sim_user_delete_set(world, "c");
    story_delete_set(world);
}

/* The forks must not find the later capture. */
void story_cached_forks(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    story_settle(world);
    sim_user_snapshot(world, "later", "CocoonSet", "a", 0);
    story_settle(world);
    fork_twice(world, "s", NULL);
    if (is_plain(world) && (story_index_of(world, "b-0") != story_index_of(world, "a-0") ||
                            story_index_of(world, "c-0") != story_index_of(world, "a-0")))
        sim_violation(world, "n", "a fork does not run on the node that captured its snapshot");
    expect_imports(world, story_host_of(world, "a-0"), 0);
    sim_user_delete_snapshot(world, "later");
    delete_all(world, "s");
}

void story_cached_import(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.node = "node-0", .policy = "never"});
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    story_settle(world);
    fake_host_set_latency(world->hosts[1], "snapshot import", 5000);
    fork_twice(world, "s", "node-1");
    expect_imports(world, world->hosts[1], 1);
    delete_all(world, "s");
}

/* The guest runs, and its node trusts a pack that is damaged. */
CC_YIELDS static void damage_trusted_pack(struct sim_world *world, const struct sim_set_spec *spec) {
    story_create(world, spec);
    story_suspend(world, true);
    story_settle(world);
    story_suspend(world, false);
    story_settle(world);
    if (!sim_damage_base(world, main_vm(world), FIRST_PACK) && is_plain(world))
        sim_violation(world, "n", "a-0 has no base");
}

static bool is_damaged(struct sim_world *world, const char *tag) {
    const char *digest = cc_memory_registry_tag(world->store, main_vm(world), tag);
    char page[64];

    return digest && sim_packs_read(world, main_vm(world), digest, page, sizeof page) && !*page;
}

/* Returns before the check is due. */
CC_YIELDS static void hibernate_on_damage(struct sim_world *world, const struct sim_set_spec *spec) {
    damage_trusted_pack(world, spec);
    story_suspend(world, true);
    story_await_phase(world, "Suspended", PATIENCE_MS);
    sim_sleep(world, 5000);
    if (is_plain(world) && !is_damaged(world, CC_TAG_HIBERNATE))
        sim_violation(world, "n", "the hibernate has read its base back");
}

/* Fails a run without faults unless the set's status.FIELD names the damage, and is Completed soon after. */
CC_YIELDS static void expect_prompt_repair(struct sim_world *world, const char *field) {
    bool is_named = false, is_done = false;

    for (int64_t ms = 0; ms < PROMPT_MS && !is_done; ms += POLL_MS) {
        sim_sleep(world, POLL_MS);
        const json_t *status = cc_json_path(sim_set(world, "a"), "status", field, NULL);

        is_named |= cc_text_contains(cc_json_text(status, "message"), "is damaged");
        is_done = cc_text_equal(cc_json_text(status, "phase"), "Completed");
    }
    if (is_plain(world) && !(is_named && is_done))
        sim_violation(world, "n", "status.%s %s", field, is_done ? "has not named the damage" : "waits for a repair");
}

/* From the registry alone. */
CC_YIELDS static void resume_without_copies(struct sim_world *world) {
    story_settle(world);
    for (size_t i = 0; i < world->node_count && is_plain(world); i++) {
        struct vk_runtime host = fake_host_runtime(world->hosts[i]);

        cc_ignore(host.ops->snapshot_remove(host.ctx, main_vm(world), NULL), "absent is fine");
    }
    story_suspend(world, false);
    story_settle(world);
    story_delete_set(world);
}

void story_deferred_repair(struct sim_world *world) {
    hibernate_on_damage(world, &(struct sim_set_spec){.policy = "never"});
    resume_without_copies(world);
}

void story_deferred_released(struct sim_world *world) {
    hibernate_on_damage(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    sim_daemon_kill(&world->nodes[0], "so that only its journal tells of the check");
    resume_without_copies(world);
}

void story_deferred_drain(struct sim_world *world) {
    hibernate_on_damage(world, &(struct sim_set_spec){.policy = "never"});
    size_t home = story_index_of(world, "a-0");
    char *uid cc_cleanup(cc_free_p) =
        cc_xstrdup(cc_text_or(fake_kube_text(world->api, "pods", SIM_NAMESPACE, "a-0", "metadata/uid"), ""));

    world->nodes[home].slow_registry_ms = 1000;
    sim_user_drain(world, world->nodes[home].name);
    for (int64_t ms = 0; ms < PATIENCE_MS &&
                         cc_text_equal(fake_kube_text(world->api, "pods", SIM_NAMESPACE, "a-0", "metadata/uid"), uid);
         ms += 200)
        sim_sleep(world, 200);
    if (is_damaged(world, CC_TAG_HIBERNATE))
        sim_violation(world, "n", "the drain has ended before the repair");
    world->nodes[home].slow_registry_ms = 0;
    resume_without_copies(world);
}

void story_deferred_deleted(struct sim_world *world) {
    hibernate_on_damage(world, &(struct sim_set_spec){.releases = world->encrypts, .policy = "always"});
    uint64_t memory = sim_ledger_tag_value(world, main_vm(world));

    sim_user_delete_set(world, "a");
    sim_sleep(world, PROMPT_MS);
    if (is_plain(world) && sim_set(world, "a"))
        sim_violation(world, "n", "the deletion waits for a repair");
    story_settle(world);
    if (sim_ledger_latest_value(world, main_vm(world)) < memory)
        sim_violation(world, "c", ":latest does not hold memory %llu", (unsigned long long)memory);
}

/* The snapshot of a hibernated guest is a copy of its manifest, which no node would repair. */
void story_deferred_snapshot(struct sim_world *world) {
    hibernate_on_damage(world, &(struct sim_set_spec){.policy = "never"});
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    sim_sleep(world, PROMPT_MS);
    if (is_plain(world) && !is_ready(world, "s"))
        sim_violation(world, "j", "snapshot s is not ready");
    story_settle(world);
    sim_user_delete_snapshot(world, "s");
    story_delete_set(world);
}

static void expect_kept_intact(struct sim_world *world, const char *kind) {
    json_t *all cc_cleanup(cc_json_decref_p) = sim_snapshots(world);
    size_t count = 0;

    for (size_t i = 0; i < json_array_size(all) && is_plain(world); i++) {
        const json_t *snapshot = json_array_get(all, i);
        const char *name = cc_json_text(cc_json_member(snapshot, "metadata"), "name");

        if (!cc_text_contains(name, kind) || !is_ready(world, name))
            continue;
        count++;
        if (is_damaged(world, cc_json_text(cc_json_member(snapshot, "status"), "tag")))
            sim_violation(world, "n", "CocoonSnapshot %s is ready and damaged", name);
    }
    if (is_plain(world) && count == 0)
        sim_violation(world, "a", "no CocoonSnapshot keeps the %s guest", kind);
}

/* The rollback itself hibernates the guest. A snapshot of that guest would have revealed the damage. */
void story_deferred_rollback(struct sim_world *world) {
    damage_trusted_pack(world, &(struct sim_set_spec){.policy = "never"});
    sim_ledger_add_set(world, "b");
    sim_user_create_set(world, "b", &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never"});
    story_settle(world);
    sim_user_snapshot(world, "s", "CocoonSet", "b", 0);
    story_settle(world);
    sim_user_restore(world, "a", "s");
    expect_prompt_repair(world, "restore");
    story_settle(world);
    expect_kept_intact(world, CC_KIND_REPLACED);
    sim_user_delete_set(world, "b");
    story_delete_set(world);
}

void story_deferred_discard(struct sim_world *world) {
    hibernate_on_damage(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    sim_user_patch_set(world, "a", "{'spec':{'suspend':false,'agent':{'image':'r/y:2'}}}");
    sim_ledger_permit_set(world, "a", "its image was edited");
    story_settle(world);
    expect_kept_intact(world, CC_KIND_DISCARDED);
    story_delete_set(world);
}

static void expect_discarded_tag_intact(struct sim_world *world) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};
    size_t count = 0;

    cc_memory_registry_tags(world->store, main_vm(world), &arena, &tags);
    for (size_t i = 0; i < tags.count; i++)
        count += cc_text_contains(tags.items[i], CC_KIND_DISCARDED) && !is_damaged(world, tags.items[i]);
    if (is_plain(world) && count == 0)
        sim_violation(world, "n", "no tag keeps the discarded guest intact");
}

void story_deferred_quota(struct sim_world *world) {
    hibernate_on_damage(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    sim_quota_set(world, SIM_QUOTA_SNAPSHOTS, 0);
    sim_user_patch_set(world, "a", "{'spec':{'suspend':false,'agent':{'image':'r/y:2'}}}");
    sim_ledger_permit_set(world, "a", "its image was edited");
    story_settle(world);
    expect_discarded_tag_intact(world);
    story_delete_set(world);
}

void story_deferred_fork(struct sim_world *world) {
    damage_trusted_pack(world, &(struct sim_set_spec){.node = "node-0", .policy = "never"});
    sim_user_snapshot(world, FORK_SNAPSHOT, "CocoonSet", "a", 0);
    sim_sleep(world, 5000);
    const char *tag = cc_json_text(cc_json_member(sim_snapshot(world, FORK_SNAPSHOT), "status"), "tag");

    if (is_plain(world) && !is_damaged(world, cc_text_or(tag, "absent")))
        sim_violation(world, "n", "the capture has read its base back");
    if (is_plain(world))
        sim_daemon_kill(&world->nodes[0], "so that its cache forgets the capture");
    story_settle(world);
    fork_twice(world, FORK_SNAPSHOT, "node-1");
    delete_all(world, FORK_SNAPSHOT);
}

CC_YIELDS static void story_deferred_reboot(struct sim_world *world) {
    world->hosts[0]->platform = SIM_BOOTS_DISKS;
    sim_sleep(world, SIM_CHECK_DELAY_MS); /* until its Node shows that */
    damage_trusted_pack(world, &(struct sim_set_spec){.policy = "never"});
    /* The capture for the undo would replace the damaged pack before the save. */
    fake_kube_fail(world->api, &(struct fake_kube_fault){.kind = FAKE_KUBE_STATUS,
                                                         .method = "POST",
                                                         .path = "/cocoonsnapshots",
                                                         .count = 1,
                                                         .status = 403,
                                                         .reason = "Forbidden",
                                                         .message = "exceeded quota"});
    sim_user_reboot(world, "a", NULL);
    expect_prompt_repair(world, "reboot");
    story_settle(world);
    expect_kept_intact(world, CC_KIND_DISCARDED);
    story_delete_set(world);
}

/* The second node finds the damage, and gets no good pages from the first. */
CC_YIELDS static void story_deferred_elsewhere(struct sim_world *world) {
    hibernate_on_damage(world, &(struct sim_set_spec){.releases = true, .node = "node-0", .policy = "never"});
    world->peers_send_damage = true;
    sim_user_patch_set(world, "a", "{'spec':{'suspend':false,'nodeName':'node-1'}}");
    if (!story_await_phase(world, "Running", PROMPT_MS) && is_plain(world))
        sim_violation(world, "n", "the resume waits for a repair");
    story_settle(world);
    story_delete_set(world);
}

/* An earlier set has left an intact :latest. The host with the only good copy is lost, and its Node stays. */
CC_YIELDS static void story_deferred_unrepaired(struct sim_world *world) {
    const struct sim_set_spec spec = {.releases = true, .node = "node-0", .policy = "always"};

    story_create(world, &spec);
    story_delete_set(world);
    uint64_t earlier = sim_ledger_latest_value(world, main_vm(world));

    hibernate_on_damage(world, &spec);
    sim_ledger_permit(world, sim_ledger_of_pod(world, "a-0"), "its only intact copy was lost");
    sim_host_lose(world, 0);
    sim_user_delete_set(world, "a");
    sim_sleep(world, PATIENCE_MS);
    if (is_plain(world) && !sim_set(world, "a"))
        sim_violation(world, "n", "the deletion has not waited for the host");
    sim_sleep(world, 2 * (int64_t)PATIENCE_MS);
    if (is_plain(world) && (sim_set(world, "a") || !is_damaged(world, CC_TAG_LATEST) ||
                            sim_ledger_value_at(world, main_vm(world), CC_TAG_PREVIOUS) != earlier))
        sim_violation(world, "n", "the deletion has not ended with both snapshots kept");
    sim_user_delete_node(world, "node-0");
    sim_host_replace(world, 0);
    story_settle(world);
}

SIM_SCENARIOS = {
    {"v3-deferred-reboot", "the hibernate for a reboot reuses a damaged pack", 1, story_deferred_reboot},
    {"v3-deferred-elsewhere", "a guest with a damaged snapshot resumes on another host", 2, story_deferred_elsewhere},
    {"v3-deferred-unrepaired", "a set is deleted whose snapshot no node repairs", 2, story_deferred_unrepaired},
};
