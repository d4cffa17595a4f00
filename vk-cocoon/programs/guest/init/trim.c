#include "init/trim.h"

#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/sysinfo.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>

#include "process/proc.h"
#include "system/io.h"

#define TICK_MS 30000
#define RECORD "trimmed"
#define COUNTERS_BYTES_MAX ((size_t)64 << 10)
/* Less is not worth a delay, and may be the drift of the kernel's counters. */
#define WORTHWHILE_BYTES ((int64_t)4 << 20)
#define ZEROED_BYTES_MAX ((int64_t)1 << 30)
#define DISCARD_POLL_MS 5
#define DISCARD_MS 2000

struct sample {
    int64_t at_ms, deleted_bytes;
};
static struct sample last_tick, earlier_tick;

/* An estimate, of which only differences count: what has been written, and does not use the disk. That includes files
 * which never reached the disk. The disk's count of discards is no measure: ext4 discards whole free ranges. */
static struct sample take_sample(const struct cg_guest *guest) {
    char *counters CG_AUTO_FREE = cg_read_file(AT_FDCWD, "/proc/vmstat", COUNTERS_BYTES_MAX, NULL);
    int64_t written = (int64_t)cg_proc_number(counters, "\nnr_dirtied ", 10) * getpagesize();
    struct statfs disk = {0};

    fstatfs(guest->disk, &disk);
    return (struct sample){cg_now_ms(), written - (int64_t)(disk.f_blocks - disk.f_bfree) * disk.f_bsize};
}

int64_t cg_trim_tick(const struct cg_guest *guest) {
    if (last_tick.at_ms == 0 || cg_now_ms() >= last_tick.at_ms + TICK_MS) {
        struct sample now = take_sample(guest);

        earlier_tick = last_tick.at_ms ? last_tick : now;
        last_tick = now;
    }
    return last_tick.at_ms + TICK_MS;
}

struct disk_counters {
    int64_t requests_in_flight, discards;
};

static struct disk_counters read_disk_counters(const struct cg_guest *guest) {
    enum { IN_FLIGHT = 8, DISCARDS = 11, FIELDS };
    int64_t fields[FIELDS] = {0};
    struct stat disk = {0};

    fstat(guest->disk, &disk);
    char *path CG_AUTO_FREE = cg_format("/sys/dev/block/%u:%u/stat", major(disk.st_dev), minor(disk.st_dev));
    char *text CG_AUTO_FREE = cg_read_file(AT_FDCWD, path, COUNTERS_BYTES_MAX, NULL);
    char *rest = text;

    for (size_t i = 0; rest && i < FIELDS; i++)
        fields[i] = strtoll(rest, &rest, 10);
    return (struct disk_counters){fields[IN_FLIGHT], fields[DISCARDS]};
}

/* The fsync of a directory commits the journal, and unlike a sync leaves unwritten data in memory. A kernel thread
 * then discards what the commit has freed, and only the disk's counters tell when it is done. */
static void discard_blocks(const struct cg_guest *guest) {
    fsync(guest->disk);
    struct disk_counters before, now = read_disk_counters(guest);
    int64_t deadline_ms = cg_now_ms() + DISCARD_MS;

    do {
        before = now;
        cg_pause_ms(DISCARD_POLL_MS);
        now = read_disk_counters(guest);
    } while ((now.requests_in_flight > 0 || now.discards != before.discards) && cg_now_ms() < deadline_ms);
}

/* The kernel zeroes the pages that it hands out, and hands out those first that it has not returned to the host. */
static void zero_free_memory(int64_t wanted) {
    struct sysinfo machine;

    /* Programs keep running, and may need this memory. Then the kernel must kill this process and none of theirs. */
    if (!cg_write_text(AT_FDCWD, "/proc/self/oom_score_adj", "1000") || sysinfo(&machine) < 0)
        return;
    size_t bytes = MIN((size_t)MIN(wanted, ZEROED_BYTES_MAX), machine.freeram * machine.mem_unit / 4 * 3);
    char *memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

    if (memory == MAP_FAILED)
        return;
    /* Huge pages would pass over the small free blocks. */
    madvise(memory, bytes, MADV_NOHUGEPAGE);
    madvise(memory, bytes, MADV_POPULATE_WRITE);
    munmap(memory, bytes);
}

int cg_trim(const struct cg_guest *guest, size_t count, char **words) {
    int lock CG_AUTO_CLOSE = cg_lock(guest->state, RECORD ".lock", true);
    struct sample now = take_sample(guest), trimmed;

    (void)count, (void)words;
    cg_read_record(guest->state, RECORD, &trimmed, sizeof trimmed);
    int64_t recent = now.deleted_bytes - (trimmed.at_ms > earlier_tick.at_ms ? trimmed : earlier_tick).deleted_bytes;

    if (lock < 0 || recent < WORTHWHILE_BYTES)
        return lock < 0;
    discard_blocks(guest);
    /* Memory that programs have freed since lies in between. */
    zero_free_memory(recent + recent / 4);
    return !cg_replace_file(guest->state, RECORD, &now, sizeof now);
}
