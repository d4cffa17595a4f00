#include "oci/plain_http.h"

#include "base/text.h"
#include "oci/http_registry_internal.h"

bool cc_registry_invites_fallback(const char *host) {
    return cc_registry_host_is_private(host) || cc_text_ends_with(host, ".local") || cc_text_contains(host, ".local:");
}

CC_YIELDS static bool responds(const char *host, bool is_plain_http) {
    const struct cc_http_registry_options options = {.base = {host, "", is_plain_http}};
    struct cc_http_registry *registry = NULL;

    if (cc_http_registry_new(cc_loop_current(), &options, &registry, NULL) != 0)
        return false;
    CC_DEADLINE_MS(CC_PLAIN_HTTP_PING_MS);
    int rc = cc_registry_ping(registry, &(struct cc_err){0});

    cc_http_registry_free(registry);
    return rc == 0;
}

bool cc_registry_needs_plain_http(const char *host) {
    return cc_registry_host_is_private(host) && !responds(host, false) && responds(host, true);
}
