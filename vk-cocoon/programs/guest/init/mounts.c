#include "init/mounts.h"

#include <errno.h>
#include <linux/magic.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>

#include "disks/mount_table.h"
#include "init/root.h"
#include "system/io.h"
#include "system/text.h"

#define STAGE_PATH "/dev/.cocoon-mount"
#define MARK "has-mounts" /* on the writable disk */

/* A release before 0.8.0 would boot this disk without its mounts, and without the parameter. */
static bool check_host(const struct cg_guest *guest, const struct cg_command_line *line) {
    if (line->mount_count > 0) {
        if (mknodat(guest->disk, MARK, S_IFREG | 0600, 0) < 0 && errno != EEXIST)
            cg_fail("note that the guest has mounts");
    } else if (line->states_mounts) {
        unlinkat(guest->disk, MARK, 0);
    } else if (faccessat(guest->disk, MARK, F_OK, 0) == 0) {
        fputs("cocoon-guest: the guest has mounts, which this host cannot attach; upgrade the host\n", stderr);
        return false;
    }
    return true;
}

static bool read_table(const struct cg_command_line *line, struct cg_mount_row *ret_rows) {
    char *device CG_AUTO_FREE = cg_await_disk(CG_MOUNT_TABLE_SERIAL, line->timeout_s);
    int table CG_AUTO_CLOSE = device ? open(device, O_RDONLY | O_CLOEXEC) : -1;

    if (table < 0 || !cg_read_exactly(table, ret_rows, line->mount_count * sizeof *ret_rows))
        return cg_fail("read the table of mounts");
    for (struct cg_mount_row *row = ret_rows; row < ret_rows + line->mount_count; row++)
        row->path[sizeof row->path - 1] = row->sub_path[sizeof row->sub_path - 1] = '\0';
    return true;
}

/* Symbolic links must not lead into another mount, or into /run, which an init system replaces. */
static bool make_mount_point(const char *path) {
    char *resolved CG_AUTO_FREE = cg_make_path(path, S_IFDIR) ? realpath(path, NULL) : NULL;
    struct statfs status;

    if (!resolved || statfs(resolved, &status) < 0)
        return false;
    errno = EBUSY;
    return (status.f_type == OVERLAYFS_SUPER_MAGIC || status.f_type == EXT4_SUPER_MAGIC) && !cg_equal(resolved, "/") &&
           !cg_equal(resolved, "/run") && !cg_after(resolved, "/run/");
}

/* Symbolic links in the path stay within the image. A bind mount keeps the flags of its source. */
static bool bind_from_stage(const struct cg_mount_row *row) {
    int image CG_AUTO_CLOSE = open(STAGE_PATH, O_PATH | O_DIRECTORY | O_CLOEXEC);
    struct open_how how = {.flags = O_PATH | O_DIRECTORY | O_CLOEXEC, .resolve = RESOLVE_IN_ROOT};
    int directory CG_AUTO_CLOSE =
        (int)syscall(SYS_openat2, image, *row->sub_path ? row->sub_path : ".", &how, sizeof how);
    char *source CG_AUTO_FREE = cg_format("/proc/self/fd/%d", directory);

    if (directory < 0)
        return cg_fail("mount %s: open the subPath %s of its image", row->path, row->sub_path);
    return (make_mount_point(row->path) && mount(source, row->path, NULL, MS_BIND, NULL) == 0) ||
           cg_fail("mount %s: use that mountPath as a directory", row->path);
}

static bool attach(const struct cg_command_line *line, size_t index, const struct cg_mount_row *row) {
    char *serial CG_AUTO_FREE = cg_format(CG_MOUNT_SERIAL "%zu", index);
    char *device CG_AUTO_FREE = cg_await_disk(serial, line->timeout_s);

    if (!device || mkdir(STAGE_PATH, 0700) < 0 ||
        mount(device, STAGE_PATH, "squashfs", MS_RDONLY | MS_NOSUID | MS_NODEV, NULL) < 0)
        return cg_fail("mount %s: read the disk of its image", row->path);
    bool is_bound = bind_from_stage(row);

    umount2(STAGE_PATH, MNT_DETACH);
    rmdir(STAGE_PATH);
    return is_bound;
}

bool cg_mounts_attach(const struct cg_guest *guest, const struct cg_command_line *line) {
    struct cg_mount_row rows[CG_MOUNTS_MAX] = {0};
    bool is_done = check_host(guest, line) && (line->mount_count == 0 || read_table(line, rows));

    for (size_t i = 0; is_done && i < line->mount_count; i++)
        is_done = attach(line, i, &rows[i]);
    return is_done;
}
