/* A Secret of the type CC_SECRET_TYPE_CREDENTIAL. Its key `domains` says where it may be sent: items NAME or NAME/PATH,
 * separated by commas or white space. A last segment "*" stands for any rest of a path. Paths share this key with the
 * names so that 0.5.0, which could not enforce them, finds the Secret invalid.
 *
 * `header` is Authorization by default. It has either `value`, or `username` and `password` for basic authentication.
 * A final line break of any key is ignored. Pure. */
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
#define CC_CREDENTIAL_PATHS_MAX 64
#define CC_CREDENTIAL_PATHS_BYTES_MAX 4096 /* of all items NAME/PATH together */

struct cc_credential {
    struct cc_strlist domains; /* lower-case names that get it for every path; up to CC_EGRESS_DOMAINS_MAX */
    const char *header;        /* lower-case letters, digits and "-" */
    const char *value;         /* the header's whole value: printable ASCII, not empty */
    struct cc_strlist paths;   /* NAME/PATH, for names that are not in `domains`. One of the lists may be empty */
};

/* secret: as the API server returns it. The result lives in the arena. INVALID gives the cause and the remedy, and
 * quotes nothing of the Secret's data. */
CC_MUST_USE int cc_credential_parse(const json_t *secret, struct cc_arena *arena, struct cc_credential *ret,
                                    struct cc_err *err);
/* The paths to which that lower-case name is limited, each from its first slash on. The list lives in the arena. */
struct cc_strlist cc_credential_paths_of(const struct cc_credential *credential, const char *name,
                                         struct cc_arena *arena);

#endif
