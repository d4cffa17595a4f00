/* Stories of incremental snapshots. */
#include <string.h>

#include "aio/fiber.h"
#include "base/alloc.h"
#include "base/text.h"
#include "oci/pages.h"
#include "oci/reference.h"
#include "scenarios.h"

#define NOISE_BYTES 12000
#define STALL_MS 10000

struct sizes {
    int64_t stored, uploaded;
};

static bool is_plain(const struct sim_world *world) {
    return world->options->crash_call == 0;
}

static const char *vm_of(struct sim_world *world, const char *pod) {
    return sim_ledger_of_pod(world, pod)->name;
}

static struct sizes sizes_of(struct sim_world *world, const char *pod) {
    char *text cc_cleanup(cc_free_p) = story_tagged_manifest(world, vm_of(world, pod));
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    struct sizes sizes = {0};

    if (!text || cc_manifest_parse(text, strlen(text), &manifest, NULL) != 0)
        return sizes;
    for (size_t i = 0; i < manifest->layer_count; i++)
        sizes.stored += manifest->layers[i].size;
    cc_ignore(cc_parse_int64(cc_strmap_text(&manifest->annotations, CC_ANNOTATION_UPLOADED_BYTES), 0, INT64_MAX,
                             &sizes.uploaded),
              "0 then, which no story accepts");
    return sizes;
}

void story_expect_delta(struct sim_world *world, const char *pod) {
    struct sizes sizes = sizes_of(world, pod);

    if (is_plain(world) && (sizes.uploaded == 0 || sizes.uploaded >= sizes.stored))
        sim_violation(world, "i", "the hibernate of %s uploaded %lld of %lld bytes", pod, (long long)sizes.uploaded,
                      (long long)sizes.stored);
}

CC_YIELDS static void suspend(struct sim_world *world, bool on) {
    story_suspend(world, on);
    story_settle(world);
}

/* Its next wake needs the registry's copy. */
static void lose_local_copies(struct sim_world *world, const char *pod) {
    for (size_t i = 0; i < world->node_count && is_plain(world); i++) {
        struct vk_runtime host = fake_host_runtime(world->hosts[i]);

        cc_ignore(host.ops->snapshot_remove(host.ctx, vm_of(world, pod), NULL), "absent is fine");
    }
}

CC_YIELDS static void hibernate_once(struct sim_world *world, const char *policy) {
    story_create(world, &(struct sim_set_spec){.policy = policy});
    suspend(world, true);
    suspend(world, false);
}

void story_v3_delta(struct sim_world *world) {
    hibernate_once(world, "always");
    sim_registry_collect(world);
    suspend(world, true);
    story_expect_delta(world, "a-0");
    uint64_t memory = story_memory(world, "a-0");

    sim_sleep(world, 120000); /* past the node's own check of its base, so that the operator has to delete it */
    story_delete_set(world);
    if (sim_ledger_latest_value(world, vm_of(world, "a-0")) < memory)
        sim_violation(world, "c", ":latest does not hold memory %llu", (unsigned long long)memory);
}

/* Nearly all stored bytes change each time, and the first pack stays in use for its small files. */
void story_v3_repack(struct sim_world *world) {
    fake_host_set_memory_noise(world->hosts[0], NOISE_BYTES);
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    suspend(world, true);
    int64_t full = sizes_of(world, "a-0").stored;

    suspend(world, false);
    suspend(world, true);
    if (sizes_of(world, "a-0").stored > full * 3 / 2)
        sim_violation(world, "i", "the snapshot has grown from %lld to %lld bytes", (long long)full,
                      (long long)sizes_of(world, "a-0").stored);
    lose_local_copies(world, "a-0");
    suspend(world, false);
    story_delete_set(world);
}

void story_v3_damaged(struct sim_world *world) {
    hibernate_once(world, "never");
    if (!sim_damage_base(world, vm_of(world, "a-0"), 2) && is_plain(world))
        sim_violation(world, "i", "a-0 has no base");
    suspend(world, true);
    story_delete_set(world);
}

static int collect_before_the_tag(void *ctx, enum cc_registry_op op, const char *repository CC_UNUSED,
                                  const char *reference, struct cc_err *err CC_UNUSED) {
    struct sim_world *world = ctx;

    if (op != CC_REGISTRY_PUT_MANIFEST || strcmp(reference, CC_TAG_HIBERNATE) != 0)
        return 0;
    cc_memory_registry_set_hook(world->store, NULL, NULL);
    sim_registry_collect(world);
    return 0;
}

/* The registry accepts the manifest although its new blobs are gone. */
void story_v3_collected(struct sim_world *world) {
    hibernate_once(world, "never");
    cc_memory_registry_manner(world->store)->accept_dangling = true;
    cc_memory_registry_set_hook(world->store, collect_before_the_tag, world);
    suspend(world, true);
    story_delete_set(world);
}

static CC_YIELDS int stall_after_the_tag(void *ctx, enum cc_registry_op op, const char *repository,
                                         const char *reference CC_UNUSED, struct cc_err *err) {
    const struct sim_world *world = ctx;
    bool is_check = op == CC_REGISTRY_HAS_BLOB && cc_memory_registry_tag(world->store, repository, CC_TAG_HIBERNATE);

    return is_check ? cc_sleep_ms(STALL_MS, err) : 0;
}

static void strike_before_the_check(struct sim_world *world, bool takes_config) {
    const char *vm = vm_of(world, "a-0");
    char *text cc_cleanup(cc_free_p) = story_tagged_manifest(world, vm);
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;

    if (!text || cc_manifest_parse(text, strlen(text), &manifest, NULL) != 0) {
        sim_violation(world, "i", "a-0 has no tag");
        return;
    }
    cc_memory_registry_drop_blob(
        world->store, vm, takes_config ? manifest->config.digest : manifest->layers[manifest->layer_count - 1].digest);
    sim_ledger_forget_tags(world);
    sim_daemon_kill(&world->nodes[0], "before it has checked the blobs");
    fake_host_lose_vm(world->hosts[0], vm, true);
}

/* The node is killed between the tag and the check of its blobs. The config or a pack is missing, and the stopped VM
 * vanishes. */
void story_v3_unchecked(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    for (int round = 0; round < 2; round++) {
        cc_memory_registry_set_hook(world->store, stall_after_the_tag, world);
        story_suspend(world, true);
        sim_sleep(world, STALL_MS / 2);
        cc_memory_registry_set_hook(world->store, NULL, NULL);
        if (is_plain(world))
            strike_before_the_check(world, round == 0);
        story_settle(world);
        lose_local_copies(world, "a-0");
        suspend(world, false);
    }
    story_delete_set(world);
}

void story_v3_shared(struct sim_world *world) {
    sim_bases_put(world);
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a",
                        &(struct sim_set_spec){.replicas = 1, .image = STORY_BASE_IMAGE, .policy = "never"});
    story_settle(world);
    suspend(world, true);
    story_expect_delta(world, "a-0");
    story_expect_delta(world, "a-1");
    if (is_plain(world) && (!cc_memory_registry_tag(world->store, "r/base", CC_TAG_BASE_OF "1") ||
                            !cc_memory_registry_tag(world->store, vm_of(world, "a-0"), CC_TAG_FORK_BASE)))
        sim_violation(world, "i", "the template or the forks have no base");
    cc_memory_registry_drop_tag(world->store, "r/base", CC_TAG_BASE_OF "1");
    sim_registry_collect(world);
    lose_local_copies(world, "a-1");
    suspend(world, false);
    story_delete_set(world);
}

void story_v3_late_base(struct sim_world *world) {
    struct sim_daemon *node = &world->nodes[0];

    story_create(world, &(struct sim_set_spec){.replicas = 1, .policy = "never"});
    node->slow_registry_ms = 20000;
    sim_user_snapshot(world, "s", "Pod", "a-1", 0);
    sim_sleep(world, 2000);
    node->held = "/pods";
    sim_user_delete_set(world, "a");
    sim_user_force_pod(world, "a-0");
    sim_user_force_pod(world, "a-1");
    sim_sleep(world, 600000);
    node->slow_registry_ms = 0;
    node->held = NULL;
    sim_user_delete_snapshot(world, "s");
    story_settle(world);
}
