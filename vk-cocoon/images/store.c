#include "images/store.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "oci/image_merge.h"
#include "oci/media_types.h"
#include "oci/split_blob.h"
#include "oci/throttle.h"

#define TYPE_PLAIN "application/vnd.cocoonstack.prepared-image.v1+json"
#define TYPE_PLAIN_LAYER "application/vnd.cocoonstack.prepared-image.v1.tar+zstd"
#define TYPE_DISK "application/vnd.cocoonstack.prepared-disk.v1+json"
#define TYPE_DISK_LAYER "application/vnd.cocoonstack.prepared-disk.v1.squashfs"
#define TYPE_DATA "application/vnd.cocoonstack.prepared-data.v1+json"
#define TYPE_RECORD "application/vnd.cocoonstack.prepared-source.v1+json"
#define ANNOTATION_RESULT "cocoonstack.prepared.result"
#define READ_BACK_FIRST_PAUSE_MS 500
#define READ_BACK_LONGEST_PAUSE_MS 8000

const char *vk_image_source_tag(const char *source_digest, const char *boot_digest, const char *audience,
                                struct cc_arena *arena) {
    const char *inputs = cc_arena_printf(arena, "%d %s %s %s", CC_MERGE_VERSION, source_digest, boot_digest, audience);
    char hex[CC_SHA256_HEX_BYTES];

    cc_sha256_hex_of(inputs, strlen(inputs), hex);
    return cc_arena_printf(arena, "source-%s", hex);
}

static json_t *descriptor(const char *type, const char *digest, int64_t bytes) {
    return json_pack("{ss ss sI}", "mediaType", type, "digest", digest, "size", (json_int_t)bytes);
}

static json_t *empty_descriptor(void) {
    return descriptor(CC_TYPE_OCI_EMPTY, CC_EMPTY_JSON_DIGEST, strlen(CC_EMPTY_JSON));
}

CC_NO_YIELD static int read_empty(void *ctx, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err) {
    const char **rest = ctx;

    (void)err;
    *ret_count = strnlen(*rest, capacity);
    memcpy(bytes, *rest, *ret_count);
    *rest += *ret_count;
    return 0;
}

static int rewind_empty(void *ctx) {
    *(const char **)ctx = CC_EMPTY_JSON;
    return 0;
}

/* The manifest has no time and no node name, so every host writes the same bytes for one result. */
CC_YIELDS static int put_manifest(const struct cc_registry *registry, const char *tag, const char *type,
                                  json_t *take_layers, const char *result, struct cc_err *err) {
    json_t *root cc_cleanup(cc_json_decref_p) =
        json_pack("{si ss ss so so s{ss}}", "schemaVersion", 2, "mediaType", CC_TYPE_OCI_MANIFEST, "artifactType", type,
                  "config", empty_descriptor(), "layers", take_layers, "annotations", ANNOTATION_RESULT, result);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(root);
    const char *rest = CC_EMPTY_JSON;
    int rc = registry->ops->put_blob(registry->ctx, VK_PREPARED_REPOSITORY, CC_EMPTY_JSON_DIGEST, strlen(CC_EMPTY_JSON),
                                     &(struct cc_reader){read_empty, (void *)&rest}, rewind_empty, true, err);
    const struct cc_manifest_write write = {
        .repository = VK_PREPARED_REPOSITORY, .tag = tag, .bytes = text, .count = strlen(text)};

    return rc != 0 ? rc : cc_throttle_put_manifest(registry, &write, err);
}

struct form {
    const char *type, *layer_type, *result;
};

static struct form form_of(const struct vk_prepared *image, struct cc_arena *arena) {
    /* Without a result, the plugin of 0.7.0 never lists the tag as unused. It cannot see which pods mount it. */
    if (image->is_data)
        return (struct form){TYPE_DATA, TYPE_DISK_LAYER, ""};
    if (image->is_disk)
        return (struct form){TYPE_DISK, TYPE_DISK_LAYER, cc_text_or(image->built_from, "")};
    if (image->is_plain)
        return (struct form){TYPE_PLAIN, TYPE_PLAIN_LAYER, vk_prepared_name(image, arena)};
    /* Earlier releases import a cloud image without inspecting it, and cocoon detects the tar. */
    return (struct form){CC_TYPE_CLOUD_IMAGE, CC_TYPE_DISK_RAW, vk_prepared_name(image, arena)};
}

CC_YIELDS static int put_tag(const struct cc_registry *registry, const struct vk_prepared *image, int64_t bytes,
                             const struct cc_blob_parts *parts, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct form form = form_of(image, &arena);
    json_t *layers = json_array();

    for (size_t i = 0; i < parts->count; i++)
        cc_json_append_new(layers, descriptor(CC_TYPE_PART, parts->items[i].digest, parts->items[i].bytes));
    if (parts->count == 0)
        cc_json_append_new(layers, descriptor(form.layer_type, image->digest, bytes));
    return put_manifest(registry, vk_prepared_tag(image, &arena), parts->count > 0 ? CC_TYPE_SPLIT : form.type, layers,
                        form.result, err);
}

int vk_image_store_find(const struct cc_registry *registry, const char *source_tag, struct cc_arena *arena,
                        const char **ret, struct cc_err *err) {
    struct cc_strmap annotations = {0};
    bool is_found = false;
    int rc = cc_registry_annotations(registry, VK_PREPARED_REPOSITORY, source_tag, arena, &is_found, &annotations, err);

    /* Some registries refuse reads of a repository until its first push. */
    if (rc != 0 && rc != CC_DENIED)
        return rc;
    *ret = cc_strmap_text(&annotations, ANNOTATION_RESULT);
    if (cc_text_equal(*ret, VK_IMAGE_UNCHANGED) || vk_prepared_parse(*ret, NULL))
        return 0;
    return cc_err_set(err, CC_NOT_FOUND, "no host has prepared it");
}

int vk_image_store_record(const struct cc_registry *registry, const char *source_tag, const char *result,
                          struct cc_err *err) {
    return put_manifest(registry, source_tag, TYPE_RECORD, json_pack("[o]", empty_descriptor()), result, err);
}

static int lost(const struct vk_prepared *image, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    return cc_err_set(err, CC_NOT_FOUND, "the registry lacks " VK_PREPARED_REPOSITORY ":%s; restore it from a backup",
                      vk_prepared_tag(image, &arena));
}

CC_YIELDS static int has_tag(const struct cc_registry *registry, const struct vk_prepared *image, bool *ret,
                             struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    return registry->ops->has_manifest(registry->ctx, VK_PREPARED_REPOSITORY, vk_prepared_tag(image, &arena), ret, NULL,
                                       NULL, err);
}

CC_YIELDS static int check_parts(const struct cc_registry *registry, const struct vk_prepared *image,
                                 struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    int rc = cc_split_blob_check(registry, VK_PREPARED_REPOSITORY, vk_prepared_tag(image, &arena), err);

    return rc == CC_NOT_FOUND || rc == CC_PROTOCOL ? lost(image, err) : rc;
}

CC_YIELDS static int check(const struct cc_registry *registry, const struct vk_prepared *image, bool *ret_is_split,
                           struct cc_err *err) {
    bool is_present = false;
    int rc = has_tag(registry, image, &is_present, err);

    if (rc != 0 || !is_present)
        return rc != 0 ? rc : lost(image, err);
    rc = registry->ops->has_blob(registry->ctx, VK_PREPARED_REPOSITORY, image->digest, &is_present, err);
    *ret_is_split = !is_present;
    return rc != 0 || is_present ? rc : check_parts(registry, image, err);
}

/* A registry of several replicas may show a write a moment later. */
CC_YIELDS static int tag_and_read_back(const struct cc_registry *registry, const struct vk_prepared *image,
                                       int64_t bytes, const struct cc_blob_parts *parts, struct cc_err *err) {
    int rc = put_tag(registry, image, bytes, parts, err);

    for (int64_t pause_ms = READ_BACK_FIRST_PAUSE_MS; rc == 0; pause_ms *= 2) {
        rc = check(registry, image, &(bool){false}, err);
        if (rc != CC_NOT_FOUND)
            break;
        if (pause_ms > READ_BACK_LONGEST_PAUSE_MS)
            return cc_err_set(err, CC_UNAVAILABLE, "the registry accepted %s but does not serve it", image->digest);
        rc = cc_sleep_ms(pause_ms, err);
    }
    return rc;
}

CC_YIELDS static int put(const struct cc_registry *registry, const struct vk_prepared *image,
                         const struct cc_blob_source *source, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_blob_parts parts = {0};
    int rc = cc_split_blob_put(registry, VK_PREPARED_REPOSITORY, source, &arena, &parts, err);

    if (rc == 0)
        rc = tag_and_read_back(registry, image, source->bytes, &parts, err);
    if (rc != 0 || parts.count == 0)
        return rc;
    /* Another host may have stored one blob meanwhile. Readers prefer that, so the tag must keep it from collection. */
    bool is_whole = false;

    rc = registry->ops->has_blob(registry->ctx, VK_PREPARED_REPOSITORY, image->digest, &is_whole, err);
    return rc == 0 && is_whole ? tag_and_read_back(registry, image, source->bytes, &(struct cc_blob_parts){0}, err)
                               : rc;
}

int vk_image_store_put(const struct cc_registry *registry, const struct vk_prepared *image,
                       const struct vk_image_file *file, struct cc_err *err) {
    const struct cc_blob_source source = {image->digest, file->spool->size, vk_image_file_read, (void *)file};

    return put(registry, image, &source, err) == 0 ? 0 : cc_err_wrap(err, "store the prepared image");
}

struct disk_reader {
    const struct vk_disk_port *port;
    const struct vk_disk *disk;
};

CC_YIELDS static int read_disk(void *ctx, int64_t offset, void *bytes, size_t count, struct cc_err *err) {
    const struct disk_reader *reader = ctx;

    return reader->port->read(reader->port->ctx, reader->disk, offset, bytes, count, err);
}

int vk_image_store_put_disk(const struct cc_registry *registry, const struct vk_prepared *image,
                            const struct vk_disk_port *port, const struct vk_disk *disk, struct cc_err *err) {
    struct disk_reader reader = {port, disk};

    return put(registry, image, &(struct cc_blob_source){image->digest, disk->bytes, read_disk, &reader}, err);
}

int vk_image_store_confirm(const struct cc_registry *registry, const struct vk_prepared *image, bool *ret_is_split,
                           struct cc_err *err) {
    bool is_tagged = false, unused;
    int64_t bytes = -1;

    ret_is_split = ret_is_split ? ret_is_split : &unused;
    if (!registry->ops->stat_blob)
        return check(registry, image, ret_is_split, err);
    int rc = has_tag(registry, image, &is_tagged, err);

    if (rc != 0)
        return rc;
    rc = registry->ops->stat_blob(registry->ctx, VK_PREPARED_REPOSITORY, image->digest, &bytes, err);
    *ret_is_split = rc == CC_NOT_FOUND || rc == CC_PROTOCOL;
    if (*ret_is_split)
        return is_tagged ? check_parts(registry, image, err) : lost(image, err);
    if (rc != 0 || is_tagged)
        return rc;
    return bytes < 0 ? lost(image, err) : tag_and_read_back(registry, image, bytes, &(struct cc_blob_parts){0}, err);
}

/* One blob is found by its digest, also if its tag is lost. */
int vk_image_store_get(const struct cc_registry *registry, const struct vk_prepared *image, struct vk_image_file *into,
                       struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_writer sink = vk_image_file_sink(into);
    int rc = registry->ops->get_blob(registry->ctx, VK_PREPARED_REPOSITORY, image->digest, -1, &sink, err);

    if (rc == CC_NOT_FOUND && into->spool->size == 0)
        rc = cc_split_blob_get(registry, VK_PREPARED_REPOSITORY, vk_prepared_tag(image, &arena), image->digest, &sink,
                               err);
    return rc == CC_NOT_FOUND ? lost(image, err) : rc;
}
