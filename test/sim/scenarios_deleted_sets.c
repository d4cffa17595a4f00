/* Stories of what a deleted set keeps, and of the snapshots that go before their time. */
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/snapshot_owner.h"
#include "oci/reference.h"
#include "quotas.h"
#include "reboots.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"

#define LABELS_MS 30000
#define TWO_COLLECTIONS_MS 1260000
#define OWNERS_MS 70000
#define REBOOTS 5

static void expect(struct sim_world *world, bool holds, const char *what) {
    if (!holds)
        sim_violation(world, "j", "expected that %s", what);
}

/* For what a refused or lost call may prevent without harm. */
static void expect_without_faults(struct sim_world *world, bool holds, const char *what) {
    expect(world, holds || world->options->crash_call != 0, what);
}

/* Those of that kind that are not being deleted. */
static size_t count_of(const struct sim_world *world, const char *kind) {
    json_t *all cc_cleanup(cc_json_decref_p) = sim_snapshots(world);
    size_t count = 0;

    for (size_t i = 0; i < json_array_size(all); i++) {
        const json_t *labels = cc_json_path(json_array_get(all, i), "metadata", "labels", NULL);

        count +=
            cc_text_equal(cc_json_text(labels, CC_KEY_SNAPSHOT_KIND), kind) && !sim_is_deleting(json_array_get(all, i));
    }
    return count;
}

static uint64_t latest_memory(struct sim_world *world) {
    return sim_ledger_latest_value(world, sim_ledger_of_pod(world, "a-0")->name);
}

/* Some tag of a-0's repository has that memory. */
static bool is_stored(struct sim_world *world, uint64_t memory) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *vm_name = sim_ledger_of_pod(world, "a-0")->name;
    struct cc_strlist tags = {0};

    cc_memory_registry_tags(world->store, vm_name, &arena, &tags);
    for (size_t i = 0; i < tags.count; i++)
        if (!cc_text_starts_with(tags.items[i], CC_TAG_BASE) &&
            sim_ledger_value_at(world, vm_name, tags.items[i]) == memory)
            return true;
    return false;
}

CC_YIELDS static void delete_snapshots(struct sim_world *world) {
    json_t *all cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    for (size_t i = 0; i < json_array_size(all); i++)
        sim_user_delete_snapshot(world, cc_json_text(cc_json_member(json_array_get(all, i), "metadata"), "name"));
    story_settle(world);
}

/* The simulated operator watches no namespaces, and so gives a set no token of its own. */
CC_YIELDS static void create(struct sim_world *world, const char *policy, bool releases) {
    if (!sim_ledger_of_pod(world, "a-0"))
        sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a",
                        &(struct sim_set_spec){.image = STORY_IMAGE, .policy = policy, .releases = releases});
    const char *uid = cc_json_text(cc_json_member(sim_set(world, "a"), "metadata"), "uid");
    char *patch cc_cleanup(cc_free_p) =
        cc_xasprintf("{'metadata':{'annotations':{'" CC_KEY_OWNER_TOKENS "':'%s'}}}", uid);

    sim_user_patch_set(world, "a", patch);
    story_settle(world);
}

/* Returns the memory of the :latest that it leaves. */
CC_YIELDS static uint64_t delete_first_set(struct sim_world *world) {
    create(world, "always", false);
    story_delete_set(world);
    expect_without_faults(world, count_of(world, CC_KIND_DELETED) == 1, "the deletion leaves a CocoonSnapshot");
    return latest_memory(world);
}

CC_YIELDS static void deleted_twice(struct sim_world *world) {
    uint64_t first = delete_first_set(world);

    delete_snapshots(world); /* as after a day */
    create(world, "always", false);
    story_delete_set(world);
    expect(world, is_stored(world, first), "the first set's guest outlasts the node's next :latest");
    uint64_t second = latest_memory(world);

    delete_snapshots(world);
    create(world, "always", true);
    story_suspend(world, true);
    story_settle(world);
    story_delete_set(world);
    expect(world, is_stored(world, second), "the second set's guest outlasts the operator's next :latest");
    delete_snapshots(world);
}

static bool has_kept_tag(struct sim_world *world) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};

    cc_memory_registry_tags(world->store, sim_ledger_of_pod(world, "a-0")->name, &arena, &tags);
    for (size_t i = 0; i < tags.count; i++)
        if (cc_text_starts_with(tags.items[i], CC_TAG_PREVIOUS))
            return true;
    return false;
}

CC_YIELDS static void pod_deleted_over_latest(struct sim_world *world) {
    uint64_t first = delete_first_set(world);

    delete_snapshots(world); /* as after a day */
    create(world, "always", false);
    sim_user_delete_pod(world, "a-0");
    story_settle(world);
    expect(world, is_stored(world, first), "the first set's guest outlasts the :latest of a deleted pod");
    story_delete_set(world);
    expect(world, is_stored(world, first), "it outlasts the second set's deletion");
    expect_without_faults(world, !has_kept_tag(world), "no tag without an expiry is left");
    delete_snapshots(world);
}

CC_YIELDS static void deleted_with_full_quota(struct sim_world *world) {
    uint64_t first = delete_first_set(world);

    delete_snapshots(world);
    sim_quota_set(world, SIM_QUOTA_SNAPSHOTS, 0);
    create(world, "always", false);
    story_delete_set(world);
    expect(world, !sim_set(world, "a") && is_stored(world, first), "the set goes, and a tag has the earlier guest");
}

CC_YIELDS static void latest_as_source(struct sim_world *world) {
    uint64_t first = delete_first_set(world);

    delete_snapshots(world);
    create(world, "never", false);
    story_delete_set(world);
    expect(world, latest_memory(world) == first, "a later set that keeps nothing leaves :latest alone");
    sim_user_snapshot(world, "s", "Latest", "a", 0);
    story_settle(world);
    const json_t *status = cc_json_member(sim_snapshot(world, "s"), "status");

    if (cc_json_bool(status, "readyToUse"))
        expect(world,
               sim_ledger_value_at(world, sim_ledger_of_pod(world, "a-0")->name, cc_json_text(status, "tag")) == first,
               "the snapshot has the deleted set's guest");
    expect_without_faults(world, cc_json_bool(status, "readyToUse"), "the snapshot of :latest is ready");
    delete_snapshots(world);
}

CC_YIELDS static void discard_guest(struct sim_world *world) {
    story_suspend(world, true);
    story_settle(world);
    sim_user_patch_set(world, "a", "{'spec':{'suspend':false,'agent':{'image':'r/y:2'}}}");
    sim_ledger_permit_set(world, "a", "its image was edited");
    story_settle(world);
}

CC_YIELDS static void deleted_sandbox(struct sim_world *world) {
    /* The earlier set of that name keeps its undo, because its policy keeps something. */
    create(world, "always", false);
    discard_guest(world);
    story_delete_set(world);
    size_t earlier = count_of(world, CC_KIND_DISCARDED);

    expect_without_faults(world, earlier == 1, "a set that is saved keeps its discarded guest");
    create(world, "until-deleted", false);
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    story_settle(world);
    if (cc_json_bool(cc_json_member(sim_snapshot(world, "s"), "status"), "readyToUse"))
        sim_user_restore(world, "a", "s");
    story_settle(world);
    discard_guest(world);
    expect_without_faults(world, count_of(world, CC_KIND_REPLACED) == 1 && count_of(world, CC_KIND_DISCARDED) == 2,
                          "the sandbox has a replaced and a discarded snapshot");
    story_delete_set(world);
    expect(world, count_of(world, CC_KIND_REPLACED) == 0, "its replaced snapshot goes with it");
    expect(world, count_of(world, CC_KIND_DISCARDED) == earlier, "only its own discarded snapshot goes with it");
    expect(world, sim_snapshot(world, "s") != NULL, "the user's snapshot stays");
    delete_snapshots(world);
}

static void put_namespace(struct sim_world *world, const char *name, const char *uid) {
    char *text cc_cleanup(cc_free_p) =
        cc_xasprintf("{'apiVersion':'v1','kind':'Namespace','metadata':{'name':'%s','uid':'%s'}}", name, uid);

    fake_kube_drop(world->api, "namespaces", "", name);
    fake_kube_put_text(world->api, text);
}

/* Returns the host that the guest has left. A host remembers the owner of a copy only with its namespace's UID. */
CC_YIELDS static struct fake_host *evict(struct sim_world *world, const char *policy) {
    json_t *patch cc_cleanup(cc_json_decref_p) =
        sim_json("{'metadata':{'annotations':{'" CC_KEY_NAMESPACE_UIDS "':'first'}}}");

    put_namespace(world, SIM_NAMESPACE, "first");
    put_namespace(world, "kube-system", "sim");
    create(world, policy, false);
    sim_user_send(world, "PATCH", "/api/v1/namespaces/" SIM_NAMESPACE "/pods/a-0", "application/merge-patch+json",
                  patch);
    sim_sleep(world, OWNERS_MS);
    struct fake_host *host = story_host_of(world, "a-0");

    sim_user_drain(world, world->nodes[story_index_of(world, "a-0")].name);
    story_settle(world);
    return host;
}

CC_YIELDS static bool keeps_copy(struct sim_world *world, struct fake_host *host) {
    sim_sleep(world, TWO_COLLECTIONS_MS);
    return fake_host_has_snapshot(host, sim_ledger_of_pod(world, "a-0")->name);
}

CC_YIELDS static void deleted_after_eviction(struct sim_world *world) {
    struct fake_host *host = evict(world, "until-deleted");

    expect_without_faults(world, keeps_copy(world, host), "the copy stays while its set lives");
    put_namespace(world, "kube-system", "rebuilt");
    story_delete_set(world);
    expect_without_faults(world, keeps_copy(world, host), "the copy stays in a cluster that was rebuilt");
    put_namespace(world, "kube-system", "sim");
    expect_without_faults(world, !keeps_copy(world, host), "the copy goes with its set");
}

CC_YIELDS static void saved_after_eviction(struct sim_world *world) {
    struct fake_host *host = evict(world, "always");

    story_delete_set(world);
    expect_without_faults(world, keeps_copy(world, host), "the copy of a set that is saved stays for its day");
    delete_snapshots(world);
}

CC_YIELDS static void many_reboots(struct sim_world *world) {
    world->hosts[0]->platform = SIM_BOOTS_DISKS;
    sim_sleep(world, LABELS_MS);
    story_create(world, &(struct sim_set_spec){.policy = "until-deleted"});

    story_suspend(world, true);
    story_settle(world);
    uint64_t discarded = story_memory(world, "a-0");
    discard_guest(world);
    bool is_kept = is_stored(world, discarded);

    for (int i = 0; i < REBOOTS; i++) {
        sim_user_reboot(world, "a", NULL);
        story_settle(world);
    }
    expect(world, is_kept == is_stored(world, discarded), "reboots do not displace a discarded guest");
    /* This guest does not freeze its file system, so each reboot keeps both its undo and its save. */
    expect_without_faults(world, is_kept && count_of(world, CC_KIND_DISCARDED) == 1 + (3 * 2),
                          "the set keeps that guest and three reboots");
    story_delete_set(world);
    expect(world, count_of(world, CC_KIND_DISCARDED) == 0, "they go with the set");
}

SIM_SCENARIOS = {
    {"deleted-twice", "a later deletion under one name keeps the earlier :latest", 1, deleted_twice},
    {"pod-deleted-over-latest", "a deleted pod of a later set keeps the earlier :latest", 1, pod_deleted_over_latest},
    {"deleted-full-quota", "a full quota neither holds a deletion nor costs the earlier :latest", 1,
     deleted_with_full_quota},
    {"latest-as-source", "a deleted set's :latest stays, and becomes a CocoonSnapshot", 1, latest_as_source},
    {"deleted-sandbox", "a set that keeps nothing takes only its own undo with it", 1, deleted_sandbox},
    {"deleted-after-eviction", "a host removes the copy of a deleted sandbox", 2, deleted_after_eviction},
    {"saved-after-eviction", "a host keeps the untagged copy of a deleted set that is saved", 2, saved_after_eviction},
    {"many-reboots", "a set keeps three reboots' snapshots, and every discarded guest", 1, many_reboots},
};
