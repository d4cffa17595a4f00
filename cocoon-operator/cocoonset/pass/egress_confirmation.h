/* The condition EgressConfirmed, which says whether spec.egress of its observedGeneration is in force for all guests.
 */
#ifndef OP_COCOONSET_PASS_EGRESS_CONFIRMATION_H
#define OP_COCOONSET_PASS_EGRESS_CONFIRMATION_H

#include "cocoonset/pass/pass.h"

/* Puts the condition into a status from op_status_compute, or removes it if the set lacks spec.confirmEgress. Strings
 * are in the pass's arena. It reads the Nodes that have not confirmed the list, and treats one that cannot be read as
 * slow. */
CC_YIELDS void op_put_egress_confirmation(struct op_pass *pass, struct cc_cocoonset_status *status);

#endif
