/* The domain names that a guest may reach. The pod's annotation CC_KEY_EGRESS holds spec.egress as JSON:
 * {"domains":[{"name":"*.example.org","ports":[443]}]}. With {}, or a value that cannot be parsed, no name is allowed.
 */
#ifndef CC_META_EGRESS_H
#define CC_META_EGRESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/attributes.h"
#include "base/error.h"

#define CC_EGRESS_DOMAINS_MAX 128
#define CC_EGRESS_PORTS_MAX 16 /* of one entry */
#define CC_EGRESS_NAME_BYTES_MAX 253
#define CC_EGRESS_ANNOTATION_BYTES_MAX 65536
#define CC_EGRESS_DEFAULT_PORT 443
#define CC_EGRESS_CREDENTIALS_MAX 16 /* entries with a credential, all for different names */

struct cc_egress_domain {
    const char *name;                    /* lower case, without a final dot; may start with "*." */
    uint16_t ports[CC_EGRESS_PORTS_MAX]; /* TCP and UDP */
    size_t port_count;                   /* at least 1 */
    const char *secret_name;             /* of its credential, or NULL. Then the name is exact, and 443 is a port */
};
struct cc_egress {
    struct cc_egress_domain *domains;
    size_t count;
};

/* The result lives in the arena. An invalid entry is left out, so *ret is usable after an error too and never allows
 * more than was written. INVALID describes the first such entry; after LIMIT the list is empty. */
CC_MUST_USE int cc_egress_parse(const char *annotation, struct cc_arena *arena, struct cc_egress *ret,
                                struct cc_err *err);

/* Labels of 1 to 63 characters from a-z, 0-9, "-" and "_", joined by dots. */
bool cc_egress_name_is_valid(const char *name);
/* name: lower case, without a final dot. "*.example.org" matches subdomains at any depth, but not example.org. An
 * invalid name matches nothing. */
bool cc_egress_domain_matches(const struct cc_egress_domain *domain, const char *name);
bool cc_egress_allows(const struct cc_egress *egress, const char *name);
/* Whether 443 is one of its ports. */
bool cc_egress_domain_has_https(const struct cc_egress_domain *domain);
/* The Secret whose credential requests for the name get, or NULL. Borrowed. */
const char *cc_egress_secret_of(const struct cc_egress *egress, const char *name);
/* Whether a valid entry names a credential. annotation may be NULL or empty. */
bool cc_egress_has_credentials(const char *annotation);

#endif
