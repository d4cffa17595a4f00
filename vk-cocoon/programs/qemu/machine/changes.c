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

/* The first data of the base within [begin, end); its length is 0 if there is none. */
static struct run base_data(struct base_cursor *cursor, int64_t begin, int64_t end) {
    while (!cursor->has_ended && cursor->run.offset + cursor->run.length <= begin)
        cursor->has_ended = !next_run(cursor->fd, &cursor->run);
    begin = MAX(begin, cursor->run.offset);
    end = MIN(end, cursor->run.offset + cursor->run.length);
    return (struct run){begin, cursor->has_ended ? 0 : MAX(end - begin, 0)};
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

static void read_base(const struct changes *changes, int64_t offset, void *into, size_t count) {
    if (!read_all_at(changes->base, into, count, offset))
        die("read the base of %s: %m", changes->name);
}

/* Puts the bytes that `read` has at `from` into the file at `run`, which follows the earlier runs. */
static void put(struct writer *writer, struct run run, __typeof__(read_base) *read, int64_t from) {
    for (int64_t at = run.offset, end = at + run.length; at < end;) {
        if (at >= writer->chunk_offset + CHUNK_BYTES) {
            flush(writer);
            writer->chunk_offset = at - at % CHUNK_BYTES;
        }
        size_t start = (size_t)(at - writer->chunk_offset), count = MIN((size_t)(end - at), CHUNK_BYTES - start);
        memset(chunk + writer->used, 0, start - writer->used);
        read(writer->changes, from + at - run.offset, chunk + start, count);
        writer->used = start + count;
        at += (int64_t)count;
    }
}

struct flattening {
    struct writer writer;
    struct base_cursor base;
    int64_t at;
};

static void put_base_until(struct flattening *flattening, int64_t end) {
    for (struct run run; (run = base_data(&flattening->base, flattening->at, end)).length > 0;) {
        put(&flattening->writer, run, read_base, run.offset);
        flattening->at = run.offset + run.length;
    }
}

static void flatten_extent(void *ctx, struct cc_layered_extent extent) {
    struct flattening *flattening = ctx;
    put_base_until(flattening, extent.offset);
    if (extent.delta_offset != CC_LAYERED_ZERO)
        put(&flattening->writer, (struct run){extent.offset, extent.length}, flattening->writer.changes->read,
            extent.delta_offset);
    flattening->at = extent.offset + extent.length;
}

void changes_flatten(const struct changes *changes, int to, bool writes_behind) {
    struct flattening flattening = {.writer = {.changes = changes, .fd = to, .writes_behind = writes_behind},
                                    .base.fd = changes->base};
    if (ftruncate(to, changes->file_bytes))
        die("write %s: %m", changes->name);
    changes->walk(changes, (struct visitor){flatten_extent, &flattening});
    put_base_until(&flattening, changes->file_bytes);
    flush(&flattening.writer);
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
        put(&storing->writer, (struct run){storing->packed, extent.length}, storing->writer.changes->read,
            extent.delta_offset);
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
