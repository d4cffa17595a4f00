#include "oci/untrusted_registry.h"

#include "http/address_guard.h"
#include "oci/http_registry_internal.h"

void cc_http_registry_distrust(struct cc_http_registry *registry, const struct cc_untrusted_registry *rules) {
    registry->is_untrusted = true;
    registry->rules = *rules;
    registry->guarded_client = cc_registry_client_new(registry);
    cc_http_client_guard(registry->guarded_client, (struct cc_address_guard){cc_registry_allows_address, registry});
    cc_registry_credential_sources_limit(registry->credentials, rules->logins);
}
