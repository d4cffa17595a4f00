#include "snapshots/open_addresses.h"

#include <dirent.h>
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "aio/io.h"
#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"
#include "obs/log.h"
#include "oci/snapshot_config.h"
#include "snapshots/snapshots_internal.h"

#define RECENT_S 3600

/* NULL if such a snapshot has no file. */
static char *path_of(const struct vk_snapshots *snapshots, const char *snapshot) {
    return snapshots->addresses_directory && cc_snapshot_name_is_plain(snapshot)
               ? cc_xasprintf("%s/%s", snapshots->addresses_directory, snapshot)
               : NULL;
}

struct content {
    const char *directory, *path, *document;
};

static int write_file(void *argument, struct cc_err *err) {
    const struct content *content = argument;

    if (mkdir(content->directory, 0700) != 0 && errno != EEXIST)
        return cc_err_errno(err, errno, "create %s", content->directory);
    return cc_file_replace(content->path, content->document, strlen(content->document), 0600, err);
}

void vk_open_addresses_store(const struct vk_snapshots *snapshots, const char *snapshot, const char *document) {
    char *path cc_cleanup(cc_free_p) = path_of(snapshots, snapshot);
    struct cc_err err = {0};

    vk_open_addresses_remove(snapshots, snapshot);
    if (!path || cc_text_is_empty(document))
        return;
    /* A save that has begun runs to its end, also while the agent stops. */
    CC_SHIELD_MS(VK_CLEANUP_MS);
    int rc = strlen(document) > VK_OPEN_ADDRESSES_BYTES_MAX
                 ? cc_err_set(&err, CC_LIMIT, "they take more than %zu bytes", VK_OPEN_ADDRESSES_BYTES_MAX)
                 : cc_work(write_file, &(struct content){snapshots->addresses_directory, path, document}, &err);

    if (rc != 0)
        cc_log_warn("open addresses not stored, the guest will have to resolve its names again",
                    CC_KV("snapshot", snapshot), CC_KV("error", err.msg));
}

void vk_open_addresses_remove(const struct vk_snapshots *snapshots, const char *snapshot) {
    char *path cc_cleanup(cc_free_p) = path_of(snapshots, snapshot);

    if (path)
        unlink(path);
}

char *vk_open_addresses_load(const struct vk_snapshots *snapshots, const char *snapshot) {
    char *path cc_cleanup(cc_free_p) = path_of(snapshots, snapshot);
    struct cc_buf document cc_cleanup(cc_buf_done);
    struct cc_err err = {0};

    cc_buf_init(&document, VK_OPEN_ADDRESSES_BYTES_MAX);
    int rc = path ? cc_file_read(path, &document, &err) : CC_NOT_FOUND;

    if (rc != 0 && rc != CC_NOT_FOUND)
        cc_log_warn("open addresses not read, the guest will have to resolve its names again",
                    CC_KV("snapshot", snapshot), CC_KV("error", err.msg));
    return rc == 0 && document.len > 0 ? cc_xstrdup(document.data) : NULL;
}

static bool is_listed(const struct vk_snapshot_list *list, const char *name) {
    for (size_t i = 0; i < list->count; i++) {
        if (cc_text_equal(list->items[i].name, name))
            return true;
    }
    return false;
}

void vk_open_addresses_sweep(const struct vk_snapshots *snapshots, const struct vk_snapshot_list *existing) {
    DIR *directory = snapshots->addresses_directory ? opendir(snapshots->addresses_directory) : NULL;

    if (!directory)
        return;
    for (const struct dirent *entry; (entry = readdir(directory));) {
        char *path cc_cleanup(cc_free_p) = path_of(snapshots, entry->d_name);
        struct stat status;

        if (path && !is_listed(existing, entry->d_name) && stat(path, &status) == 0 &&
            status.st_mtime < cc_now_wall().ns / CC_NS_PER_S - RECENT_S)
            unlink(path);
    }
    closedir(directory);
}
