#include "provider/host/download_guard.h"

#include <sys/param.h>

#include "api/cocoonpool.h"
#include "base/alloc.h"
#include "meta/fork_source.h"
#include "oci/media_types.h"
#include "oci/snapshot_copy.h"
#include "provider/host/name_owner.h"
#include "provider/host/space.h"

bool vk_download_is_for_fork(const struct vk_provider *provider, const char *vm_name,
                             const struct cc_manifest *manifest) {
    const struct vk_entry *entry = vk_name_holder(provider, vm_name);

    return cc_strmap_has(&manifest->annotations, CC_ANNOTATION_FORK_SOURCE) &&
           !(entry && entry->pod && cc_strmap_has(&entry->pod->base.meta.labels, CC_KEY_POOL_NAME));
}

static bool has_sizes(const struct cc_snapshot_config *config) {
    for (size_t i = 0; i < config->file_count; i++)
        if (config->files[i].size > 0)
            return true;
    return false;
}

/* The config of format v1 has no sizes, but each file is one layer. */
static void take_sizes_from_layers(const struct cc_manifest *manifest, struct cc_arena *arena,
                                   struct cc_snapshot_config *config) {
    config->file_count = MIN(manifest->layer_count, CC_SNAPSHOT_FILES_MAX);
    config->files = CC_ARENA_ARRAY(arena, struct cc_snapshot_file, config->file_count + 1);
    for (size_t i = 0; i < config->file_count; i++)
        config->files[i] =
            (struct cc_snapshot_file){.name = cc_strmap_text(&manifest->layers[i].annotations, CC_ANNOTATION_TITLE),
                                      .size = manifest->layers[i].size};
}

static void end(void *claim) {
    vk_space_release(claim);
    free(claim);
}

static enum vk_space_clone kind_of(const struct vk_provider *provider, const struct vk_download *download) {
    if (download->is_image)
        return VK_SPACE_IMAGE;
    bool is_fork = download->manifest && vk_download_is_for_fork(provider, download->repository, download->manifest);

    return is_fork ? VK_SPACE_FORK : VK_SPACE_RESUME;
}

CC_YIELDS static int begin(void *ctx, const struct vk_download *download, void **ret_ticket, struct cc_err *err) {
    struct vk_provider *provider = ctx;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_manifest *read cc_cleanup(cc_manifest_free_p) = NULL;
    struct cc_snapshot_config config = *download->config;
    char digest[CC_DIGEST_BYTES];

    if (!has_sizes(&config) && !download->manifest &&
        cc_snapshot_read_manifest(vk_registry(provider), download->repository, download->reference, &read, digest, err))
        return err->code;
    if (!has_sizes(&config) && (read || download->manifest))
        take_sizes_from_layers(read ? read : download->manifest, &arena, &config);
    *ret_ticket = CC_NEW(struct vk_space_claim);
    if (download->is_draft)
        return vk_space_admit_draft(provider, &config, *ret_ticket, err);
    return vk_space_admit_download(provider, (struct vk_space_guest){download->repository, kind_of(provider, download)},
                                   &config, *ret_ticket, err);
}

struct vk_download_guard vk_download_guard_of(struct vk_provider *provider) {
    return (struct vk_download_guard){begin, end, provider};
}
