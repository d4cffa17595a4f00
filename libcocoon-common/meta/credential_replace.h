/* Other Secrets for the credentials of a domain list, as a claim or a fork asks for. `secrets` maps domains to the
 * names of Secrets. Pure. */
#ifndef CC_META_CREDENTIAL_REPLACE_H
#define CC_META_CREDENTIAL_REPLACE_H

#include <jansson.h>

#include "base/strmap.h"

/* Edits a spec.egress, which may be NULL, and never adds a domain or a credential. Returns NULL, or else the first
 * domain that has no credential there, borrowed from `secrets`. */
const char *cc_credentials_replace(json_t *egress, const struct cc_strmap *secrets);
/* The entry of a spec.egress.domains with exactly that name, which is appended if there is none. Borrowed. */
json_t *cc_domains_entry(json_t *domains, const char *name);
/* Gives that domain of a set's spec a credential, and adds the domain and the list if they are absent. */
void cc_credential_put(json_t *spec, const char *domain, const char *secret_name);
/* Whether a spec.egress, as JSON text, names exactly that Secret for each of the domains. */
bool cc_credentials_are_replaced(const char *egress, const struct cc_strmap *secrets);
/* Whether a spec.egress names a different Secret for one of the domains. A domain that it lacks, or lists without a
 * credential, is no conflict, because its requests get no key. */
bool cc_credentials_conflict(const char *egress, const struct cc_strmap *secrets);

#endif
