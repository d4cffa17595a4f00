/* Accepts or refuses a request for a reboot, and carries out what plan/edit.h decides about an edit of the main agent's
 * size. The guest is not touched here. */
#ifndef OP_COCOONSET_REQUESTS_REBOOT_BEGIN_H
#define OP_COCOONSET_REQUESTS_REBOOT_BEGIN_H

#include "cocoonset/requests/reboot_step.h"

/* For a set whose record has no active reboot. */
CC_YIELDS CC_MUST_USE int op_reboot_begin(struct op_reboot_step *step, struct cc_err *err);

#endif
