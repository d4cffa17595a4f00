#include "machine/changes.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/alloc.h"
#include "host/files.h"
#include "host/util.h"

/* Follows the data of the base in ascending order. */
struct base_cursor {
    int fd;
    struct run run;
    bool has_ended;
};

/* Returns the base's first run of data within [begin, end), with the length 0 if there is none. The loop skips empty
 * runs, which next_run can return if the data is freed meanwhile. */
static struct run base_data(struct base_cursor *cursor, int64_t begin, int64_t end) {
    while (!cursor->has_ended && (cursor->run.length == 0 || cursor->run.offset + cursor->run.length <= begin))
        cursor->has_ended = !next_run(cursor->fd, &cursor->run);
    begin = MAX(begin, cursor->run.offset);
    end = MIN(end, cursor->run.offset + cursor->run.length);
    return (struct run){begin, cursor->has_ended ? 0 : MAX(end - begin, 0)};
}

struct covering {
    struct base_cursor base;
    int64_t at;
    bool is_flat; /* the file is the guest's own */
    struct visitor visitor;
};

static void cover(struct covering *covering, int64_t end, int64_t delta_offset) {
    if (covering->at < end)
        covering->visitor.visit(covering->visitor.ctx,
                                (struct cc_layered_extent){covering->at, end - covering->at, delta_offset});
    covering->at = end;
}

/* Runs of data are rounded to whole pages, because a file system's blocks may be smaller than a page. */
static void cover_until(struct covering *covering, int64_t end) {
    const int64_t page = CC_PAGE_BYTES;
    for (struct run run; covering->at < end && (run = base_data(&covering->base, covering->at, end)).length > 0;) {
        cover(covering, run.offset - run.offset % page, CC_LAYERED_ZERO);
        cover(covering, MIN(howmany(run.offset + run.length, page) * page, end),
              covering->is_flat ? covering->at : CHANGES_OF_BASE);
    }
    cover(covering, end, CC_LAYERED_ZERO);
}

static void cover_extent(void *ctx, struct cc_layered_extent extent) {
    cover_until(ctx, extent.offset);
    cover(ctx, extent.offset + extent.length, extent.delta_offset);
}

void changes_walk_whole(const struct changes *changes, struct visitor visitor) {
    struct covering covering = {.base.fd = changes->base, .visitor = visitor};
    changes->walk(changes, (struct visitor){cover_extent, &covering});
    cover_until(&covering, changes->file_bytes);
}

void changes_read(const struct changes *changes, struct cc_layered_extent extent, int64_t offset, void *into,
                  size_t count) {
    if (extent.delta_offset != CHANGES_OF_BASE)
        changes->read(changes, extent.delta_offset + offset - extent.offset, into, count);
    else if (!read_all_at(changes->base, into, count, offset))
        die("read the base of %s: %m", changes->name);
}

static void walk_flat(const struct changes *changes, struct visitor visitor) {
    cover_until(&(struct covering){.base.fd = changes->base, .is_flat = true, .visitor = visitor}, changes->file_bytes);
}

static void read_flat(const struct changes *changes, int64_t offset, void *into, size_t count) {
    if (!read_all_at(changes->base, into, count, offset))
        die("read %s: %m", changes->name);
}

struct changes changes_of_flat(int file, const char *name) {
    return (struct changes){name, file, file_size(file), walk_flat, read_flat, NULL};
}

struct counting {
    struct base_cursor base;
    int64_t at, kept;
    struct tally tally;
};

static int64_t count_base_until(struct counting *counting, int64_t end) {
    int64_t bytes = 0;
    for (struct run run; (run = base_data(&counting->base, counting->at, end)).length > 0; bytes += run.length)
        counting->at = run.offset + run.length;
    counting->at = end;
    counting->tally.base += bytes;
    return bytes;
}

static void count_extent(void *ctx, struct cc_layered_extent extent) {
    struct counting *counting = ctx;
    counting->kept += count_base_until(counting, extent.offset);
    int64_t covered = count_base_until(counting, extent.offset + extent.length);
    if (extent.delta_offset == CC_LAYERED_ZERO)
        counting->tally.freed += covered;
    else
        counting->tally.changed += extent.length;
    counting->tally.extents++;
}

struct tally changes_tally(const struct changes *changes) {
    struct counting counting = {.base.fd = changes->base};
    changes->walk(changes, (struct visitor){count_extent, &counting});
    counting.kept += count_base_until(&counting, changes->file_bytes);
    counting.tally.flat = counting.kept + counting.tally.changed;
    return counting.tally;
}

struct hiding {
    struct base_cursor base;
    struct run adjacent; /* the extents since the last gap */
    int64_t bytes_min;
    struct runs runs;
};

static void add_hidden_data(struct hiding *hiding) {
    struct runs *runs = &hiding->runs;
    int64_t at = hiding->adjacent.offset, end = at + hiding->adjacent.length;
    for (struct run run; (run = base_data(&hiding->base, at, end)).length > 0; at = run.offset + run.length) {
        if (run.length < hiding->bytes_min || runs->count == RUNS_MAX)
            continue;
        runs->items[runs->count++] = run;
        runs->bytes += run.length;
    }
}

static void hide_extent(void *ctx, struct cc_layered_extent extent) {
    struct hiding *hiding = ctx;
    if (extent.offset != hiding->adjacent.offset + hiding->adjacent.length) {
        add_hidden_data(hiding);
        hiding->adjacent = (struct run){extent.offset, 0};
    }
    hiding->adjacent.length += extent.length;
}

struct runs changes_unused(const struct changes *changes, int64_t bytes_min) {
    struct hiding hiding = {
        .base.fd = changes->base, .bytes_min = bytes_min, .runs.items = cc_xmalloc(RUNS_MAX * sizeof(struct run))};
    changes->walk(changes, (struct visitor){hide_extent, &hiding});
    add_hidden_data(&hiding);
    return hiding.runs;
}

void runs_done(struct runs *runs) {
    free(runs->items);
}

/* Collects small extents into aligned chunks, and writes each chunk once. */
struct writer {
    const struct changes *changes;
    int fd;
    bool writes_behind;
    int64_t chunk_offset, submitted;
    size_t used; /* bytes of the chunk */
};

static char chunk[CHUNK_BYTES];

static void flush(struct writer *writer) {
    if (!write_sparse(writer->fd, writer->chunk_offset, chunk, writer->used))
        die("write %s: %m", writer->changes->name);
    if (writer->writes_behind)
        write_behind(writer->fd, &writer->submitted, writer->chunk_offset);
    writer->used = 0;
}

/* Writes the extent's data to the file at `offset`, which must lie after all data that was written before. */
static void put(struct writer *writer, struct cc_layered_extent extent, int64_t offset) {
    for (int64_t at = offset, end = at + extent.length; at < end;) {
        if (at >= writer->chunk_offset + CHUNK_BYTES) {
            flush(writer);
            writer->chunk_offset = at - at % CHUNK_BYTES;
        }
        size_t start = (size_t)(at - writer->chunk_offset), count = MIN((size_t)(end - at), CHUNK_BYTES - start);
        memset(chunk + writer->used, 0, start - writer->used);
        changes_read(writer->changes, extent, extent.offset + at - offset, chunk + start, count);
        writer->used = start + count;
        at += (int64_t)count;
    }
}

static void flatten_extent(void *writer, struct cc_layered_extent extent) {
    if (extent.delta_offset != CC_LAYERED_ZERO)
        put(writer, extent, extent.offset);
}

void changes_flatten(const struct changes *changes, int to, bool writes_behind) {
    struct writer writer = {.changes = changes, .fd = to, .writes_behind = writes_behind};
    if (ftruncate(to, changes->file_bytes))
        die("write %s: %m", changes->name);
    changes_walk_whole(changes, (struct visitor){flatten_extent, &writer});
    flush(&writer);
}

struct storing {
    struct writer writer;
    struct cc_layered_extents list;
    int64_t packed;
};

static void store_extent(void *ctx, struct cc_layered_extent extent) {
    struct storing *storing = ctx;
    struct cc_err err;
    if (storing->writer.fd >= 0 && extent.delta_offset != CC_LAYERED_ZERO) {
        put(&storing->writer, extent, storing->packed);
        extent.delta_offset = storing->packed;
        storing->packed += extent.length;
    }
    if (cc_layered_extents_add(&storing->list, extent, &err))
        die("list the extents of %s: %s", storing->writer.changes->name, err.msg);
}

void changes_store(const struct changes *changes, int list, int delta) {
    struct storing storing = {.writer = {.changes = changes, .fd = delta},
                              .list = {.file_bytes = changes->file_bytes, .base_bytes = changes->file_bytes}};
    struct cc_err err;
    changes->walk(changes, (struct visitor){store_extent, &storing});
    flush(&storing.writer);
    if (delta >= 0 && ftruncate(delta, storing.packed))
        die("write %s: %m", changes->name);
    if (cc_layered_extents_write(&storing.list, list, &err))
        die("write the extents of %s: %s", changes->name, err.msg);
    cc_layered_extents_done(&storing.list);
}
