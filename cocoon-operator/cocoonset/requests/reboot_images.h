/* Has the guest's node prepare the images of new mounts while the guest still runs. */
#ifndef OP_COCOONSET_REQUESTS_REBOOT_IMAGES_H
#define OP_COCOONSET_REQUESTS_REBOOT_IMAGES_H

#include "cocoonset/requests/reboot_step.h"

struct op_reboot_images {
    bool are_pending;
    const char *error; /* of the node; NULL = none. It is valid until the reconcile ends */
};
/* For a main pod that has a VM. Nothing is pending on a node of 0.8.0, which prepares images only in the new pod. */
CC_YIELDS CC_MUST_USE int op_reboot_prepare_images(struct op_reboot_step *step, struct op_reboot_images *ret,
                                                   struct cc_err *err);

#endif
