#include "args/credentials.h"

#include <ctype.h>

#include "base/text.h"

#define TYPE_PREFIX "secret/" /* as `-o name` prints it */

static struct cc_pair split(const char *assignment, struct cc_arena *arena) {
    size_t length = strcspn(assignment, "=");
    char *domain = cc_arena_printf(arena, "%.*s", (int)length, assignment);
    const char *secret = assignment[length] ? assignment + length + 1 : "";

    for (char *at = domain; *at; at++)
        *at = (char)tolower((unsigned char)*at);
    return (struct cc_pair){domain, cc_text_starts_with(secret, TYPE_PREFIX) ? secret + strlen(TYPE_PREFIX) : secret};
}

struct cc_strmap kc_replaced_credentials(const struct kc_credential_arguments *arguments, struct cc_arena *arena) {
    struct cc_strmap secrets = {0};

    for (int i = 0; i < arguments->replacement_count; i++) {
        struct cc_pair pair = split(arguments->replacements[i], arena);
        cc_strmap_set(&secrets, arena, pair.key, pair.value);
    }
    return secrets;
}

int kc_arguments_add_credential(struct kc_credential_arguments *arguments, const char *value, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strmap earlier = kc_replaced_credentials(arguments, &arena);
    struct cc_pair pair = split(value, &arena);

    if (!cc_egress_name_is_valid(pair.key) || !cc_name_is_dns1123_subdomain(pair.value))
        return cc_err_set(err, CC_INVALID,
                          "--credential: expected DOMAIN=SECRET, such as api.example.com=my-key; `kubectl cocoon "
                          "credential` creates the Secret");
    if (cc_strmap_has(&earlier, pair.key) || earlier.count == CC_EGRESS_CREDENTIALS_MAX)
        return cc_err_set(err, CC_INVALID, "--credential may be given once for each of at most %d domains",
                          CC_EGRESS_CREDENTIALS_MAX);
    arguments->replacements[arguments->replacement_count++] = value;
    return 0;
}

/* The parser of the Secret checks the names. */
int kc_arguments_add_domain(struct kc_credential_arguments *arguments, const char *value, struct cc_err *err) {
    if (arguments->domain_count == KC_DOMAINS_MAX || !cc_utf8_is_valid(value, strlen(value)))
        return cc_err_set(err, CC_INVALID, "--domain takes a domain name, and may be given %d times", KC_DOMAINS_MAX);
    arguments->domains[arguments->domain_count++] = value;
    return 0;
}
