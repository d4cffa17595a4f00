/* The flags of `credential`, and --credential. Errors are INVALID and quote no value, which may be a key by mistake.
 * Pure. */
#ifndef KC_ARGS_CREDENTIALS_H
#define KC_ARGS_CREDENTIALS_H

#include "base/strmap.h"
#include "meta/egress.h"

#define KC_DOMAINS_MAX 64
#define KC_REPOSITORIES_MAX 10 /* each takes six of a Secret's paths */

struct kc_credential_arguments {
    const char *domains[KC_DOMAINS_MAX];
    const char *repositories[KC_REPOSITORIES_MAX];       /* URLs */
    const char *replacements[CC_EGRESS_CREDENTIALS_MAX]; /* create, claim, fork: each is DOMAIN=SECRET */
    int domain_count, repository_count, replacement_count;
    const char *header, *username;
    bool is_bearer;
};

/* The value is borrowed. */
CC_MUST_USE int kc_arguments_add_domain(struct kc_credential_arguments *arguments, const char *value,
                                        struct cc_err *err);
CC_MUST_USE int kc_arguments_add_repository(struct kc_credential_arguments *arguments, const char *value,
                                            struct cc_err *err);
CC_MUST_USE int kc_arguments_add_credential(struct kc_credential_arguments *arguments, const char *value,
                                            struct cc_err *err);
/* The Secret's key `domains` for --domain and --git, in the arena. */
const char *kc_credential_domains(const struct kc_credential_arguments *arguments, struct cc_arena *arena);
/* The lower-case domain and the Secret of the --credential with that index, in the arena. */
struct cc_pair kc_replaced_credential(const struct kc_credential_arguments *arguments, int index,
                                      struct cc_arena *arena);
/* The Secrets of --credential by lower-case domain, in the arena. */
struct cc_strmap kc_replaced_credentials(const struct kc_credential_arguments *arguments, struct cc_arena *arena);

#endif
