/* The size of the guest in a snapshot. Each result is counted, and has zeros where the registry does not tell: for a
 * snapshot that is absent, damaged or refused, or encrypted without a recorded size. Errors are those worth a retry. */
#ifndef OP_STORE_SIZES_H
#define OP_STORE_SIZES_H

#include "kube/client.h"
#include "meta/guest_size.h"
#include "store/copies.h"

CC_YIELDS CC_MUST_USE int op_stored_size(const struct cc_registry *registry, const char *repository,
                                         const struct op_stored *stored, struct cc_guest_size *ret, struct cc_err *err);
/* By status.setSpec of the CocoonSnapshot, for the VM of that pod: the memory with which that spec boots it. */
CC_YIELDS CC_MUST_USE int op_specified_size(const struct cc_kube *kube, const struct cc_cocoonsnapshot *snapshot,
                                            const char *pod_name, struct cc_guest_size *ret, struct cc_err *err);
/* image: that of mode clone. A snapshot that `user` may not clone counts as absent. */
CC_YIELDS CC_MUST_USE int op_template_size(const struct cc_registry *registry, const struct cc_snapshot_owner *user,
                                           const char *image, struct cc_guest_size *ret, struct cc_err *err);

#endif
