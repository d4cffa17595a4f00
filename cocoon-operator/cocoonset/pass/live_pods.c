#include "cocoonset/pass/live_pods.h"

#include "base/text.h"
#include "meta/vm_spec.h"
#include "pods/live.h"

int op_list_live_pods(struct op_pass *pass, struct op_pods *ret, struct cc_strlist *ret_ownerless_vms,
                      struct cc_err *err) {
    struct op_cocoonset *controller = pass->controller;
    struct cc_object_list listed cc_cleanup(cc_object_list_done) = {0};
    struct cc_kube_selection selection = {
        .resource = &cc_pod_resource,
        .namespace = op_pass_namespace(pass),
        .label_selector = cc_arena_printf(&pass->arena, CC_KEY_SET_NAME "=%s", op_pass_set_name(pass))};
    int rc = 0;

    /* A LIST by label reads every pod of the namespace. A name that is no label value is on none, and is refused. */
    if (op_notes_take_witness(&controller->notes, pass->set))
        cc_cache_by_index(controller->options.pods, controller->pods_by_set,
                          cc_object_key(&pass->set->base.meta, &pass->arena), &listed);
    else if (cc_name_is_label_value(op_pass_set_name(pass)))
        rc = op_list_live(controller->options.kube, &selection, &listed, err);
    op_classify(pass->set, listed.items, listed.count, true, &pass->arena, ret);
    for (size_t i = 0; i < listed.count && ret_ownerless_vms; i++) {
        const char *vm_name = cc_pod_annotation(cc_pod_of(listed.items[i]), CC_KEY_VM_NAME);
        if (!cc_object_controller(&listed.items[i]->meta) && *vm_name)
            cc_strlist_add(ret_ownerless_vms, &pass->arena, vm_name);
    }
    return rc;
}
