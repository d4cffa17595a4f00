/* The specs that `create` and `claim` write. They equal those of the Python client for the same options. The arguments
 * are those that the parser has accepted. Pure. */
#ifndef KC_COMMANDS_SANDBOX_SPEC_H
#define KC_COMMANDS_SANDBOX_SPEC_H

#include <jansson.h>

#include "args/arguments.h"
#include "base/time.h"

/* Of a CocoonClaim. now: from when --ttl counts. New reference. */
json_t *kc_claim_spec(const struct kc_arguments *arguments, const char *pool, struct cc_wall now);
/* Of a CocoonSet that boots --image. New reference. */
json_t *kc_boot_spec(const struct kc_arguments *arguments, struct cc_wall now);
/* Edits the template of a snapshot's copies (meta/fork.h). INVALID if a credential is for a domain that the sandbox
 * cannot reach, and as for kc_own_values_add_to_fork. */
CC_MUST_USE int kc_copy_template_edit(const struct kc_arguments *arguments, struct cc_wall now, json_t *template,
                                      struct cc_err *err);
/* Adds those of --credential to the spec of a copy. INVALID if it has a domain list that does not allow one of them. */
CC_MUST_USE int kc_copy_credentials_add(const struct kc_credential_arguments *given, json_t *spec, struct cc_err *err);

#endif
