#include "oci/manifest_blobs.h"

#include "aio/for_each.h"

struct walk {
    const struct cc_manifest *manifest;
    cc_blob_fn fn;
    void *ctx;
};

static CC_YIELDS int call_for_blob(void *ctx, size_t number, struct cc_err *err) {
    const struct walk *walk = ctx;
    const struct cc_manifest *manifest = walk->manifest;
    return walk->fn(walk->ctx, number < manifest->layer_count ? &manifest->layers[number] : &manifest->config, err);
}

int cc_manifest_for_each_blob(const struct cc_manifest *manifest, size_t at_once, cc_blob_fn fn, void *ctx,
                              struct cc_err *err) {
    return cc_for_each(manifest->layer_count + 1, at_once, call_for_blob, &(struct walk){manifest, fn, ctx}, err);
}
