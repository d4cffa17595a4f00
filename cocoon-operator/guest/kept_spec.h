/* The spec that describes a set's guests as they are. Pure. */
#ifndef OP_GUEST_KEPT_SPEC_H
#define OP_GUEST_KEPT_SPEC_H

#include <jansson.h>

#include "api/cocoonset.h"

/* Of a discarded guest's CocoonSnapshot: its status.guests[].size. */
#define OP_KEY_KEPT_SIZE "cocoonset.cocoonstack.io/kept-size"

/* Replaces each size in `spec`, a copy of the set's, that is not applied with the guest's own from status.guests. A
 * fork of the guest then gets a pod that fits it. */
void op_spec_drop_unapplied_sizes(json_t *spec, const struct cc_cocoonset *set);
/* Gives that pod's toolbox in `spec`, or else the agent, that status.guests[].size. "" changes nothing. */
void op_spec_put_size(json_t *spec, const struct cc_cocoonset *set, const char *pod_name, const char *size);

#endif
