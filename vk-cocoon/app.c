#include "app.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

#include "aio/fiber.h"
#include "aio/io.h"
#include "aio/loop.h"
#include "aio/signal.h"
#include "aio/sync.h"
#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"
#include "base/version.h"
#include "cli_check.h"
#include "guest_network.h"
#include "host_check.h"
#include "host_shutdown.h"
#include "http/server.h"
#include "http/url.h"
#include "images/images.h"
#include "kube/config.h"
#include "kube/event_recorder.h"
#include "kube/http_transport.h"
#include "kubelet/guest_program.h"
#include "kubelet/kubelet.h"
#include "meta/deferred_check.h"
#include "network/host_network.h"
#include "node/host_lock.h"
#include "node/node_controller.h"
#include "node/node_ip.h"
#include "meta/guest_size.h"
#include "kube/metrics_login.h"
#include "obs/health.h"
#include "obs/log.h"
#include "obs/metrics.h"
#include "oci/http_registry.h"
#include "oci/throttle.h"
#include "pods/pod_controller.h"
#include "pods/pod_list.h"
#include "provider/provider.h"
#include "runtime/cli_disks.h"
#include "runtime/cli_platform.h"
#include "runtime/cocoon_cli.h"
#include "runtime/host_memory.h"
#include "runtime/macos_cli.h"
#include "shutdown_unit.h"
#include "snapshots/peers.h"
#include "snapshots/prefetch.h"
#include "snapshots/snapshots.h"

struct app {
    const struct vk_app_arguments *arguments;
    struct cc_loop *loop;
    struct vk_options options;
    struct cc_arena arena;
    int lock_fd;
    char *user_agent;

    struct cc_kube_config *config;
    struct cc_kube_http_transport *transport;
    struct cc_kube kube;
    struct cc_metrics *metrics;
    struct cc_http_server *server;
    struct cc_metrics_login *metrics_login;
    struct cc_http_registry *http_registry;
    struct cc_registry registry;
    struct vk_host_namespaces_options namespaces;
    struct vk_cli_disks disks;
    struct vk_cocoon_cli *cli;
    struct vk_host_disk disk;
    struct vk_proc_memory memory;
    bool has_disk_pressure;
    struct vk_cli_check cli_check;
    struct vk_qemu_check qemu_check;
    struct vk_host_check host_check;
    struct cc_fiber *host_checker;
    struct vk_shutdown_unit shutdown_unit;
    struct cc_fiber *shutdown_keeper;
    struct vk_macos_cli *macos;
    struct vk_host_network *network;
    struct vk_guest_network guest_network;
    struct vk_peers *peers;
    struct vk_snapshots *snapshots;
    struct vk_http_registries image_registries;
    struct vk_images *images;
    struct cc_event_recorder *provider_events, *pod_events;
    struct vk_provider *provider;
    struct vk_node_controller *node;
    struct vk_pod_controller *pods;
    struct vk_kubelet_parts kubelet_parts;
    struct vk_kubelet_host kubelet_host;
    struct vk_figures *figures;
    struct vk_figures_options figures_options;
    struct vk_serving *serving;
    struct vk_kubelet *kubelet;

    struct cc_fiber *main_fiber;
    struct cc_event ended; /* a signal, or something fatal */
    bool is_failed, is_stopping;
    bool ignores_signals; /* a shutdown sends SIGTERM more than once, and must not interrupt the saves */
};

static void fail(struct app *app, const char *what, const struct cc_err *err) {
    cc_log_error(what, CC_KV("error", err->msg));
    app->is_failed = true;
    cc_event_set(&app->ended);
}

/* --- configuration ------------------------------------------------------------------------------------------------ */

static int set_up_log(const struct vk_environment *environment, struct cc_err *err) {
    /* Variable VK_LOG_LEVEL (`info`): `debug`, `info`, `warn` or `error`. */
    return cc_log_setup("VK_LOG_LEVEL", vk_environment_text(environment, "VK_LOG_LEVEL"),
                        vk_environment_text(environment, "LOG_FORMAT"), err);
}

static int find_node_ip(struct app *app, struct cc_err *err) {
    return *app->options.node_ip ? CC_OK : vk_node_ip_detect(&app->arena, &app->options.node_ip, err);
}

static int open_kube(struct app *app, struct cc_err *err) {
    const struct vk_environment *environment = &app->arguments->environment;
    struct cc_kube_config_sources sources = {
        .flag = app->arguments->kubeconfig, .getenv = environment->getenv, .ctx = environment->ctx};
    int rc = cc_kube_config_load(&sources, &app->config, err);
    if (!rc)
        rc = cc_kube_http_transport_new(app->loop, app->config, app->user_agent, &app->transport, err);
    if (rc)
        return rc;
    struct cc_url url;
    rc = cc_url_parse(app->config->server, &app->arena, &url, err);
    if (rc)
        return cc_err_wrap(err, "Kubernetes configuration %s: server", app->config->source);
    static const char *const labels[] = {"code", "method", "host", NULL};
    app->kube = (struct cc_kube){
        .transport = cc_kube_http_transport_port(app->transport),
        .requests_total = cc_metrics_counter(app->metrics, "rest_client_requests_total",
                                             "Requests to the API server by status code, method and host.", labels),
        .host = cc_url_host_port(url.host, url.port, &app->arena),
    };
    return CC_OK;
}

static int open_serving(struct app *app, struct cc_err *err) {
    const struct vk_options *options = &app->options;
    struct vk_serving_options serving = {
        .kube = &app->kube,
        .certificate = options->tls_certificate,
        .key = options->tls_key,
        .client_authorities = options->client_authorities,
        .node_name = options->node_name,
        .node_ip = options->node_ip,
    };
    return vk_serving_new(app->loop, &serving, cc_now_wall().ns / CC_NS_PER_S, &app->serving, err);
}

/* Nothing is written to the API server, or to the host, before all of this has passed. */
static int configure(struct app *app, struct cc_err *err) {
    const struct vk_environment *environment = &app->arguments->environment;
    int rc = vk_options_read_identity(environment, &app->options, err);
    if (!rc)
        rc = find_node_ip(app, err);
    if (!rc)
        rc = open_kube(app, err);
    if (!rc)
        rc = open_serving(app, err);
    if (!rc)
        rc = vk_options_read_rest(environment, &app->options, err);
    return rc;
}

static int compute_capacity(struct app *app, struct vk_capacity *ret, struct cc_err *err) {
    const struct vk_options *options = &app->options;
    struct vk_host_facts facts;
    struct cc_err storage_error = {0};
    int rc = vk_host_facts_read(options->root_directory, &facts, &storage_error, err);
    if (rc)
        return rc;
    if (!facts.storage_known && !*options->node_storage)
        return cc_err_set(err, storage_error.code, "%s; or set VK_NODE_STORAGE", storage_error.msg);
    struct vk_capacity_overrides overrides = {
        .cpu = options->node_cpu,
        .memory = options->node_mem,
        .hugepages = options->node_hugepages,
        .storage = options->node_storage,
        .pods = options->node_pods,
        .reserve_percent = options->reserve_percent,
    };
    return vk_capacity_compute(&facts, &overrides, 0, &app->arena, ret, err);
}

/* --- parts -------------------------------------------------------------------------------------------------------- */

static bool is_ready(void *ctx, const char **ret_reason) {
    const struct app *app = ctx;
    *ret_reason = app->is_stopping                                             ? "stopping"
                  : !vk_cli_check_has_passed(&app->cli_check)                  ? app->cli_check.status.problem
                  : !app->node || !vk_node_controller_is_registered(app->node) ? "node not registered"
                  : !app->pods || !vk_pod_controller_is_running(app->pods)     ? "pods not synced"
                  : !vk_pod_controller_is_current(app->pods)                   ? "the Pod cache cannot sync"
                                                                               : NULL;
    return !*ret_reason;
}

/* The port is bound before the first API write, so that a busy one leaves no trace. */
static int open_server(struct app *app, struct cc_err *err) {
    struct cc_http_server_limits limits = {.header_read_ms = 10000};
    app->server = cc_http_server_new(app->loop, &limits);
    struct cc_metrics_login_options login = {&app->kube, app->metrics, vk_serving_tls(app->serving)};
    app->metrics_login = cc_metrics_login_new(app->server, &login);
    struct cc_health_options health = {.ready = is_ready, .ctx = app};
    cc_health_add_routes(app->server, &health);
    int rc = cc_http_server_listen(app->server, app->options.metrics_addr, err);
    return rc ? cc_err_wrap(err, "VK_METRICS_ADDR=\"%s\"", app->options.metrics_addr) : CC_OK;
}

/* Raises the soft limit of open files, which is often 1,024. Each session needs a connection and a process's pipes. */
static void allow_descriptors(int64_t sessions) {
    enum { PER_SESSION = 16 };
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return;
    limit.rlim_cur = MAX(limit.rlim_cur, MIN((rlim_t)sessions * PER_SESSION, limit.rlim_max));
    cc_ignore(setrlimit(RLIMIT_NOFILE, &limit), "a session that lacks a descriptor fails with that error");
}

/* Reachable before the Node says where it is. Until then it knows no pods. */
static int open_kubelet(struct app *app, struct cc_err *err) {
    const struct vk_options *options = &app->options;
    app->figures_options = (struct vk_figures_options){
        .proc = "/proc",
        .cgroups = "/sys/fs/cgroup",
        .cgroup_parent = options->cgroup_parent,
        .root_directory = options->root_directory,
    };
    app->kubelet_host = vk_kubelet_host_of(&app->kubelet_parts);
    struct cc_err missing = {0};
    if (vk_guest_program_load(&app->arena, &app->kubelet_host.guest_program, &missing) != 0)
        cc_log_warn(
            "guests with their own init get no terminals or client sessions; install cocoon-guest beside vk-cocoon",
            CC_KV("error", missing.msg));
    app->figures = vk_figures_new(&app->figures_options, &app->kubelet_host, cc_now_wall());
    vk_figures_export(app->figures, app->metrics);
    struct vk_kubelet_options kubelet = {
        .kube = &app->kube,
        .host = app->kubelet_host,
        .figures = app->figures,
        .tls = vk_serving_tls(app->serving),
        .node_name = options->node_name,
        .root_directory = options->root_directory,
        .pods = cc_resource_units(options->node_pods),
    };
    allow_descriptors(vk_kubelet_session_limit(kubelet.pods));
    app->kubelet = vk_kubelet_new(app->loop, &kubelet);
    char *address cc_cleanup(cc_free_p) = cc_xasprintf("%s:%d", options->kubelet_host, options->kubelet_port);
    int rc = vk_kubelet_listen(app->kubelet, address, err);
    if (rc)
        return cc_err_wrap(err, "VK_KUBELET_PORT=\"%d\"", options->kubelet_port);
    if (options->serving_request)
        vk_serving_enroll(app->serving, options->root_directory, cc_now_wall().ns / CC_NS_PER_S);
    vk_serving_start(app->serving);
    return CC_OK;
}

/* Sessions end, and their guest commands with them, before what they use. */
static void close_kubelet(struct app *app) {
    vk_kubelet_free(app->kubelet);
    vk_figures_free(app->figures);
    app->kubelet_parts = (struct vk_kubelet_parts){0};
}

static int open_registry(struct app *app, struct cc_err *err) {
    if (app->options.registry_less)
        return CC_OK;
    const struct vk_environment *environment = &app->arguments->environment;
    struct cc_http_registry_options options = {
        .base = app->options.registry_base,
        .user_agent = app->user_agent,
        .getenv = environment->getenv,
        .getenv_ctx = environment->ctx,
        .is_patient = true,
    };
    int rc = cc_http_registry_new(app->loop, &options, &app->http_registry, err);
    if (rc)
        return cc_err_wrap(err, "OCI_REGISTRY=\"%s\"", app->options.registry);
    app->registry = cc_http_registry_port(app->http_registry);
    return CC_OK;
}

static int serve_prefetch(void *ctx, const struct vk_prefetch_request *request, struct cc_err *err) {
    struct app *app = ctx;
    return app->provider && !app->is_stopping ? vk_prefetch_serve(app->snapshots, &app->kube, request, err)
                                              : cc_err_set(err, CC_UNAVAILABLE, "the node is starting or stopping");
}

/* Bound before the first API write, as the others are. */
static int open_peers(struct app *app, struct cc_err *err) {
    struct vk_peers_options options = {
        .kube = &app->kube,
        .runtime = vk_cocoon_cli_port(app->cli),
        .store_directory = app->options.snapshot_directory,
        .port = app->options.peer_port,
        .prefetch = {serve_prefetch, app},
    };
    int rc = vk_peers_new(app->loop, &options, &app->peers, err);
    if (rc)
        return rc;
    rc = vk_peers_listen(app->peers, app->options.peer_addr, err);
    return rc ? cc_err_wrap(err, "VK_PEER_ADDR=\"%s\"", app->options.peer_addr) : CC_OK;
}

static const char *spool_directory(struct app *app) {
    return cc_arena_printf(&app->arena, "%s/spool", app->options.staging_directory);
}

static int open_images(struct app *app, struct cc_err *err) {
    const struct vk_options *options = &app->options;
    app->image_registries = (struct vk_http_registries){
        .own = app->http_registry ? &options->registry_base : NULL,
        .allowed = options->image_registries,
        .user_agent = app->user_agent,
        .getenv = app->arguments->environment.getenv,
        .getenv_ctx = app->arguments->environment.ctx,
    };
    app->disks = (struct vk_cli_disks){.cli = app->cli, .root_directory = options->root_directory};
    struct vk_images_options images = {
        .disks = vk_cli_disks_port(&app->disks),
        .runtime = vk_cocoon_cli_port(app->cli),
        .sources = {app->http_registry ? &app->registry : NULL, options->registry_base,
                    vk_http_registries_port(&app->image_registries), options->image_registries, &app->kube},
        .spool = {spool_directory(app), .reserve_bytes = VK_IMAGE_RESERVE_BYTES},
        .runtime_disk = {options->root_directory, .reserve_bytes = VK_IMAGE_RESERVE_BYTES},
        .journal = vk_journal_file(cc_arena_printf(&app->arena, "%s/vk-cocoon.images", options->root_directory)),
    };
    int rc = vk_merger_open(options->boot_layer, options->host_namespaces ? &app->namespaces : NULL, &app->arena,
                            &images.merger, err);
    if (rc == CC_NOT_FOUND)
        cc_log_info("this node prepares no container images", CC_KV("error", err->msg));
    else if (rc)
        return cc_err_wrap(err, "VK_BOOT_LAYER=\"%s\"", options->boot_layer);
    app->images = vk_images_new(app->loop, &images);
    return CC_OK;
}

static int open_snapshots(struct app *app, struct cc_err *err) {
    struct vk_snapshots_options options = {
        .runtime = vk_cocoon_cli_port(app->cli),
        .registry = app->http_registry ? &app->registry : NULL,
        .node_name = app->options.node_name,
        .spool_directory = spool_directory(app),
        .addresses_directory = cc_arena_printf(&app->arena, "%s/vk-cocoon.addresses", app->options.root_directory),
        .chunk_mib = app->options.chunk_size_mib,
        .pull_concurrency = app->options.transfer_concurrency,
        .pull_budget_mib = app->options.pull_budget_mib,
        .pushes_at_once = (size_t)app->options.pushes_at_once,
        /* The spools of any two guests fit into as much as the host has memory. */
        .spare_push_bytes =
            app->options.has_default_pushes ? (int64_t)sysconf(_SC_PHYS_PAGES) * sysconf(_SC_PAGESIZE) : 0,
        .pulls_at_once = (size_t)app->options.pulls_at_once,
        .peer_restores_at_once = (size_t)app->options.peer_restores_at_once,
        .staging_directory = app->options.staging_directory,
        .store_directory = app->options.snapshot_directory,
        .peers = vk_peers_port(app->peers),
        .keys = {app->options.encryption, &app->kube, app->options.key_namespace},
        .base_check = app->options.base_check,
        .cache_directory = cc_arena_printf(&app->arena, "%s/packs", app->options.staging_directory),
        .cache_mib = app->options.cache_mib,
        .cache_free_percent = app->options.cache_free_percent,
        .metrics = app->metrics,
    };
    int rc = vk_snapshots_new(app->loop, &options, &app->snapshots, err);
    if (!rc)
        vk_snapshots_set_preparer(app->snapshots, vk_images_port(app->images));
    return rc ? cc_err_wrap(err, "snapshots (VK_STAGING_DIR=\"%s\", SNAPSHOT_*)", app->options.staging_directory)
              : CC_OK;
}

static int open_host(struct app *app, struct cc_err *err) {
    const struct vk_options *options = &app->options;
    struct vk_cocoon_cli_options cli = {
        .binary = options->cocoon_binary,
        .restore_mode = options->restore_mode,
        .root_directory = options->root_directory,
        .saves_only = options->saves_only,
        .default_network = options->default_network,
        .host_namespaces = options->host_namespaces ? &app->namespaces : NULL,
    };
    vk_guest_network_choose_dns(&options->guest_network, cli.host_namespaces);
    app->cli = vk_cocoon_cli_new(&cli);
    app->cli_check =
        (struct vk_cli_check){.cli = app->cli, .binary = options->cocoon_binary, .saves_only = options->saves_only};
    app->kubelet_parts.cli = app->cli;
    app->macos = vk_macos_cli_new(&(struct vk_macos_cli_options){
        .binary = options->cocoon_macos_binary,
        .vnc_password = options->vnc_password,
        .host_namespaces = options->host_namespaces ? &app->namespaces : NULL,
    });
    struct vk_host_network_options network = {.leases_path = options->leases_path,
                                              .control_socket = options->control_socket};
    app->network = vk_host_network_new(app->loop, &network);
    int rc = open_peers(app, err);
    if (!rc)
        rc = open_images(app, err);
    return rc ? rc : open_snapshots(app, err);
}

static const char *host_path(struct app *app, const char *path) {
    char *found cc_cleanup(cc_free_p) = app->options.host_namespaces ? vk_host_path(&app->namespaces, path) : NULL;
    return cc_arena_strdup(&app->arena, cc_text_or(found, path));
}

static const char *variable(const struct app *app, const char *name, const char *fallback) {
    return cc_text_or(vk_environment_text(&app->arguments->environment, name), fallback);
}

static void start_host_check(struct app *app) {
    app->qemu_check = (struct vk_qemu_check){
        .cli_check = &app->cli_check,
        .kube = &app->kube,
        .node = cc_text_or(app->options.host_node_name, app->options.node_name),
        .requires_kvm = app->options.requires_kvm,
    };
    app->host_check = (struct vk_host_check){
        .root = host_path(app, "/"),
        .cli = app->options.cocoon_binary,
        .macos_cli = app->options.cocoon_macos_binary,
        .hypervisor = variable(app, "COCOON_CH_BINARY", "cloud-hypervisor"),
        .firecracker = variable(app, "COCOON_FC_BINARY", "firecracker"),
        .search_path = variable(app, "PATH", ""),
        .root_directory = app->options.root_directory,
        .cni_directory = variable(app, "COCOON_CNI_CONF_DIR", "/etc/cni/net.d"),
        .slice = host_path(app, cc_arena_printf(&app->arena, "/sys/fs/cgroup/%s", app->options.cgroup_parent)),
        .qemu = &app->qemu_check,
        .network = &app->options.guest_network,
        .namespaces = app->options.host_namespaces ? &app->namespaces : NULL,
    };
    vk_host_check_run(&app->host_check);
    app->host_checker = cc_fiber_start(app->loop, "host check", vk_host_check_loop, &app->host_check);
    if (cc_text_contains(variable(app, "COCOON_DNS", ""), "169.254.20.10"))
        cc_log_warn("COCOON_DNS names NodeLocal DNSCache, which guests with a domain list cannot use; unset it");
}

static int start_shutdown_unit(struct app *app, struct cc_err *err) {
    app->shutdown_unit = (struct vk_shutdown_unit){
        .options = &app->options,
        .root = host_path(app, ""),
        .namespaces = app->options.host_namespaces ? &app->namespaces : NULL,
        .is_service = getppid() == 1 && *variable(app, "INVOCATION_ID", ""),
    };
    int rc = vk_shutdown_unit_arrange(&app->shutdown_unit, err);
    if (!rc)
        app->shutdown_keeper = cc_fiber_start(app->loop, "shutdown unit", vk_shutdown_unit_loop, &app->shutdown_unit);
    return rc;
}

static void open_guest_network(struct app *app) {
    const struct vk_options *options = &app->options;
    struct vk_firewall_options firewall = {
        .settings = &options->guest_network,
        .kube = &app->kube,
        .runtime = vk_cocoon_cli_port(app->cli),
        .macos = vk_macos_cli_port(app->macos),
        .network = vk_host_network_port(app->network),
        .events = app->provider_events,
        .metrics = app->metrics,
        .node_ip = options->node_ip,
        .leases_path = options->leases_path,
        .default_network = options->default_network,
        .run_directory = host_path(app, "/run"),
        .cni_directory = host_path(app, app->host_check.cni_directory),
        .kubelet_port = (uint16_t)options->kubelet_port,
        .metrics_port = (uint16_t)cc_http_server_port(app->server),
        .peer_port = (uint16_t)options->peer_port,
    };
    app->guest_network.host_root = app->host_check.root;
    app->guest_network.namespaces = app->host_check.namespaces;
    vk_guest_network_open(&app->guest_network, app->loop, vk_peers_nodes(app->peers), firewall);
}

/* `host` may end with a port. */
static bool is_loopback(const char *host) {
    return (cc_text_starts_with(host, "127.") && host[strspn(host, "0123456789.:")] == '\0') ||
           cc_text_starts_with(host, "[::1]") || cc_text_starts_with(host, "localhost:") ||
           cc_text_equal(host, "localhost");
}

static void open_provider(struct app *app) {
    const struct vk_options *options = &app->options;
    char *component cc_cleanup(cc_free_p) = cc_xasprintf("%s/pod-controller", options->node_name);
    app->pod_events = cc_event_recorder_new(app->loop, &app->kube, component, "");
    open_guest_network(app);
    app->disk = (struct vk_host_disk){app->cli, options->root_directory, options->snapshot_directory};
    struct vk_provider_options provider = {
        .kube = &app->kube,
        .runtime = vk_cocoon_cli_port(app->cli),
        .network = vk_host_network_port(app->network),
        .macos = vk_macos_cli_port(app->macos),
        .isolation = vk_firewall_port(app->guest_network.firewall),
        .credentials = vk_credentials_port(app->guest_network.credentials),
        .console = vk_console_socket_port(),
        .usage = {vk_figures_read_usage, &app->figures_options},
        .disk_space = vk_host_disk_port(&app->disk),
        .guard = vk_cli_guard_port(app->cli),
        .memory = vk_host_memory_port(&app->memory),
        .memory_node = {vk_node_controller_guest_memory, vk_node_controller_report_memory, app->node},
        .has_disk_pressure = &app->has_disk_pressure,
        .has_local_registry = !options->registry_less && is_loopback(options->registry_base.host),
        .pause_journal = vk_journal_file(cc_arena_printf(&app->arena, "%s/vk-cocoon.pauses", options->root_directory)),
        .traffic = &vk_tap_traffic,
        .snapshots = app->snapshots,
        .events = app->provider_events,
        .metrics = app->metrics,
        .node_name = options->node_name,
        .node_ip = options->node_ip,
        .snapshot_cpu_class = options->snapshot_cpu_class,
        .root_directory = options->root_directory,
        .allows_lossy_hibernates = options->saves_only,
        .allows_foreign_clones = !options->checks_snapshot_owner,
        .grants = options->grants,
        .snapshot_directory = options->snapshot_directory,
        .check_delay_ms = VK_CHECK_DELAY_MS,
        .cached_snapshots_max = VK_CACHED_SNAPSHOTS_MAX,
        .base_journal = vk_journal_file(cc_arena_printf(&app->arena, "%s/vk-cocoon.bases", options->root_directory)),
        .check_journal = vk_journal_file(cc_arena_printf(&app->arena, "%s/" CC_CHECK_JOURNAL, options->root_directory)),
        .capture_journal =
            vk_journal_file(cc_arena_printf(&app->arena, "%s/vk-cocoon.captures", options->root_directory)),
        .owner_journal = vk_journal_file(cc_arena_printf(&app->arena, "%s/vk-cocoon.owners", options->root_directory)),
        .available_memory = vk_host_available_memory,
        .tag_journal = vk_journal_file(cc_arena_printf(&app->arena, "%s/vk-cocoon.writes", options->root_directory)),
        .late_write_ms = options->late_write_s * 1000,
        .pre_copy_ms = options->pre_copy_s * 1000,
        .copies_need_login = !options->accepts_open_registry,
        .copy_interval_ms = options->copy_interval_s * 1000,
        .copy_limit_bytes = options->local_copies_mib << 20,
    };
    app->provider = vk_provider_new(app->loop, &provider);
    app->kubelet_parts.provider = app->provider;
}

static int read_storage(void *ctx, int64_t *ret_bytes, int64_t *ret_available_bytes, struct cc_err *err) {
    struct app *app = ctx;
    return vk_storage_read(app->options.root_directory, ret_bytes, ret_available_bytes, err);
}

static bool has_only_copy(void *ctx) {
    struct app *app = ctx;
    return app->provider && vk_provider_has_only_copy(app->provider);
}

CC_NO_YIELD static enum cc_uncopied uncopied(void *ctx) {
    const struct app *app = ctx;
    if (app->options.registry_less || app->options.copy_interval_s == 0)
        return CC_UNCOPIED_COPIES_OFF;
    return app->provider ? vk_provider_uncopied(app->provider) : CC_UNCOPIED_NONE;
}

static int64_t held_bytes(void *ctx) {
    struct app *app = ctx;
    return app->provider ? vk_provider_disk_bytes(app->provider) : 0;
}

static void node_lost(void *ctx, const struct cc_err *err) {
    fail(ctx, "the node was taken over by another agent", err);
}

static void reconnect(void *ctx) {
    const struct app *app = ctx;
    vk_pod_controller_reconnect(app->pods);
}

static void open_node(struct app *app, const struct vk_capacity *capacity) {
    const struct vk_options *options = &app->options;
    app->provider_events = cc_event_recorder_new(app->loop, &app->kube, "vk-cocoon", options->node_name);
    struct vk_node_controller_options node = {
        .kube = &app->kube,
        .identity = {.name = options->node_name,
                     .ip = options->node_ip,
                     .pool = options->node_pool,
                     .cpu_class = options->snapshot_cpu_class,
                     .encryption = options->encryption,
                     .provider_id = options->provider_id,
                     .host_node = options->host_node_name,
                     .peer_key = vk_peers_key(app->peers),
                     .version = cc_version(),
                     .kubelet_port = options->kubelet_port,
                     .runtime = &app->cli_check.status,
                     .platform = vk_cli_platform,
                     .platform_ctx = app->cli,
                     .uncopied = uncopied,
                     .uncopied_ctx = app,
                     .has_disk_pressure = &app->has_disk_pressure,
                     .firewall = &app->guest_network.condition,
                     .adds_credentials = &app->guest_network.adds_credentials,
                     .shutdown = &app->shutdown_unit.condition,
                     .host = &app->host_check.condition},
        .capacity = *capacity,
        .events = app->provider_events,
        .storage = read_storage,
        .held_bytes = held_bytes,
        .has_only_copy = has_only_copy,
        .fatal = node_lost,
        .on_return = reconnect,
        .ctx = app,
    };
    app->node = vk_node_controller_new(app->loop, &node);
}

static void open_pods(struct app *app) {
    struct vk_pod_controller_options pods = {
        .kube = &app->kube,
        .provider = vk_pod_provider_of(app->provider),
        .node_name = app->options.node_name,
        .autoscaled_host = app->options.is_autoscaled ? app->options.host_node_name : NULL,
        .events = app->pod_events,
        .metrics = app->metrics,
    };
    app->pods = vk_pod_controller_new(app->loop, &pods);
}

/* --- start -------------------------------------------------------------------------------------------------------- */

/* Startup reconcile: any error ends the daemon before its Node says that it is ready. */
static int reconcile_startup(struct app *app, struct cc_err *err) {
    struct cc_object_list pods = {0};
    int rc = vk_pods_list(&app->kube, app->options.node_name, &pods, err);
    if (rc)
        return rc;
    open_provider(app);
    rc = vk_provider_startup(app->provider, &pods, err);
    cc_object_list_done(&pods);
    return rc ? cc_err_wrap(err, "startup reconcile") : CC_OK;
}

/* With a cocoon that is too old only the Node is kept, to say so. No pod and no VM is touched until it is replaced. */
static int await_cli(struct app *app, struct cc_err *err) {
    struct vk_cli_check *check = &app->cli_check;
    vk_cli_check_run(check);
    start_host_check(app);
    if (vk_cli_check_has_passed(check))
        return CC_OK;
    check->status.is_starting = true;
    int rc = vk_node_controller_register(app->node, err);
    if (!rc)
        vk_node_controller_start(app->node);
    while (!rc && !vk_cli_check_has_passed(check))
        rc = vk_cli_check_next(check, err);
    return rc;
}

static int start_parts(struct app *app, struct cc_err *err) {
    struct vk_capacity capacity;
    app->namespaces.cgroup_parent = app->options.cgroup_parent;
    int rc = vk_host_lock_take(app->options.root_directory, &app->lock_fd, err);
    if (!rc)
        rc = start_shutdown_unit(app, err);
    if (!rc)
        rc = compute_capacity(app, &capacity, err);
    if (!rc)
        rc = open_server(app, err);
    if (!rc)
        rc = open_kubelet(app, err);
    if (!rc)
        rc = open_registry(app, err);
    if (!rc)
        rc = open_host(app, err);
    if (rc)
        return rc;

    open_node(app, &capacity);
    /* Before any of its pods is touched: they would be another agent's. */
    rc = vk_node_controller_check_name(app->node, err);
    if (!rc)
        rc = await_cli(app, err);
    if (!rc)
        rc = reconcile_startup(app, err);
    if (rc)
        return rc;
    app->cli_check.status.is_starting = false;
    rc = vk_node_controller_register(app->node, err);
    if (rc)
        return rc;
    vk_node_controller_start(app->node);

    open_pods(app);
    rc = vk_pod_controller_sync(app->pods, err);
    if (rc)
        return rc;
    vk_provider_start(app->provider);
    vk_pod_controller_start(app->pods);
    cc_log_info("running", CC_KV("node", app->options.node_name));
    return CC_OK;
}

static void start(void *arg) {
    struct app *app = arg;
    struct cc_err err = {0};
    int rc = start_parts(app, &err);
    if (rc && !cc_fiber_is_canceled())
        fail(app, "start failed", &err);
    /* cocoon may be replaced at any time. */
    while (!rc)
        rc = vk_cli_check_next(&app->cli_check, &err);
}

/* --- stop --------------------------------------------------------------------------------------------------------- */

/* It has no deadline: every further second saves guests, until systemd or the kubelet sends SIGKILL. */
CC_YIELDS static void hibernate_if_host_shuts_down(struct app *app) {
    app->ignores_signals = true;
    if (app->options.hibernates_on_any_stop ||
        vk_host_is_shutting_down(app->options.host_namespaces ? &app->namespaces : NULL)) {
        cc_log_info("the host is shutting down: hibernating its VMs to the local disk");
        if (app->pods)
            cc_ignore(vk_pod_controller_drain(app->pods, 0), "only stops it from taking new work");
        /* A guest is saved by its pod's worker, which may be waiting for the registry. */
        cc_throttle_end_waits();
        size_t unsaved = vk_provider_hibernate_for_shutdown(app->provider);
        if (unsaved > 0)
            cc_log_error("some guests were not hibernated, and lose their memory with the shutdown",
                         CC_KV("count", cc_arena_printf(&app->arena, "%zu", unsaved)));
        else
            cc_log_info("all guests are hibernated");
    }
    app->ignores_signals = false;
}

/* The Lease is renewed while operations end; Node and Lease stay at the server. */
static void stop_parts(struct app *app) {
    app->is_stopping = true;
    cc_fiber_join_p(&app->host_checker);
    cc_fiber_join_p(&app->shutdown_keeper);
    if (app->provider)
        vk_provider_quiesce(app->provider);
    if (app->provider && !app->is_failed && app->options.hibernates_on_shutdown)
        hibernate_if_host_shuts_down(app);
    if (app->pods && !app->is_failed && !vk_pod_controller_drain(app->pods, VK_STOP_GRACE_MS))
        cc_log_warn("operations are still running and are cancelled; the next start resumes them");
    close_kubelet(app);
    vk_pod_controller_free(cc_take(app->pods));
    vk_provider_free(app->provider);
    vk_node_controller_free(app->node);
    vk_guest_network_close(&app->guest_network);
    vk_peers_free(app->peers);         /* first, because its requests use the snapshots */
    vk_snapshots_free(app->snapshots); /* its pulls use the images */
    vk_images_free(app->images);
    vk_cli_disks_done(&app->disks);
    cc_event_recorder_free(app->pod_events);
    cc_event_recorder_free(app->provider_events);
    cc_http_server_free(app->server);
    cc_metrics_login_free(app->metrics_login);
    vk_serving_free(app->serving); /* both servers use its certificate */
    vk_host_network_free(app->network);
    vk_cocoon_cli_free(app->cli);
    vk_macos_cli_free(app->macos);
    cc_http_registry_free(app->http_registry);
    cc_kube_http_transport_free(app->transport);
}

static void watch_signals(void *arg) {
    struct app *app = arg;
    int number;
    if (cc_signal_wait_terminate(&number, NULL))
        return;
    cc_log_info("stopping", CC_KV("signal", number == 2 ? "SIGINT" : "SIGTERM"));
    cc_event_set(&app->ended);
    while (cc_signal_wait_terminate(&number, NULL) == CC_OK)
        if (!app->ignores_signals) {
            cc_fiber_cancel(app->main_fiber);
            return;
        }
}

/* What a burst of pods or a transfer needed belongs to the guests again. */
static void give_memory_back(void *arg) {
    enum { GIVE_BACK_MS = 15000 };
    (void)arg;
    while (cc_sleep_ms(GIVE_BACK_MS, NULL) == 0) {
        cc_loop_free_idle_stacks(cc_loop_current());
        cc_alloc_give_back();
    }
}

static void serve(struct app *app) {
    cc_log_info("starting", CC_KV("version", cc_version()), CC_KV("revision", cc_revision()),
                CC_KV("built", cc_build_time()), CC_KV("node", app->options.node_name),
                CC_KV("ip", app->options.node_ip), CC_KV("server", app->config->server));
    struct cc_fiber *signals = cc_fiber_start(app->loop, "signals", watch_signals, app);
    struct cc_fiber *starter = cc_fiber_start(app->loop, "start", start, app);
    struct cc_fiber *memory = cc_fiber_start(app->loop, "memory", give_memory_back, NULL);
    cc_ignore(cc_event_wait(&app->ended, NULL), "nobody cancels before the first signal");
    cc_fiber_cancel(memory);
    cc_fiber_join(memory);
    cc_fiber_cancel(starter);
    cc_fiber_join(starter);
    stop_parts(app);
    cc_fiber_cancel(signals);
    cc_fiber_join(signals);
}

static void supervise(void *arg) {
    struct app *app = arg;
    app->main_fiber = cc_fiber_current();
    struct cc_err err = {0};
    if (configure(app, &err) == CC_OK) {
        serve(app);
    } else {
        fail(app, "configuration", &err);
        stop_parts(app);
    }
}

int vk_app_run(const struct vk_app_arguments *arguments) {
    struct cc_err err = {0};
    if (set_up_log(&arguments->environment, &err)) {
        fprintf(stderr, "log setup: %s\n", err.msg);
        return 1;
    }
    cc_signal_setup();
    struct app app = {.arguments = arguments, .lock_fd = -1};
    app.loop = cc_loop_new();
    app.user_agent = cc_user_agent_new("vk-cocoon");
    app.metrics = cc_metrics_new();
    cc_metrics_add_process(app.metrics);
    cc_metrics_add_build(app.metrics, "cocoon_vk_build_info", cc_version(), cc_revision());
    if (cc_fiber_spawn(app.loop, "main", supervise, &app))
        cc_loop_run(app.loop);

    cc_loop_free(app.loop);
    cc_work_shutdown();
    cc_kube_config_free(app.config);
    cc_metrics_free(app.metrics);
    vk_options_done(&app.options);
    cc_arena_done(&app.arena);
    cc_fd_close(app.lock_fd);
    free(app.user_agent);
    if (!app.is_failed)
        cc_log_info("stopped");
    return app.is_failed ? 1 : 0;
}
