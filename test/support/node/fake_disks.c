#include "support/node/fake_disks.h"

#include <string.h>

#include "base/text.h"
#include "meta/mounts.h"
#include "runtime/image_name.h"
#include "support/node/fake_host_internal.h"

/* `gc` keeps the files of a VM's image, also after `image rm`. */
static bool is_used_by_vm(const struct fake_host *host, const struct fake_snapshot *snapshot) {
    for (const struct fake_vm *vm = host->vms; vm; vm = vm->next) {
        if (vm->disk == snapshot->disk && cc_text_equal(vm->record->image, snapshot->image))
            return true;
    }
    return false;
}

/* Its path is its content. */
static struct vk_disk *disk_of(const struct fake_host *host, const struct fake_snapshot *snapshot,
                               struct cc_arena *arena) {
    const char *content = cc_arena_printf(arena, "%c%s", snapshot->disk, snapshot->image);
    struct vk_disk *disk = CC_ARENA_NEW(arena, struct vk_disk);
    struct vk_prepared stored = {.is_disk = true};

    cc_digest_of(content, strlen(content), stored.digest);
    disk->id = cc_arena_strdup(arena, stored.digest);
    if (is_used_by_vm(host, snapshot) ||
        (snapshot->disk == host->disk_tool && fake_host_has_image(host, snapshot->image)) ||
        cc_text_equal(fake_host_image_digest(host, vk_prepared_name(&stored, arena)), disk->id))
        *disk = (struct vk_disk){disk->id, disk->id, content, (int64_t)strlen(content)};
    return disk;
}

bool fake_has_disk(const struct fake_host *host, const struct fake_snapshot *snapshot) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    return disk_of(host, snapshot, &arena)->digest != NULL;
}

CC_YIELDS static int list(void *host, const char *name, const char *directory, struct cc_arena *arena,
                          struct vk_disks *ret, struct cc_err *err) {
    const struct fake_snapshot *snapshot =
        *directory ? fake_directory_find(host, directory) : fake_snapshot_find(host, name);
    struct fake_call call;

    *ret = (struct vk_disks){0};
    if (!snapshot || !snapshot->disk)
        return 0;
    *ret = (struct vk_disks){disk_of(host, snapshot, arena), 1, true};
    int rc = fake_call_begin(host, &call, "disk inspect", NULL, err);

    return rc != 0 ? rc : fake_call_end(host, &call, err);
}

CC_YIELDS static int read_disk(void *host CC_UNUSED, const struct vk_disk *disk, int64_t offset, void *bytes,
                               size_t count, struct cc_err *err) {
    memcpy(bytes, disk->path + offset, count);
    return cc_yield(err);
}

CC_YIELDS static int find(void *host, const char *name, struct cc_arena *arena, struct vk_disk *ret,
                          struct cc_err *err) {
    struct fake_call call;
    int rc = fake_call_begin(host, &call, "image inspect", NULL, err);
    const struct fake_image *image = fake_image_find(host, name);

    if (rc != 0)
        return rc;
    if (!image)
        return cc_err_set(err, CC_IO, "image %s: not found in any backend", name);
    const char *id = cc_arena_strdup(arena, image->digest);

    *ret = (struct vk_disk){id, id, cc_arena_strdup(arena, image->content), (int64_t)strlen(image->content)};
    return fake_call_end(host, &call, err);
}

CC_YIELDS static int tag(void *host, const char *name, const char *new_name, struct cc_err *err) {
    struct fake_call call;
    int rc = fake_call_begin(host, &call, "image tag", NULL, err);
    const struct fake_image *image = fake_image_find(host, name);

    if (rc != 0)
        return rc;
    if (!image)
        return cc_err_set(err, CC_IO, "image %s: not found in any backend", name);
    fake_host_add_image(host, new_name, image->digest);
    memcpy(((struct fake_image *)fake_image_find(host, new_name))->content, image->content, sizeof image->content);
    return fake_call_end(host, &call, err);
}

bool fake_can_mount(const struct fake_host *host) {
    return cc_text_contains(cc_text_or(host->platform, ""), CC_TRAIT_MOUNTS);
}

int fake_check_mounts(const struct fake_host *host, const char *mounts, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_mounts list;
    int rc = cc_mounts_parse(fake_can_mount(host) ? mounts : NULL, &arena, &list, err);

    for (size_t i = 0; rc == 0 && i < list.count; i++) {
        if (!fake_host_has_image(host, list.items[i].prepared))
            rc =
                cc_err_set(err, CC_IO, "exit status 1 (stderr: Error: %s is not on this host)", list.items[i].prepared);
    }
    return rc;
}

void fake_attach_mounts(const struct fake_host *host, struct fake_vm *vm, const char *mounts) {
    if (!fake_can_mount(host) || !vk_image_is_plain(vm->record->image))
        return;
    struct vk_vm *record = vk_vm_clone(vm->record);

    record->mounts = cc_arena_strdup(&record->arena, cc_text_or(mounts, "[]"));
    vk_vm_unref(vm->record);
    vm->record = record;
}

struct vk_disk_port fake_disks_port(struct fake_host *host, char tool) {
    host->disk_tool = tool;
    return (struct vk_disk_port){list, read_disk, host, find, tag};
}

void fake_disks_name_in_directory(struct fake_host *host, const char *path, const struct fake_host *peer,
                                  const char *snapshot) {
    const struct fake_snapshot *original = fake_snapshot_find(peer, snapshot);
    struct fake_snapshot *copy = fake_directory_find(host, path);

    copy->disk = original->disk;
    memcpy(copy->mounts, original->mounts, sizeof copy->mounts);
    if (copy->disk)
        memcpy(copy->image, original->image, sizeof copy->image);
}
