/* The condition EgressConfirmed, which says whether spec.egress of its observedGeneration is in force for all guests.
 */
#ifndef OP_COCOONSET_PASS_EGRESS_CONFIRMATION_H
#define OP_COCOONSET_PASS_EGRESS_CONFIRMATION_H

#include "cocoonset/pass/pass.h"

/* Puts it into a status from op_status_compute, or removes it if the set lacks spec.confirmEgress. Strings are in the
 * pass's arena. It reads the Nodes that have not responded, and takes one that cannot be read for slow. */
CC_YIELDS void op_put_egress_confirmation(struct op_pass *pass, struct cc_cocoonset_status *status);

#endif
