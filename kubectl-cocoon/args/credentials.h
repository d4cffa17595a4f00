/* The flags of `credential`, and --credential. Errors are INVALID and quote no value, which may be a key by mistake.
 * Pure. */
#ifndef KC_ARGS_CREDENTIALS_H
#define KC_ARGS_CREDENTIALS_H

#include "args/arguments.h"
#include "base/strmap.h"

/* The value is borrowed. */
CC_MUST_USE int kc_arguments_add_domain(struct kc_arguments *arguments, const char *value, struct cc_err *err);
CC_MUST_USE int kc_arguments_add_credential(struct kc_arguments *arguments, const char *value, struct cc_err *err);
/* Whether these flags suit the command and each other. */
CC_MUST_USE int kc_arguments_check_credentials(const struct kc_arguments *arguments, struct cc_err *err);
/* The Secrets of --credential by lower-case domain, in the arena. */
struct cc_strmap kc_replaced_credentials(const struct kc_arguments *arguments, struct cc_arena *arena);

#endif
