#include "meta/qemu_excess.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdbool.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"
#include "meta/qemu_layout.h"

#define BYTES_MAX (INT64_C(1) << 50) /* keeps the sums and multiples from overflowing */
#define LIMITS_BYTES_MAX 8192
#define LIMIT_LABEL "\nMax file size"

struct file {
    dev_t device;
    ino_t inode;
};

struct usage {
    struct file *files; /* the files that were counted; the first is the guest's disk */
    size_t count;
    int64_t disk_bytes, memory_bytes;
};

static void add(struct usage *usage, const struct stat *status) {
    for (size_t i = 0; i < usage->count; i++)
        if (usage->files[i].device == status->st_dev && usage->files[i].inode == status->st_ino)
            return;
    usage->files[usage->count++] = (struct file){status->st_dev, status->st_ino};
    int64_t *bytes = status->st_dev == usage->files[0].device ? &usage->disk_bytes : &usage->memory_bytes;

    *bytes += MIN((int64_t)status->st_blocks, BYTES_MAX / S_BLKSIZE) * S_BLKSIZE;
}

static bool stat_in(const char *directory, const char *name, struct stat *ret) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", directory, name);

    return stat(path, ret) == 0;
}

/* The mode of a link in /proc/PID/fd is that of the descriptor. */
static bool is_open_for_writing(int descriptors, const char *name) {
    struct stat link;

    return fstatat(descriptors, name, &link, AT_SYMLINK_NOFOLLOW) == 0 && (link.st_mode & S_IWUSR);
}

/* False if the process has too many descriptors. */
static bool add_open_files(struct usage *usage, int64_t pid) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("/proc/%lld/fd", (long long)pid);
    DIR *descriptors = opendir(path);
    size_t count = 0;

    if (!descriptors)
        return true;
    for (const struct dirent *entry; (entry = readdir(descriptors));) {
        struct stat status;

        if (entry->d_name[0] == '.')
            continue;
        if (++count > CC_QEMU_DESCRIPTORS_MAX)
            break;
        if (fstatat(dirfd(descriptors), entry->d_name, &status, 0) == 0 && S_ISREG(status.st_mode) &&
            ((status.st_nlink == 0 && status.st_uid != geteuid()) ||
             is_open_for_writing(dirfd(descriptors), entry->d_name)))
            add(usage, &status);
    }
    closedir(descriptors);
    return count <= CC_QEMU_DESCRIPTORS_MAX;
}

static bool exceeds(const struct usage *usage, struct cc_qemu_guest guest, int64_t factor) {
    return usage->disk_bytes > factor * MIN(guest.storage_bytes, BYTES_MAX) + CC_QEMU_SLACK_BYTES ||
           usage->memory_bytes > factor * MIN(guest.memory_bytes, BYTES_MAX) + CC_QEMU_SLACK_BYTES;
}

enum cc_qemu_excess cc_qemu_excess_of(struct cc_qemu_guest guest) {
    struct stat disk;

    if (guest.memory_bytes <= 0 || guest.storage_bytes <= 0 ||
        (!stat_in(guest.directory, CC_QEMU_FLAT_DISK, &disk) && !stat_in(guest.directory, CC_QEMU_OVERLAY, &disk)))
        return CC_QEMU_EXCESS_NONE;
    struct file *files cc_cleanup(cc_free_p) = cc_xmalloc((CC_QEMU_DESCRIPTORS_MAX + 1) * sizeof *files);
    struct usage usage = {.files = files};

    add(&usage, &disk);
    if (!add_open_files(&usage, guest.pid) || exceeds(&usage, guest, 3))
        return CC_QEMU_EXCESS_EXTREME;
    return exceeds(&usage, guest, 2) ? CC_QEMU_EXCESS_LARGE : CC_QEMU_EXCESS_NONE;
}

bool cc_qemu_is_limited(int64_t pid) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("/proc/%lld/limits", (long long)pid);
    struct cc_buf limits cc_cleanup(cc_buf_done);

    cc_buf_init(&limits, LIMITS_BYTES_MAX);
    const char *line =
        cc_file_read(path, &limits, NULL) == 0 && limits.len > 0 ? strstr(limits.data, LIMIT_LABEL) : NULL;

    if (!line)
        return false;
    line += strlen(LIMIT_LABEL);
    return !cc_text_starts_with(line + strspn(line, " "), "unlimited");
}
