/* One operator, put together as its app.c does it, on simulated ports. */
#include <stdio.h>

#include "api/cocoonclaim.h"
#include "api/cocoonhibernation.h"
#include "api/cocoonpool.h"
#include "api/cocoonset.h"
#include "api/cocoonsnapshot.h"
#include "api/pod.h"
#include "autoscaler.h"
#include "base/alloc.h"
#include "base/text.h"
#include "cocoonset/controller.h"
#include "fleet/lost_hosts.h"
#include "hibernation/controller.h"
#include "oci/late_write.h"
#include "hosts/controller.h"
#include "hosts/memory_evictions.h"
#include "kube/event_recorder.h"
#include "kube/leader.h"
#include "api/namespace.h"
#include "api/node.h"
#include "expiries.h"
#include "kube/watch_cache.h"
#include "meta/keys.h"
#include "obs/metrics.h"
#include "pods/unread.h"
#include "retention/base_sweeper.h"
#include "retention/collector.h"
#include "pool/controller.h"
#include "sim.h"
#include "snapshot/controller.h"

#define SYNC_LIMIT_MS 120000
#define WORKERS 4

struct sim_operator_core {
    struct sim_daemon *daemon;
    struct cc_metrics *metrics;
    struct cc_event_recorder *events;
    struct cc_cache *sets, *pods, *hibernations, *snapshots, *pools, *claims, *nodes, *hosts;
    struct cc_cache *namespaces; /* NULL in a run without tenants */
    size_t hibernations_by_pod;
    struct op_vm_locks vm_locks;
    struct op_base_sweeper bases;
    struct op_cocoonset *cocoonset;
    struct op_hibernation *hibernation;
    struct op_snapshot *snapshot;
    struct op_lost_hosts *lost_hosts;
    struct op_memory_evictions *evictions; /* NULL with host_controller, which has its own */
    struct op_hosts *host_controller;      /* NULL without an autoscaler */
    struct op_pool *pool;                  /* NULL, as are its caches, in a run without pools */
    struct cc_event elected;
    char identity[48];
    struct cc_fiber *election, *work, *probes;
    struct op_gate gate; /* its registry is NULL if there is no gate */
};

static bool keep_pod(void *ctx, const struct cc_object *object) {
    (void)ctx;
    return cc_strmap_has(&object->meta.labels, CC_KEY_SET_NAME) ||
           cc_strmap_has(&object->meta.annotations, CC_KEY_VM_NAME);
}

static bool is_virtual(void *ctx, const struct cc_object *node) {
    (void)ctx;
    return cc_strmap_has(&node->meta.labels, "type");
}

static struct cc_cache *new_cache(struct sim_operator_core *core, const struct cc_kube_resource *resource,
                                  bool (*keep)(void *ctx, const struct cc_object *object)) {
    struct cc_cache_options options = {
        .kube = &core->daemon->kube, .selection = {.resource = resource, .namespace = ""}, .keep = keep};
    return cc_cache_new(core->daemon->world->loop, &options);
}

static struct op_retention_policy retention_of(const struct sim_operator_core *core) {
    return (struct op_retention_policy){0, SIM_GUARD_NAMESPACE, "sim", core->events};
}

static struct op_gate *gate_of(struct sim_operator_core *core) {
    return core->gate.registry ? &core->gate : NULL;
}

CC_NO_YIELD static void on_gate_change(void *ctx) {
    struct sim_operator_core *core = ctx;
    if (!core->elected.set)
        return;
    op_cocoonset_retry_all(core->cocoonset);
    if (core->pool)
        op_pool_retry_all(core->pool);
}

static void set_up(struct sim_operator_core *core) {
    struct sim_world *world = core->daemon->world;

    core->daemon->kube.unread_of_pods = op_unread_of_pods;
    core->metrics = cc_metrics_new();
    core->events = cc_event_recorder_new(world->loop, &core->daemon->kube, "cocoon-operator", "");
    core->hibernations = new_cache(core, &cc_cocoonhibernation_resource, NULL);
    core->hibernations_by_pod = cc_cache_add_index(core->hibernations, op_hibernation_index_by_pod);
    core->pods = new_cache(core, &cc_pod_resource, keep_pod);
    core->sets = new_cache(core, &cc_cocoonset_resource, NULL);
    core->snapshots = new_cache(core, &cc_cocoonsnapshot_resource, NULL);
    core->nodes = new_cache(core, &cc_node_resource, is_virtual);
    core->hosts = new_cache(core, &cc_node_resource, NULL);
    core->namespaces = world->tenants ? new_cache(core, &cc_namespace_resource, NULL) : NULL;
    op_vm_locks_init(&core->vm_locks);
    if (world->registry_access != SIM_ACCESS_DECLARED)
        core->gate = (struct op_gate){.registry = &core->daemon->registry, .on_change = on_gate_change, .ctx = core};
    struct op_cocoonset_options options = {
        .gate = gate_of(core),
        .namespaces = core->namespaces,
        .late_write_ms = CC_LATE_WRITE_MS,
        .snapshots = core->snapshots,
        .virtual_nodes = core->nodes,
        .discard_retention_s = world->undo_s,
        .retention = retention_of(core),
        .kube = &core->daemon->kube,
        .sets = core->sets,
        .pods = core->pods,
        .hibernations = core->hibernations,
        .registry = world->has_registry ? &core->daemon->registry : NULL,
        .vm_locks = &core->vm_locks,
        .events = core->events,
        .metrics = core->metrics,
        .workers = WORKERS,
        .cluster_id = "sim",
    };
    core->cocoonset = op_cocoonset_new(world->loop, &options);
    core->bases = (struct op_base_sweeper){.registry = options.registry,
                                           .cluster_id = options.cluster_id,
                                           .sets = core->sets,
                                           .snapshots = core->snapshots,
                                           .pods = core->pods,
                                           .kube = options.kube,
                                           .retention = options.retention,
                                           .discard_retention_s = options.discard_retention_s,
                                           .late_write_ms = options.late_write_ms};
    op_base_sweeper_watch(&core->bases);
    struct op_hibernation_options hibernation = {
        .namespaces = core->namespaces,
        .late_write_ms = CC_LATE_WRITE_MS,
        .kube = &core->daemon->kube,
        .sets = core->sets,
        .pods = core->pods,
        .hibernations = core->hibernations,
        .hibernations_by_pod = core->hibernations_by_pod,
        .registry = world->has_registry ? &core->daemon->registry : NULL,
        .vm_locks = &core->vm_locks,
        .events = core->events,
        .metrics = core->metrics,
        .workers = WORKERS,
        .cluster_id = "sim",
        .virtual_nodes = core->nodes,
    };
    core->hibernation = op_hibernation_new(world->loop, &hibernation);
    struct op_snapshot_options snapshot = {
        .namespaces = core->namespaces,
        .kube = &core->daemon->kube,
        .sets = core->sets,
        .pods = core->pods,
        .snapshots = core->snapshots,
        .virtual_nodes = core->nodes,
        .discard_retention_s = options.discard_retention_s,
        .registry = options.registry,
        .events = core->events,
        .metrics = core->metrics,
        .cluster_id = "sim",
        .late_write_ms = options.late_write_ms,
    };
    core->snapshot = op_snapshot_new(world->loop, &snapshot);
    struct op_lost_hosts_options lost_hosts = {
        .kube = &core->daemon->kube,
        .virtual_nodes = core->nodes,
        .hosts = core->hosts,
        .events = core->events,
        .has_registry = world->has_registry,
        .fails_over_deleted_hosts = true,
    };
    core->lost_hosts = op_lost_hosts_new(world->loop, &lost_hosts);
}

static void set_up_hosts(struct sim_operator_core *core) {
    struct op_hosts_options options = {
        .kube = &core->daemon->kube,
        .pods = core->pods,
        .events = core->events,
        .guard_namespace = SIM_GUARD_NAMESPACE,
        .has_registry = true,
        .is_autoscaled = true,
    };
    core->host_controller = op_hosts_new(core->daemon->world->loop, &options);
}

static void set_up_pools(struct sim_operator_core *core) {
    core->pools = new_cache(core, &cc_cocoonpool_resource, NULL);
    core->claims = new_cache(core, &cc_cocoonclaim_resource, NULL);
    struct op_pool_options options = {
        .kube = &core->daemon->kube,
        .sets = core->sets,
        .pods = core->pods,
        .pools = core->pools,
        .claims = core->claims,
        .snapshots = core->snapshots,
        .events = core->events,
        .metrics = core->metrics,
        .nodes = core->nodes,
        .gate = gate_of(core),
        .refused_pods = {op_cocoonset_has_refused_pod, op_cocoonset_retry, core->cocoonset},
    };
    core->pool = op_pool_new(core->daemon->world->loop, &options);
    cc_cache_start(core->pools);
    cc_cache_start(core->claims);
}

CC_YIELDS static int sync_caches(struct sim_operator_core *core, struct cc_err *err) {
    CC_DEADLINE_MS(SYNC_LIMIT_MS);
    cc_cache_start(core->hibernations);
    cc_cache_start(core->sets);
    cc_cache_start(core->snapshots);
    cc_cache_start(core->nodes);
    cc_cache_start(core->hosts);
    int rc = cc_cache_wait_synced(core->hibernations, err);
    if (rc == 0) {
        cc_cache_start(core->pods);
        rc = cc_cache_wait_synced(core->pods, err);
    }
    if (rc == 0)
        rc = cc_cache_wait_synced(core->snapshots, err);
    if (rc == 0 && core->pool)
        rc = cc_cache_wait_synced(core->pools, err);
    if (rc == 0 && core->pool)
        rc = cc_cache_wait_synced(core->claims, err);
    return rc == 0 ? cc_cache_wait_synced(core->sets, err) : rc;
}

CC_NO_YIELD static void on_won(void *ctx) {
    struct sim_operator_core *core = ctx;
    sim_trace(core->daemon->world, core->daemon->name, "LEADER");
    cc_event_set(&core->elected);
}

/* The process exits at once. */
CC_NO_YIELD static void on_lost(void *ctx, const char *why) {
    struct sim_operator_core *core = ctx;
    sim_daemon_kill(core->daemon, why);
}

CC_YIELDS static void elect(void *arg) {
    struct sim_operator_core *core = arg;
    struct cc_leader_options options = {
        .kube = &core->daemon->kube,
        .namespace = "cocoon-system",
        .name = "cocoon-operator.cocoonset.cocoonstack.io",
        .identity = core->identity,
        .lease_ms = 15000,
        .renew_deadline_ms = 10000,
        .retry_ms = 2000,
        .won = on_won,
        .lost = on_lost,
        .ctx = core,
    };
    struct cc_err err = {0};
    int rc = cc_leader_run(&options, &err);
    if (rc != 0 && rc != CC_CANCELED)
        cc_event_set(&core->daemon->ended);
}

CC_YIELDS static int run_cocoonset(void *arg, struct cc_err *err) {
    return op_cocoonset_run(((struct sim_operator_core *)arg)->cocoonset, err);
}

CC_YIELDS static int run_hibernation(void *arg, struct cc_err *err) {
    return op_hibernation_run(((struct sim_operator_core *)arg)->hibernation, err);
}

CC_YIELDS static int run_snapshot(void *arg, struct cc_err *err) {
    return op_snapshot_run(((struct sim_operator_core *)arg)->snapshot, err);
}

CC_YIELDS static int run_hosts(void *arg, struct cc_err *err) {
    int rc = op_hosts_sync(arg, err);

    return rc != 0 ? rc : op_hosts_run(arg, err);
}

CC_YIELDS static int run_evictions(void *arg, struct cc_err *err CC_UNUSED) {
    op_memory_evictions_run(arg);
    return 0;
}

CC_YIELDS static int run_pool(void *arg, struct cc_err *err) {
    return op_pool_run(((struct sim_operator_core *)arg)->pool, err);
}

CC_YIELDS static int run_collector(void *arg, struct cc_err *err) {
    struct sim_operator_core *core = arg;
    struct sim_daemon *daemon = core->daemon;

    return op_collector_run(
        &(struct op_collector){retention_of(core), &daemon->kube, &daemon->registry, daemon->world->undo_s}, err);
}

CC_YIELDS static int run_controllers(struct sim_operator_core *core, struct cc_err *err) {
    struct cc_group group;

    cc_group_init(&group, 0);
    cc_ignore(cc_group_go(&group, "cocoonsets", run_cocoonset, core, NULL), "the error comes with the wait");
    cc_ignore(cc_group_go(&group, "bases", op_base_sweeper_run, &core->bases, NULL), "the error comes with the wait");
    cc_ignore(cc_group_go(&group, "cocoonhibernations", run_hibernation, core, NULL), "the error comes with the wait");
    cc_ignore(cc_group_go(&group, "cocoonsnapshots", run_snapshot, core, NULL), "the error comes with the wait");
    cc_ignore(cc_group_go(&group, "lost hosts", op_lost_hosts_run, core->lost_hosts, NULL),
              "the error comes with the wait");
    /* Within a run, it has work only if the undo is brief. */
    if (core->daemon->world->has_registry && sim_expiries_are_brief(core->daemon->world))
        cc_ignore(cc_group_go(&group, "retention", run_collector, core, NULL), "the error comes with the wait");
    if (core->pool)
        cc_ignore(cc_group_go(&group, "pools", run_pool, core, NULL), "the error comes with the wait");
    if (core->host_controller)
        cc_ignore(cc_group_go(&group, "hosts", run_hosts, core->host_controller, NULL),
                  "the error comes with the wait");
    if (core->evictions)
        cc_ignore(cc_group_go(&group, "evictions", run_evictions, core->evictions, NULL), "it has no error");
    return cc_group_wait(&group, err);
}

CC_YIELDS static void work(void *arg) {
    struct sim_operator_core *core = arg;
    struct cc_err err = {0};
    int rc = cc_event_wait(&core->elected, &err);
    if (rc == 0 && core->namespaces) {
        cc_cache_start(core->namespaces);
        rc = cc_cache_wait_synced(core->namespaces, &err);
    }
    if (rc == 0)
        rc = op_gate_await_verdict(gate_of(core), &err);
    if (rc == 0)
        rc = run_controllers(core, &err);
    if (rc != 0 && rc != CC_CANCELED)
        cc_event_set(&core->daemon->ended);
}

int sim_operator_start(struct sim_daemon *daemon, struct cc_err *err) {
    struct sim_operator_core *core = CC_NEW(struct sim_operator_core);

    daemon->operator_core = core;
    core->daemon = daemon;
    snprintf(core->identity, sizeof core->identity, "%s_%u", daemon->name, daemon->starts);
    set_up(core);
    if (sim_is_autoscaled(daemon->world))
        set_up_hosts(core);
    else if (daemon->world->memory)
        core->evictions = op_memory_evictions_new(
            daemon->world->loop,
            &(struct op_hosts_options){.kube = &daemon->kube, .pods = core->pods, .events = core->events});
    if (daemon->world->pools)
        set_up_pools(core);
    if (gate_of(core))
        core->probes = cc_fiber_start(daemon->world->loop, "probes", op_gate_run, &core->gate);
    int rc = sync_caches(core, err);
    if (rc != 0)
        return rc;
    if (daemon->world->operator_count > 1)
        core->election = cc_fiber_start(daemon->world->loop, "election", elect, core);
    else
        cc_event_set(&core->elected);
    core->work = cc_fiber_start(daemon->world->loop, "work", work, core);
    return 0;
}

void sim_operator_free(struct sim_daemon *daemon) {
    struct sim_operator_core *core = daemon->operator_core;

    if (!core)
        return;
    daemon->operator_core = NULL;
    cc_fiber_join_p(&core->work);
    cc_fiber_join_p(&core->probes);
    cc_cache_free(core->pods);
    cc_cache_free(core->sets);
    cc_cache_free(core->hibernations);
    cc_cache_free(core->snapshots);
    cc_cache_free(core->pools);
    cc_cache_free(core->claims);
    cc_cache_free(core->nodes);
    cc_cache_free(core->hosts);
    cc_cache_free(core->namespaces);
    op_lost_hosts_free(core->lost_hosts);
    op_hosts_free(core->host_controller);
    op_memory_evictions_free(core->evictions);
    op_pool_free(core->pool);
    op_snapshot_free(core->snapshot);
    op_hibernation_free(core->hibernation);
    op_base_sweeper_done(&core->bases);
    op_cocoonset_free(core->cocoonset);
    cc_fiber_join_p(&core->election);
    cc_event_recorder_free(core->events);
    cc_metrics_free(core->metrics);
    free(core);
}
