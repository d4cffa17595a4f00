/* The registry client of `kubectl cocoon`. It uses the caller's own credentials. */
#ifndef KC_CLUSTER_REGISTRY_H
#define KC_CLUSTER_REGISTRY_H

#include "cluster/context.h"
#include "oci/http_registry.h"

/* --registry, else OCI_REGISTRY; borrowed. NULL or "" when neither is set. */
const char *kc_registry_base(const struct kc_app *app);
/* No network traffic yet. The caller cc_http_registry_free()s. INVALID when the base is malformed. */
CC_MUST_USE int kc_registry_open(struct kc_app *app, const char *base, struct cc_http_registry **ret,
                                 struct cc_err *err);
/* The same for kc_registry_base, which is parsed into the app's arena. INVALID when it is not set. */
CC_MUST_USE int kc_registry_open_own(struct kc_app *app, struct cc_registry_base *ret_base,
                                     struct cc_http_registry **ret, struct cc_err *err);

#endif
