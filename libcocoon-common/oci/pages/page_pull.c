/* A planner walks the map ahead of the output and starts to decode the frames that it meets. Its steps wait in a queue
 * until their frame is ready. */
#include "oci/page_pull.h"

#include <inttypes.h>
#include <string.h>
#include <zstd.h>

#include "aio/loop.h"
#include "base/alloc.h"
#include "base/file.h"
#include "oci/pack_check.h"
#include "oci/pack_downloads.h"
#include "oci/page_holes.h"
#include "oci/page_job.h"
#include "oci/page_tags.h"
#include "oci/repack.h"
#include "oci/scratch.h"

#define STEPS_MAX 1024
#define FRAMES_KEPT (CC_GENERATIONS_MAX + 2) /* a second pass adds a generation */
#define FILES_WITH_HOLES_MAX 16              /* bounds the memory of their maps; a guest has fewer files */
#define OUTPUT_BYTES ((size_t)256 * 1024)
#define UNCOPIED_BYTES_MIN ((size_t)64 * 1024)

struct frame {
    struct cc_page_pull *pull;
    unsigned holders; /* steps, and the planner */
    uint32_t pack, number, count;
    int fd;
    uint8_t *pages;
    uint8_t hashes[CC_FRAME_PAGES][CC_SHA256_BYTES];
    struct cc_fiber *fiber; /* NULL once the output has waited for it */
    int rc;
    struct cc_err err;
};

/* Pages [first, first + count) of the frame are pages [page, page + count) of the file. */
struct step {
    struct frame *frame;
    uint32_t first, count, page;
};

struct cc_page_pull {
    struct cc_page_source source;
    struct cc_page_table *table;
    struct cc_pack_downloads *downloads;
    char map_digest[CC_DIGEST_BYTES];

    struct cc_extent_reader extents;
    struct cc_extent extent;         /* what is left of it to plan */
    struct frame *kept[FRAMES_KEPT]; /* the last one of each generation, most recently used first */
    size_t decoding;
    uint8_t *spare_pages; /* of a finished frame, for the next one; NULL = none */
    struct step steps[STEPS_MAX];
    size_t first_step, step_count;

    const struct cc_writer *sink;
    struct cc_file_layout layout;
    size_t segment;
    int64_t at; /* in the file */
    uint8_t *output;
    size_t output_count;
};

/* --- frames ------------------------------------------------------------------------------------------------------- */

static int decrypt(const struct frame *frame, const struct cc_pack *pack, void *bytes, size_t *count,
                   struct cc_err *err) {
    uint8_t header[CC_PAGE_HEADER_BYTES];
    const struct cc_message message = {&pack->key, CC_MESSAGE_FRAME, frame->number, header, sizeof header};
    int rc = cc_scratch_read(frame->fd, 0, header, sizeof header, err);
    if (rc == 0)
        rc = cc_cipher_decrypt(&message, bytes, count, err);
    if (rc)
        cc_err_wrap(err, "blob %s", pack->digest);
    return rc;
}

/* Also leaves the tags by which the next push recognizes these pages. */
static bool matches_index(const struct frame *frame, const struct cc_pack *pack) {
    uint8_t found[CC_FRAME_PAGES][CC_SHA256_BYTES];
    struct cc_tagged_slots slots = {
        .fd = cc_pack_cache_open_tags(&frame->pull->source.cache, pack->origin, pack->index_digest),
        .pack_key = &pack->key,
        .first = frame->number * CC_FRAME_PAGES,
        .count = frame->count,
        .hashes = (const uint8_t *)frame->hashes};
    for (uint32_t i = 0; i < frame->count; i++)
        slots.pages[i] = frame->pages + i * CC_PAGE_BYTES;
    cc_page_tags_hash(&slots, found);
    cc_fd_close(slots.fd);
    return memcmp(found, frame->hashes, (size_t)frame->count * CC_SHA256_BYTES) == 0;
}

static int decode(void *arg, struct cc_err *err) {
    struct frame *frame = arg;
    const struct cc_page_table *table = frame->pull->table;
    const struct cc_pack *pack = &table->packs[frame->pack];
    size_t begin = frame->number > 0 ? pack->frame_ends[frame->number - 1] : CC_PAGE_HEADER_BYTES;
    size_t stored_bytes = pack->frame_ends[frame->number] - begin, bytes = frame->count * CC_PAGE_BYTES;
    size_t hash_bytes = (size_t)frame->count * CC_SHA256_BYTES;
    char *stored cc_cleanup(cc_free_p) = cc_xmalloc(stored_bytes);
    int rc = cc_scratch_read(frame->fd, (int64_t)begin, stored, stored_bytes, err);
    if (rc == 0 && pack->is_encrypted)
        rc = decrypt(frame, pack, stored, &stored_bytes, err);
    if (rc == 0)
        rc = cc_scratch_read(table->indexes, pack->index_at + cc_index_hash_offset(frame->number * CC_FRAME_PAGES),
                             frame->hashes, hash_bytes, err);
    if (rc)
        return rc;
    if (!frame->pages)
        frame->pages = cc_xmalloc(CC_FRAME_BYTES);
    if (ZSTD_decompress(frame->pages, bytes, stored, stored_bytes) != bytes || !matches_index(frame, pack))
        return cc_err_set(err, CC_PROTOCOL, "blob %s is damaged: the pages of frame %" PRIu32 " do not match its index",
                          pack->digest, frame->number);
    return 0;
}

static CC_YIELDS void load(void *arg) {
    struct frame *frame = arg;
    const struct cc_pack *pack = &frame->pull->table->packs[frame->pack];
    frame->rc = cc_pack_downloads_await(frame->pull->downloads, frame->pack, pack->frame_ends[frame->number],
                                        &frame->fd, &frame->err);
    if (frame->rc == 0)
        frame->rc = cc_work(decode, frame, &frame->err);
}

static CC_YIELDS void let_go(struct frame *frame) {
    if (!frame || --frame->holders > 0)
        return;
    cc_fiber_cancel(frame->fiber);
    cc_fiber_join(frame->fiber);
    free(frame->pull->spare_pages);
    frame->pull->spare_pages = frame->pages;
    free(frame);
}

static CC_YIELDS struct frame *start_frame(struct cc_page_pull *pull, uint32_t pack, uint32_t number) {
    struct frame *frame = CC_NEW(struct frame);
    uint32_t left = pull->table->packs[pack].pages - number * CC_FRAME_PAGES;
    frame->pull = pull;
    frame->holders = 1;
    frame->fd = -1;
    frame->pages = cc_take(pull->spare_pages);
    frame->pack = pack;
    frame->number = number;
    frame->count = left < CC_FRAME_PAGES ? left : CC_FRAME_PAGES;
    frame->fiber = cc_fiber_start(cc_loop_current(), "frame", load, frame);
    if (frame->fiber)
        pull->decoding++;
    else
        load(frame);
    return frame;
}

/* The pages of a generation ascend, so its next frame replaces its last. Borrowed. */
static CC_YIELDS struct frame *find_frame(struct cc_page_pull *pull, uint32_t pack, uint32_t number) {
    const struct cc_pack *packs = pull->table->packs;
    size_t i = 0;
    while (i < FRAMES_KEPT - 1 && pull->kept[i] && packs[pull->kept[i]->pack].generation != packs[pack].generation)
        i++;
    struct frame *frame = pull->kept[i];
    if (!frame || frame->pack != pack || frame->number != number) {
        let_go(frame);
        frame = start_frame(pull, pack, number);
    }
    for (; i > 0; i--)
        pull->kept[i] = pull->kept[i - 1];
    return pull->kept[0] = frame;
}

/* A join cannot be cancelled, so the download is awaited first. */
static CC_YIELDS int await_frame(struct cc_page_pull *pull, struct frame *frame, struct cc_err *err) {
    if (frame->fiber) {
        const struct cc_pack *pack = &pull->table->packs[frame->pack];
        int fd = -1;
        int rc = cc_pack_downloads_await(pull->downloads, frame->pack, pack->frame_ends[frame->number], &fd, err);
        if (rc)
            return rc;
        cc_fiber_join(cc_take(frame->fiber));
        pull->decoding--;
    }
    if (frame->rc && frame->rc != CC_CANCELED && frame->rc != CC_TIMEOUT &&
        cc_pack_downloads_reject(pull->downloads, frame->pack, frame->fd))
        load(frame);
    if (frame->rc && err)
        *err = frame->err;
    return frame->rc;
}

/* --- planning ----------------------------------------------------------------------------------------------------- */

static int read_extent(void *arg, struct cc_err *err) {
    struct cc_page_pull *pull = arg;
    return cc_extents_next(&pull->extents, &pull->extent, err);
}

static CC_YIELDS int plan(struct cc_page_pull *pull, struct cc_err *err) {
    struct cc_extent *extent = &pull->extent;
    for (size_t lanes = cc_page_job_lanes(); pull->step_count < STEPS_MAX && pull->decoding < lanes;) {
        if (extent->count == 0 && pull->extents.left == 0)
            return 0;
        if (extent->count == 0) {
            bool blocks = pull->extents.next == pull->extents.count;
            int rc = blocks ? cc_work(read_extent, pull, err) : read_extent(pull, err);
            if (rc)
                return rc;
        }
        uint32_t first = extent->slot % CC_FRAME_PAGES;
        uint32_t count = CC_FRAME_PAGES - first < extent->count ? CC_FRAME_PAGES - first : extent->count;
        struct frame *frame = find_frame(pull, extent->pack, extent->slot / CC_FRAME_PAGES);
        frame->holders++;
        pull->steps[(pull->first_step + pull->step_count++) % STEPS_MAX] =
            (struct step){frame, first, count, extent->page};
        *extent = (struct cc_extent){extent->page + count, extent->count - count, extent->pack, extent->slot + count};
    }
    return 0;
}

static CC_YIELDS void drop_step(struct cc_page_pull *pull) {
    let_go(pull->steps[pull->first_step].frame);
    pull->first_step = (pull->first_step + 1) % STEPS_MAX;
    pull->step_count--;
}

/* --- output ------------------------------------------------------------------------------------------------------- */

static CC_YIELDS int flush(struct cc_page_pull *pull, struct cc_err *err) {
    size_t count = pull->output_count;
    pull->output_count = 0;
    return count > 0 ? pull->sink->write(pull->sink->ctx, pull->output, count, err) : 0;
}

/* bytes: NULL = zeros. Short runs are collected, and long ones go to the sink without a copy. */
static CC_YIELDS int emit(struct cc_page_pull *pull, const uint8_t *bytes, size_t count, struct cc_err *err) {
    bool is_long = bytes && count >= UNCOPIED_BYTES_MIN;
    int rc = is_long || count > OUTPUT_BYTES - pull->output_count ? flush(pull, err) : 0;
    if (rc || is_long)
        return rc ? rc : pull->sink->write(pull->sink->ctx, bytes, count, err);
    if (bytes)
        memcpy(pull->output + pull->output_count, bytes, count);
    else
        memset(pull->output + pull->output_count, 0, count);
    pull->output_count += count;
    return 0;
}

/* Writes what the entry's body has of the file up to `end`. bytes: the file from pull->at on; NULL = zeros. */
static CC_YIELDS int advance(struct cc_page_pull *pull, int64_t end, const uint8_t *bytes, struct cc_err *err) {
    int64_t begin = pull->at;
    int rc = 0;
    while (rc == 0 && pull->segment < pull->layout.count && pull->at < end) {
        const struct cc_segment *segment = &pull->layout.segments[pull->segment];
        int64_t from = segment->offset > pull->at ? segment->offset : pull->at;
        int64_t segment_end = segment->offset + segment->length, to = segment_end < end ? segment_end : end;
        if (from >= to)
            break;
        size_t count = to - from < (int64_t)OUTPUT_BYTES ? (size_t)(to - from) : OUTPUT_BYTES;
        pull->at = from + (int64_t)count;
        pull->segment += pull->at == segment_end;
        rc = emit(pull, bytes ? bytes + (from - begin) : NULL, count, err);
    }
    pull->at = end;
    return rc;
}

static CC_YIELDS int take_step(struct cc_page_pull *pull, struct cc_sha256 *digest, struct cc_err *err) {
    const struct step step = pull->steps[pull->first_step];
    int64_t begin = (int64_t)(step.page * CC_PAGE_BYTES);
    int rc = await_frame(pull, step.frame, err);
    if (rc == 0)
        rc = advance(pull, begin, NULL, err);
    if (rc == 0)
        rc = advance(pull, begin + (int64_t)(step.count * CC_PAGE_BYTES),
                     step.frame->pages + step.first * CC_PAGE_BYTES, err);
    if (rc)
        return rc;
    for (uint32_t i = 0; i < step.count; i++)
        cc_page_digest_add(digest, step.page + i, step.frame->hashes[step.first + i]);
    cc_pack_downloads_consume(pull->downloads, step.frame->pack, step.frame->number, step.count);
    drop_step(pull);
    return 0;
}

int cc_page_pull_body(struct cc_page_pull *pull, const struct cc_pull_file *file, const struct cc_writer *sink,
                      struct cc_err *err) {
    const struct cc_paged_file *paged = cc_page_table_file(pull->table, file->name);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_sha256 *digest cc_cleanup(cc_sha256_free_p) = cc_sha256_new();
    uint8_t found[CC_SHA256_BYTES];
    if (!pull->downloads)
        pull->downloads = cc_pack_downloads_new(&pull->source, pull->table);
    pull->sink = sink;
    pull->segment = 0;
    pull->at = 0;
    cc_extents_begin(&pull->extents, pull->table->map, paged);
    int rc = cc_file_layout_parse(file->sparse_map, file->sparse_size, file->size, &arena, &pull->layout, err);
    while (rc == 0 && (rc = plan(pull, err)) == 0 && pull->step_count > 0)
        rc = take_step(pull, digest, err);
    if (rc)
        return rc;
    cc_sha256_final(digest, found);
    if (memcmp(found, paged->digest, sizeof found) != 0)
        return cc_err_set(err, CC_PROTOCOL, "its pages are not those that blob %s records", pull->map_digest);
    rc = advance(pull, INT64_MAX, NULL, err);
    return rc ? rc : flush(pull, err);
}

void cc_page_pull_record_packs(const struct cc_page_pull *pull, struct cc_checked_packs *checked) {
    for (uint32_t i = 0; pull->downloads && i < pull->table->pack_count; i++)
        if (cc_pack_downloads_is_verified(pull->downloads, i))
            cc_checked_packs_add_pulled(checked, pull->table->packs[i].digest);
}

/* --- opening ------------------------------------------------------------------------------------------------------ */

static CC_YIELDS int fetch_index(const void *ctx, struct cc_pack *pack, struct cc_err *err) {
    const struct cc_page_pull *pull = ctx;
    return cc_page_fetch_index(&pull->source, pull->table, pack, err);
}

static int plan_file(const struct cc_paged_file *paged, const struct cc_snapshot_config *config,
                     struct cc_pull_file *ret, struct cc_err *err) {
    const struct cc_snapshot_file *file = cc_snapshot_config_file(config, paged->name);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_file_layout layout;
    if (!file)
        return cc_err_set(err, CC_PROTOCOL, "the config lacks it");
    int rc = cc_file_layout_parse(file->sparse_map, file->sparse_size, file->size, &arena, &layout, err);
    if (rc == 0 && paged->end_page > 0 && (int64_t)((paged->end_page - 1) * CC_PAGE_BYTES) >= layout.file_bytes)
        rc = cc_err_set(err, CC_PROTOCOL, "it has pages beyond its end");
    *ret = (struct cc_pull_file){.name = file->name,
                                 .mode = file->mode ? file->mode : CC_SNAPSHOT_MODE_DEFAULT,
                                 .sparse_map = file->sparse_map,
                                 .sparse_size = file->sparse_size,
                                 .size = file->size};
    return rc;
}

static int plan_files(const struct cc_page_pull *pull, const struct cc_snapshot_config *config, struct cc_arena *arena,
                      struct cc_pull_plan *ret, struct cc_err *err) {
    const struct cc_page_table *table = pull->table;
    *ret = (struct cc_pull_plan){.files = CC_ARENA_ARRAY(arena, struct cc_pull_file, (size_t)table->file_count + 1),
                                 .file_count = table->file_count};
    if (table->file_count != config->file_count)
        return cc_err_set(err, CC_PROTOCOL, "blob %s and the config list different files", pull->map_digest);
    for (uint32_t i = 0; i < table->file_count; i++) {
        int rc = plan_file(&table->files[i], config, &ret->files[i], err);
        if (rc) {
            cc_err_wrap(err, "blob %s, file %.100s", pull->map_digest, table->files[i].name);
            return rc;
        }
    }
    return 0;
}

int cc_page_pull_open(const struct cc_page_source *source, const struct cc_manifest *manifest,
                      const struct cc_snapshot_config *config, struct cc_arena *arena, struct cc_pull_plan *ret_plan,
                      struct cc_page_pull **ret, struct cc_err *err) {
    struct cc_page_pull *pull cc_cleanup(cc_page_pull_free_p) = CC_NEW(struct cc_page_pull);
    pull->source = *source;
    int rc = cc_page_table_new(source->spool_directory, &pull->table, err);
    if (rc == 0)
        rc = cc_page_table_take_layers(pull->table, manifest, err);
    if (rc)
        return rc;
    cc_page_table_take_keys(pull->table, config->layer_keys);
    rc = cc_page_table_for_each(pull->table, fetch_index, pull, err);
    if (rc == 0)
        rc = cc_page_fetch_map(&pull->source, &manifest->layers[0], pull->table, err);
    if (rc)
        return rc;
    memcpy(pull->map_digest, manifest->layers[0].digest, CC_DIGEST_BYTES);
    rc = plan_files(pull, config, arena, ret_plan, err);
    if (rc)
        return rc;
    pull->output = cc_xmalloc(OUTPUT_BYTES);
    *ret = cc_take(pull);
    return 0;
}

int cc_page_pull_omit_zeros(const struct cc_page_pull *pull, struct cc_pull_plan *plan, struct cc_arena *arena,
                            struct cc_err *err) {
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < plan->file_count && i < FILES_WITH_HOLES_MAX; i++)
        rc = cc_page_holes_find(pull->table, &plan->files[i], arena, err);
    return rc;
}

struct cc_page_table *cc_page_pull_table(const struct cc_page_pull *pull) {
    return pull->table;
}

struct cc_page_table *cc_page_pull_end(struct cc_page_pull *pull) {
    struct cc_page_table *table = pull->table;
    while (pull->step_count > 0)
        drop_step(pull);
    for (size_t i = 0; i < FRAMES_KEPT; i++)
        let_go(pull->kept[i]);
    cc_pack_downloads_free(pull->downloads);
    free(pull->spare_pages);
    free(pull->output);
    free(pull);
    return table;
}

void cc_page_pull_free(struct cc_page_pull *pull) {
    if (pull)
        cc_page_table_free(cc_page_pull_end(pull));
}
