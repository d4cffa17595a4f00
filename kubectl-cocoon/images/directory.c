#include "images/directory.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "base/arena.h"
#include "base/file.h"
#include "images/layer.h"
#include "oci/media_types.h"

/* These texts are part of the digest, so they never change. */
#define CONFIG                                                                                                         \
    "{\"architecture\":\"amd64\",\"os\":\"linux\",\"config\":{},"                                                      \
    "\"rootfs\":{\"type\":\"layers\",\"diff_ids\":[\"%s\"]}}"
#define MANIFEST "{\"schemaVersion\":2,\"mediaType\":\"" CC_TYPE_OCI_MANIFEST "\",\"config\":%s,\"layers\":[%s]}"
#define LAYER_TYPE "application/vnd.oci.image.layer.v1.tar"

static const char *describe(const char *type, const char *digest, int64_t bytes, struct cc_arena *arena) {
    return cc_arena_printf(arena, "{\"mediaType\":\"%s\",\"digest\":\"%s\",\"size\":%" PRId64 "}", type, digest, bytes);
}

static const char *blob_path(const char *digest, struct cc_arena *arena) {
    return cc_arena_printf(arena, "blobs/sha256/%s", digest + strlen("sha256:"));
}

static int write_text(const char *layout, const char *name, const char *text, struct cc_arena *arena,
                      struct cc_err *err) {
    return cc_file_replace(cc_arena_printf(arena, "%s/%s", layout, name), text, strlen(text), 0600, err);
}

static int write_blob(const char *layout, const char *type, const char *text, struct cc_arena *arena,
                      const char **ret_descriptor, struct cc_err *err) {
    char digest[CC_DIGEST_BYTES];

    cc_digest_of(text, strlen(text), digest);
    *ret_descriptor = describe(type, digest, (int64_t)strlen(text), arena);
    return write_text(layout, blob_path(digest, arena), text, arena, err);
}

static int write_documents(const char *layout, const struct kc_layer *layer, struct cc_arena *arena,
                           struct cc_err *err) {
    const char *config = NULL, *manifest = NULL, *files = describe(LAYER_TYPE, layer->digest, layer->bytes, arena);
    int rc = write_blob(layout, CC_TYPE_OCI_CONFIG, cc_arena_printf(arena, CONFIG, layer->digest), arena, &config, err);

    if (rc == 0)
        rc = write_blob(layout, CC_TYPE_OCI_MANIFEST, cc_arena_printf(arena, MANIFEST, config, files), arena, &manifest,
                        err);
    if (rc == 0)
        rc = write_text(layout, "index.json",
                        cc_arena_printf(arena, "{\"schemaVersion\":2,\"manifests\":[%s]}", manifest), arena, err);
    return rc == 0 ? write_text(layout, "oci-layout", "{\"imageLayoutVersion\":\"1.0.0\"}", arena, err) : rc;
}

int kc_directory_pack(const char *directory, const char *layout, FILE *progress, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *draft = cc_arena_printf(&arena, "%s/layer", layout);
    struct kc_layer layer;
    int rc = kc_layer_write(directory, draft, KC_LAYER_LIMITS, &layer, err);

    if (rc != 0)
        return rc;
    if (layer.outside_links > 0)
        fprintf(progress,
                "warning: %" PRId64 " symbolic links are absolute or lead out of the directory, and the image lacks "
                "their targets; to include those, load a copy made with `cp -rL`\n",
                layer.outside_links);
    if (mkdir(cc_arena_printf(&arena, "%s/blobs", layout), 0700) != 0 ||
        mkdir(cc_arena_printf(&arena, "%s/blobs/sha256", layout), 0700) != 0 ||
        rename(draft, cc_arena_printf(&arena, "%s/%s", layout, blob_path(layer.digest, &arena))) != 0)
        return cc_err_set(err, CC_IO, "write to %s: %s; set TMPDIR", layout, strerror(errno));
    return write_documents(layout, &layer, &arena, err);
}
