#include "images/manifest.h"

#include <inttypes.h>

#include "base/json.h"
#include "base/text.h"
#include "oci/image_merge.h"
#include "oci/media_types.h"
#include "oci/untrusted_registry.h"

/* 0 = unusable. A guest may move to any host, so the baseline variant is preferred. An entry without a platform is
 * judged by its config. */
static int rank_of(const json_t *child) {
    const json_t *platform = cc_json_member(child, "platform");

    if (!platform)
        return 1;
    if (!cc_text_equal(cc_json_text(platform, "os"), "linux") ||
        !cc_text_equal(cc_json_text(platform, "architecture"), "amd64"))
        return 0;
    return cc_text_equal(cc_text_or(cc_json_text(platform, "variant"), "v1"), "v1") ? 3 : 2;
}

static int choose_child(const json_t *children, struct cc_arena *arena, const char **ret, struct cc_err *err) {
    const json_t *best = NULL;

    for (size_t i = 0; i < json_array_size(children); i++)
        if (rank_of(json_array_get(children, i)) > (best ? rank_of(best) : 0))
            best = json_array_get(children, i);
    if (!best)
        return cc_err_set(err, CC_INVALID, "it is not built for the architecture linux/amd64");
    *ret = cc_json_text_dup(best, "digest", arena);
    return cc_digest_is_valid(*ret) ? 0 : cc_err_set(err, CC_INVALID, "its index has a malformed digest");
}

static int add_blob(const json_t *descriptor, struct cc_arena *arena, struct vk_image_manifest *manifest,
                    struct cc_err *err) {
    struct vk_image_blob blob = {cc_json_text_dup(descriptor, "digest", arena), cc_json_int(descriptor, "size", -1)};

    if (!cc_digest_is_valid(blob.digest) || blob.bytes < 0)
        return cc_err_set(err, CC_INVALID, "its manifest has a blob without a size or a SHA-256 digest");
    if (blob.bytes > CC_MERGE_BYTES_MAX - manifest->bytes)
        return cc_err_set(err, CC_LIMIT, "it is larger than %" PRId64 " GiB", CC_MERGE_BYTES_MAX >> 30);
    manifest->blobs[manifest->blob_count++] = blob;
    manifest->bytes += blob.bytes;
    return 0;
}

int vk_image_manifest_parse(const char *bytes, size_t count, struct cc_arena *arena, struct vk_image_manifest *ret,
                            struct cc_err *err) {
    json_t *root cc_cleanup(cc_json_decref_p) = NULL;

    *ret = (struct vk_image_manifest){0};
    if (cc_json_parse(bytes, count, CC_UNTRUSTED_MANIFEST_BYTES_MAX, &root, NULL) != 0)
        return cc_err_set(err, CC_UNSUPPORTED, "the registry's response is not a manifest");
    const json_t *config = cc_json_member(root, "config"), *layers = cc_json_member(root, "layers");
    const char *type = cc_json_text(config, "mediaType");

    if (!config && json_is_array(cc_json_member(root, "manifests")))
        return choose_child(cc_json_member(root, "manifests"), arena, &ret->child, err);
    if (cc_text_starts_with(cc_json_text(root, "artifactType"), "application/vnd.cocoonstack.") ||
        (!cc_text_equal(type, CC_TYPE_OCI_CONFIG) && !cc_text_equal(type, CC_TYPE_DOCKER_CONFIG)))
        return cc_err_set(err, CC_UNSUPPORTED, "it is not a container image in the OCI or Docker schema 2 format");
    if (json_array_size(layers) > CC_MERGE_LAYERS_MAX)
        return cc_err_set(err, CC_LIMIT, "it has more than %d layers", CC_MERGE_LAYERS_MAX);
    if (cc_json_int(config, "size", 0) > CC_MERGE_CONFIG_BYTES_MAX)
        return cc_err_set(err, CC_LIMIT, "its config is larger than %d bytes", CC_MERGE_CONFIG_BYTES_MAX);
    ret->blobs = CC_ARENA_ARRAY(arena, struct vk_image_blob, json_array_size(layers) + 1);
    int rc = add_blob(config, arena, ret, err);

    for (size_t i = 0; rc == 0 && i < json_array_size(layers); i++)
        rc = add_blob(json_array_get(layers, i), arena, ret, err);
    return rc;
}
