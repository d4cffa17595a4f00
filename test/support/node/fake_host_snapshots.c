#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "support/node/fake_host_internal.h"

static int snapshot_inspect(void *ctx, const char *snapshot, struct vk_snapshot_record **ret, struct cc_err *err) {
    struct fake_host *host = ctx;
    struct fake_call call;
    int rc = fake_call_begin(host, &call, "snapshot inspect", NULL, err);

    if (rc == 0)
        rc = fake_call_end(host, &call, err);
    if (rc != 0)
        return rc;
    const struct fake_snapshot *found = fake_snapshot_find(host, snapshot);
    if (!found)
        return cc_err_set(err, CC_NOT_FOUND, "snapshot %s: snapshot not found", snapshot);

    struct vk_snapshot_record *record = CC_NEW(struct vk_snapshot_record);
    record->id = cc_arena_strdup(&record->arena, found->id);
    record->name = cc_arena_strdup(&record->arena, found->name);
    record->image = cc_arena_strdup(&record->arena, found->image);
    record->image_digest = cc_arena_strdup(&record->arena, found->image_digest);
    record->image_type = cc_arena_strdup(&record->arena, found->image_type);
    record->hypervisor = cc_arena_strdup(&record->arena, found->hypervisor);
    record->description = cc_arena_strdup(&record->arena, found->description);
    record->mounts = cc_arena_strdup(&record->arena, found->mounts);
    record->created_unix_s = found->created_unix_s;
    record->memory_bytes = host->vm_memory_bytes;
    record->is_disk_frozen = found->is_disk_frozen;
    *ret = record;
    return 0;
}

static int snapshot_remove(void *ctx, const char *snapshot, struct cc_err *err) {
    struct fake_host *host = ctx;
    struct fake_call call;
    char line[FAKE_TEXT_BYTES + 32];

    snprintf(line, sizeof line, "snapshot rm %s", snapshot);
    int rc = fake_call_begin(host, &call, "snapshot rm", line, err);
    if (rc != 0)
        return rc;
    struct fake_snapshot *found = fake_snapshot_find(host, snapshot);
    if (found)
        fake_snapshot_drop(host, found);
    return fake_call_end(host, &call, err);
}

static int snapshot_list(void *ctx, struct vk_snapshot_list *ret, struct cc_err *err) {
    struct fake_host *host = ctx;
    struct fake_call call;
    int rc = fake_call_begin(host, &call, "snapshot list", NULL, err);

    if (rc == 0)
        rc = fake_call_end(host, &call, err);
    if (rc != 0)
        return rc;
    *ret = (struct vk_snapshot_list){0};
    ret->items = cc_arena_alloc(&ret->arena, (fake_host_snapshot_count(host) + 1) * sizeof *ret->items);
    for (const struct fake_snapshot *snapshot = host->snapshots; snapshot; snapshot = snapshot->next) {
        ret->items[ret->count].id = cc_arena_strdup(&ret->arena, snapshot->id);
        ret->items[ret->count].name = cc_arena_strdup(&ret->arena, snapshot->name);
        ret->items[ret->count++].created_unix_s = snapshot->created_unix_s;
    }
    return 0;
}

static int image_present(void *ctx, const char *name_or_digest, bool *ret, struct cc_err *err) {
    struct fake_host *host = ctx;
    struct fake_call call;
    int rc = fake_call_begin(host, &call, "image inspect", NULL, err);

    if (rc == 0)
        rc = fake_call_end(host, &call, err);
    if (rc == 0)
        *ret = fake_image_find(host, name_or_digest);
    return rc;
}

static int image_pull(void *ctx, const char *ref, unsigned flags, struct cc_err *err) {
    struct fake_host *host = ctx;
    struct fake_call call;
    char line[FAKE_TEXT_BYTES + 32];

    snprintf(line, sizeof line, "image pull %s%s", flags & VK_PULL_FORCED ? "force " : "", ref);
    int rc = fake_call_begin(host, &call, "image pull", line, err);
    if (rc != 0)
        return rc;
    if ((flags & VK_PULL_ANONYMOUS) && strstr(ref, "/private/"))
        return cc_err_set(err, CC_IO, "cocoon image pull %s: UNAUTHORIZED", ref);
    if ((flags & VK_PULL_TLS_ONLY) && strstr(ref, ":80/"))
        return cc_err_set(err, CC_IO, "cocoon image pull %s: server gave HTTP response to HTTPS client", ref);
    fake_host_add_image(host, ref, NULL);
    return fake_call_end(host, &call, err);
}

static int image_remove(void *ctx, const char *name, struct cc_err *err) {
    struct fake_host *host = ctx;
    struct fake_image **slot = &host->images;
    struct fake_call call;
    int rc = fake_call_begin(host, &call, "image rm", NULL, err);

    if (rc != 0)
        return rc;
    while (*slot && strcmp((*slot)->name, name) != 0)
        slot = &(*slot)->next;
    struct fake_image *image = *slot;

    if (image)
        *slot = image->next;
    free(image);
    return fake_call_end(host, &call, err);
}

static int collect(void *ctx, struct cc_err *err) {
    struct fake_call call;
    int rc = fake_call_begin(ctx, &call, "gc", NULL, err);

    return rc != 0 ? rc : fake_call_end(ctx, &call, err);
}

void fake_host_set_hypervisor(struct fake_host *host, const char *hypervisor) {
    host->hypervisor = hypervisor;
}

static const char *hypervisor_of(void *ctx) {
    return ((const struct fake_host *)ctx)->hypervisor;
}

static const char *platform_of(void *ctx) {
    return ((const struct fake_host *)ctx)->platform;
}

/* Each snapshot needs only the host's runtime. */
CC_NO_YIELD static int snapshot_platform(void *ctx, const char *snapshot CC_UNUSED, const char *directory CC_UNUSED,
                                         struct cc_arena *arena, const char **ret, struct cc_err *err CC_UNUSED) {
    const char *platform = cc_text_or(platform_of(ctx), "");

    *ret = cc_arena_strndup(arena, platform, strcspn(platform, ","));
    return 0;
}

static bool has_drafts(void *ctx) {
    return ((const struct fake_host *)ctx)->has_drafts;
}

static int save_sharing(void *ctx, const char *snapshot, const char *vm_id, const char *description,
                        struct cc_err *err) {
    ((struct fake_host *)ctx)->shared_saves++;
    return fake_snapshot_save(ctx, snapshot, vm_id, description, err);
}

static const struct vk_runtime_ops runtime_ops = {
    .hypervisor = hypervisor_of,
    .platform = platform_of,
    .snapshot_platform = snapshot_platform,
    .list = fake_vm_list,
    .inspect = fake_vm_inspect,
    .clone = fake_vm_clone,
    .run = fake_vm_run,
    .start = fake_vm_start,
    .remove = fake_vm_remove,
    .resize_nics = fake_vm_resize_nics,
    .exec = fake_vm_exec,
    .reclaim_stale_create = fake_vm_reclaim,
    .snapshot_save = fake_snapshot_save,
    .snapshot_save_for_forks = save_sharing,
    .hibernate = fake_vm_hibernate,
    .hibernate_for_resume = fake_vm_hibernate,
    .restore = fake_vm_restore,
    .await_save = fake_await_save,
    .snapshot_inspect = snapshot_inspect,
    .snapshot_remove = snapshot_remove,
    .snapshot_list = snapshot_list,
    .snapshot_export = fake_snapshot_export,
    .snapshot_import = fake_snapshot_import,
    .has_drafts = has_drafts,
    .draft_import = fake_draft_import,
    .image_present = image_present,
    .image_pull = image_pull,
    .image_remove = image_remove,
    .collect = collect,
    .image_import = fake_image_import,
    .transfer_finish = fake_transfer_finish,
    .transfer_free = fake_transfer_free,
    .watch = fake_vm_watch,
};

struct vk_runtime fake_host_runtime(struct fake_host *host) {
    return (struct vk_runtime){.ops = &runtime_ops, .ctx = host};
}
