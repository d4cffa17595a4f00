/* The annotations with which a node tells the operator how far a reboot has come (meta/reboot.h). */
#ifndef VK_PROVIDER_OPS_REBOOT_REPORT_H
#define VK_PROVIDER_OPS_REBOOT_REPORT_H

#include "provider/ops/op.h"

/* Writes them in one patch; a value of NULL removes its key. *ret_is_terminating describes the pod as of that write,
 * and may be NULL. Errors: CANCELED, and UNAVAILABLE for all else. */
CC_YIELDS CC_MUST_USE int vk_reboot_report(struct vk_op *op, const struct cc_pair *annotations, size_t count,
                                           bool *ret_is_terminating, struct cc_err *err);

#endif
