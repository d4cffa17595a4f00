#include "fleet/mtu.h"

#include <string.h>

#include "api/cocoonset.h"
#include "api/cocoonsnapshot.h"
#include "base/alloc.h"
#include "base/codec.h"
#include "base/json.h"

static int refuse(void *ctx, const json_t *item, struct cc_err *err) {
    (void)ctx, (void)item;
    return cc_err_set(err, CC_EXISTS, "snapshots resume only with their own MTU");
}

CC_YIELDS static int check_none(const struct cc_kube *kube, const struct cc_kube_resource *resource,
                                struct cc_err *err) {
    const struct cc_kube_selection all = {.resource = resource, .namespace = ""};

    return cc_kube_list(kube, &all, refuse, NULL, NULL, NULL, err);
}

CC_YIELDS static int record(const struct op_fleet_options *options, const struct cc_host_table *table,
                            struct cc_err *err) {
    const struct cc_object_meta *meta = &table->base.meta;
    struct cc_kube_ref ref = {.resource = &cc_host_table_resource, .namespace = meta->namespace, .name = meta->name};

    if (table->mtu != 0 && (check_none(options->kube, &cc_cocoonset_resource, err) != 0 ||
                            check_none(options->kube, &cc_cocoonsnapshot_resource, err) != 0))
        return cc_err_wrap(
            err,
            "hosts keep the MTU %d instead of %d (set hosts.mtu back, or delete all CocoonSets and CocoonSnapshots)",
            table->mtu, options->guest_mtu);
    char *text cc_cleanup(cc_free_p) = cc_xasprintf("%d", options->guest_mtu);
    char *mtu cc_cleanup(cc_free_p) = cc_base64_encode(text, strlen(text));
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s}, s:{s:s}}", "metadata", "resourceVersion", meta->resource_version, "data", "mtu", mtu);

    return cc_kube_patch(options->kube, &ref, CC_PATCH_MERGE, patch, NULL, err);
}

int op_mtu_reconcile(const struct op_fleet *fleet, struct cc_err *err) {
    const struct cc_object *object = cc_cache_get(fleet->table, fleet->options.node_namespace, CC_HOST_TABLE_NAME);
    const struct cc_host_table *table = (const struct cc_host_table *)object;
    bool is_due = table && fleet->options.guest_mtu != 0 && fleet->options.guest_mtu != table->mtu;
    int rc = is_due ? record(&fleet->options, table, err) : 0;

    cc_object_unref(object);
    return rc;
}
