#include "args/credentials.h"

#include <ctype.h>

#include "base/text.h"
#include "meta/egress.h"

#define TYPE_PREFIX "secret/" /* as `-o name` prints it */

static struct cc_pair split(const char *assignment, struct cc_arena *arena) {
    size_t length = strcspn(assignment, "=");
    char *domain = cc_arena_printf(arena, "%.*s", (int)length, assignment);
    const char *secret = assignment[length] ? assignment + length + 1 : "";

    for (char *at = domain; *at; at++)
        *at = (char)tolower((unsigned char)*at);
    return (struct cc_pair){domain, cc_text_starts_with(secret, TYPE_PREFIX) ? secret + strlen(TYPE_PREFIX) : secret};
}

struct cc_strmap kc_replaced_credentials(const struct kc_arguments *arguments, struct cc_arena *arena) {
    struct cc_strmap secrets = {0};

    for (int i = 0; i < arguments->replaced_credentials.count; i++) {
        struct cc_pair pair = split(arguments->replaced_credentials.items[i], arena);
        cc_strmap_set(&secrets, arena, pair.key, pair.value);
    }
    return secrets;
}

int kc_arguments_add_credential(struct kc_arguments *arguments, const char *value, struct cc_err *err) {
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
    arguments->replaced_credentials.items[arguments->replaced_credentials.count++] = value;
    return 0;
}

/* The parser of the Secret checks the names. */
int kc_arguments_add_domain(struct kc_arguments *arguments, const char *value, struct cc_err *err) {
    struct kc_values *domains = &arguments->credential.domains;

    if (domains->count == KC_VALUES_MAX || !cc_utf8_is_valid(value, strlen(value)))
        return cc_err_set(err, CC_INVALID, "--domain takes a domain name, and may be given %d times", KC_VALUES_MAX);
    domains->items[domains->count++] = value;
    return 0;
}

int kc_arguments_check_credentials(const struct kc_arguments *arguments, struct cc_err *err) {
    const struct kc_credential_arguments *own = &arguments->credential;

    if (arguments->replaced_credentials.count > 0 && arguments->command != KC_CLAIM && arguments->command != KC_FORK)
        return cc_err_set(err, CC_INVALID, "--credential belongs to claim and fork");
    if (arguments->command != KC_CREDENTIAL)
        return own->domains.count > 0 || own->header || own->username || own->is_bearer
                   ? cc_err_set(err, CC_INVALID, "--domain, --header, --username and --bearer belong to credential")
                   : 0;
    if (own->domains.count == 0)
        return cc_err_set(err, CC_INVALID, "credential needs --domain for each name that may receive the key");
    if (own->username && own->is_bearer)
        return cc_err_set(err, CC_INVALID, "--username cannot be combined with --bearer");
    if (arguments->wait)
        return cc_err_set(err, CC_INVALID, "credential does not wait; running guests use a new key within 90 s");
    return 0;
}
