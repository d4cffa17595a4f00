#include "cocoonset/pass/node_state.h"

#include "api/node.h"
#include "base/text.h"
#include "meta/encryption_mode.h"
#include "meta/guest_network.h"
#include "meta/host_loss.h"
#include "meta/keys.h"
#include "meta/saved_pods.h"
#include "pods/live.h"

int op_node_read(struct op_pass *pass, const char *name, struct op_node_state *ret, struct cc_err *err) {
    const struct cc_object *object;
    *ret = (struct op_node_state){.uid = "", .host = "", .saved_pods = "", .epoch = ""};
    int rc = op_read_live(pass->controller->options.kube,
                          &(struct cc_kube_ref){.resource = &cc_node_resource, .name = name}, &object, err);
    if (!object)
        return rc;
    const struct cc_node *node = cc_node_of(object);
    const struct cc_condition *ready = cc_condition_find(node->conditions, node->condition_count, "Ready");
    const char *agent = cc_strmap_text(&object->meta.annotations, CC_KEY_ENCRYPTING_AGENT);
    const char *saved_pods = cc_strmap_text(&object->meta.annotations, CC_KEY_SAVED_PODS);
    long long since_s = ready ? ready->last_transition.ns / CC_NS_PER_S : 0;
    *ret = (struct op_node_state){.exists = true,
                                  .is_ready = ready && cc_text_equal(ready->status, "True"),
                                  .is_out_of_service = node->is_out_of_service,
                                  .is_marked_lost = cc_node_is_marked_lost(node),
                                  .has_firewall = cc_strmap_has(&object->meta.labels, CC_KEY_GUEST_FIREWALL),
                                  .encrypts = *agent && cc_text_equal(agent, node->kubelet_version),
                                  .uid = cc_arena_strdup(&pass->arena, object->meta.uid),
                                  .host = cc_arena_strdup(&pass->arena, cc_node_host(node)),
                                  .saved_pods = cc_arena_strdup(&pass->arena, saved_pods),
                                  .epoch = cc_arena_printf(&pass->arena, "%s/%lld", object->meta.uid, since_s)};
    cc_object_unref(object);
    return 0;
}

int op_node_find_saved_pod(struct op_pass *pass, const char *pod_uid, const char **ret, struct cc_err *err) {
    const struct cc_kube_selection selection = {
        .resource = &cc_node_resource, .namespace = "", .label_selector = "type=virtual-kubelet"};
    struct cc_object_list nodes cc_cleanup(cc_object_list_done);
    int rc = op_list_live(pass->controller->options.kube, &selection, &nodes, err);

    *ret = "";
    for (size_t i = 0; rc == 0 && i < nodes.count && !**ret; i++)
        if (cc_saved_pods_have_in(cc_strmap_text(&nodes.items[i]->meta.annotations, CC_KEY_SAVED_PODS), pod_uid,
                                  op_pass_namespace(pass)))
            *ret = cc_arena_strdup(&pass->arena, nodes.items[i]->meta.name);
    return rc;
}
