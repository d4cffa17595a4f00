/* Scenarios in which one kind of registry request is slow or fails, and the others work. */
#include "base/text.h"
#include "meta/keys.h"
#include "oci/reference.h"
#include "scenarios.h"

#define POLL_MS 50
#define SLOW_DELETE_MS (CC_REGISTRY_CALL_MS / 2)
#define STEP_MS 20000

static bool has_no_fault(const struct sim_world *world) {
    return world->options->crash_call == 0;
}

CC_YIELDS static void create_suspended(struct sim_world *world, bool releases) {
    story_create(world, &(struct sim_set_spec){.releases = releases, .policy = "never"});
    story_suspend(world, true);
    story_settle(world);
}

CC_YIELDS static void resume_and_end(struct sim_world *world) {
    uint64_t memory = story_memory(world, "a-0");

    cc_memory_registry_heal(world->store);
    story_suspend(world, false);
    story_settle(world);
    story_expect_memory(world, "a-0", memory);
    story_delete_set(world);
}

static void fail_all(struct sim_world *world, enum cc_registry_op op) {
    cc_memory_registry_fail(world->store, op, 1, -1, CC_UNAVAILABLE, 503, NULL, false);
}

/* --- a DELETE by tag, which unlike one by digest can remove the next snapshot ------------------------------------- */

struct slow_untag {
    struct sim_world *world;
    bool has_begun;
};

CC_YIELDS static int untag_slowly(void *ctx, enum cc_registry_op op, const char *repository, const char *reference,
                                  struct cc_err *err) {
    struct slow_untag *untag = ctx;

    if (op != CC_REGISTRY_DELETE_MANIFEST)
        return 0;
    if (cc_text_equal(reference, cc_memory_registry_tag(untag->world->store, repository, CC_TAG_HIBERNATE)))
        return cc_err_set(err, CC_UNSUPPORTED, "registry: a manifest that has a tag cannot be deleted");
    if (!cc_text_equal(reference, CC_TAG_HIBERNATE))
        return 0;
    untag->has_begun = true;
    return cc_sleep_ms(SLOW_DELETE_MS, err);
}

/* Returns while the registry has the request and has not yet deleted the tag. */
CC_YIELDS static void await_untag(struct sim_world *world) {
    struct slow_untag untag = {.world = world};

    cc_memory_registry_set_hook(world->store, untag_slowly, &untag);
    for (int64_t ms = 0; ms < STORY_SETTLE_MS && !untag.has_begun && !world->is_failed; ms += POLL_MS)
        sim_sleep(world, POLL_MS);
    cc_memory_registry_heal(world->store);
    if (!untag.has_begun)
        sim_violation(world, "f", "the snapshot of the resumed guest was not deleted by its tag");
}

/* The only node is cordoned, so the guest stays in the registry until after the DELETE. */
void story_untag_evicted(struct sim_world *world) {
    create_suspended(world, false);
    story_suspend(world, false);
    await_untag(world);
    sim_user_drain(world, world->nodes[0].name);
    sim_sleep(world, SLOW_DELETE_MS + STEP_MS);
    sim_user_cordon(world, world->nodes[0].name, false);
    resume_and_end(world);
}

/* The set's controller deletes the tag, and the other controller asks for the next hibernate. */
void story_untag_hibernated(struct sim_world *world) {
    create_suspended(world, false);
    story_suspend(world, false);
    await_untag(world);
    sim_user_hibernate(world, "a-0", "Hibernate");
    story_settle(world);
    sim_user_hibernate(world, "a-0", "Wake");
    resume_and_end(world);
}

/* The same with the roles of the controllers exchanged. */
void story_untag_suspended(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    sim_user_hibernate(world, "a-0", "Hibernate");
    story_settle(world);
    sim_user_hibernate(world, "a-0", "Wake");
    await_untag(world);
    story_suspend(world, true);
    story_settle(world);
    resume_and_end(world);
}

/* --- other requests ----------------------------------------------------------------------------------------------- */

/* The tag then exists and has all of its blobs. Only its digest shows that it is the earlier snapshot. */
void story_tag_not_moved(struct sim_world *world) {
    create_suspended(world, false);
    fail_all(world, CC_REGISTRY_DELETE_MANIFEST);
    story_suspend(world, false);
    sim_sleep(world, STEP_MS);
    world->forgotten_tags = 1;
    story_suspend(world, true);
    story_await_state(world, "a-0", CC_STATE_HIBERNATED);
    if (has_no_fault(world) && world->forgotten_tags > 0)
        sim_violation(world, "f", "the guest was not pushed while its earlier tag existed");
    resume_and_end(world);
}

CC_YIELDS static int stall_downloads(void *ctx, enum cc_registry_op op, const char *repository, const char *reference,
                                     struct cc_err *err) {
    (void)ctx;
    (void)repository;
    (void)reference;
    return op == CC_REGISTRY_GET_BLOB ? cc_sleep_ms(3 * STEP_MS, err) : 0;
}

void story_wake_stalled(struct sim_world *world) {
    create_suspended(world, false);
    sim_daemon_kill(&world->nodes[0], "so that it must verify its local copy");
    sim_sleep(world, STEP_MS);
    cc_memory_registry_set_hook(world->store, stall_downloads, NULL);
    story_suspend(world, false);
    sim_sleep(world, STEP_MS / 4);
    sim_user_delete_pod(world, "a-0");
    sim_sleep(world, STEP_MS);
    if (has_no_fault(world) && sim_is_deleting(sim_pod(world, "a-0")))
        sim_violation(world, "f", "the deletion of pod a-0 waits for a download");
    resume_and_end(world);
}

/* A node looks for unused local snapshots when it starts. */
void story_tag_unreadable(struct sim_world *world) {
    create_suspended(world, true);
    const char *vm_name = sim_ledger_of_pod(world, "a-0")->name;
    uint64_t copy = sim_ledger_local_value(world, vm_name);

    fail_all(world, CC_REGISTRY_GET_MANIFEST);
    sim_daemon_kill(&world->nodes[0], "to check its local snapshots");
    sim_sleep(world, STEP_MS);
    if (sim_ledger_local_value(world, vm_name) != copy)
        sim_violation(world, "h", "the local snapshot %s was removed while its tag could not be read", vm_name);
    resume_and_end(world);
}

/* The pin of the first hibernate outlasts the resume, so only the list of tags leads to it after the second. */
void story_list_unauthorized(struct sim_world *world) {
    create_suspended(world, false);
    fail_all(world, CC_REGISTRY_LIST_TAGS);
    story_suspend(world, false);
    story_await_state(world, "a-0", CC_STATE_READY);
    story_suspend(world, true);
    story_await_state(world, "a-0", CC_STATE_HIBERNATED);
    cc_memory_registry_fail(world->store, CC_REGISTRY_LIST_TAGS, 1, 1, CC_DENIED, 401, NULL, false);
    story_settle(world);
    story_delete_set(world);
}

static int keep_unpinned_manifests(void *ctx, enum cc_registry_op op, const char *repository, const char *reference,
                                   struct cc_err *err) {
    const struct sim_world *world = ctx;
    bool is_refused = op == CC_REGISTRY_PUT_MANIFEST
                          ? sim_is_pin(reference) && cc_memory_registry_tag(world->store, repository, CC_TAG_HIBERNATE)
                          : op == CC_REGISTRY_DELETE_MANIFEST && cc_text_starts_with(reference, "sha256:");

    return is_refused ? cc_err_set(err, CC_UNAVAILABLE, "registry: internal error") : 0;
}

/* The discarded manifest is still recorded and can still be read, and the operator's cache lacks the new pod. */
void story_discarded_unpinned(struct sim_world *world) {
    cc_memory_registry_set_hook(world->store, keep_unpinned_manifests, world);
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    story_suspend(world, true);
    sim_sleep(world, STEP_MS);
    world->operators[0].held = "/pods";
    sim_ledger_permit_set(world, "a", "its image was edited");
    sim_user_patch_set(world, "a", "{'spec':{'suspend':false,'agent':{'image':'r/y:2'}}}");
    sim_sleep(world, STEP_MS);
    world->operators[0].held = NULL;
    cc_memory_registry_heal(world->store);
    story_settle(world);
    story_delete_set(world);
}
