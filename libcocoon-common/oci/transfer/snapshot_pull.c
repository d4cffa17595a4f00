/* Nothing is written before manifest, config and all layers were found valid. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "aio/loop.h"
#include "base/alloc.h"
#include "base/assert.h"
#include "base/text.h"
#include "oci/encryption.h"
#include "oci/layered_file.h"
#include "oci/media_types.h"
#include "oci/page_patch.h"
#include "oci/page_pull.h"
#include "oci/snapshot.h"
#include "oci/snapshot_config.h"
#include "oci/snapshot_internal.h"
#include "oci/tar.h"
#include "oci/zstd_stream.h"

/* Room for the headers of one entry: its PAX records, padded, and three blocks. */
#define HEADER_BYTES_MAX (CC_TAR_PAX_BYTES_MAX + 8 * CC_TAR_BLOCK_BYTES)
#define MIB INT64_C(1048576)

struct pull {
    const struct cc_registry *registry;
    const struct cc_snapshot_pull_options *options;
    const struct cc_writer *sink;
    const struct cc_snapshot_config *config;
    struct cc_pull_plan plan;
    struct cc_page_pull *pages; /* of a v3 snapshot, else NULL */
    size_t window;              /* pieces that are fetched at once; 0 = one after another */
    int64_t mtime_s;            /* the same for all entries */
    struct cc_store_pull store;
    bool is_for_store; /* any other archive may be edited before its import */
    struct cc_strmap file_digests;
    struct cc_arena arena; /* of the config and the plan */
};

/* --- headers
 * ------------------------------------------------------------------------------------------------------------------ */

static int make_header(const struct pull *pull, const struct cc_tar_entry *entry, struct cc_buf *into,
                       struct cc_err *err) {
    return cc_tar_write_header(into, entry, pull->mtime_s, err);
}

static struct cc_tar_entry entry_of(const struct cc_pull_file *file) {
    return (struct cc_tar_entry){
        .name = file->name,
        .is_regular = true,
        .mode = file->mode,
        .size = file->size,
        .sparse_map = file->sparse_map,
        .sparse_size = file->sparse_size,
    };
}

/* A sparse map that no header can hold is found here, not in the middle of the stream. */
static int check_headers(const struct pull *pull, struct cc_err *err) {
    for (size_t i = 0; i < pull->plan.file_count; i++) {
        struct cc_buf header cc_cleanup(cc_buf_done);
        const struct cc_tar_entry entry = entry_of(&pull->plan.files[i]);
        cc_buf_init(&header, HEADER_BYTES_MAX);
        int rc = make_header(pull, &entry, &header, err);
        if (rc)
            return rc;
    }
    return 0;
}

static CC_YIELDS int write_buffer(const struct pull *pull, const struct cc_buf *bytes, struct cc_err *err) {
    return pull->sink->write(pull->sink->ctx, bytes->data, bytes->len, err);
}

static CC_YIELDS int write_padding(const struct pull *pull, int64_t size, struct cc_err *err) {
    static const char zeros[CC_TAR_BLOCK_BYTES];
    size_t count = cc_tar_padding(size);
    return count > 0 ? pull->sink->write(pull->sink->ctx, zeros, count, err) : 0;
}

static CC_YIELDS int write_envelope(const struct pull *pull, struct cc_err *err) {
    struct cc_buf header cc_cleanup(cc_buf_done);
    struct cc_buf body cc_cleanup(cc_buf_done);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_snapshot_config config = *pull->config;
    cc_buf_init(&header, HEADER_BYTES_MAX);
    cc_buf_init(&body, CC_SNAPSHOT_ENVELOPE_BYTES_MAX);
    config.name = pull->options->repository;
    for (size_t i = 0; i < pull->plan.file_count; i++)
        cc_strlist_add(&config.listed_files, &arena, pull->plan.files[i].name);
    cc_snapshot_envelope_encode_with(&config, &pull->file_digests, &body);
    int rc = cc_buf_check(&body, CC_SNAPSHOT_ENVELOPE, err);
    const struct cc_tar_entry entry = {
        .name = CC_SNAPSHOT_ENVELOPE, .is_regular = true, .mode = 0644, .size = (int64_t)body.len};
    if (rc == 0)
        rc = make_header(pull, &entry, &header, err);
    if (rc == 0)
        rc = write_buffer(pull, &header, err);
    if (rc == 0)
        rc = write_buffer(pull, &body, err);
    return rc ? rc : write_padding(pull, entry.size, err);
}

/* --- bodies ---------------------------------------------------------------------------------------------------------
 */

/* Where the decoded content of one file goes. */
struct body {
    const struct pull *pull;
    const struct cc_pull_file *file;
    int64_t written;
    struct cc_zstd_decoder *decoder; /* NULL = the stored bytes are the content */
};

static int wrong_size(const struct body *body, int64_t bytes, struct cc_err *err) {
    return cc_err_set(err, CC_PROTOCOL, "%s reconstructed to %" PRId64 " bytes%s, want %" PRId64, body->file->name,
                      bytes, bytes > body->file->size ? " or more" : "", body->file->size);
}

static CC_YIELDS int write_content(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct body *body = (struct body *)ctx;
    /* Before it is written: what is larger than it says never fills a disk. */
    if ((int64_t)count > body->file->size - body->written)
        return wrong_size(body, body->written + (int64_t)count, err);
    body->written += (int64_t)count;
    return body->pull->sink->write(body->pull->sink->ctx, bytes, count, err);
}

static CC_YIELDS int write_stored(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct body *body = (struct body *)ctx;
    const struct cc_writer content = {write_content, body};
    return body->decoder ? cc_zstd_decoder_write(body->decoder, bytes, count, &content, err)
                         : write_content(body, bytes, count, err);
}

static CC_YIELDS int get_piece(const struct pull *pull, const struct cc_pull_piece *piece, const struct cc_writer *into,
                               struct cc_err *err) {
    return pull->registry->ops->get_blob(pull->registry->ctx, pull->options->repository, piece->digest, piece->size,
                                         into, err);
}

/* The tag is there: this is damage, not absence. */
static int is_missing(const struct cc_pull_piece *piece, struct cc_err *err) {
    return cc_err_set(err, CC_PROTOCOL, "blob %s is missing in the registry", piece->digest);
}

static CC_YIELDS int take_pieces(struct body *body, struct cc_err *err) {
    const struct pull *pull = body->pull;
    const struct cc_pull_file *file = body->file;
    const struct cc_writer into = {write_stored, body};
    bool is_parallel = pull->window > 1 && file->piece_count > 1;
    struct cc_prefetch prefetch cc_cleanup(cc_prefetch_done) = {0};
    int rc = 0;
    if (is_parallel)
        cc_prefetch_init(&prefetch, pull->registry, pull->options->repository, pull->options->spool_directory, file,
                         pull->window);
    for (size_t i = 0; rc == 0 && i < file->piece_count; i++) {
        rc = is_parallel ? cc_prefetch_take(&prefetch, i, &into, err) : get_piece(pull, &file->pieces[i], &into, err);
        if (rc == CC_NOT_FOUND)
            rc = is_missing(&file->pieces[i], err);
    }
    return rc;
}

static CC_YIELDS int write_body(const struct pull *pull, const struct cc_pull_file *file, struct cc_err *err) {
    struct cc_zstd_decoder *decoder cc_cleanup(cc_zstd_decoder_free_p) =
        file->is_compressed ? cc_zstd_decoder_new() : NULL;
    struct body body = {.pull = pull, .file = file, .decoder = decoder};
    /* One piece as it is: its size is the file's, and the registry port holds it to that. */
    if (!decoder && file->piece_count == 1) {
        int whole_rc = get_piece(pull, &file->pieces[0], pull->sink, err);
        return whole_rc == CC_NOT_FOUND ? is_missing(&file->pieces[0], err) : whole_rc;
    }
    int rc = take_pieces(&body, err);
    if (rc == 0 && decoder)
        rc = cc_zstd_decoder_finish(decoder, err);
    if (rc == 0 && body.written != file->size)
        rc = wrong_size(&body, body.written, err);
    return rc;
}

static CC_YIELDS int write_file(const struct pull *pull, const struct cc_pull_file *file, struct cc_err *err) {
    struct cc_buf header cc_cleanup(cc_buf_done);
    const struct cc_tar_entry entry = entry_of(file);
    cc_buf_init(&header, HEADER_BYTES_MAX);
    int rc = make_header(pull, &entry, &header, err);
    if (rc == 0)
        rc = write_buffer(pull, &header, err);
    if (rc == 0 && file->content)
        rc = pull->sink->write(pull->sink->ctx, file->content, (size_t)file->size, err);
    else if (rc == 0)
        rc = pull->pages ? cc_page_pull_body(pull->pages, file, pull->sink, err) : write_body(pull, file, err);
    if (rc) {
        cc_err_wrap(err, "file %s", entry.name);
        return rc;
    }
    return write_padding(pull, entry.size, err);
}

static CC_YIELDS int write_end(const struct pull *pull, struct cc_err *err) {
    struct cc_buf end cc_cleanup(cc_buf_done);
    cc_buf_init(&end, 2 * CC_TAR_BLOCK_BYTES);
    cc_tar_write_end(&end);
    return write_buffer(pull, &end, err);
}

static CC_YIELDS int write_archive(const struct pull *pull, struct cc_err *err) {
    int rc = check_headers(pull, err);
    if (rc == 0)
        rc = write_envelope(pull, err);
    for (size_t i = 0; rc == 0 && i < pull->plan.file_count; i++)
        rc = write_file(pull, &pull->plan.files[i], err);
    return rc ? rc : write_end(pull, err);
}

/* --- the whole ------------------------------------------------------------------------------------------------------
 */

static bool is_v3(const struct cc_manifest *manifest) {
    return strcmp(manifest->artifact_type, CC_TYPE_SNAPSHOT_V3) == 0;
}

/* Only files that can become a base have hashes. */
static void list_digests(struct pull *pull) {
    const struct cc_page_table *table = cc_page_pull_table(pull->pages);
    for (const struct cc_paged_file *file = table->files; file < table->files + table->file_count; file++) {
        char *hashes cc_cleanup(cc_free_p) = cc_xasprintf("%s" CC_LAYERED_HASHES, file->name);
        char digest[CC_DIGEST_BYTES];
        cc_digest_format(file->digest, digest);
        if (cc_layered_owner(hashes))
            cc_strmap_set(&pull->file_digests, &pull->arena, file->name, digest);
    }
}

static CC_YIELDS int open_pages(struct pull *pull, const struct cc_manifest *manifest,
                                const struct cc_snapshot_config *config, struct cc_err *err) {
    const struct cc_snapshot_pull_options *options = pull->options;
    const char *directory = cc_text_or(options->spool_directory, cc_text_or(getenv("TMPDIR"), "/tmp"));
    const struct cc_page_source source = {pull->registry, options->repository, directory, options->cache,
                                          options->counts};
    if (!is_v3(manifest))
        return cc_err_set(err, CC_UNSUPPORTED, "a draft needs format v3");
    int rc = cc_page_pull_open(&source, manifest, config, &pull->arena, &pull->plan, &pull->pages, err);
    if (rc == 0 && pull->is_for_store)
        list_digests(pull);
    if (rc == 0 && options->omits_zeros)
        rc = cc_page_pull_omit_zeros(pull->pages, &pull->plan, &pull->arena, err);
    if (rc == 0 && pull->store.draft)
        rc = cc_page_patch_plan(cc_page_pull_table(pull->pages), pull->store.draft, directory, &pull->plan,
                                &pull->arena, err);
    return rc;
}

static CC_YIELDS int pull_files(struct pull *pull, const struct cc_manifest *manifest,
                                const struct cc_snapshot_config *config, struct cc_err *err) {
    int rc = pull->pages       ? 0
             : is_v3(manifest) ? open_pages(pull, manifest, config, err)
                               : cc_pull_plan_make(manifest, config, &pull->arena, &pull->plan, err);
    if (rc)
        return rc;
    pull->config = config;
    if (pull->options->spool_directory)
        pull->window = cc_prefetch_window(pull->plan.in_bytes, pull->plan.out_bytes, pull->options->concurrency,
                                          pull->options->budget_mib > 0 ? pull->options->budget_mib * MIB : 0);
    rc = write_archive(pull, err);
    pull->config = NULL;
    return rc;
}

/* A delta takes space twice: as it arrives, and where it fills holes of the draft. */
static void list_changes(struct pull *pull, struct cc_snapshot_config *config) {
    config->file_count = pull->plan.file_count;
    config->files = CC_ARENA_ARRAY(&pull->arena, struct cc_snapshot_file, config->file_count + 1);
    for (size_t i = 0; i < config->file_count; i++) {
        const struct cc_pull_file *file = &pull->plan.files[i];
        config->files[i] =
            (struct cc_snapshot_file){.name = file->name, .size = file->size * (cc_layered_owner(file->name) ? 2 : 1)};
    }
}

/* options->admit may wait for space, so this runs before the pull takes a slot of the gate. */
static CC_YIELDS int open_and_admit(struct pull *pull, const struct cc_manifest *manifest,
                                    struct cc_snapshot_config *ret, struct cc_err *err) {
    const struct cc_snapshot_pull_options *options = pull->options;
    const char *key = cc_manifest_key(manifest);
    if (key && !cc_snapshot_key_belongs_to(key, options->namespace))
        return cc_err_set(err, CC_DENIED, "it is encrypted for another namespace, and cannot be shared");
    int rc = cc_snapshot_open_config(pull->registry, options->repository, manifest, &pull->arena, ret, err);
    if (rc == 0 && pull->store.draft)
        rc = open_pages(pull, manifest, ret, err);
    if (rc || !options->admit)
        return rc;
    struct cc_snapshot_config written = *ret;
    if (pull->store.draft)
        list_changes(pull, &written);
    return options->admit(options->admit_ctx, manifest, &written, err);
}

static CC_YIELDS int pull_gated(struct pull *pull, const struct cc_manifest *manifest, bool is_index,
                                struct cc_err *err) {
    struct cc_snapshot_config config;
    struct cc_semaphore *gate = pull->options->gate;
    int rc = open_and_admit(pull, manifest, &config, err);
    if (rc)
        return rc;
    /* Plain v1 needs no gate. */
    if (!gate || (!is_index && strcmp(manifest->artifact_type, CC_TYPE_SNAPSHOT_V1) == 0))
        return pull_files(pull, manifest, &config, err);
    struct cc_semaphore *share = pull->options->share;
    rc = share ? cc_semaphore_acquire(share, 1, err) : 0;
    if (rc)
        return cc_err_wrap(err, "wait for the pull gate"), rc;
    rc = cc_semaphore_acquire(gate, 1, err);
    if (rc) {
        cc_err_wrap(err, "wait for the pull gate");
    } else {
        rc = pull_files(pull, manifest, &config, err);
        cc_semaphore_release(gate, 1);
    }
    if (share)
        cc_semaphore_release(share, 1);
    return rc;
}

static CC_YIELDS int run(struct pull *pull, struct cc_err *err) {
    const struct cc_manifest *manifest = pull->store.manifest;
    const struct cc_snapshot_pull_options *options = pull->options;
    struct cc_manifest *fetched cc_cleanup(cc_manifest_free_p) = NULL;
    bool is_index = false;
    pull->mtime_s = cc_now_wall().ns / CC_NS_PER_S;
    int rc = manifest ? 0
                      : cc_snapshot_fetch_manifest(pull->registry, options->repository, options->tag, &is_index,
                                                   options->ret_digest, &fetched, err);
    if (rc == 0)
        rc = pull_gated(pull, manifest ? manifest : fetched, is_index, err);
    if (rc == 0 && pull->pages)
        cc_page_pull_record_packs(pull->pages, pull->store.checked);
    if (rc == 0 && pull->store.ret_pages)
        *pull->store.ret_pages = cc_page_pull_end(cc_take(pull->pages));
    cc_page_pull_free(pull->pages);
    cc_arena_done(&pull->arena);
    if (rc)
        cc_err_wrap(err, "pull snapshot %s:%s", options->repository, options->tag);
    return rc;
}

int cc_snapshot_pull_with(const struct cc_registry *registry, const struct cc_snapshot_pull_options *options,
                          const struct cc_writer *sink, struct cc_err *err) {
    return run(&(struct pull){.registry = registry, .options = options, .sink = sink}, err);
}

int cc_snapshot_pull_to_store(const struct cc_registry *registry, const struct cc_snapshot_pull_options *options,
                              const struct cc_store_pull *store, const struct cc_writer *sink, struct cc_err *err) {
    cc_assert(store->manifest ? is_v3(store->manifest) : !store->ret_pages);
    return run(
        &(struct pull){.registry = registry, .options = options, .sink = sink, .store = *store, .is_for_store = true},
        err);
}

int cc_snapshot_pull(const struct cc_registry *registry, const char *repository, const char *tag,
                     const struct cc_writer *sink, struct cc_err *err) {
    const struct cc_snapshot_pull_options options = {.repository = repository, .tag = tag};
    return cc_snapshot_pull_with(registry, &options, sink, err);
}
