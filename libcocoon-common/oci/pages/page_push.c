/* The push of a v3 snapshot: new packs, the map, the config, the manifest, and a check of all its blobs. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "obs/log.h"
#include "oci/encryption.h"
#include "oci/imported_hashes.h"
#include "oci/layer_limit.h"
#include "oci/media_types.h"
#include "oci/pack_writer.h"
#include "oci/page_diff.h"
#include "oci/page_source.h"
#include "oci/pages.h"
#include "oci/reference.h"
#include "oci/repack.h"
#include "oci/scratch.h"
#include "oci/snapshot_draft.h"
#include "oci/snapshot_internal.h"
#include "oci/stored_files.h"
#include "oci/zstd_stream.h"

#define READ_BYTES ((size_t)256 * 1024) /* stays in the CPU's cache while it is searched for zero pages */
#define UPLOADS_AT_ONCE 4
#define HIBERNATE_CACHE_SHARE 32
#define V2_CHUNK_MIB 256
#define LAYER_TYPE(type, is_encrypted) ((is_encrypted) ? type CC_TYPE_ENCRYPTED_SUFFIX : (type))

struct push {
    const struct cc_registry *registry;
    const struct cc_pages_push_options *options;
    struct cc_page_table *table;
    struct cc_snapshot_draft draft;
    struct cc_outbox outbox;
    char *buffer;
    int64_t uploaded_bytes, logical_bytes;
    uint32_t packs_max;
    int64_t pack_bytes; /* as in cc_pack_target */
    uint64_t pages;     /* that are not zero, so far in this pass */
};

/* One reading of the archive. */
struct pass {
    struct push *push;
    struct cc_tar_reader *tar;
    struct cc_page_hasher *hasher;
    struct cc_page_scan *scan;
    struct cc_page_diff *diff;
    struct cc_pack_writer *packs;
    struct cc_arena layout; /* of the present file */
    bool in_file;
    struct cc_stored_files stored; /* empty while the files come from the archive */
    const struct cc_page_batch *batch;
    bool is_new[CC_FRAME_PAGES];
};

static CC_YIELDS void push_done(struct push *push) {
    cc_outbox_done(&push->outbox);
    cc_draft_done(&push->draft);
    cc_page_table_free(push->table);
    free(push->buffer);
}

static CC_YIELDS void pass_done(struct pass *pass) {
    cc_page_scan_free(pass->scan);
    free(pass->hasher);
    cc_stored_files_done(&pass->stored);
    cc_pack_writer_free(pass->packs);
    cc_page_diff_free(pass->diff);
    cc_tar_reader_free(pass->tar);
    cc_arena_done(&pass->layout);
}

/* --- a pass ------------------------------------------------------------------------------------------------------- */

static int compare_batch(void *arg, struct cc_err *err) {
    struct pass *pass = arg;
    return cc_page_diff_take(pass->diff, pass->batch, pass->is_new, err);
}

static bool is_too_large(const struct push *push) {
    return push->pages > (uint64_t)push->packs_max * CC_PACK_FRAMES_MAX * CC_FRAME_PAGES;
}

static CC_YIELDS int take_batch(void *ctx, const struct cc_page_batch *batch, struct cc_err *err) {
    struct pass *pass = ctx;
    pass->batch = batch;
    pass->push->pages += batch->count;
    if (is_too_large(pass->push))
        return cc_err_set(err, CC_LIMIT, "its pages need more than %u packs", pass->push->packs_max);
    const struct cc_push_fence *pace = pass->push->options->pace;
    int rc = pace ? pace->check(pace->ctx, err) : 0;
    if (rc == 0)
        rc = cc_work(compare_batch, pass, err);
    for (uint32_t i = 0; rc == 0 && i < batch->count; i++)
        if (pass->is_new[i] && batch->is_unread[i])
            rc = cc_err_set(err, CC_IO, "the base's index changed while file %s was compared with it", batch->file);
        else if (pass->is_new[i])
            rc = cc_pack_writer_add(pass->packs, batch->pages + i * CC_PAGE_BYTES, batch->hashes[i], err);
    return rc;
}

static int begin_entry(struct pass *pass, const struct cc_tar_entry *entry, struct cc_err *err) {
    struct cc_snapshot_file *file = NULL;
    struct cc_file_layout layout;
    int rc = cc_draft_begin_entry(&pass->push->draft, entry, &file, err);
    if (rc || !file)
        return rc;
    file->size = entry->size;
    cc_arena_done(&pass->layout);
    rc = cc_file_layout_parse(entry->sparse_map, entry->sparse_size, entry->size, &pass->layout, &layout, err);
    if (rc) {
        cc_err_wrap(err, "file %s", file->name);
        return rc;
    }
    pass->push->logical_bytes += layout.file_bytes;
    pass->in_file = true;
    cc_page_scan_begin_file(pass->scan, file->name, &layout);
    return 0;
}

/* At the end of an entry that is no file. */
static CC_YIELDS bool open_stored(struct pass *pass) {
    const struct cc_snapshot_draft *draft = &pass->push->draft;
    const char *store = pass->push->options->store_directory;
    struct cc_err why = {0};
    if (!store || !draft->in_envelope || draft->config.file_count > 0)
        return false;
    if (cc_stored_files_open(&pass->stored, store, &draft->envelope, &why) != 0) {
        cc_log_debug("reading the snapshot's files from its export", CC_KV("reason", why.msg));
        cc_stored_files_done(&pass->stored);
    }
    return pass->stored.count > 0;
}

static CC_YIELDS int take_stored(struct pass *pass, struct cc_err *err) {
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < pass->stored.count; i++) {
        const struct cc_stored_file *file = &pass->stored.items[i];
        cc_imported_hashes_expand(&file->source->hashes, file->status.st_size, pass->push->table, file->entry.name);
        rc = begin_entry(pass, &file->entry, err);
        if (rc == 0)
            rc = cc_page_scan_read_source(pass->scan, file->source, pass->push->options->store_progress, err);
        if (rc == 0)
            rc = cc_page_scan_end_file(pass->scan, err);
    }
    if (rc == 0)
        rc = cc_page_scan_finish(pass->scan, err);
    return rc ? rc : cc_stored_files_check(&pass->stored, err);
}

static CC_YIELDS int take_events(struct pass *pass, struct cc_err *err) {
    for (;;) {
        enum cc_tar_event event;
        const char *data = NULL;
        size_t count = 0;
        int rc = cc_tar_reader_next(pass->tar, &event, &data, &count, err);
        if (rc || event == CC_TAR_NEED_INPUT || event == CC_TAR_END)
            return rc;
        if (event == CC_TAR_ENTRY) {
            rc = begin_entry(pass, cc_tar_reader_entry(pass->tar), err);
        } else if (event == CC_TAR_DATA) {
            rc = pass->in_file ? cc_page_scan_write(pass->scan, data, count, err)
                               : cc_draft_take_data(&pass->push->draft, data, count, err);
        } else if (pass->in_file) {
            pass->in_file = false;
            rc = cc_page_scan_end_file(pass->scan, err);
        } else if (open_stored(pass)) {
            return 0;
        }
        if (rc)
            return rc;
    }
}

static CC_YIELDS int take_archive(struct pass *pass, const struct cc_archive_source *source, struct cc_err *err) {
    struct cc_reader archive;
    int rc = source->open(source->ctx, &archive, err);
    if (rc)
        return rc;
    for (size_t count = 1; rc == 0 && count > 0 && pass->stored.count == 0;) {
        rc = archive.read(archive.ctx, pass->push->buffer, READ_BYTES, &count, err);
        if (rc == 0 && count > 0) {
            cc_tar_reader_feed(pass->tar, pass->push->buffer, count);
            rc = take_events(pass, err);
        }
    }
    if (pass->stored.count > 0) {
        /* The exporter waits on its pipe meanwhile, so the runtime still regards the snapshot as in use. */
        rc = take_stored(pass, err);
        cc_ignore(source->close(source->ctx, CC_CANCELED, &(struct cc_err){0}), "the rest of the export is not needed");
        return rc;
    }
    rc = source->close(source->ctx, rc, err);
    if (rc == 0)
        rc = cc_tar_reader_finish(pass->tar, err);
    return rc ? rc : cc_page_scan_finish(pass->scan, err);
}

static int commit_map(void *diff, struct cc_err *err) {
    return cc_page_diff_commit(diff, err);
}

/* The node keeps the local snapshot of a hibernate, and resumes the guest from that. Caching all of its packs would
 * write a large guest to the disk twice, and evict the packs of other guests. */
static int64_t bytes_to_cache(const struct cc_pages_push_options *options) {
    bool stays_local = options->store_directory && strcmp(options->snapshot.tag, CC_TAG_HIBERNATE) == 0;
    return stays_local ? options->cache.bytes_max / HIBERNATE_CACHE_SHARE : INT64_MAX;
}

/* Afterwards the table describes the archive. */
static CC_YIELDS int run_pass(struct push *push, const struct cc_archive_source *source, struct cc_err *err) {
    const struct cc_pages_push_options *options = push->options;
    const struct cc_pack_target target = {.table = push->table,
                                          .outbox = &push->outbox,
                                          .spool_directory = options->snapshot.spool_directory,
                                          .cache = options->cache,
                                          .pack_bytes = push->pack_bytes,
                                          .packs_max = push->packs_max,
                                          .uploaded_bytes = &push->uploaded_bytes,
                                          .blob_bytes_max = options->blob_bytes_max,
                                          .cached_bytes = bytes_to_cache(options)};
    struct pass pass cc_cleanup(pass_done) = {.push = push, .tar = cc_tar_reader_new()};
    pass.hasher = cc_page_hasher_new(push->table, &options->cache);
    pass.scan = cc_page_scan_new(pass.hasher, take_batch, &pass);
    pass.packs = cc_pack_writer_new(&target);
    cc_draft_done(&push->draft);
    cc_draft_init(&push->draft, push->registry, &options->snapshot);
    push->logical_bytes = 0;
    push->pages = 0;
    int rc = cc_page_diff_new(push->table, target.spool_directory, &pass.diff, err);
    if (rc == 0)
        rc = take_archive(&pass, source, err);
    if (rc == 0)
        rc = cc_pack_writer_finish(pass.packs, err);
    return rc ? rc : cc_work(commit_map, pass.diff, err);
}

/* --- the documents ------------------------------------------------------------------------------------------------ */

struct map_piece {
    const struct push *push;
    int64_t at;
    size_t count;
};

static int read_map_piece(void *arg, struct cc_err *err) {
    const struct map_piece *piece = arg;
    return cc_scratch_read(piece->push->table->map, piece->at, piece->push->buffer, piece->count, err);
}

static CC_YIELDS int write_spool(void *spool, const void *bytes, size_t count, struct cc_err *err) {
    int rc = cc_spool_write(spool, bytes, count, err);
    return rc ? rc : cc_spool_wait(spool, err);
}

static CC_YIELDS int compress_map(const struct push *push, struct cc_spool *spool, struct cc_err *err) {
    struct cc_zstd_encoder *encoder cc_cleanup(cc_zstd_encoder_free_p) = cc_zstd_encoder_new(1);
    struct cc_cipher_stream *stream cc_cleanup(cc_free_p) = cc_cipher_stream_new(
        push->table->is_encrypted ? &push->table->map_key : NULL, true, (struct cc_writer){write_spool, spool});
    const struct cc_writer into = {cc_cipher_stream_write, stream};
    int64_t bytes = push->table->map_bytes;
    int rc = cc_zstd_encoder_begin(encoder, bytes, err);
    for (struct map_piece piece = {push, 0, 0}; rc == 0 && piece.at < bytes; piece.at += (int64_t)piece.count) {
        piece.count = bytes - piece.at < (int64_t)READ_BYTES ? (size_t)(bytes - piece.at) : READ_BYTES;
        rc = cc_work(read_map_piece, &piece, err);
        if (rc == 0)
            rc = cc_zstd_encoder_write(encoder, push->buffer, piece.count, &into, err);
    }
    if (rc == 0)
        rc = cc_zstd_encoder_end(encoder, &into, err);
    if (rc == 0)
        rc = cc_cipher_stream_flush(stream, err);
    return rc ? rc : cc_spool_seal(spool, err);
}

static CC_YIELDS int send_map(struct push *push, struct cc_err *err) {
    if (push->table->is_encrypted)
        push->table->map_key = cc_cipher_key_random();
    struct cc_spool *spool = cc_spool_new();
    int rc = cc_spool_open(spool, push->options->snapshot.spool_directory, err);
    if (rc == 0)
        rc = compress_map(push, spool, err);
    if (rc) {
        cc_spool_let_go(spool);
        return rc;
    }
    cc_draft_add_layer(&push->draft, LAYER_TYPE(CC_TYPE_PAGE_MAP, push->table->is_encrypted), spool->digest,
                       spool->size);
    push->uploaded_bytes += spool->size;
    return cc_outbox_send(&push->outbox, spool, "of the page map", err);
}

static void set_number(struct cc_strmap *annotations, struct cc_arena *arena, const char *key, int64_t value) {
    cc_strmap_set(annotations, arena, key, cc_arena_printf(arena, "%" PRId64, value));
}

static void add_keys(struct push *push) {
    struct cc_snapshot_draft *draft = &push->draft;
    struct cc_cipher_key *keys =
        CC_ARENA_ARRAY(&draft->arena, struct cc_cipher_key, (size_t)push->table->pack_count + 1);
    keys[0] = push->table->map_key;
    for (uint32_t i = 0; i < push->table->pack_count; i++)
        keys[i + 1] = push->table->packs[i].key;
    draft->config.layer_keys = keys;
    draft->key = push->options->key;
    cc_strmap_set(&draft->manifest.annotations, &draft->arena, CC_ANNOTATION_KEY, draft->key->name);
}

static int seal(struct push *push, struct cc_err *err) {
    struct cc_snapshot_draft *draft = &push->draft;
    struct cc_strmap *annotations = &draft->manifest.annotations;
    for (uint32_t i = 0; i < push->table->pack_count; i++) {
        const struct cc_pack *pack = &push->table->packs[i];
        cc_draft_add_layer(draft, LAYER_TYPE(CC_TYPE_PACK_INDEX, pack->is_encrypted), pack->index_digest,
                           cc_pack_index_bytes(pack));
        struct cc_descriptor *layer =
            cc_draft_add_layer(draft, LAYER_TYPE(CC_TYPE_PACK, pack->is_encrypted), pack->digest, pack->bytes);
        set_number(&layer->annotations, &draft->arena, CC_ANNOTATION_PACK_GENERATION, pack->generation);
        cc_strmap_set(&layer->annotations, &draft->arena, CC_ANNOTATION_PACK_ORIGIN, pack->origin);
    }
    cc_strmap_set(annotations, &draft->arena, CC_ANNOTATION_FORMAT,
                  push->options->key ? CC_FORMAT_ENCRYPTED : CC_FORMAT_V3);
    if (push->options->key)
        add_keys(push);
    else
        set_number(annotations, &draft->arena, CC_ANNOTATION_LOGICAL_BYTES, push->logical_bytes);
    set_number(annotations, &draft->arena, CC_ANNOTATION_UPLOADED_BYTES, push->uploaded_bytes);
    return cc_draft_seal(draft, CC_FORMAT_V3, push->options->as_base ? CC_TYPE_BASE_V3 : CC_TYPE_SNAPSHOT_V3, err);
}

/* A garbage collection may have run since a blob was uploaded or checked. Once the tag names it, it is safe. */
static CC_YIELDS int publish(struct push *push, struct cc_err *err) {
    struct cc_err failure = {0};
    int rc = cc_draft_put_manifest(&push->draft, &failure);
    bool lacks_blob = rc && cc_err_is_blob_unknown(&failure);
    if (rc == 0) {
        rc = cc_manifest_check_blobs(push->registry, push->options->snapshot.repository, &push->draft.manifest,
                                     &failure);
        lacks_blob = rc == CC_PROTOCOL;
    }
    if (lacks_blob)
        snprintf(failure.reason, sizeof failure.reason, "MANIFEST_BLOB_UNKNOWN");
    if (rc && err)
        *err = failure;
    return rc;
}

static CC_YIELDS int commit(struct push *push, struct cc_snapshot_push_result *ret, struct cc_err *err) {
    const struct cc_snapshot_draft *draft = &push->draft;
    if (push->table->pack_count > push->packs_max)
        return cc_err_set(err, CC_LIMIT,
                          "the guest needs more than %u packs, which exceeds the registry's layer limit; use a smaller "
                          "guest or another registry",
                          push->packs_max);
    int rc = send_map(push, err);
    if (rc == 0)
        rc = seal(push, err);
    if (rc == 0)
        rc = cc_draft_send_config(&push->draft, true, err);
    if (rc == 0)
        rc = cc_outbox_wait(&push->outbox, err);
    if (rc == 0)
        rc = publish(push, err);
    if (rc)
        return rc;
    cc_digest_of(draft->manifest_bytes.data, draft->manifest_bytes.len, ret->digest);
    ret->uploaded_bytes = push->uploaded_bytes;
    for (size_t i = 0; i < draft->manifest.layer_count; i++)
        ret->bytes += draft->manifest.layers[i].size;
    return 0;
}

/* --- a guest that is too large for packs -------------------------------------------------------------------------- */

/* ctx: the address of a pointer to the open source, which becomes NULL. */
static CC_YIELDS int finish_archive(void *ctx, struct cc_err *err) {
    const struct cc_archive_source **open = ctx, *source = *open;
    *open = NULL;
    return source->close(source->ctx, 0, err);
}

/* Readers accept no pack above 256 MiB, but chunks of any size. */
static CC_YIELDS int push_as_v2(struct push *push, const struct cc_archive_source *source,
                                struct cc_snapshot_push_result *ret, struct cc_err *err) {
    struct cc_snapshot_push_options options = push->options->snapshot;
    struct cc_reader archive;
    options.knobs =
        (struct cc_transfer_knobs){.zstd_level = 1, .chunk_mib = V2_CHUNK_MIB, .concurrency = UPLOADS_AT_ONCE};
    cc_log_warn("the guest is too large for format v3 in this registry, pushing it as v2",
                CC_KV("repository", options.repository), CC_KV("tag", options.tag));
    cc_outbox_done(&push->outbox);
    int rc = source->open(source->ctx, &archive, err);
    if (rc)
        return rc;
    rc = cc_snapshot_push(push->registry, &options, &archive, finish_archive, &source, ret, err);
    ret->uploaded_bytes = ret->bytes;
    return source ? source->close(source->ctx, rc, err) : rc;
}

int cc_pages_push(const struct cc_registry *registry, const struct cc_pages_push_options *options,
                  const struct cc_archive_source *archive, struct cc_page_table *take_base,
                  struct cc_snapshot_push_result *ret, struct cc_err *err) {
    const struct cc_snapshot_push_options *snapshot = &options->snapshot;
    struct push push cc_cleanup(push_done) = {.registry = registry,
                                              .options = options,
                                              .table = take_base,
                                              .buffer = cc_xmalloc(READ_BYTES),
                                              .packs_max = cc_repack_packs_max(cc_layer_limit_of(registry)),
                                              .pack_bytes = options->pack_bytes};
    *ret = (struct cc_snapshot_push_result){0};
    cc_draft_init(&push.draft, registry, snapshot);
    /* No registry has a blob that begins with fresh random bytes, so it is not asked. */
    cc_outbox_init(&push.outbox, registry, snapshot->repository, true, UPLOADS_AT_ONCE);
    if (push.table && push.table->is_encrypted && !options->key)
        cc_page_table_free(cc_take(push.table));
    int rc = push.table ? 0 : cc_page_table_new(snapshot->spool_directory, &push.table, err);
    if (rc == 0) {
        push.table->is_encrypted = options->key != NULL;
        ret->repacked += options->defers_repack ? 0 : cc_repack_choose(push.table);
        /* A base leaves a generation free for the hibernate that may follow it. */
        ret->repacked += cc_repack_free_generations(push.table, options->as_base ? 2 : 1);
        rc = run_pass(&push, archive, err);
    }
    if (rc == 0 && !options->defers_repack && cc_repack_is_overdue(push.table)) {
        ret->repacked += cc_repack_choose(push.table);
        rc = run_pass(&push, archive, err);
    }
    if (rc == 0 && push.table->pack_count > push.packs_max) {
        ret->repacked += cc_repack_choose(push.table);
        ret->repacked += cc_repack_merge(push.table, push.packs_max);
        push.pack_bytes = INT64_MAX;
        rc = run_pass(&push, archive, err);
    }
    if (is_too_large(&push) && !options->as_base && !options->key)
        return push_as_v2(&push, archive, ret, err);
    if (rc == 0)
        rc = commit(&push, ret, err);
    if (rc)
        cc_err_wrap(err, "push snapshot %s:%s", snapshot->repository, snapshot->tag);
    return rc;
}
