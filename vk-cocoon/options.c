#include "options.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/quantity.h"
#include "base/text.h"
#include "oci/late_write.h"
#include "removed_options.h"
#include "runtime/cli_arguments.h"
#include "snapshots/snapshots.h"

const char *vk_environment_text(const struct vk_environment *environment, const char *name) {
    const char *value = environment && environment->getenv ? environment->getenv(environment->ctx, name) : getenv(name);
    return value ? value : "";
}

/* --- single variables -------------------------------------------------------------------------------------------- */

struct reader {
    const struct vk_environment *environment;
    struct vk_options *options;
};

static const char *text_of(const struct reader *reader, const char *name, const char *fallback) {
    const char *value = vk_environment_text(reader->environment, name);
    return cc_arena_strdup(&reader->options->arena, cc_text_or(value, fallback));
}

/* A malformed number is fatal. */
static int read_int(const struct reader *reader, const char *name, int64_t fallback, int64_t min, int64_t max,
                    int64_t *ret, struct cc_err *err) {
    const char *value = vk_environment_text(reader->environment, name);
    if (!*value) {
        *ret = fallback;
        return CC_OK;
    }
    if (!cc_parse_int64(value, min, max, ret))
        return cc_err_set(err, CC_INVALID, "parse %s=\"%s\": must be a whole number from %lld to %lld", name, value,
                          (long long)min, (long long)max);
    return CC_OK;
}

/* A malformed boolean keeps the default. */
static bool read_bool(const struct reader *reader, const char *name, bool fallback) {
    bool value = fallback;
    cc_ignore(cc_parse_bool(vk_environment_text(reader->environment, name), &value), "malformed keeps the default");
    return value;
}

static int read_quantity(const struct reader *reader, const char *name, const char *fallback, const char **ret,
                         struct cc_err *err) {
    const char *value = text_of(reader, name, fallback);
    struct cc_quantity quantity;
    struct cc_err cause;
    if (*value && cc_quantity_parse(value, &quantity, &cause))
        return cc_err_set(err, CC_INVALID,
                          "parse %s=\"%s\": must be a Kubernetes quantity such as 8, 500m or 64Gi (%s)", name, value,
                          cause.msg);
    if (*value && quantity.negative && !cc_quantity_is_zero(&quantity))
        return cc_err_set(err, CC_INVALID, "parse %s=\"%s\": must be a quantity of 0 or more", name, value);
    *ret = value;
    return CC_OK;
}

/* --- first half --------------------------------------------------------------------------------------------------- */

/* The stricter of the two published rules. The value is a secret: it is not in the message. */
static int check_vnc_password(const char *password, struct cc_err *err) {
    bool is_bad = strlen(password) > VK_VNC_PASSWORD_BYTES_MAX;
    for (const char *c = password; *c; c++)
        is_bad = is_bad || iscntrl((unsigned char)*c) || isspace((unsigned char)*c) || *c == '"';
    if (is_bad)
        return cc_err_set(err, CC_INVALID,
                          "COCOON_MACOS_VNC_PASSWORD: must be at most %d bytes without control "
                          "characters, blanks or double quotes",
                          VK_VNC_PASSWORD_BYTES_MAX);
    return CC_OK;
}

/* host:port as Go's net.SplitHostPort cuts it; an IPv6 host needs brackets. */
static int read_peer_addr(const struct reader *reader, struct cc_err *err) {
    struct vk_options *options = reader->options;
    /* Variable VK_PEER_ADDR (`:12501`): The node serves its snapshots there, and asks other nodes on the same port. */
    options->peer_addr = text_of(reader, "VK_PEER_ADDR", ":12501");
    const char *colon = strrchr(options->peer_addr, ':');
    int64_t port = 0;
    bool is_good = colon && cc_parse_int64(colon + 1, 1, 65535, &port) && colon[1] != '+';
    if (is_good) {
        size_t host_bytes = (size_t)(colon - options->peer_addr);
        const char *host = options->peer_addr;
        bool is_bracketed = host_bytes >= 2 && host[0] == '[' && host[host_bytes - 1] == ']';
        is_good = is_bracketed ||
                  (!memchr(host, ':', host_bytes) && !memchr(host, '[', host_bytes) && !memchr(host, ']', host_bytes));
    }
    if (!is_good)
        return cc_err_set(err, CC_INVALID,
                          "parse VK_PEER_ADDR=\"%s\": must be host:port, :port or [v6]:port with a port "
                          "from 1 to 65535",
                          options->peer_addr);
    options->peer_port = (int)port;
    return CC_OK;
}

static int check_node_ip(const char *ip, struct cc_err *err) {
    unsigned char bytes[sizeof(struct in6_addr)];
    if (*ip && inet_pton(AF_INET, ip, bytes) != 1 && inet_pton(AF_INET6, ip, bytes) != 1)
        return cc_err_set(err, CC_INVALID,
                          "VK_NODE_IP=\"%s\": must be an IPv4 or IPv6 address, or unset for the first "
                          "IPv4 address of this host that is not loopback",
                          ip);
    return CC_OK;
}

static int read_identity(const struct reader *reader, struct cc_err *err) {
    struct vk_options *options = reader->options;
    /* Variable VK_SNAPSHOT_CPU_CLASS (none): The label `cocoonstack.io/snapshot-cpu-class`, which
     * `snapshotCompatibilityClass` selects. The agent refuses to start while it has a started pod that selects another
     * class. */
    options->snapshot_cpu_class = text_of(reader, "VK_SNAPSHOT_CPU_CLASS", "");
    if (!cc_name_is_label_value(options->snapshot_cpu_class))
        return cc_err_set(err, CC_INVALID,
                          "VK_SNAPSHOT_CPU_CLASS=\"%s\": must be a Kubernetes label value (at most 63 of "
                          "A-Z a-z 0-9 - _ . with a letter or digit at both ends)",
                          options->snapshot_cpu_class);
    /* Variable VK_NODE_NAME (`cocoon-pool`): The virtual Node's name, which must be a DNS-1123 subdomain and unique for
     * each host. Beyond 63 characters, the Node has no label `kubernetes.io/hostname`. */
    options->node_name = text_of(reader, "VK_NODE_NAME", VK_DEFAULT_NODE_NAME);
    if (!cc_name_is_dns1123_subdomain(options->node_name))
        return cc_err_set(err, CC_INVALID,
                          "VK_NODE_NAME=\"%s\": must be a DNS-1123 subdomain (at most 253 of a-z 0-9 - . "
                          "with a letter or digit at both ends), unique per host",
                          options->node_name);
    /* Variable VK_HOST_NODE_NAME (none): The Node of the host's own kubelet, which drains and autoscalers need. */
    const char *host = options->host_node_name = text_of(reader, "VK_HOST_NODE_NAME", "");
    if (*host && (!cc_name_is_dns1123_subdomain(host) || cc_text_equal(host, options->node_name)))
        return cc_err_set(err, CC_INVALID,
                          "VK_HOST_NODE_NAME=\"%s\": must be the name of the Node of this host's own kubelet, which "
                          "differs from VK_NODE_NAME; leave it unset on a host without a kubelet",
                          host);
    /* Variable VK_AUTOSCALING (`false`): Guests start only on a host that is protected from autoscalers. It needs
     * `VK_HOST_NODE_NAME`. */
    options->is_autoscaled = read_bool(reader, "VK_AUTOSCALING", false);
    if (options->is_autoscaled && !*host)
        return cc_err_set(err, CC_INVALID,
                          "VK_AUTOSCALING needs VK_HOST_NODE_NAME, the Node that the autoscaler manages");
    /* Variable VK_NODE_POOL (`default`): The label `cocoonstack.io/pool`, which `spec.nodePool` selects. */
    options->node_pool = text_of(reader, "VK_NODE_POOL", "default");
    /* Upstream finds out at registration, which ends the process as well. */
    if (!cc_name_is_label_value(options->node_pool))
        return cc_err_set(err, CC_INVALID,
                          "VK_NODE_POOL=\"%s\": must be a Kubernetes label value (at most 63 of A-Z a-z "
                          "0-9 - _ . with a letter or digit at both ends)",
                          options->node_pool);
    /* Variable VK_PROVIDER_ID (none): `spec.providerID` of a new Node, which keeps cloud controllers from deleting
     * it. */
    options->provider_id = text_of(reader, "VK_PROVIDER_ID", "");
    /* Variable VK_NODE_IP (the first IPv4 address that is not loopback): The InternalIP, IPv4 or IPv6. */
    options->node_ip = text_of(reader, "VK_NODE_IP", "");
    return check_node_ip(options->node_ip, err);
}

int vk_options_read_identity(const struct vk_environment *environment, struct vk_options *options, struct cc_err *err) {
    struct reader reader = {environment, options};
    /* Variable COCOON_MACOS_VNC_PASSWORD (none): Gives each macOS guest a display, on the port in its pod's annotation
     * `vm.cocoonstack.io/vnc-port`, from 5900 to 5999. It has at most 8 bytes, and no white space, control characters
     * or double quotes. */
    options->vnc_password = text_of(&reader, "COCOON_MACOS_VNC_PASSWORD", "");
    int rc = check_vnc_password(options->vnc_password, err);
    if (!rc)
        rc = read_peer_addr(&reader, err);
    if (!rc)
        rc = read_identity(&reader, err);
    if (rc)
        return rc;

    int64_t port = VK_DEFAULT_KUBELET_PORT;
    /* Variable VK_KUBELET_PORT (10250): The port of the kubelet API, which the Node advertises. An invalid value means
     * the default. */
    cc_ignore(cc_parse_int64(vk_environment_text(environment, "VK_KUBELET_PORT"), 1, 65535, &port),
              "anything else silently means the default");
    options->kubelet_port = (int)port;
    /* Variable VK_KUBELET_BIND_ADDRESS (all): The IPv4 address of the kubelet API. */
    options->kubelet_host = text_of(&reader, "VK_KUBELET_BIND_ADDRESS", "");
    if (*options->kubelet_host && inet_pton(AF_INET, options->kubelet_host, &(struct in_addr){0}) != 1)
        return cc_err_set(err, CC_INVALID,
                          "VK_KUBELET_BIND_ADDRESS=\"%s\": must be an IPv4 address, or unset for all addresses",
                          options->kubelet_host);
    /* Variable VK_METRICS_ADDR (`:9091`): Serves `/healthz` and `/readyz` to everyone, and `/metrics` with a token. It
     * cannot be turned off. */
    options->metrics_addr = text_of(&reader, "VK_METRICS_ADDR", ":9091");
    /* Variable VK_TLS_CERT (`/etc/cocoon/vk/tls/vk-kubelet.crt`): The serving certificate with its chain, as PEM. */
    options->tls_certificate = text_of(&reader, "VK_TLS_CERT", "/etc/cocoon/vk/tls/vk-kubelet.crt");
    /* Variable VK_TLS_KEY (`/etc/cocoon/vk/tls/vk-kubelet.key`): The serving certificate's key, as PEM. */
    options->tls_key = text_of(&reader, "VK_TLS_KEY", "/etc/cocoon/vk/tls/vk-kubelet.key");
    /* Variable VK_CLIENT_CA (the cluster's): A PEM file with the CAs of client certificates. The cluster's are read
     * every minute from the ConfigMap `kube-system/extension-apiserver-authentication`. */
    options->client_authorities = text_of(&reader, "VK_CLIENT_CA", "");
    return CC_OK;
}

/* --- second half -------------------------------------------------------------------------------------------------- */

static int read_resources(const struct reader *reader, struct cc_err *err) {
    struct vk_options *options = reader->options;
    /* Variable VK_RESERVE_PERCENT (20): The share of the CPUs, memory, storage and huge pages that is not allocatable,
     * from 0 to 100. */
    const char *reserve = text_of(reader, "VK_RESERVE_PERCENT", "20");
    int64_t percent;
    if (!cc_parse_int64(reserve, 0, 100, &percent))
        return cc_err_set(err, CC_INVALID, "parse VK_RESERVE_PERCENT=\"%s\": must be 0-100", reserve);
    options->reserve_percent = (int)percent;

    const struct {
        const char *name, *fallback;
        const char **ret;
    } quantities[] = {
        /* Variable VK_NODE_CPU (the CPUs that the process may use): The Node's capacity of `cpu`. */
        /* Variable VK_NODE_MEM (MemTotal): The Node's capacity of `memory`. */
        {"VK_NODE_CPU", "", &options->node_cpu},
        {"VK_NODE_MEM", "", &options->node_mem},
        /* Variable VK_NODE_STORAGE (the file system of `COCOON_ROOT_DIR`): The Node's capacity of `ephemeral-storage`.
         * If it is unset, the allocatable storage follows the free space every minute. */
        /* Variable VK_NODE_HUGEPAGES (the host's): The Node's capacity of huge pages; 0 is none. */
        {"VK_NODE_STORAGE", "", &options->node_storage},
        {"VK_NODE_HUGEPAGES", "", &options->node_hugepages},
        /* Variable VK_NODE_PODS (256): The Node's capacity of `pods`. */
        {"VK_NODE_PODS", "256", &options->node_pods},
    };
    for (size_t i = 0; i < CC_ARRAY_LENGTH(quantities); i++) {
        int rc = read_quantity(reader, quantities[i].name, quantities[i].fallback, quantities[i].ret, err);
        if (rc)
            return rc;
    }
    return CC_OK;
}

static int read_restore_mode(const struct reader *reader, struct cc_err *err) {
    struct vk_options *options = reader->options;
    /* Variable VK_RESTORE_MODE (`auto`): How memory is restored: `mmap` or `copy`. `auto` is `mmap` with cocoon-qemu,
     * which then shares memory and disk, and otherwise `copy`. After the hypervisor refuses a mode, the agent copies
     * until it restarts. Windows guests are always copied. */
    return vk_restore_mode_parse(text_of(reader, "VK_RESTORE_MODE", "auto"), &options->restore_mode, err);
}

static int read_choice(const struct reader *reader, const char *name, const char *usual, const char *other,
                       bool *ret_is_other, struct cc_err *err) {
    const char *value = text_of(reader, name, usual);
    *ret_is_other = cc_text_equal_fold(value, other);
    if (!*ret_is_other && !cc_text_equal_fold(value, usual))
        return cc_err_set(err, CC_INVALID, "%s=\"%s\": must be %s or %s", name, value, usual, other);
    return CC_OK;
}

static int read_base_check(const struct reader *reader, struct cc_err *err) {
    bool reads_at_once;
    /* Variable SNAPSHOT_BASE_CHECK (`deferred`): With `content`, a push always reads back the packs that it reuses
     * before it ends. */
    int rc = read_choice(reader, "SNAPSHOT_BASE_CHECK", "deferred", "content", &reads_at_once, err);
    reader->options->base_check = reads_at_once ? CC_BASE_CHECK_CONTENT : CC_BASE_CHECK_DEFERRED;
    return rc;
}

static int read_hibernate_method(const struct reader *reader, struct cc_err *err) {
    /* Variable VK_HIBERNATE_METHOD (`auto`): `save` hibernates without `vm hibernate`, and so loses what a guest does
     * during the push. */
    return read_choice(reader, "VK_HIBERNATE_METHOD", "auto", "save", &reader->options->saves_only, err);
}

static int read_registry(const struct reader *reader, struct cc_err *err) {
    struct vk_options *options = reader->options;
    const char *registry = text_of(reader, "OCI_REGISTRY", "");
    if (!*registry)
        return cc_err_set(err, CC_INVALID,
                          "OCI_REGISTRY must be set: [http://]host[:port][/path], or none to keep snapshots on "
                          "this node only");
    options->accepts_open_registry = read_bool(reader, "OCI_REGISTRY_OPEN", false);
    options->registry_less = cc_text_equal(registry, "none");
    options->registry = options->registry_less ? "" : registry;
    if (options->registry_less)
        return CC_OK;
    return cc_registry_base_parse(registry, &options->arena, &options->registry_base, err);
}

static int read_transfers(const struct reader *reader, struct cc_err *err) {
    struct vk_options *options = reader->options;
    const struct {
        const char *name;
        int64_t fallback, max;
        bool zero_is_default;
        int64_t *ret;
    } numbers[] = {
        /* Variable SNAPSHOT_CHUNK_SIZE_MIB (0): Any value from 1 to 64 keeps packs near 16 MiB, for a registry that
           limits uploads; 0 is off. */
        {"SNAPSHOT_CHUNK_SIZE_MIB", 0, VK_CHUNK_SIZE_MIB_MAX, false, &options->chunk_size_mib},
        /* Variable SNAPSHOT_TRANSFER_CONCURRENCY (8): The chunks in flight in one pull of format v2, up to 256. */
        {"SNAPSHOT_TRANSFER_CONCURRENCY", 8, VK_TRANSFER_CONCURRENCY_MAX, true, &options->transfer_concurrency},
        /* Variable SNAPSHOT_PULL_BUDGET_MIB (2048): The disk space for the chunks that a pull of format v2
         * prefetches. */
        {"SNAPSHOT_PULL_BUDGET_MIB", 2048, VK_BUDGET_MIB_MAX, true, &options->pull_budget_mib},
        /* Variable SNAPSHOT_CACHE_MIB (4096): The cache of packs in `VK_STAGING_DIR/packs`; 0 is off. A pack stays
         * until it is unused for 24 hours. */
        {"SNAPSHOT_CACHE_MIB", VK_PACK_CACHE_MIB, VK_BUDGET_MIB_MAX, false, &options->cache_mib},
        /* Variable SNAPSHOT_CACHE_FREE_PERCENT (20): The share of its disk that the cache of packs keeps free. Keep it
         * above the eviction threshold of a kubelet on that disk. */
        {"SNAPSHOT_CACHE_FREE_PERCENT", CC_PACK_CACHE_FREE_PERCENT, 100, true, &options->cache_free_percent},
        /* Variable VK_LOCAL_COPIES_MIB (a tenth of the disk): The limit of a namespace's local copies that have no
         * pod. */
        {"VK_LOCAL_COPIES_MIB", 0, INT32_MAX, false, &options->local_copies_mib},
        /* Variable VK_LATE_WRITE_SECONDS (60): The wait after a tag's write times out. Lower it only if neither the
         * registry nor a proxy can carry a request out that late. */
        {"VK_LATE_WRITE_SECONDS", CC_LATE_WRITE_MS / 1000, CC_LATE_WRITE_MS / 1000, false, &options->late_write_s},
        /* Variable VK_PRE_COPY_SECONDS (120): How long a move or drain may upload while the guest runs, up to 3600; 0
         * is off. The wait for a push slot counts, so raise it for large guests or full hosts. */
        {"VK_PRE_COPY_SECONDS", 120, VK_PREFETCH_MS_MAX / 1000, false, &options->pre_copy_s},
        /* Variable VK_COPY_INTERVAL_SECONDS (3600): How often each running guest is copied to the registry, up to a
         * week; 0 is never. */
        {"VK_COPY_INTERVAL_SECONDS", 3600, INT64_C(7) * 24 * 3600, false, &options->copy_interval_s},
        /* Variable SNAPSHOT_PUSH_CONCURRENCY (2): Concurrent pushes, up to 64, besides one named snapshot and one
         * checkpoint. The default is 1 if the spool has less free space than the host has memory. On a saturated link,
         * two pushes stop each guest twice as long as one. */
        {"SNAPSHOT_PUSH_CONCURRENCY", VK_PUSHES_AT_ONCE, VK_TRANSFERS_AT_ONCE_MAX, true, &options->pushes_at_once},
        /* Variable SNAPSHOT_PULL_CONCURRENCY (2): Concurrent pulls, up to 64. Those of format v1 are not limited. */
        {"SNAPSHOT_PULL_CONCURRENCY", VK_PULLS_AT_ONCE, VK_TRANSFERS_AT_ONCE_MAX, true, &options->pulls_at_once},
        /* Variable SNAPSHOT_PEER_CONCURRENCY (2): Concurrent fetches from other nodes, up to 64. */
        {"SNAPSHOT_PEER_CONCURRENCY", VK_PEER_RESTORES_AT_ONCE, VK_TRANSFERS_AT_ONCE_MAX, true,
         &options->peer_restores_at_once},
    };
    for (size_t i = 0; i < CC_ARRAY_LENGTH(numbers); i++) {
        int rc = read_int(reader, numbers[i].name, numbers[i].fallback, 0, numbers[i].max, numbers[i].ret, err);
        if (rc)
            return rc;
        if (numbers[i].ret == &options->pushes_at_once)
            options->has_default_pushes = options->pushes_at_once == 0 || !*text_of(reader, numbers[i].name, "");
        if (numbers[i].zero_is_default && *numbers[i].ret == 0)
            *numbers[i].ret = numbers[i].fallback;
    }
    return read_base_check(reader, err);
}

static void read_paths(const struct reader *reader) {
    struct vk_options *options = reader->options;
    /* Variable VK_COCOON_BIN (`/usr/local/bin/cocoon`): The runtime, which must work at the start. It inherits the
     * agent's environment, so you can set its own variables here too. A wrapper script must keep its standard input
     * open. */
    options->cocoon_binary = text_of(reader, "VK_COCOON_BIN", "/usr/local/bin/cocoon");
    /* Variable VK_COCOON_MACOS_BIN (`/usr/local/bin/cocoon-macos`): The runtime for `os: macos`. Without it, such pods
     * fail and are retried. */
    options->cocoon_macos_binary = text_of(reader, "VK_COCOON_MACOS_BIN", "/usr/local/bin/cocoon-macos");
    /* Variable COCOON_ROOT_DIR (`/var/lib/cocoon`): The runtime's data, at the same path on all hosts. Do not delete
     * the files `vk-cocoon.lock` and `vk-cocoon.saves` in it. cocoon's `COCOON_RUN_DIR` must be `run` in this
     * directory. */
    options->root_directory = text_of(reader, "COCOON_ROOT_DIR", "/var/lib/cocoon");
    /* Variable VK_LEASES_PATH (`/var/lib/cocoon/net/leases.json`): The leases of cocoon-net. */
    options->leases_path = text_of(reader, "VK_LEASES_PATH", "/var/lib/cocoon/net/leases.json");
    /* Variable VK_STAGING_DIR (`/var/lib/cocoon/vk-staging`): Files in transfer. Put it on the file system of
     * `COCOON_ROOT_DIR`, with space for the memory of the largest guest. It must not be, or contain, that directory. */
    options->staging_directory = text_of(reader, "VK_STAGING_DIR", "/var/lib/cocoon/vk-staging");
    /* Variable VK_COCOON_SNAPSHOT_DIR (`/var/lib/cocoon/snapshot/localfile`): The runtime's snapshot store, which the
     * agent reads for pushes and peers. */
    options->snapshot_directory = text_of(reader, "VK_COCOON_SNAPSHOT_DIR", "/var/lib/cocoon/snapshot/localfile");
    /* Variable COCOON_CGROUP_PARENT (`cocoon.slice`): The slice of the VMs. */
    options->cgroup_parent = text_of(reader, "COCOON_CGROUP_PARENT", "cocoon.slice");
    /* Variable VK_COCOON_NET_CONTROL_SOCKET (`/run/cocoon-net/control.sock`): Where leases are released, or `none`. */
    options->control_socket = text_of(reader, "VK_COCOON_NET_CONTROL_SOCKET", "/run/cocoon-net/control.sock");
    if (cc_text_equal(options->control_socket, "none"))
        options->control_socket = NULL;
    /* Variable VK_BOOT_LAYER (`../share/cocoon/boot-layer.tar` beside vk-cocoon): The kernel, initramfs and
     * `cocoon-guest` for plain images. Restart the agent after you replace it. Without it, or without `cocoon-image`
     * beside vk-cocoon, every image goes to `cocoon image pull`; guests of prepared images still resume. */
    options->boot_layer = text_of(reader, "VK_BOOT_LAYER", "");
    /* Variable VK_DEFAULT_NETWORK (none): The CNI configuration for booted guests whose set names none. */
    options->default_network = text_of(reader, "VK_DEFAULT_NETWORK", "");
    /* Variable VK_SNAPSHOT_OWNER_CHECK (`true`): If false, a set may clone the snapshots of any namespace or
     * cluster. */
    options->checks_snapshot_owner = read_bool(reader, "VK_SNAPSHOT_OWNER_CHECK", true);
    /* Variable VK_ALLOWED_VM_NAMES, VK_ALLOWED_DIRECTORIES, VK_ALLOWED_IMAGE_URLS, VK_ALLOWED_IMAGE_REGISTRIES,
     * VK_ALLOWED_NETWORKS, VK_ALLOWED_STATIC_IPS (as in the chart): That list of `node.allowed`, joined by commas. */
    options->grants = (struct vk_grants){.vm_names = text_of(reader, "VK_ALLOWED_VM_NAMES", ""),
                                         .directories = text_of(reader, "VK_ALLOWED_DIRECTORIES", ""),
                                         .image_urls = text_of(reader, "VK_ALLOWED_IMAGE_URLS", ""),
                                         .networks = text_of(reader, "VK_ALLOWED_NETWORKS", ""),
                                         .default_network = options->default_network,
                                         .addresses = text_of(reader, "VK_ALLOWED_STATIC_IPS", "")};
    /* Variable VK_HOST_NAMESPACES (`false`): The runtime starts in the namespaces of pid 1, so that VMs outlive the
     * agent's container. It needs a privileged container with `hostPID`. */
    options->host_namespaces = read_bool(reader, "VK_HOST_NAMESPACES", false);
    /* Variable VK_HIBERNATE_ON_SHUTDOWN (`true`): Every VM is hibernated to the local disk when the host shuts down.
     * `always` does so at every SIGTERM. */
    options->hibernates_on_any_stop = cc_text_equal(text_of(reader, "VK_HIBERNATE_ON_SHUTDOWN", ""), "always");
    options->hibernates_on_shutdown =
        options->hibernates_on_any_stop || read_bool(reader, "VK_HIBERNATE_ON_SHUTDOWN", true);
    /* Variable VK_REQUIRE_KVM (`true`): With cocoon-qemu, no guest boots without KVM. */
    options->requires_kvm = read_bool(reader, "VK_REQUIRE_KVM", true);
    /* Variable VK_SERVING_CSR (`false`): Without a usable file, the agent requests a serving certificate from the
     * cluster. */
    options->serving_request = read_bool(reader, "VK_SERVING_CSR", false);
}

/* What is staged there is swept at every start. */
static int check_staging(const struct vk_options *options, struct cc_err *err) {
    const char *staging = options->staging_directory, *root = options->root_directory;
    size_t length = strlen(staging);

    while (length > 0 && staging[length - 1] == '/')
        length--;
    if (strncmp(root, staging, length) != 0 || (root[length] != '/' && root[length] != '\0'))
        return CC_OK;
    return cc_err_set(err, CC_INVALID, "VK_STAGING_DIR %s must not be, or contain, COCOON_ROOT_DIR %s", staging, root);
}

static const char *variable_of(const void *environment, const char *name) {
    return vk_environment_text(environment, name);
}

static int read_encryption(const struct reader *reader, struct cc_err *err) {
    struct vk_options *options = reader->options;
    /* Variable SNAPSHOT_KEY_NAMESPACE (`cocoon-keys`): The namespace of the snapshots' keys. */
    options->key_namespace = text_of(reader, "SNAPSHOT_KEY_NAMESPACE", "cocoon-keys");
    /* Variable SNAPSHOT_ENCRYPTION (`Off`): `Encrypt` or `DecryptOnly`, for snapshots in the registry. */
    int rc = cc_encryption_mode_parse(text_of(reader, "SNAPSHOT_ENCRYPTION", ""), &options->encryption, err);
    if (rc || options->encryption == CC_ENCRYPTION_OFF)
        return rc;
    if (!cc_name_is_dns1123_subdomain(options->key_namespace))
        return cc_err_set(err, CC_INVALID, "SNAPSHOT_KEY_NAMESPACE=\"%s\": must be the name of a namespace",
                          options->key_namespace);
    if (options->registry_less)
        return cc_err_set(err, CC_INVALID, "SNAPSHOT_ENCRYPTION needs a registry: local snapshots are not encrypted");
    return CC_OK;
}

int vk_options_read_rest(const struct vk_environment *environment, struct vk_options *options, struct cc_err *err) {
    struct reader reader = {environment, options};
    int rc = vk_refuse_removed_options(environment, err);
    if (!rc)
        rc = read_resources(&reader, err);
    if (!rc)
        rc = read_restore_mode(&reader, err);
    if (!rc)
        rc = read_hibernate_method(&reader, err);
    if (!rc)
        rc = read_registry(&reader, err);
    if (!rc)
        rc = read_transfers(&reader, err);
    if (!rc)
        rc = cc_image_grants_parse(text_of(&reader, CC_IMAGE_GRANTS_VARIABLE, ""), &options->arena,
                                   &options->image_registries, err);
    if (!rc)
        rc = vk_guest_network_options_read(variable_of, environment, &options->arena, &options->guest_network, err);
    if (!rc) {
        read_paths(&reader);
        rc = check_staging(options, err);
    }
    return rc ? rc : read_encryption(&reader, err);
}

void vk_options_done(struct vk_options *options) {
    cc_arena_done(&options->arena);
}
