#include "cocoonset/bases.h"

#include "meta/vm_name.h"
#include "obs/log.h"
#include "oci/pages.h"
#include "oci/reference.h"

CC_YIELDS static int drop_if_own(struct op_pass *pass, const char *vm_name, const char *tag, struct cc_err *err) {
    struct cc_snapshot_owner user = op_pass_owner(pass), owner;
    struct cc_base_tag base cc_cleanup(cc_base_tag_done) = {0};
    int rc = cc_base_tag_read(op_pass_registry(pass), vm_name, tag, &base, err);
    if (rc != 0 || base.kind != CC_BASE_TAG_BASE)
        return rc;
    cc_snapshot_owner_parse(&base.manifest->annotations, &owner);
    return cc_snapshot_owner_refusal(&owner, &user, &pass->arena) ? 0 : op_pass_delete_tag(pass, vm_name, tag, err);
}

CC_YIELDS static int drop(struct op_pass *pass, const char *vm_name, const char *tag, struct cc_err *err) {
    struct cc_err failure = {0};
    int rc = drop_if_own(pass, vm_name, tag, &failure);
    if (rc == CC_CANCELED || (rc != 0 && cc_code_is_transient(rc))) {
        if (err)
            *err = failure;
        return cc_err_wrap(err, "drop %s:%s", vm_name, tag);
    }
    if (rc != 0)
        cc_log_warn("base not dropped", CC_KV("vm", vm_name), CC_KV("tag", tag), CC_KV("error", failure.msg));
    return 0;
}

int op_drop_bases(struct op_pass *pass, const char *vm_name, bool keeps_latest, struct cc_err *err) {
    int rc = drop(pass, vm_name, CC_TAG_BASE, err);
    if (rc == 0 && cc_agent_slot_of_any_form(op_pass_namespace(pass), op_pass_set_name(pass), vm_name) == 0)
        rc = drop(pass, vm_name, CC_TAG_FORK_BASE, err);
    return rc != 0 || keeps_latest ? rc : drop(pass, vm_name, CC_TAG_BASE_OF CC_TAG_LATEST, err);
}
