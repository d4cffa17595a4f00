/* Stories of moves and drains that upload while the guest runs. The ledger checks that none loses memory. */
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/snapshot_owner.h"
#include "oci/media_types.h"
#include "oci/reference.h"
#include "pre_copy.h"
#include "scenarios.h"

#define SOON_MS 10000
#define NOISE_BYTES 20000
/* Well beyond the limit of a pre-copy. It must end, since it hits the hibernate when a crash point skips the pre-copy.
 */
#define STALL_MS 600000

/* For what holds only when no call is made to fail. */
static void expect(struct sim_world *world, bool holds, const char *what) {
    if (!holds && world->options->crash_call == 0)
        sim_violation(world, "f", "expected that %s", what);
}

static const char *guest_name(struct sim_world *world) {
    return sim_ledger_of_pod(world, "a-0")->name;
}

static bool is_in_state(const struct sim_world *world, const char *state) {
    return cc_text_equal(sim_annotation(sim_pod(world, "a-0"), CC_KEY_LIFECYCLE_STATE), state);
}

/* Returns the guest's host. */
CC_YIELDS static struct fake_host *begin(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    return story_host_of(world, "a-0");
}

static void move_away(struct sim_world *world) {
    story_pin_away_from(world, story_node_of(world, "a-0"));
}

CC_YIELDS static struct fake_host *begin_stalled_move(struct sim_world *world) {
    struct fake_host *home = begin(world);

    fake_host_set_latency(home, "snapshot export", STALL_MS);
    move_away(world);
    sim_sleep(world, SOON_MS);
    fake_host_set_latency(home, "snapshot export", 0);
    expect(world, fake_host_calls(home, "snapshot export") == 1 && is_in_state(world, CC_STATE_READY),
           "the pod is ready during its pre-copy");
    return home;
}

CC_YIELDS static void end(struct sim_world *world) {
    story_settle(world);
    expect(world, !json_array_size(cc_json_path(sim_set(world, "a"), "status", "stateLosses", NULL)),
           "no loss is reported");
    story_delete_set(world);
}

/* NULL when the guest has none. */
static json_t *base_manifest(struct sim_world *world) {
    const char *digest = cc_memory_registry_tag(world->store, guest_name(world), CC_TAG_BASE);
    size_t bytes = 0;
    const char *text = digest ? cc_memory_registry_manifest(world->store, guest_name(world), digest, &bytes) : NULL;

    return text ? json_loadb(text, bytes, 0, NULL) : NULL;
}

/* The base has the layers of the last hibernate. A full upload has three: the map, an index and a pack. */
CC_YIELDS static void expect_moved_by_increment(struct sim_world *world, struct fake_host *home) {
    fake_host_set_latency(home, "snapshot export", SOON_MS); /* so that the guest works meanwhile */
    story_settle(world);
    json_t *base cc_cleanup(cc_json_decref_p) = base_manifest(world);

    expect(world, story_host_of(world, "a-0") != home, "the guest has moved");
    expect(world, json_array_size(cc_json_member(base, "layers")) > 3, "the hibernate uses the pack of the pre-copy");
}

void story_pre_copy_move(struct sim_world *world) {
    struct fake_host *home = begin(world);

    move_away(world);
    expect_moved_by_increment(world, home);
    expect(world, world->result->tally.actions[SIM_PREFETCH][1] == 1, "the target has prefetched");
    end(world);
}

void story_pre_copy_drain(struct sim_world *world) {
    struct fake_host *home = begin(world);

    sim_user_drain(world, world->nodes[story_index_of(world, "a-0")].name);
    expect_moved_by_increment(world, home);
    end(world);
}

void story_pre_copy_cancelled(struct sim_world *world) {
    struct fake_host *home = begin_stalled_move(world);

    sim_user_patch_set(world, "a", "{'spec':{'nodeName':null}}");
    sim_sleep(world, SOON_MS);
    expect(world, fake_host_snapshot_count(home) == 0, "the local snapshot is removed");
    expect(world, fake_host_calls(home, "vm hibernate") == 0, "the guest was never stopped");
    move_away(world);
    expect_moved_by_increment(world, home);
    end(world);
}

/* A save that is killed with its daemon leaves the guest paused. */
void story_pre_copy_killed(struct sim_world *world) {
    const struct fake_host *home = begin_stalled_move(world);

    sim_daemon_kill(&world->nodes[story_index_of(world, "a-0")], "during a pre-copy");
    sim_user_patch_set(world, "a", "{'spec':{'nodeName':null}}");
    story_settle(world);
    expect(world, fake_host_calls(home, "vm start") == 1, "the next process unpauses the guest");
    end(world);
}

void story_pre_copy_suspended(struct sim_world *world) {
    begin_stalled_move(world);
    story_suspend(world, true);
    expect(world, story_await_phase(world, "Suspended", SOON_MS), "a suspend does not wait for the pre-copy");
    end(world);
}

void story_pre_copy_deleted(struct sim_world *world) {
    const struct fake_host *home = begin_stalled_move(world);

    sim_user_delete_set(world, "a");
    sim_sleep(world, SOON_MS);
    expect(world, fake_host_vm_count(home) == 0, "a deletion does not wait for the pre-copy");
    story_settle(world);
}

void story_pre_copy_stalled(struct sim_world *world) {
    const struct fake_host *home = begin_stalled_move(world);

    sim_sleep(world, SIM_PRE_COPY_MS);
    expect(world, fake_host_vm_count(home) == 0, "the move continues after the time limit");
    end(world);
}

void story_pre_copy_shutdown(struct sim_world *world) {
    begin_stalled_move(world);
    sim_host_shut_down(world, story_index_of(world, "a-0"));
    sim_sleep(world, SOON_MS);
    expect(world, !sim_ledger_of_pod(world, "a-0")->may_lose, "the guest is saved for the shutdown");
    end(world);
}

void story_pre_copy_late(struct sim_world *world) {
    begin(world);
    world->late_order = (struct sim_late_order){SIM_REGISTRY_LATE_PUT, "PUT", CC_TAG_BASE};
    move_away(world);
    sim_sleep(world, SOON_MS);
    expect(world, !world->late_order.method, "the base is on its way");
    story_delete_set(world);
}

CC_YIELDS static int ask(struct sim_daemon *node, const char *pod) {
    return sim_node_prefetch(node, &(struct vk_prefetch_request){SIM_NAMESPACE, pod, SOON_MS}, &(struct cc_err){0});
}

CC_YIELDS static void give_base_to(struct sim_world *world, const char *namespace) {
    struct cc_registry registry = cc_memory_registry_port(world->store);
    json_t *base cc_cleanup(cc_json_decref_p) = base_manifest(world);

    cc_json_set_text(json_object_get(base, "annotations"), CC_ANNOTATION_OWNER_NAMESPACE, namespace);
    char *text cc_cleanup(cc_free_p) = json_dumps(base, JSON_COMPACT);
    int rc = registry.ops->put_manifest(registry.ctx, guest_name(world), CC_TAG_BASE, CC_TYPE_OCI_MANIFEST, text,
                                        strlen(text), NULL);

    expect(world, rc == 0, "the base is rewritten");
}

void story_prefetch_refused(struct sim_world *world) {
    struct fake_host *home = begin(world);
    size_t index = story_index_of(world, "a-0");
    struct sim_daemon *source = &world->nodes[index], *target = &world->nodes[1 - index];

    fake_host_set_latency(home, "vm hibernate", INT64_C(2) * SOON_MS);
    move_away(world);
    sim_sleep(world, SOON_MS);
    if (world->options->crash_call == 0) {
        expect(world, ask(target, "a-0") == 0, "the target prefetches");
        expect(world, ask(source, "a-0") == CC_DENIED, "no other node prefetches");
        expect(world, ask(target, "b-0") == CC_DENIED, "an unknown pod is refused");
        expect(world, ask(target, "../a-0") == CC_INVALID, "a malformed name is refused");
        give_base_to(world, "other");
        expect(world, ask(target, "a-0") == CC_DENIED, "the base of another namespace is refused");
        give_base_to(world, SIM_NAMESPACE);
    }
    end(world);
}

/* --- repacks ------------------------------------------------------------------------------------------------------ */

/* The number of times that the base stores the noise, which changes whenever the guest works. */
static int64_t stored_noises(struct sim_world *world) {
    json_t *base cc_cleanup(cc_json_decref_p) = base_manifest(world), *layer;
    int64_t bytes = 0;
    size_t i;

    json_array_foreach (cc_json_member(base, "layers"), i, layer)
        bytes += cc_json_int(layer, "size", 0);
    return bytes / NOISE_BYTES;
}

/* The guest outdates most of its pre-copy's pack before it stops, so any other hibernate would replace that pack. */
CC_YIELDS static void defer_repack(struct sim_world *world, bool is_drain) {
    for (size_t i = 0; i < world->node_count; i++)
        fake_host_set_memory_noise(world->hosts[i], NOISE_BYTES);
    struct fake_host *home = begin(world);

    if (is_drain)
        sim_user_drain(world, story_node_of(world, "a-0"));
    else
        move_away(world);
    expect_moved_by_increment(world, home);
    expect(world, fake_host_calls(home, "snapshot export") == 2, "the stopped guest is read only once");
    expect(world, stored_noises(world) == 2, "the outdated pack stays");
    story_suspend(world, true);
    story_settle(world);
    expect(world, stored_noises(world) == 1, "the next push repacks");
    end(world);
}

CC_YIELDS static void move_defers_repack(struct sim_world *world) {
    defer_repack(world, false);
}

CC_YIELDS static void drain_defers_repack(struct sim_world *world) {
    defer_repack(world, true);
}

SIM_SCENARIOS = {
    {"v3-move-defers-repack", "a move does not repack while its guest is stopped", 2, move_defers_repack},
    {"v3-drain-defers-repack", "nor does a drain", 2, drain_defers_repack},
};
