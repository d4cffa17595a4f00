/* Failovers that meet a damaged or unreadable saved state. */
#include <string.h>

#include "store/copies.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "failover_steps.h"
#include "lost_hosts.h"
#include "meta/deferred_check.h"
#include "meta/keys.h"
#include "oci/manifest.h"
#include "oci/reference.h"
#include "returns.h"
#include "scenarios.h"

/* The guest resumes before its node reads the snapshot back. */
CC_YIELDS static bool leave_base_unread(struct sim_world *world) {
    story_suspend(world, true);
    story_await_phase(world, "Suspended", AWAY_MS);
    char *manifest cc_cleanup(cc_free_p) = story_tagged_manifest(world, failover_name_of(world, "a-0"));

    story_suspend(world, false);
    story_settle(world);
    return cc_text_contains(manifest, CC_ANNOTATION_DEFERRED_CHECK);
}

CC_YIELDS static void base_unread(struct sim_world *world) {
    failover_begin(world);
    failover_expect(world, leave_base_unread(world), "the read-back is deferred");
    uint64_t memory = failover_base_of(world, "a-0");

    failover_expect_resumed(world, "a-0", failover_complete(world, failover_lose_host_of(world, "a-0")), memory);
    failover_hibernate_and_resume(world);
    failover_expect(world, leave_base_unread(world) && sim_damage_base(world, failover_name_of(world, "a-0"), 2),
                    "a pack is damaged");
    failover_expect_fresh(world, "a-0", failover_complete(world, failover_lose_host_of(world, "a-0")));
    story_delete_set(world);
}

/* The damage follows the node's read-back. */
CC_YIELDS static void base_damaged(struct sim_world *world) {
    failover_begin(world);
    failover_expect(world, sim_damage_base(world, failover_name_of(world, "a-0"), 2), "a pack is damaged");
    failover_expect_fresh(world, "a-0", failover_complete(world, failover_lose_host_of(world, "a-0")));
    story_delete_set(world);
}

/* The host was only partitioned, and returns with its VM before the registry does. */
CC_YIELDS static void base_unreachable(struct sim_world *world) {
    failover_begin(world);
    uint64_t memory = failover_base_of(world, "a-0");
    size_t host = story_index_of(world, "a-0");

    world->registry_is_down = world->nodes[host].is_cut_off = true;
    sim_user_delete_node(world, world->nodes[host].name);
    sim_sleep(world, AWAY_MS);
    failover_expect(world, !sim_pod(world, "a-0"), "the pod waits for the registry");
    world->nodes[host].is_cut_off = false;
    sim_sleep(world, AWAY_MS);
    world->registry_is_down = false;
    story_settle(world);
    failover_expect_resumed(world, "a-0", host, memory);
    json_t *kept cc_cleanup(cc_json_decref_p) = sim_snapshots(world);
    const json_t *old = json_array_get(kept, 0);
    const char *tag = cc_text_or(cc_json_text(cc_json_member(old, "status"), "tag"), "");

    failover_expect(world,
                    sim_ledger_value_at(world, failover_name_of(world, "a-0"), tag) > memory &&
                        !cc_json_path(old, "spec", "ttlSecondsAfterFinished", NULL),
                    "the old VM is kept until its user deletes it");
    story_delete_set(world);
}

static bool has_discarded_tag(struct sim_world *world) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};

    cc_memory_registry_tags(world->store, failover_name_of(world, "a-0"), &arena, &tags);
    for (size_t i = 0; i < tags.count; i++)
        if (cc_text_starts_with(tags.items[i], "discarded-"))
            return true;
    return false;
}

/* The damaged blob is one that the base does not share with the CocoonSnapshot, which has that memory. */
CC_YIELDS static size_t lose_with_damaged_base(struct sim_world *world, uint64_t memory) {
    struct cc_manifest *base cc_cleanup(cc_manifest_free_p) = NULL;

    failover_leave_base(world);
    size_t host = failover_lose_host_of(world, "a-0");
    const char *text = failover_base_manifest(world);

    if (failover_base_of(world, "a-0") > memory && cc_manifest_parse(text, strlen(text), &base, NULL) == 0) {
        cc_memory_registry_damage_blob(world->store, failover_name_of(world, "a-0"), base->config.digest, 0);
        sim_ledger_forget_tags(world);
    }
    return host;
}

CC_YIELDS static void damaged_base(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    uint64_t memory = failover_capture(world, "s");

    failover_expect_capture(world, failover_complete(world, lose_with_damaged_base(world, memory)), "s", memory);
    failover_expect(world, has_discarded_tag(world), "the damaged base is kept");
    sim_user_delete_snapshot(world, "s");
    story_delete_set(world);
    failover_expect(world, !has_discarded_tag(world), "the damaged base goes with its set");
}

CC_YIELDS static int garble_blobs(void *ctx CC_UNUSED, enum cc_registry_op op, const char *repository CC_UNUSED,
                                  const char *reference CC_UNUSED, struct cc_err *err) {
    return op == CC_REGISTRY_GET_BLOB ? cc_err_set(err, CC_PROTOCOL, "the redirect is refused") : 0;
}

CC_YIELDS static void garbled_responses(struct sim_world *world) {
    failover_begin(world);
    uint64_t memory = failover_base_of(world, "a-0");
    size_t host = failover_lose_host_of(world, "a-0");

    cc_memory_registry_set_hook(world->store, garble_blobs, NULL);
    failover_taint(world, host);
    failover_expect(world, sim_pod(world, "a-0") && !*sim_annotation(sim_pod(world, "a-0"), CC_KEY_VM_ID),
                    "the new pod waits for the registry");
    cc_memory_registry_set_hook(world->store, NULL, NULL);
    sim_sleep(world, AWAY_MS);
    failover_expect_resumed(world, "a-0", failover_bring_back(world, host), memory);

    /* The operator itself reads the state of a suspended set. */
    host = failover_lose_host_of(world, "a-0");
    story_suspend(world, true);
    cc_memory_registry_set_hook(world->store, garble_blobs, NULL);
    failover_taint(world, host);
    cc_memory_registry_set_hook(world->store, NULL, NULL);
    failover_bring_back(world, host);
    story_suspend(world, false);
    story_settle(world);
    failover_expect_resumed(world, "a-0", host, memory);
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
    for (int64_t ms = 0; ms < AWAY_MS && sim_ledger_tag_value(world, failover_name_of(world, "a-0")) == 0;
         ms += POLL_MS)
        sim_sleep(world, POLL_MS);
    size_t host = failover_lose_host_of(world, "a-0");

    cc_memory_registry_set_hook(world->store, NULL, NULL);
    return host;
}

CC_YIELDS static size_t fail_over_and_resume(struct sim_world *world, size_t host) {
    failover_complete(world, host);
    story_suspend(world, false);
    story_settle(world);
    return host;
}

/* Damages the config blob of that manifest, which may be NULL. A second call repairs it. */
static void flip_config(struct sim_world *world, const char *text) {
    struct cc_manifest *saved cc_cleanup(cc_manifest_free_p) = NULL;

    if (!text || cc_manifest_parse(text, strlen(text), &saved, NULL) != 0 ||
        !cc_memory_registry_blob(world->store, failover_name_of(world, "a-0"), saved->config.digest, NULL))
        return;
    cc_memory_registry_damage_blob(world->store, failover_name_of(world, "a-0"), saved->config.digest, 0);
    sim_ledger_forget_tags(world);
}

/* The first save is intact, and the second is damaged. */
CC_YIELDS static void damaged_tag(struct sim_world *world) {
    failover_begin(world);
    size_t host = lose_amid_hibernate(world);
    uint64_t memory = sim_ledger_tag_value(world, failover_name_of(world, "a-0"));

    failover_expect(world, memory > failover_base_of(world, "a-0"), "the save is the newest state");
    failover_expect_resumed(world, "a-0", fail_over_and_resume(world, host), memory);
    failover_hibernate_and_resume(world);
    memory = failover_base_of(world, "a-0");
    host = lose_amid_hibernate(world);
    char *text cc_cleanup(cc_free_p) = story_tagged_manifest(world, failover_name_of(world, "a-0"));

    if (*sim_annotation(sim_pod(world, "a-0"), CC_KEY_VM_ID)) {
        sim_ledger_permit_awake(world, sim_ledger_of_pod(world, "a-0"), "its host was lost, and its save is damaged");
        flip_config(world, text);
    }
    failover_expect_resumed(world, "a-0", fail_over_and_resume(world, host), memory);
    failover_expect(world, has_discarded_tag(world), "the damaged save is kept");
    story_delete_set(world);
}

/* The guest's only state is damaged, so the set fails, names the damage, and keeps the save for a restored blob. */
CC_YIELDS static void damaged_only_state(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    size_t host = lose_amid_hibernate(world);
    uint64_t memory = sim_ledger_tag_value(world, failover_name_of(world, "a-0"));
    char *text cc_cleanup(cc_free_p) = story_tagged_manifest(world, failover_name_of(world, "a-0"));
    bool is_shown = false;

    sim_ledger_permit(world, sim_ledger_of_pod(world, "a-0"), "its host was lost, and its save is damaged");
    flip_config(world, text);
    failover_taint(world, host);
    story_suspend(world, false);
    for (int64_t ms = 0; ms < AWAY_MS / 5 && !is_shown; ms += POLL_MS) {
        sim_sleep(world, POLL_MS);
        is_shown = cc_text_contains(sim_condition(sim_set(world, "a"), "Stalled", "message"), "digest");
    }
    failover_expect(world, is_shown, "the set is stalled, and names the damage");
    sim_sleep(world, 12 * AWAY_MS);
    flip_config(world, text);
    failover_bring_back(world, host);
    failover_expect(world, memory > 0 && sim_memory_includes(world, story_memory(world, "a-0"), memory),
                    "the guest resumes once its blob is restored");
    story_delete_set(world);
}

/* The status has the guest as running, although its host has completed the hibernate and has a good copy. */
CC_YIELDS static void damaged_tag_of_live_host(struct sim_world *world) {
    failover_begin(world);
    size_t host = story_index_of(world, "a-0");

    cc_memory_registry_set_hook(world->store, stall_base, NULL);
    story_suspend(world, true);
    story_await_state(world, "a-0", CC_STATE_HIBERNATING);
    failover_stop_operator(world, 3 * AWAY_MS);
    story_await_state(world, "a-0", CC_STATE_HIBERNATED);
    cc_memory_registry_set_hook(world->store, NULL, NULL);
    char *text cc_cleanup(cc_free_p) = story_tagged_manifest(world, failover_name_of(world, "a-0"));

    world->nodes[host].is_cut_off = true;
    sim_user_delete_node(world, world->nodes[host].name);
    sim_sleep(world, AWAY_MS);
    world->nodes[host].is_cut_off = false;
    flip_config(world, text);
    sim_sleep(world, 3 * AWAY_MS);
    failover_expect(world, !has_discarded_tag(world), "the save is not given up");
    flip_config(world, text);
    story_suspend(world, false);
    story_settle(world);
    story_delete_set(world);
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
    uint64_t memory = has_older_state ? failover_capture(world, "s") : 0;
    const char *vm_name = failover_name_of(world, "a-0"), *other = world->nodes[1 - story_index_of(world, "a-0")].name;

    sim_user_cordon(world, other, true);
    size_t host = lose_with_damaged_base(world, memory);

    failover_taint(world, host);
    char *copy cc_cleanup(cc_free_p) = story_tagged_manifest(world, vm_name);
    bool is_damaged =
        cc_text_contains(copy, OP_ANNOTATION_UNREAD_FOR) && sim_ledger_value_at(world, vm_name, CC_TAG_HIBERNATE) == 0;

    failover_expect(world, is_damaged, "the failover has copied the damaged base unread");
    sim_user_delete_set(world, "a");
    sim_sleep(world, AWAY_MS);
    sim_user_cordon(world, other, false);
    failover_bring_back(world, host);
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
    {"v3-deferred-base-failover", "no node has read the base of a lost guest", 2, base_unread},
    {"v3-base-damaged", "the base of a lost guest has a damaged pack", 2, base_damaged},
    {"v3-base-unreachable", "the registry is down for longer than the lost host", 2, base_unreachable},
    {"v3-base-skipped", "a damaged base gives way to an older CocoonSnapshot", 2, damaged_base},
    {"v3-base-garbled", "the registry's responses are garbled during a failover", 2, garbled_responses},
    {"v3-base-behind-tag", "a host is lost during a hibernate, whose save is intact and then damaged", 2, damaged_tag},
    {"v3-base-only-state-damaged", "a lost guest has only a damaged save", 2, damaged_only_state},
    {"v3-base-behind-live-tag", "a damaged save stays while its host may have a copy", 2, damaged_tag_of_live_host},
    {"v3-base-skipped-at-deletion", "a set is deleted before its failover's damaged copy is read", 2,
     deleted_with_older_state},
    {"v3-base-damaged-at-deletion", "the same without an older state", 2, deleted_without_intact_state},
};
