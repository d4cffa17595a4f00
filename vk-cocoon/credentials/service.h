/* Keeps the proxy in step with the guests, their Secrets and the CA, and then has the firewall admit the guests.
 * Without a guest it reads nothing and runs no process. */
#ifndef VK_CREDENTIALS_SERVICE_H
#define VK_CREDENTIALS_SERVICE_H

#include "aio/loop.h"
#include "firewall/proxied.h"
#include "kube/client.h"
#include "network/credentials.h"
#include "network/guest_options.h"
#include "runtime/host_namespaces.h"

struct vk_credentials;
/* Everything is borrowed until the service is freed. */
struct vk_credentials_options {
    const struct vk_guest_network_options *settings;
    const struct cc_kube *kube;
    CC_YIELDS int (*admit)(void *ctx, struct vk_admission admission, struct cc_err *err); /* see vk_firewall_admit */
    void *ctx;
    const struct vk_host_namespaces_options *namespaces; /* the host's, if this process is in a container */
};

struct vk_credentials *vk_credentials_new(struct cc_loop *loop, const struct vk_credentials_options *options);
/* Ends the proxy. After the provider, and before the firewall. NULL is fine. */
CC_YIELDS void vk_credentials_free(struct vk_credentials *service);
/* NULL if the node had the settings, kernel and program at start; otherwise a literal with the cause and the remedy. */
const char *vk_credentials_why_unsupported(const struct vk_credentials *service);
/* See vk_proxy_clients_fn. */
void vk_credentials_set_clients(struct vk_credentials *service, const struct vk_proxy_client *clients, size_t count);
struct vk_credentials_port vk_credentials_port(struct vk_credentials *service);

#endif
