#include "machine/ram_changes.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "base/file.h"
#include "host/files.h"
#include "host/monitor.h"
#include "host/util.h"
#include "machine/ram.h"

#define CHUNK_PAGES (CHUNK_BYTES / PAGE_BYTES)
#define SCAN_ATTEMPTS 10

struct ram_changes ram_changes_open(const json_t *vm, const char *directory) {
    return (struct ram_changes){.ram = ram_of(vm),
                                .file = ram_open_file(vm),
                                .base = ram_is_mapped(vm) ? open_file(directory, RAM_BASE, O_RDONLY) : -1};
}

void ram_changes_close(struct ram_changes *ram) {
    cc_fd_close_p(&ram->file);
    cc_fd_close_p(&ram->base);
    free(ram->states);
}

/* The number of pages from `first` that have its state, up to a limit. */
static int64_t run_length(const struct ram_changes *ram, int64_t first, int64_t limit) {
    int64_t count = 1;
    while (count < limit && first + count < ram->ram.bytes / PAGE_BYTES &&
           ram->states[first + count] == ram->states[first])
        count++;
    return count;
}

/* A page's delta offset is its offset in the RAM. */
static void walk(const struct changes *changes, struct visitor visitor) {
    const struct ram_changes *ram = changes->ctx;
    for (int64_t page = 0, count; page < ram->ram.bytes / PAGE_BYTES; page += count) {
        int64_t offset = page * PAGE_BYTES;
        count = run_length(ram, page, INT64_MAX);
        if (ram->states[page] != PAGE_OF_BASE)
            visitor.visit(visitor.ctx,
                          (struct cc_layered_extent){offset, count * PAGE_BYTES,
                                                     ram->states[page] == PAGE_ZERO ? CC_LAYERED_ZERO : offset});
    }
}

static void read_pages(const struct changes *changes, int64_t offset, void *into, size_t count) {
    const struct ram_changes *ram = changes->ctx;
    if (!ram_read(ram->ram, offset, into, count))
        die("save: read the guest's memory: %m");
}

/* A guest writes zeros to the memory that it is about to free, and KVM can copy a page that the guest only reads.
 * Returns how many of the pages, which have one state, do differ. */
static int64_t compare(const struct changes *changes, int64_t first, int64_t count) {
    static char own[CHUNK_BYTES], of_base[CHUNK_BYTES];
    static const char zeros[PAGE_BYTES];
    const struct ram_changes *ram = changes->ctx;
    bool has_base = ram->states[first] == PAGE_CHANGED;
    int64_t differing = 0;
    read_pages(changes, first * PAGE_BYTES, own, (size_t)count * PAGE_BYTES);
    if (has_base && !read_all_at(ram->base, of_base, (size_t)count * PAGE_BYTES, first * PAGE_BYTES))
        die("save: read the base of the guest's memory: %m");
    for (int64_t i = 0; i < count; i++) {
        if (has_base && memcmp(own + i * PAGE_BYTES, of_base + i * PAGE_BYTES, PAGE_BYTES) == 0)
            ram->states[first + i] = PAGE_OF_BASE;
        else if (memcmp(own + i * PAGE_BYTES, zeros, PAGE_BYTES) == 0)
            ram->states[first + i] = PAGE_ZERO;
        else
            differing++;
    }
    return differing;
}

struct changes ram_changes_scan(struct ram_changes *ram, int64_t limit_bytes) {
    const struct changes changes = {MEMORY_FILE, ram->base, ram->ram.bytes, walk, read_pages, ram};
    free(ram->states);
    /* The scan is retried, because QEMU's list of mappings can have a gap while a running guest frees memory. */
    for (int attempt = 1; !(ram->states = ram_scan(ram->ram, ram->base, ram->file)); attempt++)
        if (attempt == SCAN_ATTEMPTS)
            die("save: find the pages that the guest has written: %m");
    for (int64_t page = 0, count, differing = 0; page < ram->ram.bytes / PAGE_BYTES; page += count) {
        count = run_length(ram, page, CHUNK_PAGES);
        if (differing * PAGE_BYTES <= limit_bytes && page_is_written(ram->states[page]))
            differing += compare(&changes, page, count);
    }
    return changes;
}
