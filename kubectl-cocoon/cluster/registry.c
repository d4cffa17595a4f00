#include "cluster/registry.h"

#include <stdlib.h>

#include "oci/reference.h"

const char *kc_registry_base(const struct kc_app *app) {
    return app->arguments.registry ? app->arguments.registry : getenv("OCI_REGISTRY");
}

int kc_registry_open(struct kc_app *app, const char *base, struct cc_http_registry **ret, struct cc_err *err) {
    struct cc_http_registry_options options = {.user_agent = "kubectl-cocoon"};
    int rc = cc_registry_base_parse(base, &app->arena, &options.base, err);

    return rc ? rc : cc_http_registry_new(app->loop, &options, ret, err);
}

int kc_registry_open_own(struct kc_app *app, struct cc_registry_base *ret_base, struct cc_http_registry **ret,
                         struct cc_err *err) {
    const char *base = kc_registry_base(app);

    if (!base || !*base)
        return cc_err_set(err, CC_INVALID,
                          "no registry is given; set OCI_REGISTRY or --registry to the cluster's registry.url");
    int rc = cc_registry_base_parse(base, &app->arena, ret_base, err);

    return rc ? rc : kc_registry_open(app, base, ret, err);
}
