#include "store/collect.h"

#include "base/alloc.h"
#include "oci/pages.h"
#include "oci/reference.h"

int op_collect_tag(const struct cc_registry *registry, const char *vm_name, const char *tag,
                   struct cc_tag_deletion *ret, struct cc_err *err) {
    struct cc_tag_deletion unused;
    return cc_registry_delete_tag_reporting(registry, vm_name, tag, ret ? ret : &unused, err);
}

int op_collect_template(const struct cc_registry *registry, const char *vm_name, const char *tag, bool *ret_was_present,
                        struct cc_tag_deletion *ret, struct cc_err *err) {
    char *base_tag cc_cleanup(cc_free_p) = cc_xasprintf(CC_TAG_BASE_OF "%s", tag);
    struct cc_base_tag base cc_cleanup(cc_base_tag_done) = {0};
    *ret_was_present = false;
    int rc = cc_base_tag_read(registry, vm_name, base_tag, &base, err);
    if (rc == 0 && base.kind == CC_BASE_TAG_BASE)
        rc = op_collect_tag(registry, vm_name, base_tag, NULL, err);
    if (rc == 0)
        rc = cc_registry_has_tag(registry, vm_name, tag, ret_was_present, err);
    return rc == 0 && *ret_was_present ? op_collect_tag(registry, vm_name, tag, ret, err) : rc;
}
