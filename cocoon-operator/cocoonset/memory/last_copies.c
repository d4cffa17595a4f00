#include "cocoonset/memory/last_copies.h"

#include <string.h>

#include "base/text.h"
#include "cocoonset/memory/saved_bases.h"
#include "cocoonset/memory/undo.h"
#include "oci/kept_tags.h"
#include "oci/reference.h"

/* Event CopyKept (Warning, CocoonSet): A guest that `snapshotPolicy` keeps was not saved at its set's deletion, so its
 * last copy has got a kept tag. */
#define EVENT_COPY_KEPT "CopyKept"
#define KEPT_TAG_DIGITS 16 /* as in cc_is_kept_tag */

CC_YIELDS static int copy_to(struct op_pass *pass, const char *vm_name, const char *tag, struct op_stored *base,
                             struct cc_err *err) {
    int rc = op_stored_copy(op_pass_registry(pass), vm_name, base, vm_name, tag,
                            (struct cc_pair){CC_ANNOTATION_KEPT_AS, tag}, err);

    if (rc != 0)
        op_stored_done(base);
    return cc_snapshot_is_unusable(rc, err) ? 0 : rc;
}

int op_last_copy_keep_discarded(struct op_pass *pass, const struct cc_guest_status *guest, const char *tag,
                                struct op_stored *ret, struct cc_err *err) {
    const char *vm_name = op_pass_vm_name(pass, guest->pod_name);
    int rc = op_newest_base_read(pass, guest, ret, err);

    if (rc != 0 || !ret->manifest)
        return rc;
    cc_strmap_set(&ret->manifest->annotations, &ret->manifest->arena, OP_ANNOTATION_DISCARDED_BY,
                  pass->set->base.meta.uid);
    return copy_to(pass, vm_name, tag, ret, err);
}

/* A :latest of the same pod is older only if it was made from the tag of that pod's last resume. */
static bool is_saved_in(const struct op_stored *latest, const struct op_stored *base, const char *pod_uid) {
    if (!latest->manifest)
        return false;
    struct cc_position saved = cc_position_of_manifest(&latest->manifest->annotations);
    struct cc_position copied = cc_position_of_manifest(&base->manifest->annotations);
    enum cc_order order = cc_position_compare(&saved, &copied);

    return order == CC_ORDER_UNKNOWN ? cc_text_equal(saved.pod_uid, pod_uid)
                                     : order != CC_ORDER_OLDER && (cc_text_equal(saved.pod_uid, pod_uid) ||
                                                                   cc_text_equal(saved.pod_uid, copied.pod_uid));
}

int op_last_copy_keep_for_policy(struct op_pass *pass, const struct cc_guest_status *guest, struct cc_err *err) {
    const char *vm_name = op_pass_vm_name(pass, guest->pod_name);
    struct op_stored base cc_cleanup(op_stored_done) = {0};
    struct op_stored latest cc_cleanup(op_stored_done) = {0};
    int rc = op_newest_base_read(pass, guest, &base, err);

    if (rc != 0 || !base.manifest)
        return rc;
    rc = op_stored_read(op_pass_registry(pass), vm_name, CC_TAG_LATEST, &latest, err);
    if (rc != 0 ? !cc_snapshot_is_unusable(rc, err) : is_saved_in(&latest, &base, guest->pod_uid))
        return rc;
    const char *tag =
        cc_arena_printf(&pass->arena, CC_TAG_PREVIOUS "-%.*s", KEPT_TAG_DIGITS, base.digest + strlen("sha256:"));

    rc = copy_to(pass, vm_name, tag, &base, err);
    if (base.manifest)
        op_pass_event(
            pass, CC_EVENT_WARNING, EVENT_COPY_KEPT,
            "the guest of pod %s was not saved as :latest, so its last copy is kept as %s:%s; " CC_KEPT_TAG_ADVICE,
            guest->pod_name, vm_name, tag);
    return rc;
}
