#include "oci/pack_writer.h"

#include <string.h>
#include <sys/param.h>
#include <zstd.h>

#include "aio/loop.h"
#include "base/alloc.h"
#include "base/assert.h"
#include "base/file.h"
#include "oci/page_job.h"
#include "oci/page_tags.h"
#include "oci/scratch.h"

#define ZSTD_LEVEL 1 /* level 3 saves 5 % of a guest's bytes and takes more than twice as long */
/* Small packs let an upload begin early and a repack be precise. They double in size each time a snapshot has used
 * another sixteenth of the packs that it may have. */
#define FIRST_PACK_BYTES (INT64_C(16) << 20)
#define SHARES 16U
#define DOUBLINGS_MAX 4U
/* Each pack costs requests in every later pause and fork, so a snapshot with this many bytes continues with packs of
 * this size. */
#define LARGE_PACK_BYTES (INT64_C(64) << 20)

struct frame {
    uint32_t count;
    uint8_t *pages, *stored;
    size_t stored_bytes;
    uint8_t hashes[CC_FRAME_PAGES][CC_SHA256_BYTES];
    ZSTD_CCtx *context;
    struct cc_page_job job;
};

/* The frame that was stored last. It is tagged while the next one is stored, so it owns its pages and their hashes. */
struct tagging {
    uint8_t *pages;
    uint8_t hashes[CC_FRAME_PAGES][CC_SHA256_BYTES];
    struct cc_tagged_slots slots;
    struct cc_page_job job; /* borrows the pack's key and its file of tags, so it ends before the pack does */
};

struct cc_pack_writer {
    struct cc_pack_target target;
    uint32_t generation;
    struct frame *lanes; /* a ring; the one after `lane` is the oldest */
    size_t lane, lane_count;
    struct cc_spool *pack; /* NULL between packs */
    struct cc_buf index;   /* of that pack, without the ends of its frames */
    int64_t pack_bytes;    /* of that pack, with the frame that is still being spooled */
    uint8_t *spooled;      /* that frame, which the spool borrows while the next one is prepared */
    int tags;              /* of that pack; -1 = none */
    struct tagging tagging;
    int64_t full_bytes; /* at which that pack ends */
    uint32_t pages;
    uint8_t header[CC_PAGE_HEADER_BYTES];
    struct cc_cipher_key key;
    uint8_t frame_ends[4 * CC_PACK_FRAMES_MAX];
};

struct cc_pack_writer *cc_pack_writer_new(const struct cc_pack_target *target) {
    struct cc_pack_writer *writer = CC_NEW(struct cc_pack_writer);
    writer->target = *target;
    writer->tags = -1;
    for (uint32_t i = 0; i < target->table->pack_count; i++)
        if (target->table->packs[i].generation >= writer->generation)
            writer->generation = target->table->packs[i].generation + 1;
    writer->generation &= INT32_MAX;
    writer->lane_count = cc_page_job_lanes();
    writer->lanes = cc_xcalloc(writer->lane_count, sizeof *writer->lanes);
    cc_buf_init(&writer->index, (size_t)cc_index_bytes(CC_PACK_PAGES_MAX) + CC_CIPHER_TAG_BYTES);
    return writer;
}

static CC_YIELDS void await_tags(struct cc_pack_writer *writer) {
    cc_ignore(cc_page_job_wait(&writer->tagging.job, NULL), "tags only save time");
}

void cc_pack_writer_free(struct cc_pack_writer *writer) {
    if (!writer)
        return;
    cc_spool_let_go(writer->pack);
    for (struct frame *frame = writer->lanes; frame < writer->lanes + writer->lane_count; frame++) {
        cc_ignore(cc_page_job_wait(&frame->job, NULL), "the push has failed already");
        ZSTD_freeCCtx(frame->context);
        free(frame->pages);
        free(frame->stored);
    }
    await_tags(writer);
    free(writer->tagging.pages);
    free(writer->spooled);
    cc_fd_close(writer->tags);
    cc_buf_done(&writer->index);
    free(writer->lanes);
    free(writer);
}

/* --- packs -------------------------------------------------------------------------------------------------------- */

static CC_YIELDS int append(struct cc_spool *spool, const void *bytes, size_t count, struct cc_err *err) {
    int rc = cc_spool_write(spool, bytes, count, err);
    return rc ? rc : cc_spool_wait(spool, err);
}

static int64_t next_pack_bytes(const struct cc_pack_target *target) {
    const struct cc_page_table *table = target->table;
    uint32_t doublings = table->pack_count / (target->packs_max / SHARES + 1);
    int64_t least = FIRST_PACK_BYTES << MIN(doublings, DOUBLINGS_MAX), stored = 0;
    if (target->pack_bytes > 0)
        return target->pack_bytes;
    for (uint32_t i = 0; i < table->pack_count && stored < LARGE_PACK_BYTES; i++)
        stored += table->packs[i].bytes;
    bool fits =
        target->blob_bytes_max <= 0 || target->blob_bytes_max >= LARGE_PACK_BYTES + (int64_t)CC_FRAME_STORED_BYTES_MAX;
    return fits && stored >= LARGE_PACK_BYTES ? MAX(least, LARGE_PACK_BYTES) : least;
}

/* Packs that are not cached take turns in a few files, so they seldom reach the disk. */
static int open_pack(struct cc_pack_writer *writer, struct cc_err *err) {
    const struct cc_pack_target *target = &writer->target;
    bool is_cached = cc_pack_cache_is_on(&target->cache) && *target->uploaded_bytes < target->cached_bytes;
    writer->pack = is_cached ? NULL : cc_outbox_take_spare(target->outbox);
    if (writer->pack)
        return 0;
    writer->pack = cc_spool_new();
    writer->pack->is_reusable = !is_cached;
    writer->pack->make_room = cc_outbox_make_room;
    writer->pack->make_room_ctx = target->outbox;
    return cc_spool_open(writer->pack, target->spool_directory, err);
}

static CC_YIELDS int begin_pack(struct cc_pack_writer *writer, struct cc_err *err) {
    uint8_t header[CC_PAGE_HEADER_BYTES];
    uint64_t salt_a = cc_random(), salt_b = cc_random();
    cc_page_header_encode(CC_BLOB_INDEX, salt_a, salt_b, header);
    cc_buf_clear(&writer->index);
    cc_assert(cc_buf_append(&writer->index, header, sizeof header) == 0);
    writer->pages = 0;
    writer->pack_bytes = sizeof writer->header;
    writer->full_bytes = next_pack_bytes(&writer->target);
    cc_page_header_encode(CC_BLOB_PACK, salt_a, salt_b, writer->header);
    if (writer->target.table->is_encrypted)
        writer->key = cc_cipher_key_random();
    if (cc_pack_cache_is_on(&writer->target.cache))
        cc_ignore(cc_scratch_open(writer->target.spool_directory, &writer->tags, NULL), "tags only save time");
    int rc = open_pack(writer, err);
    return rc ? rc : append(writer->pack, writer->header, sizeof writer->header, err);
}

static CC_YIELDS int upload(struct cc_pack_writer *writer, struct cc_spool *take_spool,
                            char ret_digest[CC_DIGEST_BYTES], struct cc_err *err) {
    const struct cc_pack_target *target = &writer->target;
    int rc = cc_spool_seal(take_spool, err);
    if (rc) {
        cc_spool_let_go(take_spool);
        return rc;
    }
    memcpy(ret_digest, take_spool->digest, CC_DIGEST_BYTES);
    *target->uploaded_bytes += take_spool->size;
    if (!take_spool->is_reusable)
        cc_pack_cache_put(&target->cache, target->outbox->repository, take_spool->digest, take_spool->fd);
    return cc_outbox_send(target->outbox, take_spool, "of pages", err);
}

static int store_index(void *arg, struct cc_err *err) {
    const struct cc_pack_writer *writer = arg;
    const struct cc_page_table *table = writer->target.table;
    struct cc_pack *pack = &table->packs[table->pack_count - 1];
    int rc = cc_scratch_write(table->indexes, pack->index_at, writer->index.data, writer->index.len, err);
    return rc ? rc : cc_page_table_read_index(table, pack, err);
}

static int encrypt_index(void *arg, struct cc_err *err CC_UNUSED) {
    struct cc_pack_writer *writer = arg;
    const uint8_t tag[CC_CIPHER_TAG_BYTES] = {0};
    size_t count = writer->index.len;
    cc_assert(cc_buf_append(&writer->index, tag, sizeof tag) == 0);
    cc_cipher_encrypt(&(struct cc_message){.key = &writer->key, .kind = CC_MESSAGE_INDEX}, writer->index.data, count);
    return 0;
}

static CC_YIELDS int end_pack(struct cc_pack_writer *writer, struct cc_err *err) {
    struct cc_page_table *table = writer->target.table;
    struct cc_pack *pack = cc_page_table_add(table, writer->pages);
    pack->origin = cc_arena_strdup(&table->arena, writer->target.outbox->repository);
    pack->generation = writer->generation;
    pack->bytes = writer->pack_bytes;
    pack->is_encrypted = table->is_encrypted;
    pack->key = writer->key;
    cc_assert(cc_buf_append(&writer->index, writer->frame_ends, 4 * (size_t)cc_frames_of(writer->pages)) == 0);
    int rc = upload(writer, cc_take(writer->pack), pack->digest, err);
    if (rc == 0)
        rc = cc_work(store_index, writer, err);
    if (rc == 0 && pack->is_encrypted)
        rc = cc_work(encrypt_index, writer, err);
    if (rc)
        return rc;
    struct cc_spool *index = cc_spool_new();
    rc = cc_spool_open(index, writer->target.spool_directory, err);
    if (rc == 0)
        rc = append(index, writer->index.data, writer->index.len, err);
    if (rc == 0)
        rc = upload(writer, cc_take(index), pack->index_digest, err);
    await_tags(writer);
    if (rc == 0 && writer->tags >= 0)
        cc_pack_cache_put_tags(&writer->target.cache, pack->origin, pack->index_digest, writer->tags);
    cc_fd_close_p(&writer->tags);
    cc_spool_let_go(index);
    return rc;
}

static bool is_pack_full(const struct cc_pack_writer *writer) {
    return writer->pages == CC_PACK_PAGES_MAX || writer->pack_bytes >= writer->full_bytes;
}

/* Not together with the compression: a frame's pack and number depend on the sizes of the frames before it. */
static int encrypt_frame(void *arg, struct cc_err *err CC_UNUSED) {
    struct cc_pack_writer *writer = arg;
    struct frame *frame = &writer->lanes[writer->lane];
    const struct cc_message message = {&writer->key, CC_MESSAGE_FRAME, writer->pages / CC_FRAME_PAGES, writer->header,
                                       sizeof writer->header};
    frame->stored_bytes = cc_cipher_encrypt(&message, frame->stored, frame->stored_bytes);
    return 0;
}

static int store_tags(void *slots, struct cc_err *err CC_UNUSED) {
    cc_page_tags_store(slots);
    return 0;
}

/* Takes the frame's pages, and leaves it a spare buffer or NULL. */
static CC_YIELDS void begin_tags(struct cc_pack_writer *writer, struct frame *frame) {
    struct tagging *tagging = &writer->tagging;
    await_tags(writer);
    uint8_t *spare = tagging->pages;
    tagging->pages = frame->pages;
    frame->pages = spare;
    memcpy(tagging->hashes, frame->hashes, sizeof tagging->hashes);
    tagging->slots = (struct cc_tagged_slots){.fd = writer->tags,
                                              .pack_key = &writer->key,
                                              .first = writer->pages,
                                              .count = frame->count,
                                              .hashes = (const uint8_t *)tagging->hashes};
    for (uint32_t i = 0; i < frame->count; i++)
        tagging->slots.pages[i] = tagging->pages + i * CC_PAGE_BYTES;
    cc_page_job_start(&tagging->job, store_tags, &tagging->slots);
}

static CC_YIELDS int store_frame(struct cc_pack_writer *writer, struct frame *frame, struct cc_err *err) {
    int rc = writer->pack ? 0 : begin_pack(writer, err);
    if (rc == 0 && writer->target.table->is_encrypted)
        rc = cc_work(encrypt_frame, writer, err);
    if (rc == 0)
        rc = cc_spool_write(writer->pack, frame->stored, frame->stored_bytes, err);
    if (rc)
        return rc;
    uint8_t *spare = writer->spooled;
    writer->spooled = frame->stored;
    frame->stored = spare;
    writer->pack_bytes += (int64_t)frame->stored_bytes;
    if (writer->tags >= 0)
        begin_tags(writer, frame);
    cc_le32_put(writer->frame_ends + 4 * (size_t)(writer->pages / CC_FRAME_PAGES), (uint32_t)writer->pack_bytes);
    cc_assert(cc_buf_append(&writer->index, frame->hashes, (size_t)frame->count * CC_SHA256_BYTES) == 0);
    writer->pages += frame->count;
    return is_pack_full(writer) ? end_pack(writer, err) : 0;
}

/* --- frames ------------------------------------------------------------------------------------------------------- */

static int compress(void *arg, struct cc_err *err) {
    struct frame *frame = arg;
    if (!frame->context)
        frame->context = ZSTD_createCCtx();
    if (!frame->stored)
        frame->stored = cc_xmalloc(CC_FRAME_STORED_BYTES_MAX);
    cc_assert(frame->context);
    frame->stored_bytes =
        ZSTD_compressCCtx(frame->context, frame->stored, CC_FRAME_STORED_BYTES_MAX - CC_CIPHER_TAG_BYTES, frame->pages,
                          frame->count * CC_PAGE_BYTES, ZSTD_LEVEL);
    if (ZSTD_isError(frame->stored_bytes))
        return cc_err_set(err, CC_IO, "compress pages: %s", ZSTD_getErrorName(frame->stored_bytes));
    return 0;
}

static CC_YIELDS int next_lane(struct cc_pack_writer *writer, struct cc_err *err) {
    writer->lane = (writer->lane + 1) % writer->lane_count;
    struct frame *frame = &writer->lanes[writer->lane];
    int rc = cc_page_job_wait(&frame->job, err);
    if (rc == 0 && frame->count > 0)
        rc = store_frame(writer, frame, err);
    frame->count = 0;
    return rc;
}

int cc_pack_writer_add(struct cc_pack_writer *writer, const uint8_t page[CC_PAGE_BYTES],
                       const uint8_t hash[CC_SHA256_BYTES], struct cc_err *err) {
    struct frame *frame = &writer->lanes[writer->lane];
    if (!frame->pages)
        frame->pages = cc_xmalloc(CC_FRAME_BYTES);
    memcpy(frame->pages + frame->count * CC_PAGE_BYTES, page, CC_PAGE_BYTES);
    memcpy(frame->hashes[frame->count++], hash, CC_SHA256_BYTES);
    if (frame->count < CC_FRAME_PAGES)
        return 0;
    cc_page_job_start(&frame->job, compress, frame);
    return next_lane(writer, err);
}

int cc_pack_writer_finish(struct cc_pack_writer *writer, struct cc_err *err) {
    struct frame *last = &writer->lanes[writer->lane];
    int rc = 0;
    if (last->count > 0)
        cc_page_job_start(&last->job, compress, last);
    for (size_t i = 0; rc == 0 && i < writer->lane_count; i++)
        rc = next_lane(writer, err);
    return rc == 0 && writer->pack ? end_pack(writer, err) : rc;
}
