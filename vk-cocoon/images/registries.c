#include "images/registries.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/text.h"
#include "oci/untrusted_registry.h"

struct client {
    const struct vk_http_registries *settings;
    const struct cc_image_ref *ref;
    const char *namespace;
    bool is_own_host;
    struct cc_http_registry *http;
};

static const char *variable(void *ctx, const char *name) {
    const struct client *client = ctx;

    /* It describes the snapshot registry, and would send the ECR login to any other host. */
    if (cc_text_equal(name, "OCI_ECR_REGION") && !client->is_own_host)
        return NULL;
    return client->settings->getenv ? client->settings->getenv(client->settings->getenv_ctx, name) : getenv(name);
}

CC_NO_YIELD static bool is_listed(void *ctx, const char *host, int port) {
    const struct client *client = ctx;

    return cc_image_grants_open(&client->settings->allowed, client->namespace, client->ref, host, port);
}

CC_NO_YIELD static int open_client(void *ctx, const struct cc_image_ref *ref, const struct vk_image_access *access,
                                   struct cc_registry *ret, void **ret_handle, struct cc_err *err) {
    const struct vk_http_registries *settings = ctx;
    struct client *client cc_cleanup(cc_free_p) = CC_NEW(struct client);
    const struct cc_http_registry_options options = {
        .base = {ref->host, "", cc_image_host_is_plain(&settings->allowed, settings->own, ref->host)},
        .user_agent = settings->user_agent,
        .getenv = variable,
        .getenv_ctx = client};

    client->settings = settings;
    client->ref = ref;
    client->namespace = access->namespace;
    client->is_own_host = settings->own && cc_registry_host_equal(ref->host, settings->own->host);
    int rc = cc_http_registry_new(cc_loop_current(), &options, &client->http, err);

    if (rc != 0)
        return rc;
    cc_http_registry_distrust(client->http, &(struct cc_untrusted_registry){
                                                access->is_given ? CC_LOGINS_ALL : CC_LOGINS_NONE, is_listed, client});
    *ret = cc_http_registry_port(client->http);
    *ret_handle = cc_take(client);
    return 0;
}

CC_YIELDS static void close_client(void *handle) {
    struct client *client = handle;

    cc_http_registry_free(client->http);
    free(client);
}

struct vk_registries vk_http_registries_port(struct vk_http_registries *settings) {
    return (struct vk_registries){open_client, close_client, settings};
}
