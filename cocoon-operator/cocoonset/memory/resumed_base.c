#include "cocoonset/memory/resumed_base.h"

#include "cocoonset/memory/failover_states.h"
#include "cocoonset/memory/garbage.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/memory/seed.h"
#include "kube/work_queue.h"
#include "meta/keys.h"
#include "oci/encryption.h"
#include "oci/reference.h"
#include "pods/live.h"

/* The pod is read live, since an outdated one would make the base of a later VM look foreign. */
int op_resumed_keep_as_base(struct op_pass *pass, const struct cc_pod *pod, struct cc_err *err) {
    const struct op_collection of = op_garbage_of(pass, cc_pod_annotation(pod, CC_KEY_VM_NAME));
    const struct cc_memory_id origin = cc_pod_memory(pod);
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    bool is_served = false, is_awake = false;

    if (!op_memory_is_on(pass) || !*origin.digest || cc_object_is_deleting(&pass->set->base.meta))
        return 0;
    /* So that no other set waits for these requests. */
    cc_work_queue_move_to_background(pass->controller->queue, cc_object_key(&pass->set->base.meta, &pass->arena));
    int rc = op_base_serves_failover(pass, pod, &is_served, err);

    if (rc != 0 || is_served)
        return rc == 0 ? 0 : cc_err_wrap(err, "read %s:" CC_TAG_BASE, of.vm_name);
    rc = op_stored_read(of.registry, of.vm_name, origin.digest, &stored, err);
    if (rc == 0 && stored.manifest && cc_annotations_are_v3(&stored.manifest->annotations) &&
        !op_stored_refusal(&stored, &of.user, &pass->arena))
        rc = op_confirm_awake(of.kube, pod, &is_awake, err);
    if (rc == 0 && is_awake)
        rc = op_seed_renew_base(pass, of.vm_name, origin.digest, err);
    return cc_snapshot_is_unusable(rc, err) ? 0 : rc;
}
