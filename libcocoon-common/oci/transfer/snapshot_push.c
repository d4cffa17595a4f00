/* Every layer, then the config, then the manifest; the tag is the commit point. */
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/codec.h"
#include "oci/blob_outbox.h"
#include "oci/layer_limit.h"
#include "oci/media_types.h"
#include "oci/snapshot.h"
#include "oci/snapshot_draft.h"
#include "oci/spool.h"
#include "oci/tar.h"
#include "oci/transfer_plan.h"
#include "oci/zstd_stream.h"

#define PIECE_BYTES ((size_t)1024 * 1024)
/* Whole files of so much are sent while they are spooled. */
#define STREAMED_BYTES_MIN INT64_C(16777216)

/* The file that is being read. */
struct present {
    struct cc_entry_plan plan;
    const char *name, *media_type; /* in the draft's arena */
    struct cc_snapshot_file *file; /* in the draft's config */
    size_t piece;
    int64_t left;       /* of the entry */
    int64_t piece_left; /* of the piece, before it is compressed */
};

struct push {
    const struct cc_snapshot_push_options *options;
    struct cc_push_plan plan;
    struct cc_snapshot_draft draft;
    struct cc_tar_reader *tar;
    char *pieces[2]; /* one is read into while the other is spooled */
    int64_t bytes;
    bool is_v2;

    bool in_file;
    struct present present;
    struct cc_spool *spool; /* of the present piece; NULL = none */
    bool is_streamed;       /* the outbox sends it meanwhile */
    struct cc_zstd_encoder *encoder;
    struct cc_outbox outbox;
};

static CC_YIELDS void push_done(struct push *push) {
    cc_outbox_done(&push->outbox);
    cc_spool_let_go(push->spool);
    cc_zstd_encoder_free(push->encoder);
    cc_tar_reader_free(push->tar);
    free(push->pieces[0]);
    free(push->pieces[1]);
    cc_draft_done(&push->draft);
}

static void add_layer(struct push *push, const char *digest, int64_t size) {
    const struct present *present = &push->present;
    struct cc_arena *arena = &push->draft.arena;
    struct cc_descriptor *layer = cc_draft_add_layer(&push->draft, present->media_type, digest, size);
    cc_strmap_set(&layer->annotations, arena, CC_ANNOTATION_TITLE, present->name);
    if (present->plan.pieces > 1) {
        const char *index = cc_arena_printf(arena, "%zu", present->piece);
        const char *count = cc_arena_printf(arena, "%zu", present->plan.pieces);
        cc_strmap_set(&layer->annotations, arena, CC_ANNOTATION_CHUNK_INDEX, index);
        cc_strmap_set(&layer->annotations, arena, CC_ANNOTATION_CHUNK_COUNT, count);
        cc_strlist_add(&present->file->chunks, arena, digest);
    }
    push->bytes += size;
}

/* --- pieces ---------------------------------------------------------------------------------------------------------
 */

static CC_YIELDS int write_spool(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    return cc_spool_write((struct cc_spool *)ctx, bytes, count, err);
}

/* What is cut keeps the question whether the registry has a piece: a repeated push sends only what is missing. */
static bool is_streamable(const struct push *push) {
    const struct present *present = &push->present;
    return cc_outbox_can_stream(&push->outbox) && present->plan.pieces == 1 && !present->plan.is_compressed &&
           present->left >= STREAMED_BYTES_MIN;
}

static CC_YIELDS int begin_piece(struct push *push, struct cc_err *err) {
    struct present *present = &push->present;
    int64_t whole = present->plan.piece_bytes;
    struct cc_spool *spool = cc_spool_new();
    spool->make_room = cc_outbox_make_room;
    spool->make_room_ctx = &push->outbox;
    push->spool = spool;
    present->piece_left = present->left < whole ? present->left : whole;
    int rc = cc_spool_open(spool, push->options->spool_directory, err);
    if (rc == 0 && present->plan.is_compressed) {
        if (!push->encoder)
            push->encoder = cc_zstd_encoder_new(push->plan.zstd_level);
        rc = cc_zstd_encoder_begin(push->encoder, present->piece_left, err);
    }
    push->is_streamed = rc == 0 && is_streamable(push);
    return push->is_streamed ? cc_outbox_stream(&push->outbox, spool, present->left, present->name, err) : rc;
}

static CC_YIELDS int feed_piece(struct push *push, const char *data, size_t count, struct cc_err *err) {
    const struct cc_writer into = {write_spool, push->spool};
    if (push->present.plan.is_compressed)
        return cc_zstd_encoder_write(push->encoder, data, count, &into, err);
    return cc_spool_write(push->spool, data, count, err);
}

static CC_YIELDS int end_piece(struct push *push, struct cc_err *err) {
    cc_assert(push->spool);
    const struct cc_writer into = {write_spool, push->spool};
    int rc = push->present.plan.is_compressed ? cc_zstd_encoder_end(push->encoder, &into, err) : 0;
    if (rc == 0)
        rc = cc_spool_seal(push->spool, err);
    if (rc) {
        cc_err_wrap(err, "file %s", push->present.name);
        return rc;
    }
    add_layer(push, push->spool->digest, push->spool->size);
    struct cc_spool *sealed = push->spool;
    push->spool = NULL;
    push->present.piece++;
    if (push->is_streamed) {
        cc_spool_let_go(sealed);
        return 0;
    }
    return cc_outbox_send(&push->outbox, sealed, push->present.name, err);
}

static CC_YIELDS int take_file_data(struct push *push, const char *data, size_t count, struct cc_err *err) {
    struct present *present = &push->present;
    while (count > 0) {
        size_t part = (int64_t)count < present->piece_left ? count : (size_t)present->piece_left;
        int rc = feed_piece(push, data, part, err);
        if (rc) {
            cc_err_wrap(err, "file %s", present->name);
            return rc;
        }
        data += part;
        count -= part;
        present->left -= (int64_t)part;
        present->piece_left -= (int64_t)part;
        if (present->piece_left > 0 || present->left == 0)
            continue;
        rc = end_piece(push, err);
        if (rc == 0)
            rc = begin_piece(push, err);
        if (rc)
            return rc;
    }
    return 0;
}

/* --- entries
 * ----------------------------------------------------------------------------------------------------------- */

/* Without a chunk size a file is spooled whole. One that does not fit is cut after all: the CLI exports a fragmented
 * disk at its full size, and the push would fail on every retry. */
static CC_YIELDS int plan_file(struct push *push, int64_t size, struct cc_entry_plan *ret, struct cc_err *err) {
    const char *directory = push->options->spool_directory;
    struct cc_push_plan plan = push->plan;
    if (plan.chunk_bytes == 0 && size > CC_FALLBACK_CHUNK_BYTES && !cc_spool_has_space(directory, size)) {
        /* Earlier files give their space back first. */
        int rc = cc_outbox_wait(&push->outbox, err);
        if (rc)
            return rc;
        cc_outbox_make_room(&push->outbox);
        if (!cc_spool_has_space(directory, size))
            plan.chunk_bytes = cc_fallback_chunk_bytes(size);
    }
    if (plan.chunk_bytes > 0)
        plan.chunk_bytes = cc_layer_limit_chunk_bytes(cc_layer_limit_of(push->draft.registry),
                                                      push->draft.manifest.layer_count, size, plan.chunk_bytes);
    return cc_entry_plan_make(&plan, size, ret, err);
}

static CC_YIELDS int begin_file(struct push *push, struct cc_snapshot_file *file, int64_t size, struct cc_err *err) {
    struct present *present = &push->present;
    *present = (struct present){.name = file->name, .file = file, .left = size};
    int rc = plan_file(push, size, &present->plan, err);
    if (rc)
        return rc;
    /* The plain v1 writer never records it. */
    file->size = cc_push_plan_is_v2(&push->plan) || present->plan.is_v2 ? size : 0;
    const char *media_type = cc_snapshot_media_type(present->name);
    present->media_type = present->plan.is_compressed
                              ? cc_arena_printf(&push->draft.arena, "%s%s", media_type, CC_TYPE_ZSTD_SUFFIX)
                              : media_type;
    push->is_v2 = push->is_v2 || present->plan.is_v2;
    push->in_file = true;
    return begin_piece(push, err);
}

static CC_YIELDS int begin_entry(struct push *push, struct cc_err *err) {
    const struct cc_tar_entry *entry = cc_tar_reader_entry(push->tar);
    struct cc_snapshot_file *file = NULL;
    int rc = cc_draft_begin_entry(&push->draft, entry, &file, err);
    if (rc || !file)
        return rc;
    rc = begin_file(push, file, entry->size, err);
    if (rc)
        cc_err_wrap(err, "file %s", entry->name);
    return rc;
}

static CC_YIELDS int take_data(struct push *push, const char *data, size_t count, struct cc_err *err) {
    return push->in_file ? take_file_data(push, data, count, err) : cc_draft_take_data(&push->draft, data, count, err);
}

static CC_YIELDS int end_entry(struct push *push, struct cc_err *err) {
    if (!push->in_file)
        return 0;
    push->in_file = false;
    return end_piece(push, err);
}

static CC_YIELDS int take_events(struct push *push, struct cc_err *err) {
    for (;;) {
        enum cc_tar_event event;
        const char *data = NULL;
        size_t count = 0;
        int rc = cc_tar_reader_next(push->tar, &event, &data, &count, err);
        if (rc == 0 && event == CC_TAR_ENTRY)
            rc = begin_entry(push, err);
        else if (rc == 0 && event == CC_TAR_DATA)
            rc = take_data(push, data, count, err);
        else if (rc == 0 && event == CC_TAR_ENTRY_END)
            rc = end_entry(push, err);
        if (rc || event == CC_TAR_NEED_INPUT || event == CC_TAR_END)
            return rc;
    }
}

/* A whole piece at a time: fewer visits to the worker pool. */
static CC_YIELDS int read_piece(const struct cc_reader *archive, char *piece, size_t *ret_count, struct cc_err *err) {
    *ret_count = 0;
    while (*ret_count < PIECE_BYTES) {
        size_t count = 0;
        int rc = archive->read(archive->ctx, piece + *ret_count, PIECE_BYTES - *ret_count, &count, err);
        if (rc)
            return rc;
        if (count == 0)
            return 0;
        *ret_count += count;
    }
    return 0;
}

static CC_YIELDS int take_archive(struct push *push, const struct cc_reader *archive, struct cc_err *err) {
    for (size_t turn = 0;; turn++) {
        char *piece = push->pieces[turn % 2];
        size_t count = 0;
        int rc = read_piece(archive, piece, &count, err);
        /* What the spool still writes is in the other piece, which is read into next. */
        if (rc == 0 && push->in_file) {
            rc = cc_spool_wait(push->spool, err);
            if (rc)
                cc_err_wrap(err, "file %s", push->present.name);
        }
        if (rc || count == 0)
            return rc;
        cc_tar_reader_feed(push->tar, piece, count);
        rc = take_events(push, err);
        if (rc)
            return rc;
    }
}

/* --- config and manifest
 * -------------------------------------------------------------------------------------------------- */

/* Sends what the registry names, or all that it claimed to have when it names nothing that we kept, or more than
 * an error's text has room for. *ret_sent: something was sent, so that another attempt makes sense. */
static CC_YIELDS int send_missing(struct push *push, const char *refusal, bool *ret_sent, struct cc_err *err) {
    bool is_cut = strlen(refusal) + 4 >= CC_ERR_MESSAGE_BYTES; /* at a character of up to 4 bytes */
    bool names_config = strstr(refusal, push->draft.manifest.config.digest) != NULL;
    int rc = names_config || is_cut ? cc_draft_send_config(&push->draft, true, err) : 0;
    *ret_sent = names_config || is_cut;
    return rc ? rc
              : cc_outbox_send_missing(&push->outbox, is_cut ? "" : refusal, names_config && !is_cut, ret_sent, err);
}

static CC_YIELDS int commit(struct push *push, struct cc_snapshot_push_result *ret, struct cc_err *err) {
    struct cc_snapshot_draft *draft = &push->draft;
    int rc = push->is_v2 ? cc_draft_seal(draft, "v2", CC_TYPE_SNAPSHOT_V2, err)
                         : cc_draft_seal(draft, "v1", CC_TYPE_SNAPSHOT_V1, err);
    if (rc == 0)
        rc = cc_draft_send_config(draft, push->options->force_blobs, err);
    if (rc)
        return rc;
    struct cc_err refusal = {0};
    rc = cc_draft_put_manifest(draft, &refusal);
    if (rc && cc_err_is_blob_unknown(&refusal)) {
        bool sent = false;
        int sent_rc = send_missing(push, refusal.msg, &sent, err);
        if (sent_rc)
            return sent_rc;
        if (sent)
            rc = cc_draft_put_manifest(draft, &refusal);
    }
    if (rc) {
        if (err)
            *err = refusal;
        return rc;
    }
    *ret = (struct cc_snapshot_push_result){.bytes = push->bytes};
    cc_digest_of(draft->manifest_bytes.data, draft->manifest_bytes.len, ret->digest);
    return 0;
}

int cc_snapshot_push(const struct cc_registry *registry, const struct cc_snapshot_push_options *options,
                     const struct cc_reader *archive, CC_YIELDS int (*finish)(void *ctx, struct cc_err *err),
                     void *finish_ctx, struct cc_snapshot_push_result *ret, struct cc_err *err) {
    struct cc_push_plan plan;
    int rc = cc_push_plan_make(&options->knobs, &plan, err);
    if (rc) {
        cc_err_wrap(err, "push snapshot %s:%s", options->repository, options->tag);
        return rc;
    }
    struct push push cc_cleanup(push_done) = {
        .options = options,
        .plan = plan,
        .tar = cc_tar_reader_new(),
        .pieces = {(char *)cc_xmalloc(PIECE_BYTES), (char *)cc_xmalloc(PIECE_BYTES)},
    };
    /* Whole files: one is sent while the next is spooled. */
    cc_outbox_init(&push.outbox, registry, options->repository, options->force_blobs,
                   plan.chunk_bytes > 0 ? plan.workers : 1);
    cc_draft_init(&push.draft, registry, options);
    /* An error of the stream comes before the exporter's, and that before a missing envelope. */
    rc = take_archive(&push, archive, err);
    /* An archive that ends inside a file: what is sent of that one would wait for its rest for ever. The exporter tells
     * why, and if it does not, the archive is refused below. */
    if (rc == 0 && push.in_file)
        cc_outbox_done(&push.outbox);
    else if (rc == 0)
        rc = cc_outbox_wait(&push.outbox, err);
    if (rc == 0 && finish)
        rc = finish(finish_ctx, err);
    if (rc == 0)
        rc = cc_tar_reader_finish(push.tar, err);
    if (rc == 0)
        rc = commit(&push, ret, err);
    if (rc)
        cc_err_wrap(err, "push snapshot %s:%s", options->repository, options->tag);
    return rc;
}
