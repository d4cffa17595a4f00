/* An entry of the set's annotation `starting-pods` ends when the guest is listed, or when its pod is gone and no Node
 * lists it as saved. Until then the operator creates no other pod of that name. If the node is unknown, it lists the
 * virtual Nodes, so any node agent can claim that pod's guest; the next pod keeps its node selector. If the entry ends
 * and the operator has not seen the pod go, it reports `StartRepeated`. A user may restore the annotation, so only a
 * Node's entries of the set's own namespace count. */
#include "cocoonset/pass/starting_pods.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "cocoonset/pass/events.h"
#include "cocoonset/pass/set_writes.h"

json_t *op_starting_pods_load(const struct op_pass *pass) {
    const char *text = op_pass_set_annotation(pass, OP_KEY_STARTING_PODS), *name;
    json_t *stored cc_cleanup(cc_json_decref_p) = NULL;
    json_t *pods = json_object(), *entry;

    if (!*text || op_pass_registry(pass) ||
        cc_json_parse(text, strlen(text), strlen(text), &stored, &(struct cc_err){0}) != 0)
        return pods;
    json_object_foreach (stored, name, entry) {
        if (!cc_text_is_empty(cc_json_text(entry, "uid")) && json_object_size(pods) < OP_STARTING_PODS_MAX)
            cc_json_set_new(pods, name, json_incref(entry));
    }
    return pods;
}

void op_starting_pods_add(const struct op_pass *pass, json_t *pods, const struct cc_pod *pod) {
    const char *name = pod->base.meta.name;

    if (op_pass_registry(pass) || json_object_get(pods, name) || json_object_size(pods) >= OP_STARTING_PODS_MAX ||
        !op_is_managed_slot(pass->set, name) || op_guests_find(&pass->guests, name))
        return;
    json_t *entry = json_object();
    cc_json_set_text(entry, "uid", pod->base.meta.uid);
    cc_json_set_text_nonempty(entry, "node", pod->node_name);
    cc_json_set_new(pods, name, entry);
}

int op_starting_pods_store(struct op_pass *pass, const json_t *pods, struct cc_err *err) {
    char *text cc_cleanup(cc_free_p) = json_object_size(pods) > 0 ? cc_json_dump_sorted(pods) : NULL;

    if (cc_text_equal(text ? text : "", op_pass_set_annotation(pass, OP_KEY_STARTING_PODS)))
        return 0;
    int rc = op_pass_annotate_set(pass, OP_KEY_STARTING_PODS, text, err);
    if (rc == CC_INVALID)
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_START_NOT_RECORDED,
                      "the pods that are starting cannot be recorded, so a guest that is evicted while no operator "
                      "runs may boot fresh; remove annotations from the set: %s",
                      err->msg);
    return rc == 0 || rc == CC_INVALID ? 0 : cc_err_wrap(err, "record the pods that are starting");
}
