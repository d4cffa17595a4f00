/* Snapshot format v3: what a tag of it holds, what the daemons may do with it, and what befalls its packs. */
#include <stdio.h>
#include <string.h>
#include <zstd.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "copies.h"
#include "encryption.h"
#include "meta/encryption_mode.h"
#include "meta/keys.h"
#include "oci/media_types.h"
#include "oci/pages.h"
#include "oci/reference.h"
#include "runtimes.h"
#include "sim.h"

#define MAP_BYTES_MAX 4096
#define PAGES_MAX 8 /* of a simulated guest */
#define MEAN_TICKS_BETWEEN_EVENTS 60

static struct cc_manifest *manifest_of(const struct sim_world *world, const char *repository, const char *digest) {
    struct cc_manifest *manifest = NULL;
    size_t bytes = 0;
    const char *text = digest ? cc_memory_registry_manifest(world->store, repository, digest, &bytes) : NULL;

    return text && cc_manifest_parse(text, bytes, &manifest, NULL) == 0 ? manifest : NULL;
}

static bool has_type(const struct sim_world *world, const char *repository, const char *tag, const char *type) {
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) =
        manifest_of(world, repository, cc_memory_registry_tag(world->store, repository, tag));

    return manifest && strcmp(manifest->artifact_type, type) == 0;
}

/* --- reading, without the product's reader ------------------------------------------------------------------------ */

/* NULL when the blob is missing or damaged. */
static const char *intact(const struct sim_world *world, const char *repository, const struct cc_descriptor *layer) {
    char digest[CC_DIGEST_BYTES];
    size_t bytes = 0;
    const char *blob = cc_memory_registry_blob(world->store, repository, layer->digest, &bytes);

    if (blob)
        cc_digest_of(blob, bytes, digest);
    return blob && strcmp(digest, layer->digest) == 0 ? blob : NULL;
}

static const uint8_t *first_extent_of_memory(const uint8_t *map) {
    size_t files = cc_le32(map + CC_PAGE_HEADER_BYTES);
    const uint8_t *extents = map + CC_MAP_FILES_OFFSET + files * CC_MAP_FILE_BYTES;

    for (const uint8_t *file = map + CC_MAP_FILES_OFFSET; files-- > 0; file += CC_MAP_FILE_BYTES) {
        if (cc_text_starts_with((const char *)file, "mem"))
            return extents;
        extents += cc_le32(file + CC_MAP_FILE_BYTES - 4) * CC_MAP_EXTENT_BYTES;
    }
    return NULL;
}

static bool unpack(const struct sim_world *world, const char *repository, const struct cc_manifest *manifest,
                   size_t index, void *ret, size_t capacity) {
    const struct cc_descriptor *layer = &manifest->layers[index];
    size_t count = (size_t)layer->size;
    uint8_t *bytes cc_cleanup(cc_free_p) = cc_xmalloc(count);

    memcpy(bytes, cc_memory_registry_blob(world->store, repository, layer->digest, NULL), count);
    if (cc_text_ends_with(layer->media_type, CC_TYPE_ENCRYPTED_SUFFIX) &&
        !sim_decrypt_layer(world, repository, manifest, index, bytes, &count))
        return false;
    return !ZSTD_isError(ZSTD_decompress(ret, capacity, bytes, count));
}

bool sim_packs_read(const struct sim_world *world, const char *repository, const char *digest, char *ret,
                    size_t bytes) {
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = manifest_of(world, repository, digest);
    uint8_t map[MAP_BYTES_MAX];
    char pages[PAGES_MAX * CC_PAGE_BYTES];

    *ret = '\0';
    if (!manifest || (strcmp(manifest->artifact_type, CC_TYPE_SNAPSHOT_V3) != 0 &&
                      strcmp(manifest->artifact_type, CC_TYPE_BASE_V3) != 0))
        return false;
    for (size_t i = 0; i <= manifest->layer_count; i++)
        if (!intact(world, repository, i < manifest->layer_count ? &manifest->layers[i] : &manifest->config))
            return true;
    if (!unpack(world, repository, manifest, 0, map, sizeof map))
        return true;
    struct cc_extent extent = cc_extent_parse(first_extent_of_memory(map));

    if (unpack(world, repository, manifest, 2 + 2 * (size_t)extent.pack, pages, sizeof pages))
        snprintf(ret, bytes, "%.40s", pages + extent.slot * CC_PAGE_BYTES);
    return true;
}

/* --- invariant (i), and (d) for bases ----------------------------------------------------------------------------- */

void sim_check_manifest(struct sim_daemon *daemon, const char *repository, const char *reference, const char *text) {
    /* The base of a plain template has no guest's memory. */
    bool is_of_guest = sim_ledger_vm(daemon->world, repository) || !cc_text_starts_with(reference, CC_TAG_BASE_OF);

    if (daemon->world->encrypts && is_of_guest && strstr(text, CC_TYPE_SNAPSHOT_CONFIG) &&
        !strstr(text, CC_TYPE_ENCRYPTED_SUFFIX))
        sim_violation(daemon->world, "i", "%s writes %s:%s in plain text", daemon->name, repository, reference);
}

void sim_check_new_pod(struct sim_daemon *daemon, const json_t *pod) {
    const char *vm_name = sim_annotation(pod, CC_KEY_VM_NAME);

    sim_runtimes_check_new_pod(daemon, pod);
    if (daemon->world->encrypts && *sim_annotation(pod, CC_KEY_RESTORE) &&
        has_type(daemon->world, vm_name, CC_TAG_HIBERNATE, CC_TYPE_SNAPSHOT_V3) &&
        !cc_json_path(pod, "spec", "nodeSelector", CC_KEY_SNAPSHOT_ENCRYPTION, NULL))
        sim_violation(daemon->world, "i", "%s lets any node take the pod of %s, whose snapshot is encrypted",
                      daemon->name, vm_name);
}

bool sim_is_base_tag(const struct sim_world *world, const char *vm_name, const char *tag) {
    return has_type(world, vm_name, tag, CC_TYPE_BASE_V3);
}

bool sim_has_base(const struct sim_world *world, const char *vm_name) {
    return sim_is_base_tag(world, vm_name, CC_TAG_BASE) || sim_is_base_tag(world, vm_name, CC_TAG_FORK_BASE) ||
           sim_is_base_tag(world, vm_name, CC_TAG_RESUMED_BASE);
}

/* --- what befalls them -------------------------------------------------------------------------------------------- */

void sim_registry_collect(struct sim_world *world) {
    sim_trace(world, "registry", "garbage collection");
    cc_memory_registry_collect(world->store);
    sim_ledger_forget_tags(world);
}

/* Damage to the blobs of a pin, or of an encrypted :latest, is that of a snapshot, which no format survives. */
static bool is_part_of_snapshot(const struct sim_world *world, const char *vm_name, const struct cc_descriptor *layer) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};

    cc_memory_registry_tags(world->store, vm_name, &arena, &tags);
    for (size_t i = 0; i < tags.count; i++) {
        const char *digest = cc_memory_registry_tag(world->store, vm_name, tags.items[i]);
        const char *text = digest ? cc_memory_registry_manifest(world->store, vm_name, digest, NULL) : NULL;

        if ((sim_is_pin(tags.items[i]) || cc_text_equal(tags.items[i], CC_TAG_LATEST)) && text &&
            strstr(text, layer->digest))
            return true;
    }
    return false;
}

bool sim_damage_base(struct sim_world *world, const char *vm_name, uint64_t choice) {
    struct cc_manifest *base cc_cleanup(cc_manifest_free_p) =
        manifest_of(world, vm_name, cc_memory_registry_tag(world->store, vm_name, CC_TAG_BASE));
    const struct cc_descriptor *layer = base && base->layer_count ? &base->layers[choice % base->layer_count] : NULL;

    json_t *named cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    if (!layer || !intact(world, vm_name, layer) || cc_memory_registry_tag(world->store, vm_name, CC_TAG_HIBERNATE) ||
        world->has_named || json_array_size(named) > 0 || is_part_of_snapshot(world, vm_name, layer))
        return false;
    sim_trace(world, "registry", "blob %s of %s:%s is damaged", layer->digest, vm_name, CC_TAG_BASE);
    cc_memory_registry_damage_blob(world->store, vm_name, layer->digest, (size_t)layer->size - 1);
    sim_copies_note_damage(world, vm_name, layer->digest);
    sim_ledger_forget_tags(world);
    return true;
}

/* A base that is damaged after a push has checked it is a damaged snapshot, which no format survives. */
static bool may_be_pushing(const struct sim_world *world, const char *set) {
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        const json_t *pod = sim_pod(world, vm->pod);

        if (strcmp(vm->set, set) == 0 && pod &&
            (sim_is_deleting(pod) || *sim_annotation(pod, CC_KEY_HIBERNATE) ||
             !cc_text_equal(sim_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_READY)))
            return true;
    }
    return false;
}

/* The same holds between a failover's check of the base and its write of the tag. */
static bool may_be_failing_over(const struct sim_world *world, const struct sim_vm *vm) {
    return world->has_force && !sim_pod(world, vm->pod);
}

void sim_packs_tick(struct sim_world *world) {
    struct sim_random *draw = &world->packs_random;
    int64_t (*tally)[2] = world->result->tally.actions;

    if (!world->collects_garbage || !world->faults_on || sim_random_below(draw, MEAN_TICKS_BETWEEN_EVENTS) != 0)
        return;
    tally[SIM_COLLECT_GARBAGE][0]++;
    if (world->registry_is_down)
        return;
    sim_registry_collect(world);
    tally[SIM_COLLECT_GARBAGE][1]++;
    for (const struct sim_vm *vm = world->vms; vm && world->has_registry; vm = vm->next) {
        if (sim_random_below(draw, 4) != 0 || may_be_pushing(world, vm->set) || may_be_failing_over(world, vm))
            continue;
        tally[SIM_DAMAGE_BASE][0]++;
        tally[SIM_DAMAGE_BASE][1] += sim_damage_base(world, vm->name, sim_random_below(draw, 1000));
    }
}
