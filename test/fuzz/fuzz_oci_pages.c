/* A v3 snapshot whose map, index and pack are edited by the input, under correct digests. A pull must refuse it or give
 * back a whole archive, and a push against it as a base must fail or give one.
 *
 * Input: edits of four bytes: the blob (0 map before compression, 1 index, 2 pack; 3 cuts the map), two of offset, the
 * new byte. The push costs far more than a pull, so only an input without bytes after its last edit has one. */
#include <string.h>
#include <zstd.h>

#include "base/alloc.h"
#include "fuzz.h"
#include "oci/snapshot_config.h"
#include "support/fiber_test.h"
#include "support/memory_registry.h"
#include "support/paged_guest.h"

#define BLOBS 3
#define BLOB_BYTES_MAX ((size_t)1 << 15)
#define GUEST_PAGES 4

struct trial {
    const uint8_t *edits;
    size_t count;
    char *spool;
    struct cc_loop *loop;
    struct cc_memory_registry *original; /* holds the snapshot before any edit */
    struct cc_base_tag tag;
    struct cc_descriptor original_layers[BLOBS];
    struct cc_memory_registry *store;
    struct cc_registry port;
    struct paged_guest guest;
    ZSTD_CCtx *compressor;
    ZSTD_DCtx *decompressor;
};

static int push(struct trial *trial, struct cc_page_table *take_base, struct cc_err *err) {
    const struct cc_pages_push_options options = {
        .snapshot = {.repository = "vm", .tag = "t", .spool_directory = trial->spool}};
    const struct cc_archive_source source = paged_guest_source(&trial->guest);
    struct cc_snapshot_push_result result;
    return cc_pages_push(&trial->port, &options, &source, take_base, &result, err);
}

static void edit_layer(struct trial *trial, struct cc_descriptor *layer, size_t blob) {
    static char bytes[BLOB_BYTES_MAX], packed[BLOB_BYTES_MAX];
    size_t count = 0;
    const char *stored = cc_memory_registry_blob(trial->original, "vm", trial->original_layers[blob].digest, &count);
    if (blob == 0)
        count = ZSTD_decompressDCtx(trial->decompressor, bytes, BLOB_BYTES_MAX, stored, count);
    else
        memcpy(bytes, stored, count);
    for (const uint8_t *edit = trial->edits; edit + 4 <= trial->edits + trial->count && count > 0; edit += 4) {
        size_t offset = ((size_t)edit[1] << 8 | edit[2]) % count;
        if (edit[0] % (BLOBS + 1) == blob)
            bytes[offset] = (char)edit[3];
        else if (edit[0] % (BLOBS + 1) == BLOBS && blob == 0)
            count = offset;
    }
    count = blob == 0 ? ZSTD_compressCCtx(trial->compressor, packed, BLOB_BYTES_MAX, bytes, count, 1) : count;
    layer->digest = cc_memory_registry_put_blob(trial->store, "vm", blob == 0 ? packed : bytes, count);
    layer->size = (int64_t)count;
}

/* The digests of the files catch every edit that changes a page, so what comes back has the guest's bytes. */
static void pull(struct trial *trial) {
    const struct cc_snapshot_pull_options options = {.repository = "vm", .tag = "t", .spool_directory = trial->spool};
    struct cc_buf archive cc_cleanup(cc_buf_done);
    struct cc_err err = {0};
    cc_buf_init(&archive, 4 * BLOB_BYTES_MAX);
    int rc = cc_snapshot_pull_with(&trial->port, &options, &(struct cc_writer){paged_append, &archive}, &err);
    fuzz_require_error(rc, &err);
    fuzz_require(rc == 0 ? paged_guest_equals(&trial->guest, &archive) : strstr(err.msg, "blob sha256:") != NULL);
}

/* Once for each process. The zero page gives the memory file two extents. */
static void push_original(struct trial *trial) {
    trial->spool = cc_xstrdup(fuzz_file("", 0));
    *strrchr(trial->spool, '/') = '\0';
    trial->compressor = ZSTD_createCCtx();
    trial->decompressor = ZSTD_createDCtx();
    trial->original = cc_memory_registry_new();
    trial->port = cc_memory_registry_port(trial->original);
    paged_guest_init(&trial->guest, 1, GUEST_PAGES);
    memset(trial->guest.files[0].bytes + 2 * CC_PAGE_BYTES, 0, CC_PAGE_BYTES);
    fuzz_require(push(trial, NULL, NULL) == 0 && cc_base_tag_read(&trial->port, "vm", "t", &trial->tag, NULL) == 0);
    fuzz_require(trial->tag.manifest->layer_count == BLOBS);
    memcpy(trial->original_layers, trial->tag.manifest->layers, sizeof trial->original_layers);
}

static void store_edited(struct trial *trial) {
    struct cc_buf text cc_cleanup(cc_buf_done);
    size_t count = 0;
    const char *config = cc_memory_registry_blob(trial->original, "vm", trial->tag.manifest->config.digest, &count);
    cc_buf_init(&text, BLOB_BYTES_MAX);
    cc_memory_registry_put_blob(trial->store, "vm", config, count);
    for (size_t blob = 0; blob < BLOBS; blob++)
        edit_layer(trial, &trial->tag.manifest->layers[blob], blob);
    cc_snapshot_manifest_encode(trial->tag.manifest, &text);
    cc_memory_registry_put_tag(trial->store, "vm", "t", text.data);
}

static void use_as_base(struct trial *trial) {
    const struct cc_base_options options = {.repository = "vm", .target = "vm", .spool_directory = trial->spool};
    struct cc_page_table *base = NULL;
    uint32_t left_out = 0;
    if (cc_base_open(&trial->port, trial->tag.manifest, &options, &base, &left_out, NULL) == 0 &&
        push(trial, base, NULL) == 0)
        pull(trial);
}

static void run(void *arg) {
    struct trial *trial = arg;
    if (!trial->original)
        push_original(trial);
    trial->store = cc_memory_registry_new();
    trial->port = cc_memory_registry_port(trial->store);
    store_edited(trial);
    pull(trial);
    if (trial->count % 4 == 0)
        use_as_base(trial);
    cc_memory_registry_free(trial->store);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static struct trial trial;
    trial.edits = data;
    trial.count = size;
    if (!trial.loop)
        trial.loop = cc_test_loop_virtual();
    fuzz_require(cc_fiber_spawn(trial.loop, "pages", run, &trial));
    cc_loop_run(trial.loop);
    fuzz_require(cc_loop_fiber_count(trial.loop) == 0);
    return 0;
}
