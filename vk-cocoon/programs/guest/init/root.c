#include "init/root.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include "init/extend.h"
#include "system/io.h"
#include "system/text.h"

#define DISK_POLL_MS 5
#define ATTRIBUTE_BYTES_MAX 64
#define LAYER_PATH "/layer%zu"
#define SPARE_INODES 8
#define SPARE_INODE_PATH "/cow/spare-inode-%d"

static int is_visible(const struct dirent *entry) {
    return entry->d_name[0] != '.';
}

/* Sorted. */
static struct cg_words list_directory(const char *path) {
    struct dirent **entries = NULL;
    struct cg_words names = {0};
    int count = scandir(path, &entries, is_visible, alphasort);

    for (int i = 0; i < count; i++) {
        cg_words_add(&names, entries[i]->d_name);
        free(entries[i]);
    }
    free(entries);
    return names;
}

/* ENODEV means that this hypervisor or processor has no use for the module. */
static void load_modules(void) {
    struct cg_words names = list_directory("/modules");

    for (size_t i = 0; i < names.count; i++) {
        char *path CG_AUTO_FREE = cg_format("/modules/%s", names.items[i]);
        int fd CG_AUTO_CLOSE = open(path, O_RDONLY | O_CLOEXEC);

        if (syscall(SYS_finit_module, fd, "", 0) < 0 && errno != EEXIST && errno != ENODEV)
            cg_fail("load %s", path);
        unlink(path);
    }
    cg_words_done(&names);
}

/* Returns a path that the caller frees, or NULL. */
static char *find_disk(const char *disk) {
    if (cg_after(disk, "/dev/"))
        return access(disk, F_OK) == 0 ? cg_format("%s", disk) : NULL;
    struct cg_words names = list_directory("/sys/block");
    char *device = NULL;

    for (size_t i = 0; i < names.count && !device; i++) {
        char *path CG_AUTO_FREE = cg_format("/sys/block/%s/serial", names.items[i]);
        char *serial CG_AUTO_FREE = cg_read_file(AT_FDCWD, path, ATTRIBUTE_BYTES_MAX, NULL);

        if (cg_equal(cg_field(&(char *){serial}, " \n"), disk))
            device = cg_format("/dev/%s", names.items[i]);
    }
    cg_words_done(&names);
    return device;
}

char *cg_await_disk(const char *disk, uint64_t timeout_s) {
    int64_t deadline_ms = cg_now_ms() + (int64_t)timeout_s * 1000;
    char *device;

    while (!(device = find_disk(disk)) && cg_now_ms() < deadline_ms)
        cg_pause_ms(DISK_POLL_MS);
    errno = ENODEV;
    return device;
}

static bool mount_layer(const struct cg_command_line *line, size_t position) {
    char *path CG_AUTO_FREE = cg_format(LAYER_PATH, position);
    char *device CG_AUTO_FREE = cg_await_disk(line->layers[position], line->timeout_s);

    return (device && mkdir(path, 0700) == 0 &&
            (mount(device, path, "squashfs", MS_RDONLY | MS_SILENT, NULL) == 0 ||
             mount(device, path, "erofs", MS_RDONLY, NULL) == 0)) ||
           cg_fail("mount the layer %s as squashfs or erofs", line->layers[position]);
}

/* The overlay's root has the attributes of the upper directory, and must have the image's. */
static bool make_upper(void) {
    struct stat top;

    if (mkdir("/cow/upper", 0755) < 0)
        return errno == EEXIST;
    return stat("/layer0", &top) == 0 && chown("/cow/upper", top.st_uid, top.st_gid) == 0 &&
           chmod("/cow/upper", top.st_mode & ALLPERMS) == 0 &&
           utimensat(AT_FDCWD, "/cow/upper", (struct timespec[]){top.st_atim, top.st_mtim}, 0) == 0;
}

/* redirect_dir lets the image's directories be renamed, and index keeps its hard links together when one is written. */
static bool mount_overlay(size_t layer_count, const char *index) {
    char lower[CG_LAYERS_MAX * sizeof ":/layer00"] = "";

    for (size_t i = 0; i < layer_count; i++)
        snprintf(lower + strlen(lower), sizeof lower - strlen(lower), ":" LAYER_PATH, i);
    char *options CG_AUTO_FREE =
        cg_format("lowerdir=%s,upperdir=/cow/upper,workdir=/cow/work,redirect_dir=on,metacopy=on,xino=on,index=%s",
                  lower + 1, index);

    return (cg_make_path("/new", S_IFDIR) && mount("overlay", "/new", "overlay", MS_NOATIME, options) == 0) ||
           cg_fail("mount the overlay with %s", options);
}

/* The overlay creates temporary files while it is mounted, and fails without free inodes. ext4 has no reserve of those,
 * so empty files outside the guest's root hold some from one boot to the next. */
static void set_spare_inodes(bool are_held) {
    for (int i = 0; i < SPARE_INODES; i++) {
        char *path CG_AUTO_FREE = cg_format(SPARE_INODE_PATH, i);

        if (are_held)
            mknod(path, S_IFREG | 0600, 0);
        else
            unlink(path);
    }
}

static bool mount_writable(const struct cg_command_line *line) {
    char *device CG_AUTO_FREE = cg_await_disk(line->cow, line->timeout_s);

    if (!device || mkdir("/cow", 0700) < 0)
        return cg_fail("find the writable disk %s", line->cow);
    cg_replay_journal(device, "/cow");
    /* The disk is a sparse file, so zeroing its inode tables would only make it and its snapshots larger. With
     * discard, the space of a deleted file returns to the host. */
    if (mount(device, "/cow", "ext4", MS_NOATIME, "noinit_itable,discard") < 0 || !make_upper() ||
        !cg_make_path("/cow/work", S_IFDIR))
        return cg_fail("mount the writable disk %s as ext4", line->cow);
    cg_extend_file_system(device, "/cow");
    char *setting CG_AUTO_FREE = cg_format("/sys/fs/ext4/%s/reserved_clusters", basename(device));
    char *reserve CG_AUTO_FREE = cg_read_file(AT_FDCWD, setting, ATTRIBUTE_BYTES_MAX, NULL);

    /* Without a free block the overlay would be read-only, and nobody could delete a file. So it gets ext4's reserve.
     */
    if (reserve)
        cg_write_text(AT_FDCWD, setting, "0");
    set_spare_inodes(false);
    /* The index refuses a layer that another host has built with another UUID. */
    bool is_mounted = mount_overlay(line->layer_count, "on") || mount_overlay(line->layer_count, "off");

    set_spare_inodes(true);
    if (reserve)
        cg_write_text(AT_FDCWD, setting, reserve);
    return is_mounted;
}

static bool mount_disks(const struct cg_command_line *line) {
    if (mkdir("/sys", 0755) < 0 || mount("sysfs", "/sys", "sysfs", 0, NULL) < 0)
        return cg_fail("mount /sys");
    for (size_t i = 0; i < line->layer_count; i++) {
        if (!mount_layer(line, i))
            return false;
    }
    return mount_writable(line);
}

int cg_root_enter(const struct cg_command_line *line) {
    load_modules();
    if (!mount_disks(line))
        return -1;
    int disk = open("/cow", O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    /* This program's pages stay in memory, so it never waits for a disk to run. */
    unlink("/init");
    if (disk < 0 || chdir("/new") < 0 || mount(".", "/", NULL, MS_MOVE, NULL) < 0 || chroot(".") < 0 ||
        chdir("/") < 0) {
        cg_fail("change to the image's root");
        cg_close(&disk);
    }
    return disk;
}
