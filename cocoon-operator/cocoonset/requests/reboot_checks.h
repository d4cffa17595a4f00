/* Finds what would keep a reboot from working, as far as that is known before the guest is touched. */
#ifndef OP_COCOONSET_REQUESTS_REBOOT_CHECKS_H
#define OP_COCOONSET_REQUESTS_REBOOT_CHECKS_H

#include "cocoonset/pass/pass.h"

/* Strings are valid until the reconcile ends. */
struct op_reboot_obstacle {
    const char *reason; /* NULL = there is none */
    const char *message;
};
#define OP_REBOOT_UNSUPPORTED "Unsupported"

/* Checks that a reboot is supported by the set, by its main agent's node, and by the snapshot if the guest is not
 * running. A guest that is being evicted passes. */
CC_YIELDS CC_MUST_USE int op_reboot_check_support(struct op_pass *pass, struct op_reboot_obstacle *ret,
                                                  struct cc_err *err);
/* Whether the runtime, a host and the namespace allow a guest of the wanted sizes in place of the present one. boots is
 * false if the guest only resumes in a pod of those sizes. */
CC_YIELDS CC_MUST_USE int op_reboot_check_sizes(struct op_pass *pass, struct op_sizes present, struct op_sizes wanted,
                                                bool boots, struct op_reboot_obstacle *ret, struct cc_err *err);

#endif
