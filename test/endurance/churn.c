/* Runs in a guest: fills, deletes and rewrites files on its disk and in its memory, and checks them.
 *   churn start MARK [disk|memory VERB PERCENT]...    does that work in the background, with MARK as its seed
 *   churn start MARK                                  waits for the work, and notes the disk's files for the next boot
 *   churn check MARK                                  waits for the work, and reads every file and the kernel's log
 * The verbs `small` and `large` add such files until the file system is that full. `delete` and `rewrite` take that
 * share of the files. Each call prints the boot id and the last call's mark, and may be repeated with its own. */
#include <err.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/klog.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysinfo.h>
#include <unistd.h>

#define PAGE_BYTES INT64_C(4096)
#define PAGE_WORDS (PAGE_BYTES / 8)
#define CHUNK_BYTES (INT64_C(1) << 20)
#define SMALL_BYTES_MAX (INT64_C(256) << 10)
#define KERNEL_BYTES (INT64_C(112) << 20) /* of the memory, which files do not get */
#define SMALL_FILES_MAX 1500
#define FILES_MAX 2000
#define ODD UINT64_C(0x9e3779b97f4a7c15)
#define STATE_FILE "/dev/shm/churn"
#define ERRORS_FILE "/dev/shm/churn-errors"
#define KEPT_FILE "/kept"
#define SYSLOG_READ_ALL 3

enum area { DISK, MEMORY, AREA_COUNT };
static const char *const folders[AREA_COUNT] = {"/disk", "/memory"};

struct file {
    int64_t bytes; /* 0 = it does not exist */
    uint64_t seed;
};

/* Only in memory, so it matches the disk only if both are of the same instant. */
static struct state {
    uint64_t mark;
    bool is_working;
    struct file files[AREA_COUNT][FILES_MAX];
} *state;

static uint64_t chunk[CHUNK_BYTES / 8] __attribute__((aligned(PAGE_BYTES)));
static uint64_t chooser;

static long must(long result, const char *what) {
    if (result < 0)
        err(1, "%s", what);
    return result;
}

static uint64_t next(uint64_t word) {
    return (word ^ word >> 29) * ODD;
}

static int64_t below(int64_t limit) {
    chooser += ODD;
    return (int64_t)(next(next(chooser)) >> 1) % limit;
}

/* --- files -------------------------------------------------------------------------------------------------------- */

/* Static storage. */
static const char *path_of(enum area area, int slot) {
    static char path[32];
    snprintf(path, sizeof path, "%s/%d", folders[area], slot);
    return path;
}

/* Pages are distinct and incompressible. */
static uint64_t page_seed(const struct file *file, int64_t offset) {
    return (file->seed + (uint64_t)offset) * ODD | 1;
}

static void write_file(enum area area, int slot, int64_t bytes) {
    struct file *file = &state->files[area][slot];
    const char *path = path_of(area, slot);
    int fd = (int)must(open(path, O_WRONLY | O_CREAT | (area == DISK && below(4) ? O_DIRECT : 0), 0600), path);
    *file = (struct file){bytes, (uint64_t)below(INT64_MAX)};
    for (int64_t at = 0; at < bytes; at += CHUNK_BYTES) {
        int64_t count = MIN(CHUNK_BYTES, bytes - at);
        for (int64_t page = 0; page < count; page += PAGE_BYTES) {
            uint64_t word = page_seed(file, at + page), *words = chunk + page / 8;
#pragma GCC unroll 16
            for (int i = 0; i < PAGE_WORDS; i++)
                words[i] = word = next(word);
        }
        if (must(write(fd, chunk, (size_t)count), path) != count)
            errx(1, "%s: a short write at %" PRId64, path, at);
    }
    must(close(fd), path);
}

static void check_file(enum area area, int slot) {
    const struct file *file = &state->files[area][slot];
    const char *path = path_of(area, slot);
    int fd = (int)must(open(path, O_RDONLY | (area == DISK ? O_DIRECT : 0)), path);
    if (lseek(fd, 0, SEEK_END) != file->bytes)
        errx(1, "%s does not have %" PRId64 " bytes", path, file->bytes);
    for (int64_t at = 0; at < file->bytes; at += CHUNK_BYTES) {
        int64_t count = MIN(CHUNK_BYTES, file->bytes - at);
        if (must(pread(fd, chunk, (size_t)count, at), path) != count)
            errx(1, "%s: a short read at %" PRId64, path, at);
        for (int64_t page = 0; page < count; page += PAGE_BYTES) {
            uint64_t word = page_seed(file, at + page), difference = 0, *words = chunk + page / 8;
#pragma GCC unroll 16
            for (int i = 0; i < PAGE_WORDS; i++)
                difference |= words[i] ^ (word = next(word));
            if (difference)
                errx(1, "%s: wrong page at %" PRId64 ", which begins with %016" PRIx64, path, at + page, words[0]);
        }
    }
    close(fd);
}

/* --- work --------------------------------------------------------------------------------------------------------- */

/* In bytes. Negative if the area is fuller than that. */
static int64_t space_below(enum area area, int64_t percent) {
    struct statvfs status;
    must(statvfs(folders[area], &status), "statvfs");
    int64_t usable = (int64_t)(status.f_blocks - status.f_bfree + status.f_bavail);
    return ((int64_t)status.f_bavail - usable * (100 - percent) / 100) * PAGE_BYTES;
}

/* Small files cannot take the last slots, so large ones can always fill the rest. */
static void fill(enum area area, int64_t percent, bool is_small) {
    for (int slot = 0; slot < (is_small ? SMALL_FILES_MAX : FILES_MAX); slot++) {
        if (state->files[area][slot].bytes)
            continue;
        int64_t space = space_below(area, percent);
        if (space <= 0)
            return;
        int64_t bytes = (1 + below((is_small ? SMALL_BYTES_MAX : 256 * CHUNK_BYTES) / PAGE_BYTES)) * PAGE_BYTES;
        write_file(area, slot, MIN(bytes, space));
    }
}

static void change(enum area area, int64_t percent, bool deletes) {
    for (int slot = 0; slot < FILES_MAX; slot++) {
        struct file *file = &state->files[area][slot];
        if (!file->bytes || below(100) >= percent)
            continue;
        if (deletes) {
            must(unlink(path_of(area, slot)), "unlink");
            file->bytes = 0;
        } else {
            write_file(area, slot, file->bytes);
        }
    }
}

static void sync_area(enum area area) {
    int fd = (int)must(open(folders[area], O_RDONLY), folders[area]);
    must(syncfs(fd), "syncfs");
    close(fd);
}

static void work(char **words) {
    for (; words[0] && words[1] && words[2]; words += 3) {
        enum area area = strcmp(words[0], "disk") == 0 ? DISK : MEMORY;
        int64_t percent = strtoll(words[2], NULL, 10);
        if (strcmp(words[1], "small") == 0 || strcmp(words[1], "large") == 0)
            fill(area, percent, strcmp(words[1], "small") == 0);
        else if (strcmp(words[1], "delete") == 0 || strcmp(words[1], "rewrite") == 0)
            change(area, percent, strcmp(words[1], "delete") == 0);
        else
            errx(2, "unknown verb %s", words[1]);
        sync_area(area);
    }
}

/* The child keeps the lock on the state. */
static void start(char **words) {
    int errors = (int)must(open(ERRORS_FILE, O_WRONLY | O_CREAT | O_APPEND, 0600), ERRORS_FILE);
    state->is_working = true;
    must(daemon(0, 0), "daemon");
    must(dup2(errors, STDERR_FILENO), "dup2");
    work(words);
    state->is_working = false;
}

/* --- checks ------------------------------------------------------------------------------------------------------- */

/* Static storage, which the next use of `chunk` overwrites. */
static const char *text_of(const char *path) {
    int fd = (int)must(open(path, O_RDONLY), path);
    char *text = (char *)chunk;
    text[must(read(fd, text, PAGE_BYTES), path)] = '\0';
    close(fd);
    return text;
}

static void check_kernel_log(void) {
    char *rest = (char *)chunk;
    rest[must(klogctl(SYSLOG_READ_ALL, rest, CHUNK_BYTES - 1), "read the kernel's log")] = '\0';
    for (const char *line; (line = strsep(&rest, "\n"));)
        if (strstr(line, "I/O error") || strstr(line, "EXT4-fs error") || strstr(line, "critical"))
            errx(1, "the kernel has logged: %s", line);
}

/* O_DIRECT bypasses the cache only for the files' data. */
static void drop_metadata(void) {
    sync_area(DISK);
    int fd = (int)must(open("/proc/sys/vm/drop_caches", O_WRONLY), "drop_caches");
    must(write(fd, "3", 1), "drop_caches");
    close(fd);
}

static void check(void) {
    check_kernel_log();
    if (state->is_working)
        errx(1, "the work has not ended well: %s", text_of(ERRORS_FILE));
    drop_metadata();
    for (enum area area = DISK; area < AREA_COUNT; area++) {
        int64_t bytes = 0;
        for (int slot = 0; slot < FILES_MAX; slot++) {
            bytes += state->files[area][slot].bytes;
            if (state->files[area][slot].bytes)
                check_file(area, slot);
        }
        printf("%" PRId64 "\n", bytes >> 20);
    }
    check_kernel_log();
}

/* --- the state ---------------------------------------------------------------------------------------------------- */

/* It is not synced, so the next boot finds this mark only if the reboot has synced it. */
static void keep_state(void) {
    int fd = (int)must(open(KEPT_FILE, O_WRONLY | O_CREAT, 0600), KEPT_FILE);
    if (must(write(fd, state, sizeof *state), KEPT_FILE) != sizeof *state)
        errx(1, KEPT_FILE ": a short write");
    close(fd);
}

/* False on a new disk. */
static bool recall_state(void) {
    int fd = open(KEPT_FILE, O_RDONLY);
    if (fd < 0)
        return false;
    if (must(read(fd, state, sizeof *state), KEPT_FILE) != sizeof *state)
        errx(1, KEPT_FILE ": a short read");
    close(fd);
    memset(state->files[MEMORY], 0, sizeof state->files[MEMORY]);
    return true;
}

static void begin_after_boot(void) {
    char options[32];
    struct sysinfo system;
    if (!recall_state()) {
        for (enum area area = DISK; area < AREA_COUNT; area++)
            must(mkdir(folders[area], 0700), folders[area]);
    }
    must(sysinfo(&system), "sysinfo");
    snprintf(options, sizeof options, "size=%" PRId64, (int64_t)system.totalram - KERNEL_BYTES);
    must(mount("memory", folders[MEMORY], "tmpfs", 0, options), "mount");
}

static void lock_state(void) {
    int fd = (int)must(open(STATE_FILE, O_RDWR | O_CREAT, 0600), STATE_FILE);
    must(flock(fd, LOCK_EX), "flock");
    must(ftruncate(fd, sizeof *state), "ftruncate");
    state = mmap(NULL, sizeof *state, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (state == MAP_FAILED)
        err(1, "mmap");
}

int main(int argc, char **argv) {
    bool checks = argc == 3 && strcmp(argv[1], "check") == 0;
    if (!checks && (argc < 3 || argc % 3 != 0 || strcmp(argv[1], "start") != 0))
        errx(2, "usage: churn start MARK [disk|memory small|large|delete|rewrite PERCENT]..., or churn check MARK");
    lock_state();
    if (state->mark == 0)
        begin_after_boot();
    uint64_t last = state->mark;
    dprintf(STDOUT_FILENO, "%s%" PRIu64 "\n", text_of("/proc/sys/kernel/random/boot_id"), last);
    chooser = state->mark = strtoull(argv[2], NULL, 10);
    if (checks)
        check();
    else if (argc == 3)
        keep_state();
    else if (state->mark != last && !state->is_working)
        start(argv + 3);
    return 0;
}
