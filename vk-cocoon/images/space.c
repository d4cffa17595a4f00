#include "images/space.h"

#include <sys/statvfs.h>

#include "base/json.h"
#include "base/text.h"
#include "images/store.h"
#include "obs/log.h"

#define WATCH_MS 200
/* Values of VK_IMAGE_COPIES. */
#define REMOVABLE "removable"
#define KEPT "kept"

void vk_image_space_init(struct vk_image_space *space, struct vk_images_options *options,
                         struct vk_image_cache *cache) {
    *space = (struct vk_image_space){options, cache, json_object(), json_object(), false};
}

void vk_image_space_done(struct vk_image_space *space) {
    cc_json_decref_p(&space->unused_since);
    cc_json_decref_p(&space->held);
}

static const char *state_of(const struct vk_image_space *space, const char *name) {
    return cc_json_text(vk_image_cache_table(space->cache, VK_IMAGE_COPIES), name);
}

/* --- the reserve -------------------------------------------------------------------------------------------------- */

static struct statvfs file_system_of(const struct vk_image_disk *disk) {
    struct statvfs status;

    return statvfs(disk->directory, &status) == 0 ? status : (struct statvfs){0};
}

static int64_t size_of(const struct vk_image_disk *disk) {
    struct statvfs status = file_system_of(disk);

    return (int64_t)(status.f_blocks * status.f_frsize);
}

static void reserve_for(struct vk_images_options *options, const struct vk_vm_list *vms) {
    int64_t bytes = 0, limit = size_of(&options->runtime_disk) / 2;

    for (size_t i = 0; i < vms->count; i++) {
        if (vk_vm_is_running(vms->items[i]))
            bytes = vms->items[i]->memory_bytes < limit - bytes ? bytes + vms->items[i]->memory_bytes : limit;
    }
    options->runtime_disk.guest_bytes = bytes;
    if (file_system_of(&options->spool).f_fsid == file_system_of(&options->runtime_disk).f_fsid)
        options->spool.guest_bytes = bytes;
}

int vk_image_space_reserve(struct vk_image_space *space, struct cc_err *err) {
    const struct vk_runtime *runtime = &space->options->runtime;
    struct vk_vm_list vms cc_cleanup(vk_vm_list_done) = {0};
    int rc = runtime->ops->list(runtime->ctx, &vms, err);

    if (rc == 0)
        reserve_for(space->options, &vms);
    return rc;
}

/* --- images that arrive ------------------------------------------------------------------------------------------- */

CC_YIELDS static void record(struct vk_image_space *space, const char *name, const char *state) {
    json_object_del(space->unused_since, name);
    vk_image_cache_set(space->cache, VK_IMAGE_COPIES, name, state);
    vk_image_cache_save(space->cache);
}

void vk_image_space_note(struct vk_image_space *space, const char *name) {
    record(space, name, cc_text_equal(state_of(space, name), KEPT) ? KEPT : REMOVABLE);
}

void vk_image_space_keep(struct vk_image_space *space, const char *name) {
    if (state_of(space, name))
        record(space, name, KEPT);
}

void vk_image_space_hold(struct vk_image_space *space, const char *name) {
    cc_json_set_bool(space->held, name, true);
    vk_image_space_note(space, name);
}

void vk_image_space_release(struct vk_image_space *space, const char *name, bool is_removed) {
    json_object_del(space->held, name);
    if (is_removed)
        vk_image_cache_remove(space->cache, VK_IMAGE_COPIES, name);
}

struct watch {
    const struct vk_image_disk *disk;
    struct cc_group pull;
    struct cc_err shortage;
};

/* The size of an image is unknown until the runtime has unpacked it. */
static void stop_at_reserve(void *arg) {
    struct watch *watch = arg;

    while (watch->shortage.code == 0 && cc_sleep_ms(WATCH_MS, NULL) == 0) {
        if (vk_image_disk_check(watch->disk, 0, &watch->shortage) != 0)
            cc_group_cancel(&watch->pull);
    }
}

CC_YIELDS static int pull_watched(struct vk_image_space *space, const struct vk_image_pull *pull, struct cc_err *err) {
    struct watch watch = {.disk = &space->options->runtime_disk};

    cc_group_init(&watch.pull, 0);
    struct cc_fiber *watcher = cc_fiber_start(cc_loop_current(), "image space", stop_at_reserve, &watch);

    cc_ignore(cc_group_go(&watch.pull, "image pull", pull->run, pull->arg, NULL), "the error comes with the wait");
    int rc = cc_group_wait(&watch.pull, err);

    cc_fiber_join_p(&watcher);
    space->has_garbage |= rc == CC_CANCELED;
    if (watch.shortage.code == 0)
        return rc;
    space->has_garbage = true;
    *err = watch.shortage;
    return err->code;
}

int vk_image_space_pull(struct vk_image_space *space, const struct vk_image_pull *pull, struct cc_err *err) {
    const struct vk_runtime *runtime = &space->options->runtime;
    bool is_new = !state_of(space, pull->name), is_present = false;
    struct cc_err shortage = {0};
    int rc = is_new ? vk_image_space_reserve(space, err) : 0;
    bool is_short = vk_image_disk_check(&space->options->runtime_disk, 0, &shortage) != 0;

    json_object_del(space->unused_since, pull->name);
    if (rc == 0 && (is_new || is_short))
        rc = runtime->ops->image_present(runtime->ctx, pull->name, &is_present, err);
    if (rc != 0)
        return rc;
    if (is_short && (!is_present || pull->is_forced))
        return (*err = shortage).code;
    /* An administrator or an earlier release has put it there. */
    if (is_new && is_present)
        record(space, pull->name, KEPT);
    rc = is_short ? 0 : pull_watched(space, pull, err);
    if (rc == 0)
        vk_image_space_note(space, pull->name);
    return rc;
}

/* --- collection --------------------------------------------------------------------------------------------------- */

static struct cc_strlist list_removable(const struct vk_image_space *space, struct cc_arena *arena) {
    json_t *copies = vk_image_cache_table(space->cache, VK_IMAGE_COPIES), *state;
    struct cc_strlist names = {0};
    const char *name;

    json_object_foreach (copies, name, state) {
        if (cc_text_equal(json_string_value(state), REMOVABLE) && !json_object_get(space->held, name))
            cc_strlist_add(&names, arena, cc_arena_strdup(arena, name));
    }
    return names;
}

static bool is_due(const struct vk_image_space *space, const char *name) {
    const struct vk_image_disk *disk = &space->options->runtime_disk;
    const struct cc_mono now = cc_now_mono(), since = {cc_json_int(space->unused_since, name, now.ns)};
    bool is_short = vk_image_disk_check(disk, size_of(disk) / 10, NULL) != 0;

    return cc_mono_diff_ms(now, since) >= (is_short ? VK_IMAGE_UNUSED_WHEN_SHORT_MS : VK_IMAGE_UNUSED_MS);
}

/* The list of mounts is searched and not decoded, so that one that this release cannot read keeps its images too. */
static void spare(struct vk_image_space *space, const char *image, const char *mounts) {
    const char *name;
    json_t *since;
    void *next;

    json_object_del(space->unused_since, image);
    json_object_foreach_safe (space->unused_since, next, name, since) {
        if (cc_text_contains(cc_text_or(mounts, ""), name))
            json_object_del(space->unused_since, name);
    }
}

CC_YIELDS static int spare_images_of_vms(struct vk_image_space *space, struct cc_err *err) {
    const struct vk_runtime *runtime = &space->options->runtime;
    struct vk_vm_list vms cc_cleanup(vk_vm_list_done) = {0};
    int rc = runtime->ops->list(runtime->ctx, &vms, err);

    if (rc != 0)
        return rc;
    reserve_for(space->options, &vms);
    for (size_t i = 0; i < vms.count; i++)
        spare(space, vms.items[i]->image, vms.items[i]->mounts);
    return 0;
}

CC_YIELDS static int spare_images_of_snapshots(struct vk_image_space *space, struct cc_err *err) {
    const struct vk_runtime *runtime = &space->options->runtime;
    struct vk_snapshot_list list cc_cleanup(vk_snapshot_list_done) = {0};
    int rc = runtime->ops->snapshot_list(runtime->ctx, &list, err);

    for (size_t i = 0; i < list.count && rc == 0; i++) {
        struct vk_snapshot_record *snapshot cc_cleanup(vk_snapshot_record_free_p) = NULL;

        rc = runtime->ops->snapshot_inspect(runtime->ctx, list.items[i].id, &snapshot, err);
        if (rc == 0)
            spare(space, snapshot->image, snapshot->mounts);
        rc = rc == CC_NOT_FOUND ? 0 : rc;
    }
    return rc;
}

/* 0 also for NULL, and for an image that is not prepared. */
CC_YIELDS static int confirm_stored(const struct vk_image_space *space, const char *name, struct cc_err *err) {
    const struct cc_registry *registry = space->options->sources.own;
    struct vk_prepared image;

    return registry && vk_prepared_parse(name, &image) ? vk_image_store_confirm(registry, &image, NULL, err) : 0;
}

/* A prepared image or disk that the registry lacks may be the only copy for a guest that is hibernated there. */
CC_YIELDS static int remove_image(struct vk_image_space *space, const char *name, struct cc_err *err) {
    const struct vk_runtime *runtime = &space->options->runtime;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *disk = vk_image_cache_get(space->cache, VK_IMAGE_DISKS, name, &arena);

    if (disk && !*disk && space->options->sources.own)
        return 0;
    int rc = confirm_stored(space, name, err);

    if (rc == 0)
        rc = confirm_stored(space, disk, err);
    if (rc != 0 || !is_due(space, name))
        return rc == CC_NOT_FOUND ? 0 : rc;
    space->has_garbage = true;
    if (runtime->ops->image_remove(runtime->ctx, name, err) != 0)
        return err->code;
    cc_log_info("unused image removed", CC_KV("image", name));
    /* A guest that has asked for it meanwhile pulls it again. */
    if (json_object_del(space->unused_since, name) == 0)
        vk_image_cache_remove(space->cache, VK_IMAGE_COPIES, name);
    return 0;
}

int vk_image_space_collect(struct vk_image_space *space, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_strlist names = list_removable(space, &arena);
    json_t *before cc_cleanup(cc_json_decref_p) = space->unused_since;
    bool is_any_due = false;

    space->unused_since = json_object();
    for (size_t i = 0; i < names.count; i++)
        cc_json_set_int(space->unused_since, names.items[i], cc_json_int(before, names.items[i], cc_now_mono().ns));
    /* VMs come first, because a VM is removed only after its snapshot exists. */
    int rc = spare_images_of_vms(space, err);

    for (size_t i = 0; i < names.count; i++)
        is_any_due |= is_due(space, names.items[i]);
    if (rc != 0 || !is_any_due)
        return rc;
    rc = spare_images_of_snapshots(space, err);
    for (size_t i = 0; i < names.count && rc == 0; i++)
        rc = is_due(space, names.items[i]) ? remove_image(space, names.items[i], err) : 0;
    vk_image_cache_save(space->cache);
    return rc;
}
