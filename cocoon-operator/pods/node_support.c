#include "pods/node_support.h"

#include "meta/host_loss.h"
#include "meta/keys.h"
#include "meta/node_support.h"

bool op_node_is_unsupported(const struct cc_node *node) {
    return node && cc_strmap_has(&node->base.meta.labels, CC_KEY_POOL) && !cc_node_is_supported(node);
}

bool op_node_is_frozen(const struct cc_node *node) {
    return op_node_is_unsupported(node) && !cc_node_is_marked_lost(node) &&
           (cc_node_is_ready(node) || !node->is_out_of_service);
}

const char *op_describe_unsupported(const struct cc_node *node, struct cc_arena *arena) {
    return cc_arena_printf(
        arena,
        "node %s has an unsupported agent (version \"%.64s\"), so it gets no pods and its guests are "
        "left unchanged; run vk-cocoon " CC_OLDEST_AGENT " or later there, which keeps its VMs running",
        node->base.meta.name, node->kubelet_version);
}

int op_node_check_support(const struct cc_cache *virtual_nodes, const char *name, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_object *node = virtual_nodes ? cc_cache_get(virtual_nodes, "", name) : NULL;
    int rc = op_node_is_frozen(cc_node_of(node))
                 ? cc_err_set(err, CC_UNSUPPORTED, "%s", op_describe_unsupported(cc_node_of(node), &arena))
                 : 0;

    cc_object_unref(node);
    return rc;
}
