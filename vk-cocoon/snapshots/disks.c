#include "snapshots/disks.h"

#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "meta/runtime.h"
#include "runtime/image_name.h"
#include "snapshots/snapshots_internal.h"

CC_YIELDS static int list(const struct vk_snapshots *snapshots, const struct vk_clone_base *base,
                          struct cc_arena *arena, struct vk_disks *ret, struct cc_err *err) {
    const struct vk_disk_port *port = &snapshots->preparer.disks;

    *ret = (struct vk_disks){0};
    return port->list ? port->list(port->ctx, base->snapshot, base->directory, arena, ret, err) : 0;
}

static const char *name_of(const struct vk_disk *portable, struct cc_arena *arena) {
    struct vk_prepared disk = {.is_disk = true};

    snprintf(disk.digest, sizeof disk.digest, "%s", portable->id);
    return vk_prepared_name(&disk, arena);
}

int vk_snapshots_record_disks(struct vk_snapshots *snapshots, const char *snapshot, const char *image,
                              struct cc_strmap *annotations, struct cc_arena *arena, struct cc_err *err) {
    const struct vk_image_preparer *preparer = &snapshots->preparer;
    const char *pairs = "";
    struct vk_disks disks;

    if (!snapshots->has_registry)
        return 0;
    if (list(snapshots, &(struct vk_clone_base){.snapshot = snapshot, .directory = ""}, arena, &disks, err) != 0)
        return err->code;
    if (disks.is_portable) {
        const char *name = name_of(disks.items, arena);

        cc_strmap_set(annotations, arena, CC_ANNOTATION_PREPARED_DISK, name);
        return preparer->store_disk(preparer->ctx, name, image, disks.items, err);
    }
    for (size_t i = 0; i < disks.count; i++) {
        if (disks.items[i].digest)
            pairs = cc_arena_printf(arena, "%s,%s=%s", pairs, disks.items[i].id, disks.items[i].digest);
    }
    if (!*pairs)
        return 0;
    cc_strmap_set(annotations, arena, CC_ANNOTATION_LAYER_DIGESTS, pairs + 1);
    /* After an upgrade of the tools, no host may be able to build these disks again. */
    preparer->keep(preparer->ctx, image);
    return 0;
}

/* --- before a clone ----------------------------------------------------------------------------------------------- */

static bool are_present(const struct vk_disks *disks) {
    for (size_t i = 0; i < disks->count; i++) {
        if (!disks->items[i].digest)
            return false;
    }
    return disks->count > 0;
}

CC_YIELDS static int fetch_disk(const struct vk_image_preparer *preparer, const char *namespace, const char *name,
                                struct cc_err *err) {
    int rc = preparer->fetch(preparer->ctx, namespace, name, err);

    if (rc != CC_NOT_FOUND)
        return rc;
    return cc_err_set(err, CC_UNAVAILABLE,
                      "this host cannot build the snapshot's disk, and the registry lacks %s; the snapshot is kept: "
                      "restore that tag from a backup, or use a host with the earlier versions of tar2sqfs and liblz4",
                      name);
}

/* The image's tag has moved. A clone would pull the digest itself, and run the guest before any comparison. */
CC_YIELDS static void pull_by_digest(struct vk_snapshots *snapshots, const struct vk_snapshot_record *record,
                                     struct cc_arena *arena) {
    const char *name;

    if (vk_prepared_parse(record->image, NULL) || strchr(record->image, '@') || cc_text_is_empty(record->image_digest))
        return;
    const char *pinned = cc_arena_printf(arena, "%s@%s", record->image, record->image_digest);

    if (vk_snapshots_ensure_run_image(snapshots, pinned, 0, arena, &name, &(struct cc_err){0}) == 0)
        snapshots->preparer.keep(snapshots->preparer.ctx, pinned);
}

/* The image comes first: the host usually builds the same bytes, and then has one copy for resumes and boots. */
CC_YIELDS static int bring(struct vk_snapshots *snapshots, const char *namespace, const struct vk_clone_base *base,
                           struct cc_arena *arena, struct vk_disks *disks, struct cc_err *err) {
    int rc = vk_snapshots_image_for_clone(snapshots, namespace, base->record, err);

    if (rc != 0 && (rc == CC_CANCELED || !disks->is_portable))
        return rc;
    if (rc != 0) {
        if (fetch_disk(&snapshots->preparer, namespace, name_of(disks->items, arena), &(struct cc_err){0}) != 0)
            return rc;
        return list(snapshots, base, arena, disks, err);
    }
    rc = list(snapshots, base, arena, disks, err);
    if (rc != 0 || disks->count == 0 || are_present(disks))
        return rc;
    if (disks->is_portable)
        rc = fetch_disk(&snapshots->preparer, namespace, name_of(disks->items, arena), err);
    else
        pull_by_digest(snapshots, base->record, arena);
    return rc != 0 ? rc : list(snapshots, base, arena, disks, err);
}

/* Manifests of 0.4.0 and of Go nodes record nothing, and pass. */
CC_YIELDS static int compare(const struct cc_registry *registry, const struct vk_clone_base *base,
                             const struct vk_disks *disks, struct cc_arena *arena, struct cc_err *err) {
    struct cc_strmap annotations = {0};
    bool is_found = false;
    int rc = cc_registry_annotations(registry, base->repository, base->reference, arena, &is_found, &annotations, err);

    if (rc != 0)
        return base->may_be_local && (rc == CC_DENIED || rc == CC_INVALID) ? 0 : rc;
    for (const struct vk_disk *disk = disks->items; disk < disks->items + disks->count; disk++) {
        const char *key = cc_arena_printf(arena, "%s=", disk->id);
        const char *pair = strstr(cc_strmap_text(&annotations, CC_ANNOTATION_LAYER_DIGESTS), key);

        if (pair && !disk->digest)
            return cc_err_set(err, CC_UNAVAILABLE,
                              "the image no longer has layer %.12s; the snapshot is kept: restore "
                              "%.80s in the image's registry",
                              disk->id, base->record->image_digest);
        if (pair && !cc_text_starts_with(pair + strlen(key), disk->digest))
            return cc_err_set(
                err, CC_UNAVAILABLE,
                "this host has built layer %.12s as %.19s, and the guest ran on %.19s; the snapshot is "
                "kept: run the pod on a host that built the image with the earlier versions of cocoon and mkfs.erofs",
                disk->id, disk->digest, pair + strlen(key));
    }
    return 0;
}

int vk_snapshots_ensure_disks(struct vk_snapshots *snapshots, const char *namespace, const struct vk_clone_base *base,
                              bool *ret_is_complete, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_disks disks;
    int rc = list(snapshots, base, &arena, &disks, err);

    if (rc != 0)
        return rc;
    /* Any question about an image would wait for the CLI's lock, which another tenant's pull may hold. */
    if (!are_present(&disks))
        rc = bring(snapshots, namespace, base, &arena, &disks, err);
    else if (!vk_prepared_parse(base->record->image, NULL))
        snapshots->preparer.keep(snapshots->preparer.ctx, base->record->image);
    *ret_is_complete = are_present(&disks);
    if (rc != 0 || disks.count == 0 || disks.is_portable || !snapshots->has_registry || !base->reference)
        return rc;
    return compare(&snapshots->registry, base, &disks, &arena, err);
}
