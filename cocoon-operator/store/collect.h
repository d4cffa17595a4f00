/* The only code of the operator that deletes from the registry. The caller has found that the tag is its own, and that
 * no guest needs it. */
#ifndef OP_STORE_COLLECT_H
#define OP_STORE_COLLECT_H

#include "oci/delete_tag.h"

/* An absent tag is success. ret may be NULL. */
CC_YIELDS CC_MUST_USE int op_collect_tag(const struct cc_registry *registry, const char *vm_name, const char *tag,
                                         struct cc_tag_deletion *ret, struct cc_err *err);
/* For a tag that pods can clone: also deletes base-of-<tag>, in which their nodes keep the same memory. That goes
 * first, and also when the tag is absent. */
CC_YIELDS CC_MUST_USE int op_collect_template(const struct cc_registry *registry, const char *vm_name, const char *tag,
                                              bool *ret_was_present, struct cc_tag_deletion *ret, struct cc_err *err);

#endif
