#include "cocoonset/memory/resumed_base.h"

#include "cocoonset/memory/garbage.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/memory/saved_bases.h"
#include "cocoonset/memory/seed.h"
#include "cocoonset/memory/undo.h"
#include "kube/work_queue.h"
#include "meta/keys.h"
#include "oci/encryption.h"
#include "oci/reference.h"
#include "pods/live.h"

#define PATIENCE_MS 600000

/* The set waits for the snapshot's deletion, so a failure is not retried for ever. The time begins again when the
 * operator restarts. */
CC_YIELDS static int write_base(struct op_pass *pass, const struct cc_pod *pod, const char *digest,
                                struct cc_err *err) {
    int rc = op_seed_renew_base(pass, cc_pod_annotation(pod, CC_KEY_VM_NAME), CC_TAG_RESUMED_BASE, digest, err);
    struct op_set_notes *notes =
        rc == 0 || rc == CC_CANCELED ? NULL : op_notes_put(&pass->controller->notes, pass->set);

    if (!notes || op_notes_damage_age_ms(notes, digest) < PATIENCE_MS)
        return rc;
    op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_SNAPSHOT_NOT_KEPT,
                  "the snapshot that pod %s has resumed is not kept for a failover: %s", pod->base.meta.name, err->msg);
    return 0;
}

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
        rc = write_base(pass, pod, origin.digest, err);
    return cc_snapshot_is_unusable(rc, err) ? 0 : rc;
}
