#include "support/node/fake_disks.h"

#include <string.h>

#include "base/text.h"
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

struct vk_disk_port fake_disks_port(struct fake_host *host, char tool) {
    host->disk_tool = tool;
    return (struct vk_disk_port){list, read_disk, host};
}

void fake_disks_name_in_directory(struct fake_host *host, const char *path, const struct fake_host *peer,
                                  const char *snapshot) {
    const struct fake_snapshot *original = fake_snapshot_find(peer, snapshot);
    struct fake_snapshot *copy = fake_directory_find(host, path);

    copy->disk = original->disk;
    if (copy->disk)
        memcpy(copy->image, original->image, sizeof copy->image);
}
