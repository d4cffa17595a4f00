#include "snapshots/repair.h"

#include "oci/pack_check.h"
#include "snapshots/incremental.h"
#include "snapshots/snapshots_internal.h"

int vk_snapshots_verify(struct vk_snapshots *snapshots, const char *vm_name, const struct cc_manifest *manifest,
                        struct cc_err *err) {
    struct cc_pull_counts counts = {0};
    int rc = cc_manifest_read_blobs(&snapshots->registry, vm_name, manifest, snapshots->checked_packs, &counts, err);

    vk_meter_count(snapshots->moved_bytes, "checked", counts.fetched_bytes);
    return rc;
}

/* NULL: all pages are uploaded. The packs are read whatever SNAPSHOT_BASE_CHECK is by now. */
CC_YIELDS static struct cc_page_table *open_intact(struct vk_snapshots *snapshots, const struct cc_manifest *damaged,
                                                   const char *vm_name) {
    struct vk_meter meter = vk_meter_begin(snapshots, NULL, "checking the base", true);
    const struct cc_base_options options = {.repository = vm_name,
                                            .target = vm_name,
                                            .spool_directory = snapshots->spool_directory,
                                            .check = CC_BASE_CHECK_CONTENT,
                                            .counts = &meter.counts,
                                            .checked = snapshots->checked_packs};
    struct cc_page_table *pages = NULL;

    if ((cc_manifest_key(damaged) != NULL) == (snapshots->keys.mode == CC_ENCRYPTION_ENCRYPT))
        cc_ignore(cc_base_open(&snapshots->registry, damaged, &options, &pages, &(uint32_t){0}, &(struct cc_err){0}),
                  "its map or config may be the damaged blob");
    vk_meter_count(snapshots->moved_bytes, "checked", meter.counts.fetched_bytes);
    return pages;
}

int vk_snapshots_repair(struct vk_snapshots *snapshots, const struct cc_manifest *damaged,
                        const struct vk_push_target *target, struct cc_err *err) {
    const char *key_name = cc_manifest_key(damaged);
    struct cc_snapshot_key key;

    if (key_name && snapshots->keys.mode == CC_ENCRYPTION_OFF)
        return cc_err_set(err, CC_UNAVAILABLE,
                          "it is encrypted, and encryption is off here; set the chart value encryption.mode");
    int rc = key_name ? vk_keys_get_durable(&snapshots->keys, key_name, &key, err) : 0;

    if (rc == 0)
        rc = vk_snapshots_slot_acquire(snapshots, target->namespace, err);
    if (rc != 0)
        return rc;
    rc = vk_snapshots_push_pages(snapshots, target, open_intact(snapshots, damaged, target->vm_name), NULL, err);
    vk_snapshots_slot_release(snapshots, target->namespace);
    return rc;
}
