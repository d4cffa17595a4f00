#include "init/volumes.h"

#include <inttypes.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include "files/copy.h"
#include "files/tree.h"
#include "process/user.h"
#include "system/io.h"

/* A longer copy could outlast the node's wait for the guest, and fill the disk. */
#define COPIED_BYTES_MAX ((uint64_t)1 << 30)

/* Docker, containerd, Podman and CRI-O, BuildKit, and k3s. */
static char *const ENGINE_STORAGE[] = {"/var/lib/docker",   "/var/lib/containerd", "/var/lib/containers",
                                       "/var/lib/buildkit", "/var/lib/rancher",    NULL};

/* Not so a VOLUME in another one, or /sys/fs/cgroup, which images with systemd declare. */
static bool is_in_overlay(const char *path) {
    struct statfs status;

    return statfs(path, &status) == 0 && status.f_type == OVERLAYFS_SUPER_MAGIC;
}

/* The image's USER may expect to create these directories, and could not write to them if root did. It gets only
 * those that it is allowed to create. */
static void create_as_user(const struct cg_guest *guest, const char *path) {
    struct cg_user user;

    if (access(path, F_OK) == 0 || !cg_user_find(guest->image.user, &user) || user.uid == 0)
        return;
    setfsgid(user.gid);
    setfsuid(user.uid);
    /* One level at a time: in a directory such as /tmp, cg_make_path creates one and then fails to keep the time. */
    for (const char *end = path; *end;) {
        end = strchrnul(end + 1, '/');
        char *prefix CG_AUTO_FREE = cg_format("%.*s", (int)(end - path), path);

        cg_make_path(prefix, S_IFDIR);
    }
    setfsuid(0);
    setfsgid(0);
}

/* Without links, and created if it is missing. */
static void add_directory(struct cg_words *directories, const char *path) {
    char *resolved CG_AUTO_FREE = cg_make_path(path, S_IFDIR) ? realpath(path, NULL) : NULL;
    int directory CG_AUTO_CLOSE = resolved ? open(resolved, O_PATH | O_DIRECTORY | O_CLOEXEC) : -1;

    if (directory < 0)
        cg_fail("create the volume %s", path);
    else if (!cg_equal(resolved, "/"))
        cg_words_add(directories, resolved);
}

/* The volume gets its name only once it is complete on the disk, so after a crash the next boot copies again. */
static bool create(const struct cg_guest *guest, const char *path, const char *volume) {
    char *draft CG_AUTO_FREE = cg_format("%s.new", volume);
    uint64_t bytes = 0;

    if (access(draft, F_OK) == 0 && !cg_tree_remove(draft))
        return false;
    if (!cg_copy_directory(path, draft, &bytes) || (bytes > 0 && syncfs(guest->disk) < 0) ||
        rename(draft, volume) < 0) {
        cg_fail("fill the volume %s", path);
        cg_tree_remove(draft);
        return false;
    }
    /* Otherwise the first snapshot would hold these files twice more. */
    if (bytes > 0)
        cg_write_text(AT_FDCWD, "/proc/sys/vm/drop_caches", "1");
    return true;
}

/* An engine cannot work in the overlay, so its storage is copied at any size. */
static bool needs_volume(const char *path) {
    char *const *storage = ENGINE_STORAGE;

    while (*storage && !cg_equal(*storage, path))
        storage++;
    if (!is_in_overlay(path))
        return false;
    if (*storage || !cg_directory_exceeds(path, COPIED_BYTES_MAX))
        return true;
    fprintf(stderr, "cocoon-guest: the volume %s has more than 1 GiB, and stays in the overlay\n", path);
    return false;
}

/* An existing volume is always mounted: one around it may be newer, and lacks its files. */
static void mount_volume(const struct cg_guest *guest, const char *path) {
    char *volume CG_AUTO_FREE =
        cg_format("/proc/self/fd/%d/volume-%016" PRIx64, guest->disk, cg_hash(path, strlen(path)));
    bool exists = access(volume, F_OK) == 0 || (needs_volume(path) && create(guest, path, volume));

    if (exists && mount(volume, path, NULL, MS_BIND, NULL) < 0)
        cg_fail("mount the volume %s", path);
}

static int by_text(const void *a, const void *b) {
    return strcmp(*(char *const *)a, *(char *const *)b);
}

void cg_volumes_mount(const struct cg_guest *guest) {
    struct cg_words directories = {0};

    for (size_t i = 0; i < guest->image.volumes.count; i++) {
        create_as_user(guest, guest->image.volumes.items[i]);
        add_directory(&directories, guest->image.volumes.items[i]);
    }
    for (char *const *path = ENGINE_STORAGE; *path; path++)
        add_directory(&directories, *path);
    /* A parent sorts before its children. */
    if (directories.count > 0)
        qsort(directories.items, directories.count, sizeof *directories.items, by_text);
    for (size_t i = 0; i < directories.count; i++) {
        if (i == 0 || !cg_equal(directories.items[i], directories.items[i - 1]))
            mount_volume(guest, directories.items[i]);
    }
    cg_words_done(&directories);
}
