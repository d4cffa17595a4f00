#include "snapshots/disk_usage.h"

#include <fts.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "aio/io.h"

struct measurement {
    const char *directory;
    struct vk_disk_usage usage;
};

static int measure(void *argument, struct cc_err *err CC_UNUSED) {
    struct measurement *work = argument;
    FTS *walk = fts_open((char *[]){(char *)work->directory, NULL}, FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR, NULL);
    struct statvfs status;

    if (statvfs(work->directory, &status) == 0)
        work->usage.file_system_bytes = (int64_t)(status.f_blocks * status.f_frsize);
    if (!walk)
        return 0;
    for (const FTSENT *item = fts_read(walk); item; item = fts_read(walk)) {
        if (item->fts_info == FTS_F)
            work->usage.bytes +=
                (int64_t)item->fts_statp->st_blocks * S_BLKSIZE / (int64_t)MAX(item->fts_statp->st_nlink, 1);
    }
    fts_close(walk);
    return 0;
}

struct vk_disk_usage vk_disk_usage_of(const char *directory) {
    struct measurement work = {.directory = directory};

    cc_ignore(cc_work(measure, &work, NULL), "measure cannot fail");
    return work.usage;
}
