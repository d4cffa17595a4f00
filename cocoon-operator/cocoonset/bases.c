#include "cocoonset/bases.h"

#include "meta/vm_name.h"
#include "oci/pages.h"
#include "oci/reference.h"

CC_YIELDS static int drop(struct op_pass *pass, const char *vm_name, const char *tag, struct cc_err *err) {
    struct cc_snapshot_owner user = op_pass_owner(pass), owner;
    struct cc_base_tag base cc_cleanup(cc_base_tag_done) = {0};
    int rc = cc_base_tag_read(op_pass_registry(pass), vm_name, tag, &base, err);
    if (rc == 0 && base.kind == CC_BASE_TAG_BASE) {
        cc_snapshot_owner_parse(&base.manifest->annotations, &owner);
        if (!cc_snapshot_owner_refusal(&owner, &user, &pass->arena))
            rc = op_pass_delete_tag(pass, vm_name, tag, err);
    }
    return rc == 0 ? 0 : cc_err_wrap(err, "drop %s:%s", vm_name, tag);
}

int op_drop_bases(struct op_pass *pass, const char *vm_name, bool keeps_latest, struct cc_err *err) {
    int rc = drop(pass, vm_name, CC_TAG_BASE, err);
    if (rc == 0 && cc_agent_slot_of_any_form(op_pass_namespace(pass), op_pass_set_name(pass), vm_name) == 0)
        rc = drop(pass, vm_name, CC_TAG_FORK_BASE, err);
    return rc != 0 || keeps_latest ? rc : drop(pass, vm_name, CC_TAG_BASE_OF CC_TAG_LATEST, err);
}
