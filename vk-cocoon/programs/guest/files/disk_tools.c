#include "files/disk_tools.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/mount.h>

#include "files/changes.h"
#include "files/export.h"
#include "files/mount_table.h"
#include "files/view.h"
#include "process/spawn.h"
#include "system/io.h"

/* As init/root.c mounts them. A prepared image has one layer. */
#define IMAGE_DIRECTORY "layer0"
#define SECOND_LAYER "layer1"
#define DISK_DIRECTORY "cow"

typedef bool disk_tool(const struct cg_view *view, const char *path);

static bool print_changes(const struct cg_view *view, const char *path) {
    return cg_changes_print(view, path, stdout);
}

static bool print_size(const struct cg_view *view, const char *path) {
    (void)path;
    return cg_export_print_size(view, stdout);
}

static bool export(const struct cg_view *view, const char *path) {
    (void)path;
    return cg_export(view);
}

/* As for commands, the image's own record applies once the sandbox's is gone. */
static bool print_config(const struct cg_view *view, const char *path) {
    size_t bytes = 0;
    char *data CG_AUTO_FREE = cg_read_file(AT_FDCWD, CG_IMAGE_PATH, CG_IMAGE_BYTES_MAX, &bytes);

    (void)path;
    if (!data)
        data = cg_read_file(view->image, &CG_IMAGE_PATH[1], CG_IMAGE_BYTES_MAX, &bytes);
    return data ? cg_write_all(STDOUT_FILENO, data, bytes) : errno == ENOENT || cg_fail("read " CG_IMAGE_PATH);
}

/* Guests of 0.8.0 lack `diff`, which tells a client that their `changes` misses links. */
static disk_tool *find_tool(const char *name) {
    static const struct {
        const char *name;
        disk_tool *run;
    } tools[] = {{"changes", print_changes},
                 {"diff", print_changes},
                 {"export", export},
                 {"export-size", print_size},
                 {"image-config", print_config}};

    for (size_t i = 0; name && i < CG_LENGTH(tools); i++) {
        if (cg_equal(name, tools[i].name))
            return tools[i].run;
    }
    return NULL;
}

bool cg_tool_reads_disks(const char *name) {
    return find_tool(name) != NULL;
}

static int open_disk(const char *name) {
    return openat(CG_INITRAMFS_FD, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

bool cg_disk_tool(const char *name, const char *path) {
    struct cg_view view __attribute__((cleanup(cg_view_done))) = {.root = -1, .image = -1, .disk = -1};

    if (fcntl(CG_INITRAMFS_FD, F_GETFD) < 0 || faccessat(CG_INITRAMFS_FD, SECOND_LAYER, F_OK, 0) == 0) {
        errno = ENOTSUP;
        return cg_fail("%s, which needs root and a plain image", name);
    }
    char *mounts CG_AUTO_FREE = cg_read_file(AT_FDCWD, "/proc/self/mountinfo", CG_MOUNT_TABLE_BYTES_MAX, NULL);

    if (!mounts)
        return cg_fail("read /proc/self/mountinfo");
    /* A copy of the root's mount has none of the mounts on it. */
    if (!cg_view_init(&view, open_tree(AT_FDCWD, "/", OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC), open_disk(IMAGE_DIRECTORY),
                      open_disk(DISK_DIRECTORY), mounts))
        return cg_fail("open the guest's disks");
    return find_tool(name)(&view, path);
}
