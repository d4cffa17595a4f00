#include "support/layered_fixture.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/file.h"

#define DELTA_HEADER_BYTES 512 /* so that the delta's pages are not aligned */

static uint64_t next_random(struct layered_fixture *fixture) {
    fixture->random = fixture->random * 6364136223846793005U + 1442695040888963407U;
    return fixture->random >> 33;
}

static void fill_page(struct layered_fixture *fixture, uint8_t *page) {
    for (size_t i = 0; i < CC_PAGE_BYTES; i += 64)
        cc_le32_put(page + i, (uint32_t)next_random(fixture) | 1);
}

static void write_page(int fd, const uint8_t *page, int64_t offset) {
    cc_assert(pwrite(fd, page, CC_PAGE_BYTES, offset) == (ssize_t)CC_PAGE_BYTES);
}

int layered_fixture_open(const struct layered_fixture *fixture, const char *suffix) {
    char *entry cc_cleanup(cc_free_p) = cc_xasprintf("%s%s", fixture->name, suffix);
    int fd = openat(fixture->directory, entry, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    cc_assert(fd >= 0);
    return fd;
}

void layered_fixture_remove(const struct layered_fixture *fixture, const char *suffix) {
    char *entry cc_cleanup(cc_free_p) = cc_xasprintf("%s%s", fixture->name, suffix);
    unlinkat(fixture->directory, entry, 0);
}

void layered_fixture_init(struct layered_fixture *fixture, const char *path, const char *name, size_t pages,
                          uint64_t seed) {
    *fixture = (struct layered_fixture){.name = name, .pages = pages, .random = seed};
    snprintf(fixture->path, sizeof fixture->path, "%s", path);
    cc_assert(mkdir(path, 0700) == 0);
    fixture->directory = open(path, O_DIRECTORY | O_CLOEXEC);
    fixture->base = cc_xcalloc(pages, CC_PAGE_BYTES);
    int fd cc_cleanup(cc_fd_close_p) = layered_fixture_open(fixture, "");
    cc_assert(ftruncate(fd, (off_t)(pages * CC_PAGE_BYTES)) == 0);
    for (size_t page = 0; page < pages; page++) {
        if (page % 50 > 40)
            continue;
        if (next_random(fixture) % 10 > 0)
            fill_page(fixture, fixture->base + page * CC_PAGE_BYTES);
        write_page(fd, fixture->base + page * CC_PAGE_BYTES, (int64_t)(page * CC_PAGE_BYTES));
    }
    fixture->bytes = memcpy(cc_xmalloc(pages * CC_PAGE_BYTES), fixture->base, pages * CC_PAGE_BYTES);
    cc_fd_close(layered_fixture_open(fixture, CC_LAYERED_HASHES));
}

size_t layered_fixture_change(struct layered_fixture *fixture, unsigned percent) {
    const int64_t bytes = (int64_t)(fixture->pages * CC_PAGE_BYTES);
    struct cc_layered_extents extents cc_cleanup(cc_layered_extents_done) = {.file_bytes = bytes, .base_bytes = bytes};
    char *base cc_cleanup(cc_free_p) = cc_xasprintf("%s" CC_LAYERED_BASE, fixture->name);
    size_t written = 0;
    if (faccessat(fixture->directory, base, F_OK, 0) != 0)
        cc_assert(renameat(fixture->directory, fixture->name, fixture->directory, base) == 0);
    layered_fixture_remove(fixture, CC_LAYERED_DELTA);
    layered_fixture_remove(fixture, CC_LAYERED_EXTENTS);
    int delta cc_cleanup(cc_fd_close_p) = layered_fixture_open(fixture, CC_LAYERED_DELTA);
    int list cc_cleanup(cc_fd_close_p) = layered_fixture_open(fixture, CC_LAYERED_EXTENTS);
    memcpy(fixture->bytes, fixture->base, (size_t)bytes);
    for (size_t page = 0; page < fixture->pages; page++) {
        struct cc_layered_extent extent = {(int64_t)(page * CC_PAGE_BYTES), CC_PAGE_BYTES, CC_LAYERED_ZERO};
        if (next_random(fixture) % 100 >= percent)
            continue;
        memset(fixture->bytes + extent.offset, 0, CC_PAGE_BYTES);
        if (next_random(fixture) % 4 > 0) {
            /* Pairs of pages are stored in order, and the pairs in reverse. */
            extent.delta_offset =
                (int64_t)(DELTA_HEADER_BYTES + ((fixture->pages / 2 - page / 2) * 2 + page % 2) * CC_PAGE_BYTES);
            fill_page(fixture, fixture->bytes + extent.offset);
            write_page(delta, fixture->bytes + extent.offset, extent.delta_offset);
            written++;
        }
        cc_assert(cc_layered_extents_add(&extents, extent, NULL) == 0);
    }
    cc_assert(cc_layered_extents_write(&extents, list, NULL) == 0);
    return written;
}

void layered_fixture_done(struct layered_fixture *fixture) {
    const char *const suffixes[] = {"", CC_LAYERED_BASE, CC_LAYERED_DELTA, CC_LAYERED_EXTENTS, CC_LAYERED_HASHES};
    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++)
        layered_fixture_remove(fixture, suffixes[i]);
    cc_fd_close(fixture->directory);
    cc_assert(rmdir(fixture->path) == 0);
    free(fixture->base);
    free(fixture->bytes);
}
