#include "oci/page_fetch.h"

#include <string.h>

#include "aio/for_each.h"
#include "base/alloc.h"
#include "base/file.h"
#include "oci/scratch.h"
#include "oci/snapshot_config.h"
#include "oci/zstd_stream.h"

struct counted {
    const struct cc_writer *sink;
    struct cc_pull_counts *counts;
};

static CC_YIELDS int write_counted(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    const struct counted *counted = ctx;
    if (counted->counts)
        counted->counts->fetched_bytes += (int64_t)count;
    if (counted->counts && counted->counts->on_fetch)
        counted->counts->on_fetch(counted->counts, count);
    return counted->sink->write(counted->sink->ctx, bytes, count, err);
}

static int name_blob(int rc, const char *digest, struct cc_err *err) {
    if (rc == CC_NOT_FOUND)
        return cc_err_set(err, CC_PROTOCOL, "blob %s is missing in the registry", digest);
    if (rc && err && !strstr(err->msg, digest))
        cc_err_wrap(err, "blob %s", digest);
    return rc;
}

int cc_page_fetch_blob(const struct cc_page_source *source, const char *digest, int64_t bytes,
                       const struct cc_writer *sink, struct cc_err *err) {
    struct counted counted = {sink, source->counts};
    const struct cc_writer into = {write_counted, &counted};
    return name_blob(
        source->registry->ops->get_blob(source->registry->ctx, source->repository, digest, bytes, &into, err), digest,
        err);
}

int cc_page_fetch_pack(const struct cc_page_source *source, const struct cc_pack *pack, const struct cc_writer *sink,
                       struct cc_err *err) {
    const struct cc_registry *registry = source->registry;
    struct counted counted = {sink, source->counts};
    if (!registry->ops->get_blob_unchecked)
        return cc_page_fetch_blob(source, pack->digest, pack->bytes, sink, err);
    int rc = registry->ops->get_blob_unchecked(registry->ctx, source->repository, pack->digest, pack->bytes,
                                               &(struct cc_writer){write_counted, &counted}, err);
    return name_blob(rc, pack->digest, err);
}

/* --- an index ----------------------------------------------------------------------------------------------------- */

struct index_job {
    const struct cc_page_table *table;
    struct cc_pack *pack;
    int fd;
};

static int copy_index(void *arg, struct cc_err *err) {
    const struct index_job *job = arg;
    size_t count = (size_t)cc_pack_index_bytes(job->pack);
    char *bytes cc_cleanup(cc_free_p) = cc_xmalloc(count);
    int rc = cc_scratch_read(job->fd, 0, bytes, count, err);
    if (rc == 0 && job->pack->is_encrypted)
        rc = cc_cipher_decrypt(&(struct cc_message){.key = &job->pack->key, .kind = CC_MESSAGE_INDEX}, bytes, &count,
                               err);
    if (rc == 0)
        rc = cc_scratch_write(job->table->indexes, job->pack->index_at, bytes, count, err);
    return rc ? rc : cc_page_table_read_index(job->table, job->pack, err);
}

static CC_YIELDS int download_index(const struct cc_page_source *source, const struct cc_pack *pack, int *ret_fd,
                                    struct cc_err *err) {
    int rc = cc_scratch_open(source->spool_directory, ret_fd, err);
    struct cc_scratch_sink file = {*ret_fd, 0, cc_pack_index_bytes(pack)};
    if (rc == 0)
        rc = cc_page_fetch_blob(source, pack->index_digest, file.end, &(struct cc_writer){cc_scratch_sink_write, &file},
                                err);
    if (rc == 0)
        cc_pack_cache_put(&source->cache, pack->origin, pack->index_digest, *ret_fd);
    return rc;
}

int cc_page_fetch_index(const struct cc_page_source *source, const struct cc_page_table *table, struct cc_pack *pack,
                        struct cc_err *err) {
    int64_t bytes = cc_pack_index_bytes(pack);
    int fd cc_cleanup(cc_fd_close_p) = cc_pack_cache_open(&source->cache, pack->origin, pack->index_digest, bytes);
    if (fd >= 0 && source->counts)
        source->counts->cached_bytes += bytes;
    int rc = fd >= 0 ? 0 : download_index(source, pack, &fd, err);
    return rc ? rc : name_blob(cc_work(copy_index, &(struct index_job){table, pack, fd}, err), pack->index_digest, err);
}

/* --- the map ------------------------------------------------------------------------------------------------------ */

struct map_job {
    struct cc_page_table *table;
    struct cc_zstd_decoder *decoder;
    struct cc_scratch_sink file;
};

static CC_YIELDS int decode_map(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct map_job *job = ctx;
    return cc_zstd_decoder_write(job->decoder, bytes, count, &(struct cc_writer){cc_scratch_sink_write, &job->file},
                                 err);
}

static int read_map(void *arg, struct cc_err *err) {
    struct map_job *job = arg;
    int fd = job->file.fd;
    job->file.fd = -1;
    return cc_page_table_read_map(job->table, fd, job->file.offset, err);
}

int cc_page_fetch_map(const struct cc_page_source *source, const struct cc_descriptor *layer,
                      struct cc_page_table *table, struct cc_err *err) {
    struct cc_zstd_decoder *decoder cc_cleanup(cc_zstd_decoder_free_p) = cc_zstd_decoder_new();
    struct map_job job = {table, decoder, {-1, 0, CC_MAP_FILES_OFFSET + CC_SNAPSHOT_FILES_MAX * CC_MAP_FILE_BYTES}};
    /* An extent has at least one page, and no page is used twice. */
    for (uint32_t i = 0; i < table->pack_count; i++)
        job.file.end += (int64_t)(table->packs[i].pages * CC_MAP_EXTENT_BYTES);
    int rc = cc_scratch_open(source->spool_directory, &job.file.fd, err);
    if (rc)
        return rc;
    struct cc_cipher_stream *stream cc_cleanup(cc_free_p) =
        cc_cipher_stream_new(table->is_encrypted ? &table->map_key : NULL, false, (struct cc_writer){decode_map, &job});
    rc = cc_page_fetch_blob(source, layer->digest, layer->size, &(struct cc_writer){cc_cipher_stream_write, stream},
                            err);
    if (rc == 0)
        rc = cc_cipher_stream_flush(stream, err);
    if (rc == 0)
        rc = cc_zstd_decoder_finish(decoder, err);
    if (rc == 0)
        rc = cc_work(read_map, &job, err);
    cc_fd_close(job.file.fd);
    return name_blob(rc, layer->digest, err);
}

/* --- all packs ---------------------------------------------------------------------------------------------------- */

struct pack_call {
    struct cc_page_table *table;
    cc_pack_fn fn;
    const void *ctx;
};

static CC_YIELDS int call_for_pack(void *ctx, size_t number, struct cc_err *err) {
    const struct pack_call *call = ctx;
    return call->fn(call->ctx, &call->table->packs[number], err);
}

int cc_page_table_for_each(struct cc_page_table *table, cc_pack_fn fn, const void *ctx, struct cc_err *err) {
    return cc_for_each(table->pack_count, CC_INDEX_FETCHES_AT_ONCE, call_for_pack, &(struct pack_call){table, fn, ctx},
                       err);
}
