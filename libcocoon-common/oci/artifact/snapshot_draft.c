#include "oci/snapshot_draft.h"

#include <string.h>

#include "aio/loop.h"
#include "base/text.h"
#include "oci/encrypted_config.h"
#include "oci/media_types.h"
#include "oci/throttle.h"

#define DOCUMENT_BYTES_MAX ((size_t)64 * 1024 * 1024) /* config blob and manifest that we write */

void cc_draft_init(struct cc_snapshot_draft *draft, const struct cc_registry *registry,
                   const struct cc_snapshot_push_options *options) {
    *draft = (struct cc_snapshot_draft){.registry = registry, .options = options};
    cc_buf_init(&draft->envelope, CC_SNAPSHOT_ENVELOPE_BYTES_MAX);
    cc_buf_init(&draft->config_bytes, DOCUMENT_BYTES_MAX);
    cc_buf_init(&draft->manifest_bytes, DOCUMENT_BYTES_MAX);
}

void cc_draft_done(struct cc_snapshot_draft *draft) {
    cc_buf_done(&draft->envelope);
    cc_buf_done(&draft->config_bytes);
    cc_buf_done(&draft->manifest_bytes);
    cc_arena_done(&draft->arena);
}

/* --- files and layers --------------------------------------------------------------------------------------------- */

/* Old arrays stay in the arena: doubling bounds that to the size of the last one. */
static void *grown(struct cc_snapshot_draft *draft, const void *items, size_t count, size_t *capacity,
                   size_t item_bytes) {
    if (count < *capacity)
        return NULL;
    *capacity = *capacity > 0 ? *capacity * 2 : 16;
    void *array = cc_arena_alloc(&draft->arena, *capacity * item_bytes);
    if (count > 0)
        memcpy(array, items, count * item_bytes);
    return array;
}

static bool has_file(const struct cc_snapshot_draft *draft, const char *name) {
    for (size_t i = 0; i < draft->config.file_count; i++)
        if (strcmp(draft->config.files[i].name, name) == 0)
            return true;
    return false;
}

int cc_draft_begin_entry(struct cc_snapshot_draft *draft, const struct cc_tar_entry *entry,
                         struct cc_snapshot_file **ret, struct cc_err *err) {
    struct cc_snapshot_config *config = &draft->config;
    *ret = NULL;
    draft->in_envelope = false;
    if (!entry->is_regular)
        return 0;
    if (strcmp(entry->name, CC_SNAPSHOT_ENVELOPE) == 0) {
        /* The exporter writes its own first. A second one is a file that a clone from a directory left with the guest:
         * it says nothing of this snapshot, and must not stand in the way of a hibernate. */
        draft->in_envelope = !draft->has_envelope;
        draft->has_envelope = true;
        return 0;
    }
    if (!cc_snapshot_name_is_plain(entry->name) || has_file(draft, entry->name))
        return cc_err_set(err, CC_PROTOCOL, "export archive: bad or repeated file name \"%.100s\"", entry->name);
    if (draft->config.file_count == CC_SNAPSHOT_FILES_MAX)
        return cc_err_set(err, CC_LIMIT, "export archive: more than %d files", CC_SNAPSHOT_FILES_MAX);
    void *array = grown(draft, config->files, config->file_count, &draft->file_capacity, sizeof *config->files);
    if (array)
        config->files = (struct cc_snapshot_file *)array;
    *ret = &config->files[config->file_count++];
    **ret = (struct cc_snapshot_file){
        .name = cc_arena_strdup(&draft->arena, entry->name),
        .mode = entry->mode,
        .sparse_map = cc_arena_strdup(&draft->arena, entry->sparse_map),
        .sparse_size = entry->sparse_size,
    };
    return 0;
}

int cc_draft_take_data(struct cc_snapshot_draft *draft, const char *data, size_t count, struct cc_err *err) {
    if (draft->in_envelope && cc_buf_append(&draft->envelope, data, count) != 0)
        return cc_err_set(err, CC_LIMIT, "export archive: " CC_SNAPSHOT_ENVELOPE " larger than %zu bytes",
                          draft->envelope.limit);
    return 0;
}

struct cc_descriptor *cc_draft_add_layer(struct cc_snapshot_draft *draft, const char *media_type, const char *digest,
                                         int64_t size) {
    struct cc_manifest *manifest = &draft->manifest;
    void *array =
        grown(draft, manifest->layers, manifest->layer_count, &draft->layer_capacity, sizeof *manifest->layers);
    if (array)
        manifest->layers = (struct cc_descriptor *)array;
    struct cc_descriptor *layer = &manifest->layers[manifest->layer_count++];
    *layer = (struct cc_descriptor){
        .media_type = media_type, .digest = cc_arena_strdup(&draft->arena, digest), .size = size};
    return layer;
}

/* --- config and manifest ------------------------------------------------------------------------------------------ */

struct document {
    const char *bytes;
    size_t count, at;
};

static CC_NO_YIELD int read_document(void *ctx, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err) {
    struct document *document = (struct document *)ctx;
    (void)err;
    *ret_count = document->count - document->at < capacity ? document->count - document->at : capacity;
    memcpy(bytes, document->bytes + document->at, *ret_count);
    document->at += *ret_count;
    return 0;
}

static int rewind_document(void *ctx) {
    ((struct document *)ctx)->at = 0;
    return 0;
}

int cc_draft_send_config(struct cc_snapshot_draft *draft, bool force, struct cc_err *err) {
    const struct cc_buf *config = &draft->config_bytes;
    struct document document = {config->data, config->len, 0};
    const struct cc_reader body = {read_document, &document};
    return draft->registry->ops->put_blob(draft->registry->ctx, draft->options->repository,
                                          draft->manifest.config.digest, (int64_t)config->len, &body, rewind_document,
                                          force, err);
}

/* An archive that is cut between two entries looks complete. `files` is sorted. */
static int check_listed_files(const struct cc_snapshot_config *config, struct cc_err *err) {
    for (size_t i = 0; i < config->listed_files.count; i++) {
        const char *name = config->listed_files.items[i];
        if (strcmp(name, CC_SNAPSHOT_ENVELOPE) != 0 && !cc_snapshot_config_file(config, name))
            return cc_err_set(err, CC_PROTOCOL,
                              "export archive is incomplete: file \"%.100s\" is listed in " CC_SNAPSHOT_ENVELOPE
                              " but missing",
                              name);
    }
    return 0;
}

static int make_config(struct cc_snapshot_draft *draft, const char *schema_version, struct cc_wall now,
                       struct cc_buf *into, struct cc_err *err) {
    char created[CC_RFC3339_BYTES], digest[CC_DIGEST_BYTES];
    struct cc_snapshot_file *files = draft->config.files;
    size_t file_count = draft->config.file_count;
    const struct cc_cipher_key *layer_keys = draft->config.layer_keys;
    if (!draft->has_envelope)
        return cc_err_set(err, CC_PROTOCOL, CC_SNAPSHOT_ENVELOPE " not found in export stream");
    int rc = cc_snapshot_envelope_parse(draft->envelope.data, draft->envelope.len, &draft->arena, &draft->config, err);
    if (rc)
        return rc;
    draft->config.files = files;
    draft->config.file_count = file_count;
    draft->config.layer_keys = layer_keys;
    draft->config.schema_version = schema_version;
    draft->config.open_addresses = draft->options->open_addresses;
    draft->config.created_at = cc_rfc3339_nanos(now, created);
    cc_snapshot_config_encode(&draft->config, into);
    rc = cc_buf_check(into, "snapshot config", err);
    if (rc == 0 && draft->key)
        rc = cc_config_encrypt(draft->key, &draft->manifest, &draft->config, into, err);
    cc_digest_of(into->data, into->len, digest);
    draft->manifest.config = (struct cc_descriptor){.media_type = CC_TYPE_SNAPSHOT_CONFIG,
                                                    .digest = cc_arena_strdup(&draft->arena, digest),
                                                    .size = (int64_t)into->len};
    draft->config.created_at = "";
    return rc ? rc : check_listed_files(&draft->config, err);
}

static int make_manifest(struct cc_snapshot_draft *draft, struct cc_wall now, struct cc_buf *into, struct cc_err *err) {
    char created[CC_RFC3339_BYTES];
    struct cc_strmap *annotations = &draft->manifest.annotations;
    cc_strmap_set(annotations, &draft->arena, CC_ANNOTATION_CREATED, cc_rfc3339_seconds(now, created));
    const struct cc_strmap *further = draft->options->annotations;
    for (size_t i = 0; further && i < further->count; i++)
        cc_strmap_set(annotations, &draft->arena, further->items[i].key, further->items[i].value);
    if (draft->key && !cc_text_is_empty(draft->options->base_image))
        cc_strmap_set(annotations, &draft->arena, CC_ANNOTATION_IMAGE_HASH,
                      cc_image_hash(draft->options->base_image, &draft->arena));
    else if (!cc_text_is_empty(draft->options->base_image))
        cc_strmap_set(annotations, &draft->arena, CC_ANNOTATION_BASE_IMAGE, draft->options->base_image);
    if (!cc_text_is_empty(draft->options->from_node))
        cc_strmap_set(annotations, &draft->arena, CC_ANNOTATION_FROM_NODE, draft->options->from_node);
    cc_snapshot_manifest_encode(&draft->manifest, into);
    return cc_buf_check(into, "manifest", err);
}

int cc_draft_put_manifest(struct cc_snapshot_draft *draft, struct cc_err *err) {
    const struct cc_buf *manifest = &draft->manifest_bytes;
    const struct cc_push_fence *fence = draft->options->fence;
    const struct cc_manifest_write write = {
        draft->options->repository,  draft->options->tag,      manifest->data, manifest->len,
        fence ? fence->check : NULL, fence ? fence->ctx : NULL};
    return cc_throttle_put_manifest(draft->registry, &write, err);
}

int cc_draft_seal(struct cc_snapshot_draft *draft, const char *schema_version, const char *artifact_type,
                  struct cc_err *err) {
    struct cc_wall now = cc_now_wall();
    draft->manifest.artifact_type = artifact_type;
    int rc = make_config(draft, schema_version, now, &draft->config_bytes, err);
    return rc ? rc : make_manifest(draft, now, &draft->manifest_bytes, err);
}

bool cc_err_is_blob_unknown(const struct cc_err *err) {
    return strcmp(err->reason, "MANIFEST_BLOB_UNKNOWN") == 0 || strcmp(err->reason, "BLOB_UNKNOWN") == 0;
}
