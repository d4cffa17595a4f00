/* Restricts a registry client whose host an untrusted user has chosen. */
#ifndef CC_OCI_UNTRUSTED_REGISTRY_H
#define CC_OCI_UNTRUSTED_REGISTRY_H

#include "oci/credentials.h"
#include "oci/http_registry.h"

#define CC_UNTRUSTED_MANIFEST_BYTES_MAX ((size_t)1 << 20)

struct cc_untrusted_registry {
    enum cc_registry_logins logins;
    /* Whether the administrator allows this host (in lower case, without brackets), whatever its address. */
    CC_NO_YIELD bool (*is_listed)(void *ctx, const char *host, int port);
    void *ctx; /* borrowed until the registry is freed */
};
/* Call before the first request. Unless their host is listed, requests then fail with DENIED if they would connect to a
 * loopback, link-local or metadata address, or go to another host in plain HTTP. That includes redirects and token
 * servers. Errors quote no response body, and reads never ask for push scope. */
void cc_http_registry_distrust(struct cc_http_registry *registry, const struct cc_untrusted_registry *rules);

#endif
