/* The specs that `create`, `fork` and `claim` write. They equal those of the Python client for the same options. The
 * arguments are those that the parser has accepted. Pure. */
#ifndef KC_COMMANDS_SANDBOX_SPEC_H
#define KC_COMMANDS_SANDBOX_SPEC_H

#include <jansson.h>

#include "args/arguments.h"
#include "base/time.h"

/* Of a CocoonClaim. now: from when --ttl counts. New reference. */
json_t *kc_claim_spec(const struct kc_arguments *arguments, const char *pool, struct cc_wall now);
/* Of a CocoonSet that boots --image. New reference. */
json_t *kc_boot_spec(const struct kc_arguments *arguments, struct cc_wall now);
/* Of a CocoonSet that the operator completes from that CocoonSnapshot. New reference. */
json_t *kc_copy_spec(const struct kc_arguments *arguments, const char *snapshot, struct cc_wall now);

#endif
