#include "api/namespace.h"

#include "base/alloc.h"
#include "kube/metadata_only.h"

const struct cc_kube_resource cc_namespace_resource = {
    .api_version = "v1", .kind = "Namespace", .plural = "namespaces", .decode = cc_object_decode_metadata};

struct reading {
    struct cc_arena *arena;
    struct cc_object_meta *meta;
};

static int read_item(void *ctx, const json_t *item, struct cc_err *err) {
    const struct reading *reading = ctx;

    return cc_object_meta_decode(item, reading->arena, reading->meta, err);
}

int cc_namespace_read(const struct cc_kube *kube, const char *name, struct cc_arena *arena, struct cc_object_meta *ret,
                      struct cc_err *err) {
    const struct cc_kube_selection selection = {.resource = &cc_namespace_resource,
                                                .namespace = "",
                                                .field_selector = cc_arena_printf(arena, "metadata.name=%s", name)};

    *ret = (struct cc_object_meta){.uid = ""};
    int rc = cc_kube_list(kube, &selection, read_item, NULL, &(struct reading){arena, ret}, NULL, err);

    return rc == 0 ? 0 : cc_err_wrap(err, "read namespace %s (this needs the right to list namespaces)", name);
}
