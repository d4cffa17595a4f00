/* Configuration of vk-cocoon: environment variables only, no flags, no file. An empty value counts as unset wherever
 * there is a default. Every error is fatal and names the variable, its value and what is accepted.
 *
 * Reading comes in two halves because the order of the errors is fixed: between them the caller
 * finds the node address and the API server. */
#ifndef VK_OPTIONS_H
#define VK_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/attributes.h"
#include "base/error.h"
#include "oci/image_grants.h"
#include "meta/encryption_mode.h"
#include "network/guest_options.h"
#include "oci/pages.h"
#include "oci/reference.h"
#include "provider/provider.h"

#define VK_DEFAULT_NODE_NAME "cocoon-pool"
#define VK_DEFAULT_KUBELET_PORT 10250
#define VK_VNC_PASSWORD_BYTES_MAX 8
#define VK_CHUNK_SIZE_MIB_MAX 4096
#define VK_TRANSFER_CONCURRENCY_MAX 256
#define VK_BUDGET_MIB_MAX (1024 * 1024)
#define VK_TRANSFERS_AT_ONCE_MAX 64

/* Where variables come from, so that tests can supply their own. */
struct vk_environment {
    const char *(*getenv)(void *ctx, const char *name); /* NULL = getenv(3) */
    void *ctx;
};

/* Texts live in the arena; never NULL unless said, "" = unset. */
struct vk_options {
    struct cc_arena arena;

    /* first half */
    const char *vnc_password; /* COCOON_MACOS_VNC_PASSWORD, "" = VNC off; never logged */
    const char *peer_addr;    /* VK_PEER_ADDR */
    int peer_port;            /* its port, also dialled on peers */
    const char *snapshot_cpu_class;
    const char *node_name, *node_pool, *provider_id;
    const char *host_node_name; /* VK_HOST_NODE_NAME */
    bool is_autoscaled;         /* VK_AUTOSCALING */
    const char *node_ip;        /* "" = detect */
    const char *kubelet_host;   /* VK_KUBELET_BIND_ADDRESS; "" = all addresses */
    int kubelet_port;           /* VK_KUBELET_PORT; anything malformed silently means 10250 */
    const char *metrics_addr;
    const char *tls_certificate, *tls_key; /* paths */
    const char *client_authorities;        /* VK_CLIENT_CA, a path; "" = the cluster's, from its ConfigMap */

    /* second half */
    int reserve_percent;
    const char *node_cpu, *node_mem, *node_storage, *node_hugepages; /* quantities, "" = ask the host */
    const char *node_pods;                                           /* quantity */
    const char *restore_mode;                                        /* auto, copy, mmap */
    bool saves_only;                                                 /* VK_HIBERNATE_METHOD=save */
    bool checks_snapshot_owner;                                      /* VK_SNAPSHOT_OWNER_CHECK */
    const char *default_network;
    struct vk_grants grants;
    const char *boot_layer; /* "" = that of the installation */
    struct cc_image_grants image_registries;
    struct vk_guest_network_options guest_network;
    bool registry_less;   /* OCI_REGISTRY=none */
    const char *registry; /* as written; "" when registry-less */
    struct cc_registry_base registry_base;
    bool accepts_open_registry; /* OCI_REGISTRY_OPEN */
    int64_t chunk_size_mib, transfer_concurrency, pull_budget_mib;
    enum cc_base_check base_check; /* SNAPSHOT_BASE_CHECK */
    int64_t cache_mib, cache_free_percent, local_copies_mib;
    int64_t late_write_s, pre_copy_s, copy_interval_s;
    int64_t pushes_at_once, pulls_at_once, peer_restores_at_once;
    bool has_default_pushes;
    const char *cocoon_binary, *cocoon_macos_binary;
    const char *root_directory, *leases_path, *staging_directory, *snapshot_directory, *cgroup_parent;
    const char *control_socket; /* NULL = off */
    bool host_namespaces;
    bool hibernates_on_shutdown; /* VK_HIBERNATE_ON_SHUTDOWN */
    bool hibernates_on_any_stop; /* its value `always` */
    enum cc_encryption_mode encryption;
    const char *key_namespace;
    bool requires_kvm;    /* VK_REQUIRE_KVM */
    bool serving_request; /* VK_SERVING_CSR: ask the cluster for the serving certificate */
};

/* Up to and including the texts of the node's identity. options: zeroed. */
CC_MUST_USE int vk_options_read_identity(const struct vk_environment *environment, struct vk_options *options,
                                         struct cc_err *err);
/* The rest. */
CC_MUST_USE int vk_options_read_rest(const struct vk_environment *environment, struct vk_options *options,
                                     struct cc_err *err);
void vk_options_done(struct vk_options *options);

/* A variable, "" when unset. */
const char *vk_environment_text(const struct vk_environment *environment, const char *name);

#endif
