#include "snapshots/local_store.h"

#include "base/text.h"
#include "snapshots/open_addresses.h"
#include "snapshots/snapshots_internal.h"

void vk_snapshot_lease_take(struct vk_snapshots *snapshots, const char *name, struct vk_snapshot_lease *ret) {
    *ret = (struct vk_snapshot_lease){snapshots, snapshots->leases, name};
    snapshots->leases = ret;
}

void vk_snapshot_lease_release(struct vk_snapshot_lease *lease) {
    if (!lease->snapshots)
        return;
    struct vk_snapshot_lease **link = &lease->snapshots->leases;

    while (*link != lease)
        link = &(*link)->next;
    *link = lease->next;
    *lease = (struct vk_snapshot_lease){0};
}

void vk_snapshots_set_keeper(struct vk_snapshots *snapshots, vk_snapshot_keeper_fn keeper, void *ctx) {
    snapshots->keeper = keeper;
    snapshots->keeper_ctx = ctx;
}

static const char *need_of(struct vk_snapshots *snapshots, const char *name) {
    for (const struct vk_snapshot_lease *lease = snapshots->leases; lease; lease = lease->next)
        if (cc_text_equal(lease->name, name))
            return "a clone in progress";
    return snapshots->keeper ? snapshots->keeper(snapshots->keeper_ctx, name) : NULL;
}

bool vk_local_snapshot_is_needed(struct vk_snapshots *snapshots, const char *name) {
    return need_of(snapshots, name) != NULL;
}

int vk_local_snapshot_remove(struct vk_snapshots *snapshots, const char *name, struct cc_err *err) {
    const char *need = need_of(snapshots, name);

    if (need)
        return cc_err_set(err, CC_UNAVAILABLE, "local snapshot %s is kept for %s", name, need);
    int rc = snapshots->runtime.ops->snapshot_remove(snapshots->runtime.ctx, name, err);

    if (rc == 0)
        vk_open_addresses_remove(snapshots, name);
    return rc;
}

int vk_failed_import_remove(const struct vk_runtime *runtime, const char *name, struct cc_err *err) {
    return runtime->ops->snapshot_remove(runtime->ctx, name, err);
}
