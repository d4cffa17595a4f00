#include "machine/draft.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/alloc.h"
#include "host/util.h"
#include "machine/ram_scan.h"
#include "machine/space.h"

#define CHUNK_PAGES (CHUNK_BYTES / PAGE_BYTES)
static_assert(CHUNK_PAGES == 64, "a word has one bit for each page of a chunk");

struct draft_chunk {
    uint64_t used;    /* the pages that may hold data; all others are zero in the file */
    uint64_t of_base; /* the pages that were copied from the base */
    uint64_t copied;  /* the pages that were copied from the guest, and not reported as changed since */
};

/* An update collects the pages of one chunk in `fresh`, and then writes that chunk. */
struct update {
    struct draft *draft;
    const struct changes *changes;
    int64_t offset, submitted;
    uint64_t collected;
    bool has_failed;
};

static char fresh[CHUNK_BYTES], old[CHUNK_BYTES];
static const volatile sig_atomic_t *cancel_flag;

void draft_cancel_by(const volatile sig_atomic_t *flag) {
    cancel_flag = flag;
}

struct draft draft_create(const char *files, const char *name, int64_t bytes) {
    return (struct draft){.files = files,
                          .name = name,
                          .fd = open_file(files, name, O_RDWR | O_CREAT | O_EXCL),
                          .bytes = bytes,
                          .chunks = cc_xcalloc((size_t)howmany(bytes, CHUNK_BYTES), sizeof(struct draft_chunk))};
}

bool draft_exists(const struct draft *draft) {
    return draft->chunks != NULL;
}

void draft_close(struct draft *draft) {
    if (draft_exists(draft))
        close(draft->fd);
    free(draft->chunks);
    *draft = (struct draft){0};
}

static bool keep_if(bool is_sound, struct draft *draft) {
    if (!is_sound) {
        remove_file(draft->files, draft->name);
        draft_close(draft);
    }
    return is_sound;
}

static int64_t next_chunk(int64_t offset) {
    return offset - offset % CHUNK_BYTES + CHUNK_BYTES;
}

/* Returns the bit mask of the pages of [begin, end) that lie in the same chunk as `begin`. */
static uint64_t pages_of(int64_t begin, int64_t end) {
    int64_t count = (MIN(end, next_chunk(begin)) - begin) / PAGE_BYTES;
    return (count == CHUNK_PAGES ? UINT64_MAX : (UINT64_C(1) << count) - 1) << (begin % CHUNK_BYTES / PAGE_BYTES);
}

/* Removes the first run of adjacent pages from the mask, and sets *ret to its byte range in the chunk. Returns false if
 * the mask is empty. */
static bool take_run(uint64_t *pages, struct run *ret) {
    if (!*pages)
        return false;
    uint64_t rest = *pages & (*pages + (*pages & -*pages));
    *ret = (struct run){(int64_t)__builtin_ctzll(*pages) * PAGE_BYTES,
                        (int64_t)__builtin_popcountll(*pages ^ rest) * PAGE_BYTES};
    *pages = rest;
    return true;
}

void draft_forget(struct draft *draft, int64_t begin, int64_t end) {
    for (int64_t at = begin; at < end; at = next_chunk(at))
        /* Writing a zero again would make the kernel allocate the entries of a disk's empty parts. */
        if (draft->chunks[at / CHUNK_BYTES].copied)
            draft->chunks[at / CHUNK_BYTES].copied &= ~pages_of(at, end);
}

static bool punch(const struct draft *draft, int64_t offset, int64_t bytes) {
    return fallocate(draft->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, bytes) == 0;
}

static bool has_space(const struct draft *draft) {
    return space_missing(draft->files, CHUNK_BYTES, SPACE_FLOOR_BYTES) == 0;
}

/* Writes the collected pages into a chunk that is still a hole in the file. */
static bool fill(const struct update *update) {
    const struct draft *draft = update->draft;
    uint64_t gaps = ~update->collected;
    for (struct run gap; take_run(&gaps, &gap);)
        memset(fresh + gap.offset, 0, (size_t)gap.length);
    return has_space(draft) && write_sparse(draft->fd, update->offset, fresh, CHUNK_BYTES);
}

static bool replace_run(const struct draft *draft, int64_t offset, const char *bytes, int64_t count) {
    if (bytes[0] == 0 && memcmp(bytes, bytes + 1, (size_t)count - 1) == 0 && count >= HOLE_BYTES)
        return punch(draft, offset, count);
    return pwrite(draft->fd, bytes, (size_t)count, offset) == count;
}

/* Writes only the pages that differ, so that the sync during the guest's stop has little to do. */
static bool patch(const struct update *update) {
    const struct draft *draft = update->draft;
    uint64_t pages = update->collected, differing = 0;
    for (struct run run; take_run(&pages, &run);) {
        if (!read_all_at(draft->fd, old + run.offset, (size_t)run.length, update->offset + run.offset))
            return false;
        for (int64_t at = run.offset; at < run.offset + run.length; at += PAGE_BYTES)
            if (memcmp(fresh + at, old + at, PAGE_BYTES) != 0)
                differing |= pages_of(at, at + PAGE_BYTES);
    }
    if (differing && !has_space(draft))
        return false;
    for (struct run run; take_run(&differing, &run);)
        if (!replace_run(draft, update->offset + run.offset, fresh + run.offset, run.length))
            return false;
    return true;
}

static void flush(struct update *update) {
    struct draft_chunk *chunk = &update->draft->chunks[update->offset / CHUNK_BYTES];
    if (!update->collected)
        return;
    if ((cancel_flag && *cancel_flag) || !(chunk->used ? patch(update) : fill(update)))
        update->has_failed = true;
    write_behind(update->draft->fd, &update->submitted, update->offset);
    chunk->used |= update->collected;
    update->collected = 0;
}

static void clear(struct update *update, int64_t begin, int64_t end) {
    bool is_used = false;
    for (int64_t at = begin; at < end; at = next_chunk(at)) {
        struct draft_chunk *chunk = &update->draft->chunks[at / CHUNK_BYTES];
        uint64_t pages = pages_of(at, end);
        if (!(chunk->used & pages))
            continue;
        *chunk = (struct draft_chunk){chunk->used & ~pages, chunk->of_base & ~pages, chunk->copied & ~pages};
        is_used = true;
    }
    if (is_used && !punch(update->draft, begin, end - begin))
        update->has_failed = true;
}

/* Reads those of `pages` that the draft lacks into `fresh`. They must lie in the current chunk. */
static void collect(struct update *update, struct cc_layered_extent extent, uint64_t pages) {
    struct draft_chunk *chunk = &update->draft->chunks[update->offset / CHUNK_BYTES];
    bool is_of_base = extent.delta_offset == CHANGES_OF_BASE;
    uint64_t *known = is_of_base ? &chunk->of_base : &chunk->copied, wanted = pages & ~*known;
    chunk->of_base &= ~pages;
    chunk->copied &= ~pages;
    *known |= pages;
    update->collected |= wanted;
    for (struct run run; take_run(&wanted, &run);) {
        changes_read(update->changes, extent, update->offset + run.offset, fresh + run.offset, (size_t)run.length);
        update->draft->read_bytes += is_of_base ? 0 : run.length;
    }
}

static void update_extent(void *ctx, struct cc_layered_extent extent) {
    struct update *update = ctx;
    int64_t end = extent.offset + extent.length;
    if (extent.delta_offset == CC_LAYERED_ZERO) {
        clear(update, extent.offset, end);
        return;
    }
    for (int64_t at = extent.offset; at < end && !update->has_failed; at = next_chunk(at)) {
        if (at >= next_chunk(update->offset)) {
            flush(update);
            update->offset = at - at % CHUNK_BYTES;
        }
        collect(update, extent, pages_of(at, end));
    }
}

bool draft_update(struct draft *draft, const struct changes *changes) {
    struct update update = {.draft = draft, .changes = changes};
    draft->read_bytes = 0;
    if (changes->file_bytes != draft->bytes || draft->bytes % CHUNK_BYTES != 0 ||
        (file_size(draft->fd) == 0 && ftruncate(draft->fd, draft->bytes)))
        return keep_if(false, draft);
    changes_walk_whole(changes, (struct visitor){update_extent, &update});
    flush(&update);
    return keep_if(!update.has_failed, draft);
}

/* A failed sync discards the draft, because Linux reports a failed write only once, and the snapshot's own sync would
 * not see it. */
bool draft_sync(struct draft *draft) {
    return keep_if(fdatasync(draft->fd) == 0, draft);
}
