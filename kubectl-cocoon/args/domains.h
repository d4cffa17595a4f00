/* The values of --domain for `create`, in the forms that the Python client takes too. Pure. */
#ifndef KC_ARGS_DOMAINS_H
#define KC_ARGS_DOMAINS_H

#include <jansson.h>

#include "args/credentials.h"

/* *ret: the list spec.egress.domains, with one entry for each name; a new reference. INVALID for a value other than
 * [*.]NAME[:PORT], or for more than CC_EGRESS_PORTS_MAX ports of one name. */
CC_MUST_USE int kc_domains_parse(const struct kc_credential_arguments *given, json_t **ret, struct cc_err *err);

#endif
