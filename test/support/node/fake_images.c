#include "support/node/fake_images.h"

#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "oci/media_types.h"
#include "oci/scratch.h"
#include "oci/zstd_stream.h"

#define MERGE_MS 2000

const char *fake_image_push(struct cc_memory_registry *registry, const char *repository, const char *tag,
                            enum cc_merge_exit verdict, const char *content) {
    const char *config = cc_memory_registry_put_blob(registry, repository, &(char){(char)verdict}, 1);
    const char *layer = cc_memory_registry_put_blob(registry, repository, content, strlen(content));
    char *manifest cc_cleanup(cc_free_p) =
        cc_xasprintf("{\"config\":{\"mediaType\":\"" CC_TYPE_OCI_CONFIG "\",\"digest\":\"%s\",\"size\":1},"
                     "\"layers\":[{\"digest\":\"%s\",\"size\":%zu}]}",
                     config, layer, strlen(content));

    cc_memory_registry_put_tag(registry, repository, tag, manifest);
    return layer;
}

CC_NO_YIELD static int open_registry(void *ctx, const struct cc_image_ref *ref, const struct vk_image_access *access,
                                     struct cc_registry *ret, void **ret_handle, struct cc_err *err) {
    if (!access->is_given && cc_text_starts_with(ref->repository, "private/")) {
        cc_err_set(err, CC_DENIED, "HTTP 401");
        err->status = 401;
        return CC_DENIED;
    }
    *ret = cc_memory_registry_port(ctx);
    *ret_handle = cc_xmalloc(1); /* a missing close shows as a leak */
    return 0;
}

struct vk_registries fake_registries(struct cc_memory_registry *registry) {
    return (struct vk_registries){open_registry, free, registry};
}

CC_YIELDS static int merge(void *ctx, int fd, const struct vk_image_manifest *manifest, const struct cc_writer *sink,
                           enum cc_merge_exit *ret, struct cc_err *err) {
    struct fake_merger *merger = ctx;
    struct cc_zstd_encoder *encoder cc_cleanup(cc_zstd_encoder_free_p) = cc_zstd_encoder_new(1);
    uint8_t *bytes cc_cleanup(cc_free_p) = cc_xmalloc((size_t)manifest->bytes);

    merger->calls++;
    if (cc_sleep_ms(MERGE_MS, err) != 0 || cc_scratch_read(fd, 0, bytes, (size_t)manifest->bytes, err) != 0)
        return err->code;
    if (bytes[0] == CC_MERGE_REJECTED)
        return cc_err_set(err, CC_INVALID, "layer 1 is not a tar");
    *ret = bytes[0];
    if (*ret == CC_MERGE_UNCHANGED)
        return 0;
    bytes[0] = (uint8_t)merger->salt;
    if (cc_zstd_encoder_begin(encoder, manifest->bytes, err) != 0 ||
        cc_zstd_encoder_write(encoder, bytes, (size_t)manifest->bytes, sink, err) != 0)
        return err->code;
    return cc_zstd_encoder_end(encoder, sink, err);
}

struct vk_merger fake_merger_port(struct fake_merger *merger, const char *boot_layer) {
    struct vk_merger port = {.merge = merge, .merge_data = merge, .ctx = merger};

    cc_digest_of(boot_layer, strlen(boot_layer), port.boot_digest);
    return port;
}
