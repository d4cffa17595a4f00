#include "app.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "aio/fiber.h"
#include "aio/signal.h"
#include "aio/sync.h"
#include "api/cocoonhibernation.h"
#include "api/cocoonset.h"
#include "api/cocoonsnapshot.h"
#include "api/cocoonclaim.h"
#include "api/cocoonpool.h"
#include "pool/controller.h"
#include "api/pod.h"
#include "base/alloc.h"
#include "base/text.h"
#include "base/version.h"
#include "api/namespace.h"
#include "cluster_id.h"
#include "cocoonset/controller.h"
#include "hibernation/controller.h"
#include "fleet/fleet.h"
#include "fleet/lost_hosts.h"
#include "fleet/relocation.h"
#include "hosts/controller.h"
#include "http/server.h"
#include "http/url.h"
#include "kube/backoff.h"
#include "kube/client.h"
#include "kube/config.h"
#include "kube/event_recorder.h"
#include "kube/http_transport.h"
#include "kube/leader.h"
#include "kube/refusal.h"
#include "kube/uuid.h"
#include "kube/watch_cache.h"
#include "meta/keys.h"
#include "meta/vm_spec.h"
#include "kube/metrics_login.h"
#include "obs/health.h"
#include "obs/log.h"
#include "obs/metrics.h"
#include "oci/http_registry.h"
#include "pods/unread.h"
#include "requirements/crds.h"
#include "requirements/rights.h"
#include "retention/base_sweeper.h"
#include "retention/collector.h"
#include "service/controller.h"
#include "snapshot/controller.h"
#include "store/image_owners.h"

#define PROGRAM "cocoon-operator"

/* Everything that the process owns; built up by the app's own fiber. */
struct app {
    struct cc_loop *loop;
    const struct op_options *options;
    struct cc_arena arena;
    int exit_code;
    struct cc_event stop;    /* a signal came, or something failed */
    struct cc_event elected; /* this replica may work */
    bool synced;             /* a standby's caches have their first list */

    struct cc_kube_config *config;
    struct cc_kube_http_transport *transport;
    struct cc_kube kube, urgent_kube;
    struct cc_metrics *metrics;
    struct cc_http_server *health_server, *metrics_server;
    struct cc_metrics_login *metrics_login;
    struct cc_http_registry *http_registry;
    struct cc_registry registry;
    bool has_registry;
    struct op_gate gate; /* its registry is NULL if there is no gate */
    struct cc_event_recorder *events;
    struct cc_cache *sets, *pods, *hibernations, *snapshots, *pools, *claims, *namespaces;
    size_t hibernations_by_pod;
    struct op_vm_locks vm_locks;
    struct op_base_sweeper bases;
    struct op_image_owners image_owners;
    struct op_cocoonset *cocoonset;
    struct op_hibernation *hibernation;
    struct op_hosts *hosts;
    struct op_fleet *fleet;
    struct op_lost_hosts *lost_hosts;
    struct op_service *service;
    struct op_snapshot *snapshot;
    struct op_pool *pool;
    const char *lease_namespace, *identity, *cluster_id;
    struct cc_fiber *signals, *work, *election, *probes;
    struct cc_timer shutdown_limit;
};

static void fail(struct app *app, const char *what, const struct cc_err *err) {
    cc_log_error(what, CC_KV("error", err->msg));
    app->exit_code = 1;
    cc_event_set(&app->stop);
}

/* --- set-up ------------------------------------------------------------------------------------------------------ */

static const char *user_agent(struct app *app) {
    char *text cc_cleanup(cc_free_p) = cc_user_agent_new(PROGRAM);
    return cc_arena_strdup(&app->arena, text);
}

static struct op_fleet *new_fleet(struct app *app) {
    struct op_fleet_options fleet = {
        .kube = &app->kube,
        .pods = app->pods,
        .virtual_nodes = op_hosts_virtual_nodes(app->hosts),
        .events = app->events,
        .metrics = app->metrics,
        .node_namespace = app->options->node_namespace,
        .guest_range = app->options->guest_range,
        .guest_mtu = (int32_t)app->options->guest_mtu,
        .node_cidrs = app->options->node_cidrs,
        .host_labels = app->options->host_labels,
        .approved_names = app->options->approved_names,
        .api_address = getenv("KUBERNETES_SERVICE_HOST"),
    };
    return op_fleet_new(app->loop, &fleet);
}

static struct op_lost_hosts *new_lost_hosts(struct app *app) {
    struct op_lost_hosts_options options = {
        .kube = &app->kube,
        .virtual_nodes = op_hosts_virtual_nodes(app->hosts),
        .hosts = op_hosts_nodes(app->hosts),
        .events = app->events,
        .metrics = app->metrics,
        .has_registry = app->has_registry,
        .fails_over_deleted_hosts = app->options->fails_over_deleted_hosts,
    };
    return op_lost_hosts_new(app->loop, &options);
}

static int set_up_kube(struct app *app, struct cc_err *err) {
    struct cc_kube_config_sources sources = {
        .flag = app->options->kubeconfig,
        .service_account_directory = app->options->service_account_directory,
    };
    int rc = cc_kube_config_load(&sources, &app->config, err);
    if (rc == 0)
        rc = cc_kube_http_transport_new(app->loop, app->config, user_agent(app), &app->transport, err);
    if (rc != 0)
        return cc_err_wrap(err, "Kubernetes configuration");
    app->kube.transport = cc_kube_http_transport_port(app->transport);
    app->kube.unread_of_pods = op_unread_of_pods;
    struct cc_url server;
    rc = cc_url_parse(app->config->server, &app->arena, &server, err);
    if (rc != 0)
        return cc_err_wrap(err, "Kubernetes configuration");
    app->kube.host = cc_url_host_port(server.host, server.port, &app->arena);
    app->lease_namespace = app->options->lease_namespace;
    if (!app->options->leader_elect || !cc_text_is_empty(app->lease_namespace))
        return 0;
    rc = cc_kube_in_cluster_namespace(&sources, &app->arena, &app->lease_namespace, err);
    if (rc == 0 && cc_text_is_empty(app->lease_namespace))
        rc = cc_err_set(err, CC_INVALID,
                        "leader election needs the namespace file of a service account, and there is none: "
                        "run in a cluster, or with --lease-namespace or --leader-elect=false");
    return rc;
}

static void set_identity(struct app *app) {
    char host[256] = "", uuid[CC_UUID_BYTES];
    if (gethostname(host, sizeof host - 1) != 0 || !*host)
        snprintf(host, sizeof host, "%s", PROGRAM);
    app->identity = cc_arena_printf(&app->arena, "%s_%s", host, cc_uuid_random(app->loop, uuid));
}

/* A standby is ready too, as soon as it could take over. */
static bool is_ready(void *ctx, const char **ret_reason) {
    const struct app *app = (const struct app *)ctx;
    const struct cc_cache *namespaces = app->elected.set ? app->namespaces : NULL;

    *ret_reason = !app->synced                                     ? "caches are not synced"
                  : !cc_cache_is_current(app->sets)                ? "the CocoonSet cache cannot sync"
                  : !cc_cache_is_current(app->pods)                ? "the Pod cache cannot sync"
                  : !cc_cache_is_current(app->hibernations)        ? "the CocoonHibernation cache cannot sync"
                  : !cc_cache_is_current(app->snapshots)           ? "the CocoonSnapshot cache cannot sync"
                  : !cc_cache_is_current(app->pools)               ? "the CocoonPool cache cannot sync"
                  : !cc_cache_is_current(app->claims)              ? "the CocoonClaim cache cannot sync"
                  : namespaces && !cc_cache_is_current(namespaces) ? "the Namespace cache cannot sync"
                                                                   : NULL;
    return !*ret_reason;
}

static int serve_health(struct app *app, struct cc_err *err) {
    if (cc_text_is_empty(app->options->health_address))
        return 0;
    app->health_server = cc_http_server_new(app->loop, NULL);
    struct cc_health_options health = {.ready = is_ready, .ctx = app};
    cc_health_add_routes(app->health_server, &health);
    int rc = cc_http_server_listen(app->health_server, app->options->health_address, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "health endpoint");
}

static int serve_metrics(struct app *app, struct cc_err *err) {
    if (cc_text_is_empty(app->options->metrics_address))
        return 0;
    app->metrics_server = cc_http_server_new(app->loop, NULL);
    struct cc_metrics_login_options login = {.kube = &app->kube, .metrics = app->metrics};
    app->metrics_login = cc_metrics_login_new(app->metrics_server, &login);
    int rc = cc_http_server_listen(app->metrics_server, app->options->metrics_address, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "metrics endpoint");
}

static struct op_gate *gate_of(struct app *app) {
    return app->gate.registry ? &app->gate : NULL;
}

CC_NO_YIELD static void on_gate_change(void *ctx) {
    struct app *app = ctx;
    if (!app->elected.set)
        return;
    op_cocoonset_retry_all(app->cocoonset);
    op_pool_retry_all(app->pool);
}

static int set_up_registry(struct app *app, struct cc_err *err) {
    bool none = false;
    int rc = op_options_registry(app->options, &none, err);
    if (rc != 0 || none)
        return rc;
    struct cc_http_registry_options options = {.user_agent = user_agent(app)};
    rc = cc_registry_base_parse(app->options->registry, &app->arena, &options.base, err);
    if (rc == 0)
        rc = cc_http_registry_new(app->loop, &options, &app->http_registry, err);
    if (rc != 0)
        return rc;
    app->registry = cc_http_registry_port(app->http_registry);
    app->has_registry = true;
    if (!app->options->accepts_open_registry)
        app->gate = (struct op_gate){.registry = &app->registry, .on_change = on_gate_change, .ctx = app};
    return 0;
}

static void set_up_metrics(struct app *app) {
    static const char *const request_labels[] = {"code", "method", "host", NULL};
    static const char *const leader_labels[] = {"name", NULL};
    app->metrics = cc_metrics_new();
    cc_metrics_add_process(app->metrics);
    cc_metrics_add_build(app->metrics, "cocoon_operator_build_info", cc_version(), cc_revision());
    app->kube.requests_total =
        cc_metrics_counter(app->metrics, "rest_client_requests_total",
                           "Requests to the API server, by status code, method and host.", request_labels);
    /* There from the start, also while the caches fill; the election goes on with it. */
    struct cc_metric *leading = cc_metrics_gauge(app->metrics, "leader_election_master_status",
                                                 "1 on the replica that holds the lease, else 0.", leader_labels);
    if (app->options->leader_elect)
        cc_metric_set(leading, 0, (const char *[]){OP_LEASE_NAME});
}

/* Of all pods of the cluster only those that a controller may ask for. A pod that comes before the
 * CocoonHibernation that names it is dropped here and read from the server by that controller. */
static bool keep_pod(void *ctx, const struct cc_object *object) {
    struct app *app = (struct app *)ctx;
    if (cc_strmap_has(&object->meta.labels, CC_KEY_SET_NAME) ||
        cc_strmap_has(&object->meta.annotations, CC_KEY_VM_NAME))
        return true;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_object_list named cc_cleanup(cc_object_list_done);
    cc_cache_by_index(app->hibernations, app->hibernations_by_pod, cc_object_key(&object->meta, &arena), &named);
    return named.count > 0;
}

/* A host is guarded, and drained, only for the guests that the cache has. Only a node writes a start time. */
static bool is_started_guest(const struct cc_object *object) {
    const struct cc_pod *pod = cc_pod_of(object);
    return cc_wall_is_set(pod->start_time) && cc_pod_is_managed(pod);
}

static struct cc_cache_limit cache_limit(const struct app *app) {
    return (struct cc_cache_limit){.namespace_mib = (size_t)app->options->namespace_cache_mib, .events = app->events};
}

static struct cc_cache *new_cache(struct app *app, const struct cc_kube_resource *resource,
                                  bool (*keep)(void *ctx, const struct cc_object *object)) {
    struct cc_cache_options options = {.kube = &app->kube,
                                       .selection = {.resource = resource, .namespace = ""},
                                       .keep = keep,
                                       .keep_ctx = app,
                                       .limit = cache_limit(app)};
    options.limit.is_exempt = resource == &cc_pod_resource ? is_started_guest : NULL;
    return cc_cache_new(app->loop, &options);
}

static struct op_retention_policy retention_of(const struct app *app) {
    return (struct op_retention_policy){op_options_latest_retention_s(app->options), app->options->retention_namespace,
                                        app->cluster_id, app->events};
}

static void set_up_controllers(struct app *app) {
    app->snapshots = new_cache(app, &cc_cocoonsnapshot_resource, NULL);
    app->hibernations = new_cache(app, &cc_cocoonhibernation_resource, NULL);
    app->hibernations_by_pod = cc_cache_add_index(app->hibernations, op_hibernation_index_by_pod);
    app->pods = new_cache(app, &cc_pod_resource, keep_pod);
    app->sets = new_cache(app, &cc_cocoonset_resource, NULL);
    op_vm_locks_init(&app->vm_locks);
    struct op_hosts_options hosts = {
        .kube = &app->kube,
        .pods = app->pods,
        .events = app->events,
        .metrics = app->metrics,
        .guard_namespace = app->options->guard_namespace,
        .is_autoscaled = app->options->is_autoscaled,
        .has_registry = app->has_registry,
    };
    app->hosts = op_hosts_new(app->loop, &hosts);
    struct op_cocoonset_options options = {
        .late_write_ms = op_options_late_write_ms(app->options),
        .snapshots = app->snapshots,
        .virtual_nodes = op_hosts_virtual_nodes(app->hosts),
        .discard_retention_s = op_options_discard_retention_s(app->options),
        .endpoints_delay_s = op_options_endpoints_delay_s(app->options),
        .requires_encryption = app->options->requires_encryption,
        .gate = gate_of(app),
        .requires_firewall = app->options->requires_firewall,
        .retention = retention_of(app),
        .kube = &app->kube,
        .sets = app->sets,
        .pods = app->pods,
        .hibernations = app->hibernations,
        .registry = app->has_registry ? &app->registry : NULL,
        .vm_locks = &app->vm_locks,
        .events = app->events,
        .metrics = app->metrics,
        .workers = (size_t)app->options->cocoonset_concurrency,
        .cluster_id = app->cluster_id,
        .namespaces = app->namespaces,
    };
    app->cocoonset = op_cocoonset_new(app->loop, &options);
    app->bases = (struct op_base_sweeper){.registry = options.registry,
                                          .cluster_id = options.cluster_id,
                                          .sets = app->sets,
                                          .snapshots = app->snapshots,
                                          .pods = app->pods,
                                          .kube = options.kube,
                                          .retention = options.retention,
                                          .discard_retention_s = options.discard_retention_s,
                                          .late_write_ms = options.late_write_ms};
    op_base_sweeper_watch(&app->bases);
    struct op_hibernation_options hibernation = {
        .late_write_ms = op_options_late_write_ms(app->options),
        .kube = &app->kube,
        .sets = app->sets,
        .pods = app->pods,
        .hibernations = app->hibernations,
        .hibernations_by_pod = app->hibernations_by_pod,
        .registry = app->has_registry ? &app->registry : NULL,
        .vm_locks = &app->vm_locks,
        .events = app->events,
        .metrics = app->metrics,
        .workers = (size_t)app->options->hibernation_concurrency,
        .cluster_id = app->cluster_id,
        .namespaces = app->namespaces,
        .virtual_nodes = op_hosts_virtual_nodes(app->hosts),
    };
    app->hibernation = op_hibernation_new(app->loop, &hibernation);
    app->fleet = new_fleet(app);
    app->lost_hosts = new_lost_hosts(app);
    struct op_service_options service = {
        .kube = &app->kube,
        .sets = app->sets,
        .pods = app->pods,
        .events = app->events,
        .metrics = app->metrics,
        .cache_limit = cache_limit(app),
        .activator_namespace = app->options->activator_namespace,
    };
    app->service = op_service_new(app->loop, &service);
    struct op_snapshot_options snapshot = {
        .kube = &app->kube,
        .sets = app->sets,
        .pods = app->pods,
        .snapshots = app->snapshots,
        .registry = options.registry,
        .events = app->events,
        .metrics = app->metrics,
        .cluster_id = app->cluster_id,
        .namespaces = app->namespaces,
        .late_write_ms = options.late_write_ms,
        .requires_encryption = options.requires_encryption,
        .virtual_nodes = op_hosts_virtual_nodes(app->hosts),
        .discard_retention_s = options.discard_retention_s,
    };
    app->snapshot = op_snapshot_new(app->loop, &snapshot);
}

static void set_up_pools(struct app *app) {
    app->pools = new_cache(app, &cc_cocoonpool_resource, NULL);
    app->claims = new_cache(app, &cc_cocoonclaim_resource, NULL);
    app->urgent_kube = app->kube;
    app->urgent_kube.transport = cc_kube_http_transport_urgent_port(app->transport);
    struct op_pool_options options = {
        .kube = &app->kube,
        .claim_kube = &app->urgent_kube,
        .gate = gate_of(app),
        .sets = app->sets,
        .pods = app->pods,
        .pools = app->pools,
        .claims = app->claims,
        .snapshots = app->snapshots,
        .events = app->events,
        .metrics = app->metrics,
        .nodes = op_hosts_virtual_nodes(app->hosts),
        .refused_pods = {op_cocoonset_has_refused_pod, op_cocoonset_retry, app->cocoonset},
    };
    app->pool = op_pool_new(app->loop, &options);
}

static int set_up(struct app *app, struct cc_err *err) {
    cc_log_info(cc_arena_printf(&app->arena, PROGRAM " %s starting (rev=%s built=%s)", cc_version(), cc_revision(),
                                cc_build_time()));
    int rc = set_up_kube(app, err);
    if (rc == 0)
        rc = serve_health(app, err);
    if (rc == 0)
        rc = set_up_registry(app, err);
    if (rc != 0)
        return rc;
    set_up_metrics(app);
    app->events = cc_event_recorder_new(app->loop, &app->kube, PROGRAM, "");
    return op_options_check(app->options, err);
}

/* --- run --------------------------------------------------------------------------------------------------------- */

CC_NO_YIELD static void on_won(void *ctx) {
    struct app *app = (struct app *)ctx;
    cc_log_info("became leader", CC_KV("lease", OP_LEASE_NAME), CC_KV("identity", app->identity));
    cc_event_set(&app->elected);
}

/* Another replica may be working already: nothing of this one may run on, so nothing is waited for. */
CC_NO_YIELD static void on_lost(void *ctx, const char *why) {
    (void)ctx;
    cc_log_error("leadership lost", CC_KV("lease", OP_LEASE_NAME), CC_KV("error", why));
    fflush(NULL);
    _exit(1);
}

CC_YIELDS static void elect(void *arg) {
    struct app *app = (struct app *)arg;
    struct cc_leader_options options = {
        .kube = &app->kube,
        .namespace = app->lease_namespace,
        .name = OP_LEASE_NAME,
        .identity = app->identity,
        .lease_ms = 15000,
        .renew_deadline_ms = 10000,
        .retry_ms = 2000,
        .won = on_won,
        .lost = on_lost,
        .ctx = app,
        .recorder = app->events,
        .metrics = app->metrics,
    };
    struct cc_err err = {0};
    int rc = cc_leader_run(&options, &err);
    if (rc != 0 && rc != CC_CANCELED)
        fail(app, "leader election failed", &err);
}

CC_YIELDS static int wait_for_cache(struct cc_cache *cache, const char *kind, struct cc_err *err) {
    int rc = cc_cache_wait_synced(cache, err);
    if (rc == CC_TIMEOUT)
        return cc_err_set(err, CC_TIMEOUT, "the %s cache has not been synced within 2m0s of the start", kind);
    return rc == 0 ? 0 : cc_err_wrap(err, "sync the %s cache", kind);
}

CC_YIELDS static int sync_caches(struct app *app, struct cc_err *err) {
    cc_cache_start(app->hibernations);
    cc_cache_start(app->sets);
    cc_cache_start(app->snapshots);
    cc_cache_start(app->pools);
    cc_cache_start(app->claims);
    /* Which pods are kept depends on the CocoonHibernations that name them. */
    int rc = wait_for_cache(app->hibernations, "CocoonHibernation", err);
    if (rc == 0) {
        cc_cache_start(app->pods);
        rc = wait_for_cache(app->pods, "Pod", err);
    }
    if (rc == 0)
        rc = wait_for_cache(app->sets, "CocoonSet", err);
    if (rc == 0)
        rc = wait_for_cache(app->snapshots, "CocoonSnapshot", err);
    if (rc == 0)
        rc = wait_for_cache(app->pools, "CocoonPool", err);
    if (rc == 0)
        rc = wait_for_cache(app->claims, "CocoonClaim", err);
    return rc;
}

/* Retries everything but a clear finding, until the fiber is cancelled or its deadline passes. */
CC_YIELDS static int check_requirements(const struct app *app, struct cc_err *err) {
    for (struct cc_kube_backoff backoff = {0};;) {
        struct cc_err cause = {0};
        int rc = op_require_rights(&app->kube, app->options, app->lease_namespace, &cause);

        if (rc == 0)
            rc = op_require_crds(&app->kube, &cause);
        if (rc == 0 || rc == CC_UNSUPPORTED)
            return rc == 0 ? 0 : cc_err_set(err, rc, "%s", cause.msg);
        if (!cc_fiber_is_canceled())
            cc_log_warn("checking the rights and CRDs failed, trying again", CC_KV("error", cause.msg));
        rc = cc_sleep_ms(cc_kube_backoff_next(&backoff), NULL);
        if (rc != 0)
            return cc_err_set(err, rc, "check the rights and CRDs: %s", cause.msg);
    }
}

/* The controllers take the cluster id when they are created, and add their handlers before the caches start. */
CC_YIELDS static int prepare(struct app *app, struct cc_err *err) {
    CC_DEADLINE_MS(OP_SYNC_LIMIT_MS);
    app->cluster_id = app->options->cluster_id;
    int rc = cc_kube_await_roles(&app->kube, err);
    if (rc == 0)
        rc = check_requirements(app, err);
    if (rc == 0 && cc_text_is_empty(app->cluster_id))
        rc = op_cluster_id_read(&app->kube, &app->arena, &app->cluster_id, err);
    if (rc != 0)
        return rc;
    /* This cache has no per-namespace memory limit, because that would count all Namespace objects as one
     * namespace's. */
    app->namespaces = cc_cache_new(
        app->loop, &(struct cc_cache_options){&app->kube, .selection = {&cc_namespace_resource, .namespace = ""}});
    if (app->has_registry)
        op_image_owners_init(&app->image_owners, &app->registry, app->namespaces);
    set_up_controllers(app);
    set_up_pools(app);
    return sync_caches(app, err);
}

CC_YIELDS static int run_cocoonset(void *arg, struct cc_err *err) {
    return op_cocoonset_run(((struct app *)arg)->cocoonset, err);
}

CC_YIELDS static int run_hibernation(void *arg, struct cc_err *err) {
    return op_hibernation_run(((struct app *)arg)->hibernation, err);
}

CC_YIELDS static int run_hosts(void *arg, struct cc_err *err) {
    return op_hosts_run(((struct app *)arg)->hosts, err);
}

CC_YIELDS static int run_fleet(void *arg, struct cc_err *err) {
    return op_fleet_run(((struct app *)arg)->fleet, err);
}

CC_YIELDS static int run_service(void *arg, struct cc_err *err) {
    return op_service_run(((struct app *)arg)->service, err);
}

CC_YIELDS static int run_snapshot(void *arg, struct cc_err *err) {
    return op_snapshot_run(((struct app *)arg)->snapshot, err);
}

CC_YIELDS static int run_pool(void *arg, struct cc_err *err) {
    return op_pool_run(((struct app *)arg)->pool, err);
}

CC_YIELDS static int run_collector(void *arg, struct cc_err *err) {
    struct app *app = arg;
    return op_collector_run(&(struct op_collector){retention_of(app), &app->kube, &app->registry,
                                                   op_options_discard_retention_s(app->options)},
                            err);
}

CC_YIELDS static int run_relocation(void *arg, struct cc_err *err) {
    struct app *app = arg;
    const struct op_relocation_options options = {.kube = &app->kube,
                                                  .virtual_nodes = op_hosts_virtual_nodes(app->hosts),
                                                  .hosts = op_hosts_nodes(app->hosts),
                                                  .namespace = app->options->release_namespace,
                                                  .host_labels = app->options->host_labels};
    return op_relocation_run(&options, err);
}

/* Each with its own queue and workers, until this fiber is cancelled. */
CC_YIELDS static int run_controllers(struct app *app, struct cc_err *err) {
    struct cc_group group;
    cc_group_init(&group, 0);
    cc_ignore(cc_group_go(&group, "cocoonsets", run_cocoonset, app, NULL), "the error comes with the wait");
    cc_ignore(cc_group_go(&group, "bases", op_base_sweeper_run, &app->bases, NULL), "the error comes with the wait");
    cc_ignore(cc_group_go(&group, "cocoonhibernations", run_hibernation, app, NULL), "the error comes with the wait");
    cc_ignore(cc_group_go(&group, "hosts", run_hosts, app, NULL), "the error comes with the wait");
    cc_ignore(cc_group_go(&group, "fleet", run_fleet, app, NULL), "the error comes with the wait");
    cc_ignore(cc_group_go(&group, "lost hosts", op_lost_hosts_run, app->lost_hosts, NULL),
              "the error comes with the wait");
    cc_ignore(cc_group_go(&group, "services", run_service, app, NULL), "the error comes with the wait");
    cc_ignore(cc_group_go(&group, "cocoonsnapshots", run_snapshot, app, NULL), "the error comes with the wait");
    cc_ignore(cc_group_go(&group, "pools", run_pool, app, NULL), "the error comes with the wait");
    if (!cc_text_is_empty(app->options->release_namespace))
        cc_ignore(cc_group_go(&group, "relocation", run_relocation, app, NULL), "the error comes with the wait");
    if (app->has_registry)
        cc_ignore(cc_group_go(&group, "image owners", op_image_owners_run, &app->image_owners, NULL),
                  "the error comes with the wait");
    if (app->has_registry && !cc_text_is_empty(app->options->retention_namespace))
        cc_ignore(cc_group_go(&group, "retention", run_collector, app, NULL), "the error comes with the wait");
    return cc_group_wait(&group, err);
}

/* Only the leader lists Namespaces. It trusts what earlier leaders have confirmed (store/namespaces.h), so its cache
 * must be at least as new as theirs, and a standby's watch could have stalled. No controller may act before it knows
 * which Nodes are unsupported, and whether the registry is open. */
CC_YIELDS static int sync_as_leader(struct app *app, struct cc_err *err) {
    CC_DEADLINE_MS(OP_SYNC_LIMIT_MS);

    cc_cache_start(app->namespaces);
    if (cc_cache_wait_synced(app->namespaces, err) != 0)
        return cc_err_wrap(err, "list Namespaces as the leader");
    if (op_gate_await_verdict(gate_of(app), err) != 0)
        return cc_err_wrap(err, "probe the registry");
    return op_hosts_sync(app->hosts, err) == 0 ? 0 : cc_err_wrap(err, "list Nodes and their guards");
}

/* Caches, then the election, then the caches of Namespaces and Nodes, then the controllers. */
CC_YIELDS static void work(void *arg) {
    struct app *app = (struct app *)arg;
    struct cc_err err = {0};
    /* A standby probes too, so that it takes over with a verdict. */
    if (gate_of(app))
        app->probes = cc_fiber_start(app->loop, "registry-probes", op_gate_run, &app->gate);
    int rc = prepare(app, &err);
    if (rc != 0) {
        if (rc != CC_CANCELED)
            fail(app, "start failed", &err);
        return;
    }
    cc_alloc_give_back();
    app->synced = true;
    cc_log_info("caches synced", CC_KV("cluster_id", app->cluster_id));
    if (app->options->leader_elect)
        app->election = cc_fiber_start(app->loop, "leader-election", elect, app);
    else
        cc_event_set(&app->elected);
    if (cc_event_wait(&app->elected, &err) != 0)
        return;
    rc = sync_as_leader(app, &err);
    const char *failure = rc == 0 ? "controller ended" : "start failed";

    if (rc == 0)
        rc = run_controllers(app, &err);
    if (rc != 0 && rc != CC_CANCELED)
        fail(app, failure, &err);
}

CC_YIELDS static void await_signals(void *arg) {
    struct app *app = (struct app *)arg;
    int number;
    /* Goes on waiting after the first one, so that further ones are ignored while the process stops.
     */
    while (cc_signal_wait_terminate(&number, NULL) == 0) {
        if (app->stop.set)
            continue;
        cc_log_info("stopping", CC_KV("signal", number == 2 ? "SIGINT" : "SIGTERM"));
        cc_event_set(&app->stop);
    }
}

/* --- stop -------------------------------------------------------------------------------------------------------- */

static void on_shutdown_limit(struct cc_timer *timer) {
    (void)timer;
    cc_log_error("not stopped within 30 s: giving up");
    fflush(NULL);
    _exit(1);
}

/* Also takes down a set-up that failed half way. */
CC_YIELDS static void tear_down(struct app *app) {
    app->shutdown_limit.fire = on_shutdown_limit;
    cc_timer_start(app->loop, &app->shutdown_limit, cc_mono_add_ms(cc_loop_now_mono(app->loop), OP_SHUTDOWN_LIMIT_MS));
    cc_fiber_join_p(&app->work);
    cc_fiber_join_p(&app->probes);
    cc_cache_free(app->pods);
    cc_cache_free(app->sets);
    cc_cache_free(app->hibernations);
    cc_cache_free(app->snapshots);
    cc_cache_free(app->namespaces);
    cc_cache_free(app->pools);
    cc_cache_free(app->claims);
    op_hosts_free(app->hosts);
    op_fleet_free(app->fleet);
    op_lost_hosts_free(app->lost_hosts);
    op_pool_free(app->pool);
    op_snapshot_free(app->snapshot);
    op_service_free(app->service);
    op_hibernation_free(app->hibernation);
    op_image_owners_done(&app->image_owners);
    op_base_sweeper_done(&app->bases);
    op_cocoonset_free(app->cocoonset);
    cc_http_server_free(app->metrics_server);
    cc_metrics_login_free(app->metrics_login);
    cc_http_server_free(app->health_server);
    /* Nothing of this replica works any more: a successor may start at once. */
    cc_fiber_join_p(&app->election);
    cc_event_recorder_free(app->events);
    cc_http_registry_free(app->http_registry);
    cc_kube_http_transport_free(app->transport);
    cc_kube_config_free(app->config);
    cc_metrics_free(app->metrics);
    cc_fiber_join_p(&app->signals);
    cc_timer_stop(app->loop, &app->shutdown_limit);
}

static void log_start(const struct op_options *options) {
    char sets[24];
    char hibernations[24];
    snprintf(sets, sizeof sets, "%" PRId64, options->cocoonset_concurrency);
    snprintf(hibernations, sizeof hibernations, "%" PRId64, options->hibernation_concurrency);
    cc_log_info("starting", CC_KV("metrics", options->metrics_address), CC_KV("health", options->health_address),
                CC_KV("leader_elect", options->leader_elect ? "true" : "false"), CC_KV("cocoonset_concurrency", sets),
                CC_KV("hibernation_concurrency", hibernations), CC_KV("registry", options->registry));
}

CC_YIELDS static void run(void *arg) {
    struct app *app = (struct app *)arg;
    struct cc_err err = {0};
    set_identity(app);
    if (set_up(app, &err) != 0) {
        fail(app, "start failed", &err);
    } else {
        app->signals = cc_fiber_start(app->loop, "signals", await_signals, app);
        log_start(app->options);
        if (serve_metrics(app, &err) != 0)
            fail(app, "start failed", &err);
        else
            app->work = cc_fiber_start(app->loop, "work", work, app);
    }
    cc_ignore(cc_event_wait(&app->stop, NULL), "this fiber is never cancelled");
    tear_down(app);
    cc_log_info("stopped");
}

int op_app_run(struct cc_loop *loop, const struct op_options *options) {
    struct app app = {.loop = loop, .options = options};
    cc_arena_init(&app.arena);
    cc_fiber_detach(cc_fiber_start(loop, "main", run, &app));
    cc_loop_run(loop);
    cc_arena_done(&app.arena);
    return app.exit_code;
}
