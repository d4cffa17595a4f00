#include "cocoonset/node_state.h"

#include "api/node.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"

int op_node_read(struct op_pass *pass, const char *name, struct op_node_state *ret, struct cc_err *err) {
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *object = NULL;
    *ret = (struct op_node_state){.host = "", .epoch = ""};
    int rc = cc_kube_get(pass->controller->options.kube,
                         &(struct cc_kube_ref){.resource = &cc_node_resource, .name = name}, &json, err);
    if (rc == 0)
        rc = cc_node_decode(json, &object, err);
    if (rc != 0)
        return rc == CC_NOT_FOUND ? 0 : rc;
    const struct cc_node *node = cc_node_of(object);
    const struct cc_condition *ready = cc_condition_find(node->conditions, node->condition_count, "Ready");
    long long since_s = ready ? ready->last_transition.ns / CC_NS_PER_S : 0;
    *ret = (struct op_node_state){.exists = true,
                                  .is_ready = ready && cc_text_equal(ready->status, "True"),
                                  .is_out_of_service = node->is_out_of_service,
                                  .updates_leftover_tag = cc_strmap_has(&object->meta.labels, CC_KEY_SNAPSHOT_V3),
                                  .host = cc_arena_strdup(&pass->arena, cc_node_host(node)),
                                  .epoch = cc_arena_printf(&pass->arena, "%s/%lld", object->meta.uid, since_s)};
    cc_object_unref(object);
    return 0;
}
