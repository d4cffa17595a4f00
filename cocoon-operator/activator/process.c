#include "activator/process.h"

#include <stdio.h>

#include "activator/listeners.h"
#include "aio/io.h"
#include "aio/signal.h"
#include "base/alloc.h"
#include "base/text.h"
#include "base/version.h"
#include "kube/config.h"
#include "kube/http_transport.h"
#include "meta/keys.h"
#include "obs/health.h"
#include "obs/log.h"
#include "pods/unread.h"
#include "activator/sockets.h"

struct process {
    struct cc_loop *loop;
    struct op_activator_options options;
    int exit_code;
    struct cc_event stop;
    char *user_agent;
    struct cc_kube_config *config;
    struct cc_kube_http_transport *transport;
    struct cc_kube kube;
    struct op_cluster_view view;
    struct cc_metrics *metrics;
    struct cc_http_server *health_server, *metrics_server;
    struct cc_event_recorder *events;
    struct op_access *access;
    struct op_connections *connections;
    struct op_listeners *listeners;
    struct cc_fiber *signals, *accepting;
};

static void fail(struct process *process, const char *what, const struct cc_err *err) {
    cc_log_error(what, CC_KV("error", err->msg));
    process->exit_code = 1;
    cc_event_set(&process->stop);
}

static bool is_ready(void *ctx, const char **ret_reason) {
    const struct process *process = ctx;
    *ret_reason = process->stop.set                           ? "stopping"
                  : !cc_cache_is_current(process->view.sets)  ? "the CocoonSet cache is not synced"
                  : !cc_cache_is_current(process->view.mains) ? "the Pod cache is not synced"
                  : !op_access_is_current(process->access)    ? "the caches for network policies are not synced"
                                                              : NULL;
    return !*ret_reason;
}

static bool has_service(void *ctx CC_UNUSED, const struct cc_object *set) {
    return cc_cocoonset_of(set)->service.port_count > 0;
}

static int set_up_view(struct process *process, struct cc_err *err) {
    struct cc_kube_config_sources sources = {.flag = process->options.kubeconfig};
    process->user_agent = cc_user_agent_new("cocoon-activator");
    int rc = cc_kube_config_load(&sources, &process->config, err);
    if (rc == 0)
        rc = cc_kube_http_transport_new(process->loop, process->config, process->user_agent, &process->transport, err);
    if (rc != 0)
        return cc_err_wrap(err, "Kubernetes configuration");
    process->kube.transport = cc_kube_http_transport_port(process->transport);
    process->kube.unread_of_pods = op_unread_of_pods;
    struct cc_cache_options sets = {.kube = &process->kube,
                                    .selection = {.resource = &cc_cocoonset_resource, .namespace = ""},
                                    .keep = has_service};
    struct cc_cache_options mains = {
        .kube = &process->kube,
        .selection = {.resource = &cc_pod_resource, .namespace = "", .label_selector = CC_KEY_ROLE "=" CC_ROLE_MAIN}};
    sets.limit.namespace_mib = mains.limit.namespace_mib = (size_t)process->options.namespace_cache_mib;
    process->view = (struct op_cluster_view){&process->kube, cc_cache_new(process->loop, &sets),
                                             cc_cache_new(process->loop, &mains), op_socket_connect};
    return 0;
}

static int listen_unless_off(struct cc_http_server *server, const char *address, const char *what, struct cc_err *err) {
    if (cc_text_is_empty(address) || cc_text_equal(address, "0") || cc_http_server_listen(server, address, err) == 0)
        return 0;
    return cc_err_wrap(err, "%s endpoint", what);
}

static int set_up(struct process *process, struct cc_err *err) {
    int rc = set_up_view(process, err);
    if (rc != 0)
        return rc;
    process->metrics = cc_metrics_new();
    cc_metrics_add_process(process->metrics);
    cc_metrics_add_build(process->metrics, "cocoon_operator_build_info", cc_version(), cc_revision());
    process->access = op_access_new(process->loop, &process->view, &process->options);
    process->events = cc_event_recorder_new(process->loop, &process->kube, "cocoon-activator", "");
    process->connections =
        op_connections_new(process->loop, &process->options, process->access, process->events, process->metrics);
    process->health_server = cc_http_server_new(process->loop, NULL);
    cc_health_add_routes(process->health_server, &(struct cc_health_options){.ready = is_ready, .ctx = process});
    process->metrics_server = cc_http_server_new(process->loop, NULL);
    cc_metrics_add_route(process->metrics_server, process->metrics);
    rc = op_listeners_new(process->loop, &process->view, &process->options, process->connections, &process->listeners,
                          err);
    if (rc == 0)
        rc = listen_unless_off(process->health_server, process->options.health_address, "health", err);
    if (rc == 0)
        rc = listen_unless_off(process->metrics_server, process->options.metrics_address, "metrics", err);
    return rc;
}

CC_YIELDS static void accept_connections(void *arg) {
    struct process *process = arg;
    struct cc_err err = {0};

    cc_cache_start(process->view.sets);
    cc_cache_start(process->view.mains);
    int rc = cc_cache_wait_synced(process->view.sets, &err);
    if (rc == 0)
        rc = cc_cache_wait_synced(process->view.mains, &err);
    if (rc == 0)
        rc = op_access_wait_synced(process->access, &err);
    if (rc == 0) {
        cc_alloc_give_back();
        cc_log_info("accepting connections", CC_KV("version", cc_version()));
        rc = op_listeners_run(process->listeners, &err);
    }
    if (rc != CC_CANCELED)
        fail(process, "cannot accept connections", &err);
}

/* Further signals are ignored. */
CC_YIELDS static void await_signals(void *arg) {
    struct process *process = arg;
    int number;
    while (cc_signal_wait_terminate(&number, NULL) == 0)
        cc_event_set(&process->stop);
}

/* Connections keep coming until the operator and kube-proxy have removed this pod from the endpoints. */
CC_YIELDS static void drain(struct process *process) {
    cc_log_info("stopping");
    cc_ignore(cc_sleep_ms(process->options.shutdown_delay_s * 1000, NULL), "this fiber is never cancelled");
    cc_fiber_join_p(&process->accepting);
    CC_DEADLINE_MS(process->options.drain_timeout_s * 1000);
    if (op_connections_drain(process->connections, NULL) != 0)
        cc_log_warn("resetting the connections that are open after --drain-timeout");
}

CC_YIELDS static void tear_down(struct process *process) {
    cc_fiber_join_p(&process->accepting);
    cc_http_server_free(process->metrics_server);
    cc_http_server_free(process->health_server);
    op_connections_free(process->connections);
    cc_event_recorder_free(process->events);
    cc_cache_free(process->view.mains);
    cc_cache_free(process->view.sets);
    op_access_free(process->access);
    op_listeners_free(process->listeners);
    cc_kube_http_transport_free(process->transport);
    cc_kube_config_free(process->config);
    cc_metrics_free(process->metrics);
    free(process->user_agent);
    cc_fiber_join_p(&process->signals);
}

CC_YIELDS static void run(void *arg) {
    struct process *process = arg;
    struct cc_err err = {0};

    if (set_up(process, &err) == 0) {
        process->signals = cc_fiber_start(process->loop, "signals", await_signals, process);
        process->accepting = cc_fiber_start(process->loop, "accept", accept_connections, process);
    } else {
        fail(process, "start failed", &err);
    }
    cc_ignore(cc_event_wait(&process->stop, NULL), "this fiber is never cancelled");
    if (process->exit_code == 0)
        drain(process);
    tear_down(process);
    cc_log_info("stopped");
}

int op_activator_main(int argc, char **argv) {
    struct process process = {0};
    struct cc_err err = {0};

    if (op_activator_options_parse(argc, argv, &process.options, &err) != 0) {
        fprintf(stderr, "%s\n%s", err.msg, op_activator_usage());
        return 2;
    }
    if (process.options.wants_help) {
        fputs(op_activator_usage(), stdout);
        return 0;
    }
    if (cc_log_setup("OPERATOR_LOG_LEVEL", getenv("OPERATOR_LOG_LEVEL"), getenv("LOG_FORMAT"), &err) != 0) {
        fprintf(stderr, "setup log: %s\n", err.msg);
        return 1;
    }
    cc_signal_setup();
    process.loop = cc_loop_new();
    cc_fiber_detach(cc_fiber_start(process.loop, "main", run, &process));
    cc_loop_run(process.loop);
    cc_loop_free(process.loop);
    cc_work_shutdown();
    return process.exit_code;
}
