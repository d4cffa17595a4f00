/* A hibernated snapshot from the node that pushed it: contract/07 7.2, contract/05 13.3 preconditions. */
#include <stdlib.h>

#include "base/alloc.h"
#include "base/text.h"
#include "oci/reference.h"
#include "oci/snapshot_config.h"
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
    record->memory_bytes = config->memory;
    return record;
}

/* Whom to ask; UNSUPPORTED when there is nobody. */
static int find_peer(struct vk_snapshots *snapshots, const char *vm_name, struct cc_arena *arena, const char **ret_node,
                     const char **ret_url, struct cc_snapshot_config *ret_config, struct vk_peer_source *source,
                     struct cc_err *err) {
    struct cc_snapshot_identity identity;
    int rc = cc_snapshot_describe(&snapshots->registry, vm_name, cc_text_or(source->reference, CC_TAG_HIBERNATE), arena,
                                  &identity, ret_config, err);

    if (rc != 0)
        return rc;
    if (identity.is_incremental && !source->is_incremental) {
        source->is_incremental = true;
        return cc_err_set(err, CC_UNSUPPORTED, "the registry sends less");
    }
    if (cc_text_is_empty(identity.from_node) || cc_text_equal(identity.from_node, snapshots->node_name))
        return cc_err_set(err, CC_UNSUPPORTED, "no other node pushed the snapshot");
    /* Without an id nothing would tie the peer's files to the tag. */
    if (cc_text_is_empty(identity.snapshot_id))
        return cc_err_set(err, CC_UNSUPPORTED, "the snapshot at the registry has no id");
    *ret_node = identity.from_node;
    return snapshots->peers.locate(snapshots->peers.ctx, identity.from_node, arena, ret_url, err);
}

struct ticket {
    const struct vk_download_guard *guard;
    void *held;
};

static void ticket_done(struct ticket *ticket) {
    if (ticket->held)
        ticket->guard->end(ticket->held);
}

int vk_snapshots_peer_restore(struct vk_snapshots *snapshots, const char *namespace, const char *vm_name,
                              struct cc_arena *arena, struct vk_peer_source *ret, bool *ret_tried, struct cc_err *err) {
    struct cc_snapshot_config config;
    struct ticket ticket cc_cleanup(ticket_done) = {.guard = &snapshots->guard};
    const struct vk_download download = {
        .repository = vm_name, .reference = cc_text_or(ret->reference, CC_TAG_HIBERNATE), .config = &config};
    const char *node = "", *url = "", *directory;

    *ret_tried = false;
    if (!snapshots->has_registry || !snapshots->peers.fetch)
        return cc_err_set(err, CC_UNSUPPORTED, "snapshots are not fetched from peers");
    int rc = find_peer(snapshots, vm_name, arena, &node, &url, &config, ret, err);
    if (rc == 0 && ticket.guard->begin)
        rc = ticket.guard->begin(ticket.guard->ctx, &download, &ticket.held, err);
    if (rc == 0)
        rc = vk_gate_enter(&snapshots->peer_gate, namespace, err);
    if (rc != 0)
        return cc_err_wrap(err, "restore %s from a peer", vm_name), rc;
    *ret_tried = true;
    rc = snapshots->peers.fetch(snapshots->peers.ctx, url, vm_name, &config, snapshots->staging_directory, arena,
                                &directory, err);
    vk_gate_leave(&snapshots->peer_gate, namespace);
    if (rc != 0)
        return cc_err_wrap(err, "restore %s from node %s", vm_name, node), rc;
    *ret = (struct vk_peer_source){.directory = directory, .node = node, .record = record_of(&config, vm_name)};
    return 0;
}

void vk_snapshots_drop_staged(struct vk_snapshots *snapshots, const char *directory) {
    (void)snapshots;
    vk_staging_remove(directory);
}
