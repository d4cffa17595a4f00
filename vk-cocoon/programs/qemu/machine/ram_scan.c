#include "machine/ram_scan.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"
#include "host/files.h"

/* Bits of an entry of /proc/PID/pagemap. */
#define PAGE_PRESENT (UINT64_C(1) << 63)
#define PAGE_SWAPPED (UINT64_C(1) << 62)
#define PAGE_OF_FILE (UINT64_C(1) << 61)
#define PAGEMAP_ENTRIES 8192 /* read at once */
#define IDENTITY_BYTES 48
#define ANONYMOUS "00:00 0"

/* A line of /proc/PID/maps. */
struct mapping {
    int64_t begin, end, offset;
    bool is_private;
    char identity[IDENTITY_BYTES]; /* the file's device and inode */
};

static void close_stream(FILE **stream) {
    if (*stream)
        fclose(*stream);
}

static FILE *open_maps(pid_t pid) {
    char path[PATH_BYTES];
    path_of(path, "/proc/%d/maps", pid);
    return fopen(pid ? path : "/proc/self/maps", "re");
}

static int64_t take_hex(char **rest, const char *delimiter) {
    return (int64_t)strtoull(cc_text_or(strsep(rest, delimiter), "0"), NULL, 16);
}

static bool next_mapping(FILE *maps, struct mapping *ret) {
    char *line cc_cleanup(cc_free_p) = NULL;
    size_t capacity = 0;
    if (!maps || getline(&line, &capacity, maps) < 0)
        return false; // NOLINT(clang-analyzer-unix.Malloc): cc_cleanup frees the line
    char *rest = line;
    ret->begin = take_hex(&rest, "-");
    ret->end = take_hex(&rest, " ");
    ret->is_private = cc_text_ends_with(cc_text_or(strsep(&rest, " "), ""), "p");
    ret->offset = take_hex(&rest, " ");
    const char *device = cc_text_or(strsep(&rest, " "), ""), *inode = cc_text_or(strsep(&rest, " \n"), "");
    snprintf(ret->identity, sizeof ret->identity, "%s %s", device, inode);
    return true;
}

/* On btrfs and overlayfs, fstat gives other numbers than the maps, so this maps the file to see them. */
static bool identify(int file, char ret[IDENTITY_BYTES]) {
    void *page = mmap(NULL, PAGE_BYTES, PROT_READ, MAP_PRIVATE, file, 0);
    if (page == MAP_FAILED)
        return false;
    FILE *maps cc_cleanup(close_stream) = open_maps(0);
    struct mapping mapping = {0};
    bool is_found = false;
    while (!is_found && next_mapping(maps, &mapping))
        is_found = mapping.begin == (intptr_t)page;
    memcpy(ret, mapping.identity, IDENTITY_BYTES);
    munmap(page, PAGE_BYTES);
    return is_found;
}

int64_t ram_find_mapping(pid_t pid, int file, int64_t bytes) {
    char identity[IDENTITY_BYTES];
    FILE *maps cc_cleanup(close_stream) = identify(file, identity) ? open_maps(pid) : NULL;
    for (struct mapping mapping; next_mapping(maps, &mapping);)
        if (cc_text_equal(mapping.identity, identity) && mapping.offset == 0 &&
            (bytes == 0 || mapping.end - mapping.begin == bytes))
            return mapping.begin;
    return 0;
}

bool ram_may_map(pid_t pid, int file) {
    char identity[IDENTITY_BYTES];
    FILE *maps cc_cleanup(close_stream) = identify(file, identity) ? open_maps(pid) : NULL;
    for (struct mapping mapping; next_mapping(maps, &mapping);)
        if (cc_text_equal(mapping.identity, identity))
            return true;
    return !maps || ferror(maps);
}

struct scan {
    struct ram ram;
    int pagemap, memory;
    char base_identity[IDENTITY_BYTES], memory_identity[IDENTITY_BYTES];
    uint8_t *states;
};

static void mark(const struct scan *scan, int64_t begin, int64_t end, enum page_state state) {
    if (begin < end)
        memset(scan->states + begin / PAGE_BYTES, (int)state, (size_t)(end - begin) / PAGE_BYTES);
}

/* A write gives a private mapping an anonymous page, which is in memory or in swap. */
static bool mark_private(const struct scan *scan, int64_t begin, int64_t end, enum page_state untouched,
                         enum page_state written) {
    static uint64_t entries[PAGEMAP_ENTRIES];
    for (int64_t page = begin / PAGE_BYTES; page < end / PAGE_BYTES;) {
        size_t count = (size_t)MIN(end / PAGE_BYTES - page, PAGEMAP_ENTRIES);
        if (!read_all_at(scan->pagemap, entries, count * sizeof *entries, (scan->ram.address / PAGE_BYTES + page) * 8))
            return false;
        for (size_t i = 0; i < count; i++) {
            bool is_written =
                (entries[i] & PAGE_SWAPPED) || (entries[i] & (PAGE_PRESENT | PAGE_OF_FILE)) == PAGE_PRESENT;
            scan->states[page++] = (uint8_t)(is_written ? written : untouched);
        }
    }
    return true;
}

/* Reading a hole through the mapping would allocate it. */
static void mark_memory_file(const struct scan *scan, int64_t begin, int64_t end) {
    mark(scan, begin, end, PAGE_ZERO);
    for (struct run run = {begin, 0}; next_run(scan->memory, &run) && run.offset < end;)
        mark(scan, run.offset, MIN(run.offset + run.length, end), PAGE_CHANGED);
}

/* begin and end are offsets in the RAM. */
static bool mark_mapping(const struct scan *scan, const struct mapping *mapping, int64_t begin, int64_t end) {
    bool is_in_place = mapping->begin - mapping->offset == scan->ram.address;
    if (mapping->is_private && cc_text_equal(mapping->identity, ANONYMOUS))
        return mark_private(scan, begin, end, PAGE_ZERO, PAGE_NEW);
    if (mapping->is_private && is_in_place && cc_text_equal(mapping->identity, scan->base_identity))
        return mark_private(scan, begin, end, PAGE_OF_BASE, PAGE_CHANGED);
    if (!mapping->is_private && is_in_place && cc_text_equal(mapping->identity, scan->memory_identity))
        mark_memory_file(scan, begin, end);
    else
        mark(scan, begin, end, PAGE_CHANGED);
    return true;
}

int ram_open_pagemap(pid_t pid) {
    char path[PATH_BYTES];
    path_of(path, "/proc/%d/pagemap", pid);
    return open(path, O_RDONLY | O_CLOEXEC);
}

bool ram_is_reported(struct ram ram) {
    int pagemap cc_cleanup(cc_fd_close_p) = ram_open_pagemap(ram.pid);
    uint64_t entry = 0;
    return read_all_at(pagemap, &entry, sizeof entry, ram.address / PAGE_BYTES * 8) && (entry & PAGE_PRESENT);
}

uint8_t *ram_scan(struct ram ram, int base, int memory) {
    int pagemap cc_cleanup(cc_fd_close_p) = ram_open_pagemap(ram.pid);
    FILE *maps cc_cleanup(close_stream) = open_maps(ram.pid);
    uint8_t *states cc_cleanup(cc_free_p) = cc_xmalloc((size_t)ram.bytes / PAGE_BYTES);
    struct scan scan = {.ram = ram, .pagemap = pagemap, .memory = memory, .states = states};
    if (pagemap < 0 || !maps || !identify(base, scan.base_identity) || !identify(memory, scan.memory_identity))
        return NULL;
    int64_t done = 0;
    for (struct mapping mapping; done < ram.bytes && next_mapping(maps, &mapping);) {
        if (mapping.begin < 0 || mapping.begin > ram.address + done)
            break;
        int64_t end = MIN(mapping.end - ram.address, ram.bytes);
        if (end > done && !mark_mapping(&scan, &mapping, done, end))
            return NULL;
        done = MAX(done, end);
    }
    errno = EFAULT;
    return done == ram.bytes ? cc_take(states) : NULL;
}

static bool transfer(typeof(process_vm_readv) *call, struct ram ram, int64_t offset, void *bytes, size_t count) {
    const struct iovec own = {bytes, count};
    const struct iovec other = {(void *)(ram.address + offset), count}; /* NOLINT(performance-no-int-to-ptr) */
    errno = EFAULT;                                                     /* of a short transfer */
    return call(ram.pid, &own, 1, &other, 1, 0) == (ssize_t)count;
}

bool ram_read(struct ram ram, int64_t offset, void *into, size_t count) {
    return transfer(process_vm_readv, ram, offset, into, count);
}

bool ram_write(struct ram ram, int64_t offset, void *bytes, size_t count) {
    return transfer(process_vm_writev, ram, offset, bytes, count);
}
