#include "pods/pending_copies.h"

#include "api/cocoonsnapshot.h"
#include "meta/keys.h"
#include "pods/live.h"

int op_has_pending_copy(const struct cc_kube *kube, const char *namespace, const struct cc_strlist *vm_names, bool *ret,
                        struct cc_err *err) {
    struct cc_object_list copies cc_cleanup(cc_object_list_done) = {0};
    struct cc_kube_selection selection = {.resource = &cc_cocoonsnapshot_resource,
                                          .namespace = namespace,
                                          .label_selector = CC_KEY_SNAPSHOT_KIND "=" CC_KIND_DISCARDED};
    int rc = op_list_live(kube, &selection, &copies, err);

    *ret = false;
    for (size_t i = 0; i < copies.count; i++) {
        const struct cc_cocoonsnapshot *copy = cc_cocoonsnapshot_of(copies.items[i]);
        *ret |= copy->planned_count > 0 && !cc_cocoonsnapshot_is_finished(copy) &&
                !cc_object_is_deleting(&copy->base.meta) && cc_strlist_has(vm_names, copy->planned[0].vm_name);
    }
    return rc == 0 ? 0 : cc_err_wrap(err, "list the discarded snapshots");
}
