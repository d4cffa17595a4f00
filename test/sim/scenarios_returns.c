/* Stories of a host that is failed over, and returns with the old VM. */
#include <stdio.h>

#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/lost_vms.h"
#include "returns.h"
#include "scenarios.h"

#define AWAY_MS 300000 /* longer than the guest needs to continue elsewhere, also when a call hangs */

struct old_vm {
    struct sim_daemon *node;
    struct fake_host *host;
    const char *name;
    char id[32];
    uint64_t memory;
};

CC_YIELDS static void create(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
}

CC_YIELDS static struct old_vm fail_over(struct sim_world *world, bool cuts_power) {
    struct old_vm old = {.node = &world->nodes[story_index_of(world, "a-0")],
                         .host = story_host_of(world, "a-0"),
                         .name = sim_ledger_of_pod(world, "a-0")->name,
                         .memory = story_memory(world, "a-0")};

    snprintf(old.id, sizeof old.id, "%s", sim_annotation(sim_pod(world, "a-0"), CC_KEY_VM_ID));
    old.node->is_cut_off = true;
    if (cuts_power)
        sim_cut_power(old.node);
    sim_user_delete_node(world, old.node->name);
    sim_sleep(world, AWAY_MS);
    return old;
}

CC_YIELDS static void come_back(struct sim_world *world, const struct old_vm *old) {
    old->node->is_cut_off = false;
    sim_sleep(world, AWAY_MS);
}

/* A new reference, or NULL. */
static json_t *find_snapshot(const struct sim_world *world) {
    json_t *all cc_cleanup(cc_json_decref_p) = sim_snapshots(world), *snapshot;
    size_t i;

    json_array_foreach (all, i, snapshot)
        if (cc_text_equal(cc_json_text(cc_json_path(snapshot, "metadata", "labels", NULL), CC_KEY_SNAPSHOT_KIND),
                          CC_KIND_LOST))
            return json_incref(snapshot);
    return NULL;
}

static void expect_kept(struct sim_world *world, const struct old_vm *old, bool expires) {
    json_t *snapshot cc_cleanup(cc_json_decref_p) = find_snapshot(world);
    const char *tag = cc_json_text(cc_json_member(snapshot, "status"), "tag");

    if (!tag || sim_ledger_value_at(world, old->name, tag) < old->memory)
        sim_violation(world, "o", "no CocoonSnapshot has the old VM");
    if (expires != (cc_json_path(snapshot, "spec", "ttlSecondsAfterFinished", NULL) != NULL))
        sim_violation(world, "o", "the snapshot of the old VM %s", expires ? "does not expire" : "expires");
    if (fake_host_has_vm(old->host, old->id))
        sim_violation(world, "o", "the old VM is still on its host");
}

static void expect_untouched(struct sim_world *world, const struct old_vm *old) {
    json_t *snapshot cc_cleanup(cc_json_decref_p) = find_snapshot(world);

    if (snapshot || !cc_text_equal(fake_host_vm_state(old->host, old->id), "stopped"))
        sim_violation(world, "o", "the old VM was started, saved or removed");
}

static void move_back(struct sim_world *world, const struct old_vm *old) {
    story_pin_away_from(world, world->nodes[1 - old->node->index].name);
}

/* The guest's pod is on the host before the old VM has left it. */
CC_YIELDS static void return_and_move_back(struct sim_world *world, bool cuts_power) {
    create(world);
    struct old_vm old = fail_over(world, cuts_power);

    move_back(world, &old);
    come_back(world, &old);
    story_settle(world);
    story_delete_set(world);
    expect_kept(world, &old, false);
}

void story_returns_after_power_cut(struct sim_world *world) {
    return_and_move_back(world, true);
}

void story_returns_after_partition(struct sim_world *world) {
    return_and_move_back(world, false);
}

void story_returns_with_old_cli(struct sim_world *world) {
    story_use_old_cli(world);
    return_and_move_back(world, true);
}

void story_returns_with_checkpoints(struct sim_world *world) {
    create(world);
    sim_user_checkpoints(world, "a", 60, 1);
    story_await_checkpoint(world, 1);
    sim_sleep(world, AWAY_MS);
    struct old_vm old = fail_over(world, true);

    sim_user_checkpoints(world, "a", 0, 0);
    come_back(world, &old);
    story_settle(world);
    expect_kept(world, &old, true);
    story_delete_set(world);
}

/* The agent dies between the upload and the removal, and the set is gone when it is back. By then the status has long
 * forgotten the old VM. */
void story_returns_and_crashes(struct sim_world *world) {
    create(world);
    struct old_vm old = fail_over(world, true);
    size_t removals = fake_host_calls(old.host, "vm rm");

    sim_user_delete_pod(world, "a-0");
    sim_sleep(world, AWAY_MS);
    fake_host_fail_nth(old.host, "vm rm", 1, (struct fake_fault){.kind = FAKE_FAIL});
    old.node->is_cut_off = false;
    for (int minutes = 0; minutes < 20; minutes++)
        story_await_call(world, old.host, "vm rm", removals);
    old.node->is_cut_off = true;
    sim_daemon_kill(old.node, "after the upload");
    sim_user_delete_set(world, "a");
    sim_sleep(world, AWAY_MS);
    come_back(world, &old);
    story_settle(world);
    expect_kept(world, &old, false);
}

/* First the VM cannot be disconnected, and then the registry refuses it, until an administrator gives it up. */
void story_returns_unsaved(struct sim_world *world) {
    create(world);
    struct old_vm old = fail_over(world, true);

    old.node->has_broken_firewall = true;
    come_back(world, &old);
    expect_untouched(world, &old);
    old.node->has_broken_firewall = false;
    old.node->is_unpushed = true;
    sim_daemon_kill(old.node, "with a VM that is set aside");
    sim_sleep(world, AWAY_MS);
    if (!fake_host_has_vm(old.host, old.id))
        sim_violation(world, "o", "the old VM is gone, and the registry has refused it");
    sim_admin_request(old.node, CC_KEY_DISCARD_VMS, old.id);
    story_settle(world);
    old.node->is_unpushed = false;
    move_back(world, &old);
    story_settle(world);
    story_delete_set(world);
}

/* The set is deleted, and another user takes its name: first on the other host, and then on this one. */
void story_returns_to_namesake(struct sim_world *world) {
    create(world);
    struct old_vm old = fail_over(world, true);

    for (int round = 0; round < 2; round++) {
        sim_user_delete_set(world, "a");
        sim_sleep(world, AWAY_MS);
        sim_user_create_set(
            world, "a",
            &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never", .node = round ? old.node->name : NULL});
        sim_sleep(world, AWAY_MS);
        come_back(world, &old);
        expect_untouched(world, &old);
    }
    sim_admin_request(old.node, CC_KEY_SAVE_VMS, old.id);
    story_settle(world);
    expect_kept(world, &old, false);
    json_t *snapshot cc_cleanup(cc_json_decref_p) = find_snapshot(world);

    if (cc_json_path(snapshot, "status", "setSpec", NULL))
        sim_violation(world, "o", "forks of the old VM would get the spec of another set");
    story_delete_set(world);
}
