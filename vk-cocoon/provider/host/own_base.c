#include "provider/host/own_base.h"

#include "meta/keys.h"
#include "meta/snapshot_owner.h"
#include "meta/vm_spec.h"
#include "provider/state/access.h"
#include "snapshots/incremental.h"

/* The messages are short, since a pod shows only the beginning of a cause. */
static int check_owner(const struct cc_pod *pod, const char *tag, const struct cc_base_tag *base, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *vm_name = cc_pod_annotation(pod, CC_KEY_VM_NAME);
    struct cc_snapshot_owner user, owner;

    cc_snapshot_owner_of_pod(pod, &user);
    cc_snapshot_owner_parse(&base->manifest->annotations, &owner);
    if (base->kind == CC_BASE_TAG_BASE && !cc_snapshot_owner_refusal(&owner, &user, &arena))
        return 0;
    user.adopts = owner.cluster;
    if (base->kind == CC_BASE_TAG_BASE && !cc_snapshot_owner_refusal(&owner, &user, &arena))
        return cc_err_set(err, CC_DENIED,
                          "%s:%s belongs to another cluster; delete that tag, or annotate the CocoonSet "
                          "with " CC_KEY_ADOPT_SNAPSHOTS "=%s",
                          vm_name, tag, owner.cluster);
    return cc_err_set(err, CC_DENIED, "%s:%s has another owner; delete that tag, or rename the CocoonSet", vm_name,
                      tag);
}

int vk_own_base_check(struct vk_provider *provider, const struct cc_pod *pod, const char *tag, bool *ret_is_present,
                      struct cc_err *err) {
    const char *vm_name = cc_pod_annotation(pod, CC_KEY_VM_NAME);
    struct cc_base_tag base cc_cleanup(cc_base_tag_done) = {0};
    struct cc_err cause = {0};

    if (cc_base_tag_read(vk_registry(provider), vm_name, tag, &base, &cause) != 0)
        return cc_err_set(err, CC_UNAVAILABLE, "read %s:%s: %s", vm_name, tag, cause.msg);
    int rc = base.manifest ? check_owner(pod, tag, &base, err) : 0;

    if (rc == 0 && ret_is_present)
        *ret_is_present = base.manifest != NULL;
    return rc;
}
