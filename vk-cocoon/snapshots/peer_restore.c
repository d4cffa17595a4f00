/* A hibernated snapshot from the node that pushed it.
 *
 * A peer sends whole files. So the node pulls first, and asks the peer only if that fails, when it has a draft or at
 * least half of the packs by size, or when the manifest is a copy, as that of a fork or rollback.
 *
 * Before the VM starts, the node hashes every page that has arrived, and compares each file with its digest in the
 * registry's page map. That leaves page tags, and needs no pack. It does need the config and the map, so a snapshot
 * that has lost one of them resumes only on the node that has its copy. An encrypted snapshot also needs its key,
 * which must belong to the pod's namespace. Files of v1 and v2 are checked only by the snapshot's id, their sizes
 * and a CRC. */
#include <stdlib.h>

#include "base/alloc.h"
#include "base/text.h"
#include "oci/media_types.h"
#include "oci/reference.h"
#include "oci/snapshot_internal.h"
#include "runtime/mounts.h"
#include "snapshots/peer_check.h"
#include "snapshots/snapshots_internal.h"

static struct vk_snapshot_record *record_of(const struct cc_snapshot_config *config, const char *vm_name) {
    struct vk_snapshot_record *record = CC_NEW(struct vk_snapshot_record);

    record->id = cc_arena_strdup(&record->arena, config->snapshot_id);
    record->name = cc_arena_strdup(&record->arena, vm_name);
    record->description = cc_arena_strdup(&record->arena, config->description);
    record->image = cc_arena_strdup(&record->arena, config->image);
    record->image_digest = cc_arena_strdup(&record->arena, config->image_digest);
    record->image_type = cc_arena_strdup(&record->arena, config->image_type);
    record->hypervisor = cc_arena_strdup(&record->arena, config->hypervisor);
    record->mounts = vk_mounts_of_config_text(config->engine, &record->arena);
    record->memory_bytes = config->memory;
    return record;
}

struct restore {
    struct vk_snapshots *snapshots;
    const char *namespace, *vm_name, *reference;
    struct cc_manifest *manifest;
    struct cc_snapshot_config config;
    struct vk_peer_check check; /* has no table for the formats v1 and v2 */
    struct cc_pull_counts counts;
    const char *node;
    struct vk_download_guard guard;
    void *ticket; /* of that guard */
};

static void restore_done(struct restore *restore) {
    if (restore->ticket)
        restore->guard.end(restore->ticket);
    vk_meter_count(restore->snapshots->moved_bytes, "downloaded", restore->counts.fetched_bytes);
    vk_peer_check_done(&restore->check);
    cc_manifest_free(restore->manifest);
}

/* The peer's files are not encrypted, so this demands what a pull would: the namespace's own key, which must exist.
 * UNSUPPORTED when there is no peer to ask. */
CC_YIELDS static int read_snapshot(struct restore *restore, struct cc_arena *arena, struct cc_err *err) {
    struct vk_snapshots *snapshots = restore->snapshots;
    int rc = cc_snapshot_fetch_manifest(&snapshots->registry, restore->vm_name, restore->reference, &(bool){false},
                                        NULL, &restore->manifest, err);

    if (rc != 0)
        return rc;
    const struct cc_manifest *manifest = restore->manifest;
    const char *key = cc_manifest_key(manifest);

    restore->node = cc_arena_strdup(arena, cc_strmap_text(&manifest->annotations, CC_ANNOTATION_FROM_NODE));
    if (cc_text_is_empty(restore->node) || cc_text_equal(restore->node, snapshots->node_name))
        return cc_err_set(err, CC_UNSUPPORTED, "no other node pushed the snapshot");
    if (key && !cc_snapshot_key_belongs_to(key, restore->namespace))
        return cc_err_set(err, CC_DENIED, "it is encrypted for another namespace, and cannot be shared");
    rc = cc_snapshot_open_config(&snapshots->registry, restore->vm_name, manifest, arena, &restore->config, err);
    if (rc != 0)
        return rc;
    /* Without an id nothing would tie the peer's files to the tag. */
    if (cc_text_is_empty(restore->config.snapshot_id))
        return cc_err_set(err, CC_UNSUPPORTED, "the snapshot at the registry has no id");
    if (!cc_text_equal(manifest->artifact_type, CC_TYPE_SNAPSHOT_V3))
        return 0;
    restore->check = (struct vk_peer_check){.source = {&snapshots->registry, restore->vm_name,
                                                       snapshots->spool_directory, snapshots->cache, &restore->counts},
                                            .config = &restore->config};
    return vk_peer_check_open(&restore->check, manifest, err);
}

/* The node that pushed the original of a copied manifest seldom has it under this VM's name. */
CC_YIELDS static bool prefers_pull(const struct restore *restore) {
    return restore->check.table && (cc_strmap_has(&restore->manifest->annotations, CC_ANNOTATION_COPIED_FROM) ||
                                    vk_draft_exists(restore->snapshots, restore->namespace, restore->vm_name) ||
                                    vk_peer_check_is_mostly_cached(&restore->check));
}

CC_YIELDS static int transfer(struct restore *restore, const char *location, struct cc_arena *arena,
                              const char **ret_directory, struct cc_err *err) {
    const struct vk_peer_port *peers = &restore->snapshots->peers;
    const struct vk_peer_fetch wanted = {.vm_name = restore->vm_name,
                                         .config = &restore->config,
                                         .staging_root = restore->snapshots->staging_directory,
                                         .verify = restore->check.table ? vk_peer_check_files : NULL,
                                         .verify_ctx = &restore->check};
    int rc = restore->check.table ? vk_peer_check_load(&restore->check, err) : 0;

    return rc != 0 ? rc : peers->fetch(peers->ctx, location, &wanted, arena, ret_directory, err);
}

int vk_snapshots_peer_restore(struct vk_snapshots *snapshots, const char *namespace, const char *vm_name,
                              struct cc_arena *arena, struct vk_peer_source *ret, bool *ret_tried, struct cc_err *err) {
    struct restore restore cc_cleanup(restore_done) = {.snapshots = snapshots,
                                                       .guard = snapshots->guard,
                                                       .namespace = namespace,
                                                       .vm_name = vm_name,
                                                       .reference = cc_text_or(ret->reference, CC_TAG_HIBERNATE)};
    const struct vk_download download = {
        .repository = vm_name, .reference = restore.reference, .config = &restore.config};
    const char *location = "";

    *ret_tried = false;
    if (!snapshots->has_registry || !snapshots->peers.fetch)
        return cc_err_set(err, CC_UNSUPPORTED, "snapshots are not fetched from peers");
    int rc = read_snapshot(&restore, arena, err);

    ret->is_skipped = rc == 0 && !ret->has_pull_failed && prefers_pull(&restore);
    if (ret->is_skipped)
        return cc_err_set(err, CC_UNSUPPORTED, "the registry sends less");
    if (rc == 0)
        rc = snapshots->peers.locate(snapshots->peers.ctx, restore.node, arena, &location, err);
    if (rc == 0 && restore.guard.begin)
        rc = restore.guard.begin(restore.guard.ctx, &download, &restore.ticket, err);
    if (rc == 0)
        rc = vk_gate_enter(&snapshots->peer_gate, namespace, err);
    if (rc != 0)
        return cc_err_wrap(err, "restore %s from a peer", vm_name), rc;
    *ret_tried = true;
    rc = transfer(&restore, location, arena, &ret->directory, err);
    vk_gate_leave(&snapshots->peer_gate, namespace);
    if (rc != 0)
        return cc_err_wrap(err, "restore %s from node %s", vm_name, restore.node), rc;
    ret->node = restore.node;
    ret->open_addresses = restore.config.open_addresses;
    ret->record = record_of(&restore.config, vm_name);
    return 0;
}

void vk_snapshots_drop_staged(struct vk_snapshots *snapshots, const char *directory) {
    (void)snapshots;
    vk_staging_remove(directory);
}
