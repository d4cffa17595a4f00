/* One node agent, put together as its app.c does it, on simulated ports. */
#include <stdio.h>
#include <string.h>

#include "autoscaler.h"
#include "base/alloc.h"
#include "encryption.h"
#include "credentials.h"
#include "isolation.h"
#include "kube/event_recorder.h"
#include "forks.h"
#include "local_copies.h"
#include "lost_hosts.h"
#include "node/node_controller.h"
#include "obs/metrics.h"
#include "oci/late_write.h"
#include "pods/pod_controller.h"
#include "pods/pod_list.h"
#include "pre_copy.h"
#include "provider/provider.h"
#include "plain_images.h"
#include "full_disk.h"
#include "full_memory.h"
#include "stopped_guests.h"
#include "returns.h"
#include "sim.h"
#include "snapshots/prefetch.h"
#include "snapshots/snapshots.h"
#include "support/node/fake_disks.h"
#include "support/node/fake_images.h"
#include "support/observed.h"

#define GIB (INT64_C(1) << 30)
#define WORKERS 6
#define DRAIN_MS 30000
#define SHUTDOWN_MS 90000 /* until the host kills the daemon */

struct sim_node_core {
    struct sim_daemon *daemon;
    struct cc_arena arena;
    char ip[24], seats[8];
    struct cc_metrics *metrics;
    struct cc_event_recorder *provider_events, *pod_events;
    struct vk_snapshots *snapshots;
    struct vk_images *images;
    struct vk_provider *provider;
    struct vk_node_controller *node;
    struct vk_pod_controller *pods;
    struct session *sessions;
    struct cc_flights *prefetches;
};

struct session {
    struct sim_node_core *core;
    struct sim_vm *vm;
    int64_t ms;
    struct cc_fiber *fiber;
    struct session *next;
};

static int compute_capacity(struct sim_node_core *core, struct vk_capacity *ret, struct cc_err *err) {
    struct vk_host_facts facts = {.cpus = 16,
                                  .memory_bytes = 64 * GIB,
                                  .storage_known = true,
                                  .storage_bytes = 500 * GIB,
                                  .storage_available_bytes = 400 * GIB};
    struct vk_capacity_overrides overrides = {
        .cpu = "", .memory = "", .hugepages = "", .storage = "", .pods = core->seats, .reserve_percent = 10};

    return vk_capacity_compute(&facts, &overrides, 0, &core->arena, ret, err);
}

static int read_storage(void *ctx, int64_t *ret_bytes, int64_t *ret_available_bytes, struct cc_err *err) {
    (void)ctx;
    (void)err;
    *ret_bytes = 500 * GIB;
    *ret_available_bytes = 400 * GIB;
    return 0;
}

static bool has_only_copy(void *ctx) {
    struct sim_node_core *core = ctx;
    return core->provider && vk_provider_has_only_copy(core->provider);
}

static int64_t held_bytes(void *ctx) {
    struct sim_node_core *core = ctx;
    return core->provider ? vk_provider_disk_bytes(core->provider) : 0;
}

static void node_lost(void *ctx, const struct cc_err *err) {
    struct sim_node_core *core = ctx;
    sim_trace(core->daemon->world, core->daemon->name, "node lost: %s", err->msg);
    cc_event_set(&core->daemon->ended);
}

static void reconnect(void *ctx) {
    const struct sim_node_core *core = ctx;
    vk_pod_controller_reconnect(core->pods);
}

static int open_snapshots(struct sim_node_core *core, struct cc_err *err) {
    struct sim_daemon *daemon = core->daemon;
    struct vk_snapshots_options options = {
        .runtime = daemon->runtime,
        .registry = daemon->world->has_registry ? &daemon->registry : NULL,
        .metrics = core->metrics,
        .node_name = daemon->name,
        .spool_directory = daemon->spool,
        .pushes_at_once = daemon->world->stresses_packs ? 2 : 1, /* a real node has either, by its free space */
        .peers = sim_peer_port(daemon),
        .keys = {daemon->world->encrypts ? CC_ENCRYPTION_ENCRYPT : CC_ENCRYPTION_OFF, &daemon->kube, SIM_KEY_NAMESPACE},
        .base_check = daemon->world->defers_checks ? CC_BASE_CHECK_DEFERRED : CC_BASE_CHECK_CONTENT,
        .pack_trust_ms = daemon->world->pack_trust_ms,
        .cache_mib = VK_PACK_CACHE_MIB, /* without a directory: a prefetch downloads, and every pull does so again */
    };
    return vk_snapshots_new(daemon->world->loop, &options, &core->snapshots, err);
}

static int open_node(struct sim_node_core *core, struct cc_err *err) {
    static const struct vk_node_condition firewall = {"True", "Ready", "the rules are installed"};
    struct sim_daemon *daemon = core->daemon;
    static const bool is_supported = true;
    bool adds_credentials = sim_credentials_port(daemon).ops != NULL;
    struct vk_capacity capacity;
    int rc = compute_capacity(core, &capacity, err);

    if (rc != 0)
        return rc;
    struct vk_node_controller_options options = {
        .kube = &daemon->kube,
        .identity = {.name = daemon->name,
                     .ip = core->ip,
                     .pool = "default",
                     .cpu_class = "",
                     .provider_id = "",
                     .host_node = sim_host_name(daemon->index),
                     .version = "sim",
                     .platform = daemon->runtime_ops.platform,
                     .platform_ctx = daemon->runtime.ctx,
                     .encryption = daemon->world->encrypts ? CC_ENCRYPTION_ENCRYPT : CC_ENCRYPTION_OFF,
                     .firewall = adds_credentials || daemon->world->pools || daemon->world->domains ? &firewall : NULL,
                     .adds_credentials = adds_credentials ? &is_supported : NULL,
                     .kubelet_port = 10250},
        .capacity = capacity,
        .storage = read_storage,
        .held_bytes = held_bytes,
        .has_only_copy = has_only_copy,
        .fatal = node_lost,
        .on_return = reconnect,
        .ctx = core,
    };
    core->node = vk_node_controller_new(daemon->world->loop, &options);
    return vk_node_controller_check_name(core->node, err);
}

CC_NO_YIELD static json_t *load_journal(void *ctx) {
    return json_deep_copy(((struct sim_daemon *)ctx)->base_journal);
}

CC_NO_YIELD static json_t *load_tag_journal(void *ctx) {
    return json_deep_copy(((struct sim_daemon *)ctx)->tag_journal);
}

static void replace_journal(const struct sim_daemon *daemon, json_t **journal, const json_t *document) {
    if (!daemon->is_dead) {
        json_decref(*journal);
        *journal = json_deep_copy(document);
    }
}

static int store_journal(void *ctx, const json_t *document, struct cc_err *err CC_UNUSED) {
    replace_journal(ctx, &((struct sim_daemon *)ctx)->base_journal, document);
    return 0;
}

static int store_tag_journal(void *ctx, const json_t *document, struct cc_err *err CC_UNUSED) {
    replace_journal(ctx, &((struct sim_daemon *)ctx)->tag_journal, document);
    return 0;
}

CC_NO_YIELD static json_t *load_image_journal(void *ctx) {
    return json_deep_copy(((struct sim_daemon *)ctx)->image_journal);
}

static int store_image_journal(void *ctx, const json_t *document, struct cc_err *err CC_UNUSED) {
    replace_journal(ctx, &((struct sim_daemon *)ctx)->image_journal, document);
    return 0;
}

static void open_images(struct sim_node_core *core) {
    static struct cc_image_grant given = {.base = {.host = SIM_OWN_REGISTRY, .path = ""}};
    struct sim_daemon *daemon = core->daemon;
    const struct vk_images_options options = {
        .runtime = daemon->runtime,
        .disks = fake_disks_port(daemon->world->hosts[daemon->index], (char)('a' + daemon->index % 2)),
        .sources = {vk_snapshots_registry(core->snapshots) ? &daemon->registry : NULL,
                    {SIM_OWN_REGISTRY, "", false},
                    fake_registries(daemon->world->image_source),
                    {&given, 1}},
        .merger = sim_plain_images_merger(daemon),
        .spool.directory = daemon->spool,
        .runtime_disk.directory = daemon->spool,
        .journal = {load_image_journal, store_image_journal, daemon},
    };

    core->images = vk_images_new(daemon->world->loop, &options);
    vk_snapshots_set_preparer(core->snapshots, vk_images_port(core->images));
}

static void open_provider(struct sim_node_core *core) {
    struct sim_daemon *daemon = core->daemon;
    struct cc_loop *loop = daemon->world->loop;
    char component[64];

    open_images(core);
    snprintf(component, sizeof component, "%s/pod-controller", daemon->name);
    core->provider_events = cc_event_recorder_new(loop, &daemon->kube, "vk-cocoon", daemon->name);
    core->pod_events = cc_event_recorder_new(loop, &daemon->kube, component, "");
    struct vk_provider_options options = {
        .kube = &daemon->kube,
        .runtime = daemon->runtime,
        .network = daemon->network,
        .isolation = sim_isolation_port(daemon),
        .credentials = sim_credentials_port(daemon),
        .grants = {.addresses = SIM_STATIC_IP},
        .macos = daemon->macos,
        .snapshots = core->snapshots,
        .disk_space = sim_disk_space_port(daemon),
        .memory = sim_memory_port(daemon),
        .memory_node = {sim_memory_share, vk_node_controller_report_memory, core->node},
        .guard = sim_guard_port(daemon),
        .usage = {sim_idle_read_usage, daemon},
        .events = core->provider_events,
        .metrics = core->metrics,
        .node_name = daemon->name,
        .node_ip = core->ip,
        .snapshot_cpu_class = "",
        .root_directory = daemon->spool,
        .base_journal = {load_journal, store_journal, daemon},
        .tag_journal = {load_tag_journal, store_tag_journal, daemon},
        .check_journal = sim_check_journal(daemon),
        .capture_journal = sim_capture_journal(daemon),
        .owner_journal = sim_owner_journal(daemon),
        .check_delay_ms = SIM_CHECK_DELAY_MS,
        .cached_snapshots_max = SIM_CACHED_SNAPSHOTS,
        .late_write_ms = CC_LATE_WRITE_MS,
        .allows_lossy_hibernates = true, /* for scenarios_old_cli.c; all other hosts have `vm hibernate` */
        .pre_copy_ms = SIM_PRE_COPY_MS,
        .copies_need_login = daemon->world->registry_access != SIM_ACCESS_DECLARED,
        .copy_interval_ms = daemon->world->copy_interval_ms,
    };
    core->provider = vk_provider_new(loop, &options);
}

struct vk_provider *sim_node_provider(const struct sim_daemon *daemon) {
    return daemon->node_core ? daemon->node_core->provider : NULL;
}

static int reconcile_startup(struct sim_node_core *core, struct cc_err *err) {
    struct cc_object_list pods = {0};
    int rc = vk_pods_list(&core->daemon->kube, core->daemon->name, &pods, err);

    if (rc != 0)
        return rc;
    open_provider(core);
    rc = vk_provider_startup(core->provider, &pods, err);
    cc_object_list_done(&pods);
    return rc;
}

static int start_pods(struct sim_node_core *core, struct cc_err *err) {
    struct sim_daemon *daemon = core->daemon;
    struct vk_pod_controller_options options = {
        .kube = &daemon->kube,
        .provider = vk_pod_provider_of(core->provider),
        .node_name = daemon->name,
        .autoscaled_host = sim_is_autoscaled(daemon->world) ? sim_host_name(daemon->index) : NULL,
        .events = core->pod_events,
        .metrics = core->metrics,
        .workers = WORKERS,
    };

    core->pods = vk_pod_controller_new(daemon->world->loop, &options);
    int rc = vk_pod_controller_sync(core->pods, err);
    if (rc != 0)
        return rc;
    vk_provider_start(core->provider);
    vk_pod_controller_start(core->pods);
    return 0;
}

int sim_node_start(struct sim_daemon *daemon, struct cc_err *err) {
    struct sim_node_core *core = CC_NEW(struct sim_node_core);

    daemon->node_core = core;
    core->daemon = daemon;
    cc_arena_init(&core->arena);
    snprintf(core->ip, sizeof core->ip, "10.0.0.%zu", daemon->index + 1);
    snprintf(core->seats, sizeof core->seats, "%d", SIM_SEATS);
    core->metrics = cc_metrics_new();
    core->prefetches = cc_flights_new(daemon->world->loop);
    int rc = open_snapshots(core, err);
    if (rc == 0)
        rc = open_node(core, err);
    if (rc == 0)
        rc = reconcile_startup(core, err);
    if (rc == 0)
        rc = vk_node_controller_register(core->node, err);
    if (rc != 0)
        return rc;
    vk_node_controller_start(core->node);
    return start_pods(core, err);
}

CC_YIELDS static void run_session(void *arg) {
    const struct session *session = arg;
    struct sim_daemon *daemon = session->core->daemon;
    struct vk_entry *entry = NULL;

    sim_daemon_use_clock(daemon);
    int rc = vk_provider_begin_session(session->core->provider, SIM_NAMESPACE, session->vm->pod, &entry, NULL);
    const struct vk_vm *vm = vk_provider_vm(session->core->provider, SIM_NAMESPACE, session->vm->pod);

    sim_trace(daemon->world, daemon->name, "session with %s %s", session->vm->pod, rc == 0 && vm ? "is open" : "fails");
    if (rc == 0 && vm) {
        session->vm->use.sessions[daemon->index]++;
        cc_ignore(cc_sleep_ms(session->ms, NULL), "it ends with its daemon");
        session->vm->use.sessions[daemon->index]--;
    }
    vk_vm_unref(vm);
    vk_provider_end_session(entry);
}

bool sim_node_open_session(struct sim_daemon *daemon, const char *pod, int64_t ms) {
    struct sim_node_core *core = daemon->node_core;
    const struct cc_pod *tracked =
        core && core->pods && !daemon->is_dead ? vk_provider_get(core->provider, SIM_NAMESPACE, pod) : NULL;

    if (!tracked)
        return false;
    cc_pod_unref(tracked);
    struct session *session = CC_NEW(struct session);

    *session = (struct session){core, sim_ledger_of_pod(daemon->world, pod), ms, NULL, core->sessions};
    core->sessions = session;
    session->fiber = cc_fiber_start(daemon->world->loop, "session", run_session, session);
    return true;
}

struct prefetch {
    struct sim_node_core *core;
    char namespace[64], pod[64];
    int64_t timeout_ms;
};

CC_YIELDS static int serve_prefetch(void *arg, struct cc_err *err) {
    const struct prefetch *prefetch = arg;
    const struct vk_prefetch_request request = {prefetch->namespace, prefetch->pod, prefetch->timeout_ms};

    sim_daemon_use_clock(prefetch->core->daemon);
    return vk_prefetch_serve(prefetch->core->snapshots, &prefetch->core->daemon->kube, &request, err);
}

int sim_node_prefetch(struct sim_daemon *daemon, const struct vk_prefetch_request *request, struct cc_err *err) {
    struct sim_node_core *core = daemon->node_core;

    if (!core || !core->provider || daemon->is_dead)
        return cc_err_set(err, CC_UNAVAILABLE, "connection refused");
    struct prefetch *prefetch = CC_NEW(struct prefetch);

    *prefetch = (struct prefetch){.core = core, .timeout_ms = request->timeout_ms};
    snprintf(prefetch->namespace, sizeof prefetch->namespace, "%s", request->namespace);
    snprintf(prefetch->pod, sizeof prefetch->pod, "%s", request->pod);
    return cc_flights_do(core->prefetches, request->pod, 0, serve_prefetch, prefetch, free, err);
}

void sim_node_drain(struct sim_daemon *daemon) {
    if (daemon->node_core && daemon->node_core->provider)
        vk_provider_quiesce(daemon->node_core->provider);
    if (daemon->is_shutting_down && daemon->node_core && daemon->node_core->pods) {
        CC_DEADLINE_MS(SHUTDOWN_MS);
        vk_pod_controller_drain(daemon->node_core->pods, 0);
        vk_provider_hibernate_for_shutdown(daemon->node_core->provider);
    }
    if (daemon->node_core && daemon->node_core->pods)
        vk_pod_controller_drain(daemon->node_core->pods, DRAIN_MS);
}

void sim_node_free(struct sim_daemon *daemon) {
    struct sim_node_core *core = daemon->node_core;

    if (!core)
        return;
    daemon->node_core = NULL;
    for (struct session *session = core->sessions, *next; session; session = next) {
        next = session->next;
        cc_fiber_join_p(&session->fiber);
        free(session);
    }
    /* No other quick test has drafts, and hack/check-observability needs to see their metric. */
    if (daemon->world->options->scenario && strstr(daemon->world->options->scenario->name, "-draft"))
        cc_observed_metrics("node", core->metrics);
    vk_pod_controller_free(cc_take(core->pods));
    vk_provider_free(cc_take(core->provider));
    json_decref(cc_take(daemon->disconnected));
    json_decref(cc_take(daemon->connected_pods));
    vk_node_controller_free(core->node);
    cc_flights_free(core->prefetches);
    vk_snapshots_free(core->snapshots);
    vk_images_free(core->images);
    cc_event_recorder_free(core->pod_events);
    cc_event_recorder_free(core->provider_events);
    cc_metrics_free(core->metrics);
    cc_arena_done(&core->arena);
    free(core);
}
