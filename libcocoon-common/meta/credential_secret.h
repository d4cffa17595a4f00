/* A Secret of the type CC_SECRET_TYPE_CREDENTIAL. Its key `domains` has the exact names to which it may be sent,
 * separated by commas or white space. `header` is Authorization by default. It has either `value`, or `username` and
 * `password` for basic authentication. A final line break of any key is ignored. Pure. */
#ifndef CC_META_CREDENTIAL_SECRET_H
#define CC_META_CREDENTIAL_SECRET_H

#include <jansson.h>

#include "base/arena.h"
#include "base/attributes.h"
#include "base/error.h"
#include "base/strmap.h"

#define CC_CREDENTIAL_DEFAULT_HEADERS "Authorization,X-Api-Key,Api-Key,X-Goog-Api-Key" /* that nodes allow */
#define CC_CREDENTIAL_HEADER_BYTES_MAX 64
#define CC_CREDENTIAL_VALUE_BYTES_MAX 4096

struct cc_credential {
    struct cc_strlist domains; /* lower case; 1 to CC_EGRESS_DOMAINS_MAX */
    const char *header;        /* lower-case letters, digits and "-" */
    const char *value;         /* the header's whole value: printable ASCII, not empty */
};

/* secret: as the API server returns it. The result lives in the arena. INVALID gives the cause and the remedy, and
 * quotes nothing of the Secret's data. */
CC_MUST_USE int cc_credential_parse(const json_t *secret, struct cc_arena *arena, struct cc_credential *ret,
                                    struct cc_err *err);

#endif
