#include "activator/connections.h"

#include <arpa/inet.h>
#include <unistd.h>
#include <utlist.h>

#include "activator/relay.h"
#include "activator/sockets.h"
#include "base/alloc.h"
#include "obs/log.h"

#define FDS_PER_CONNECTION 2
#define UNWIND_MS 5000
#define RECHECK_DELAY_MS 50 /* a burst of changes shares one check */
#define WARNINGS_BURST 10   /* for each set */
#define WARNING_INTERVAL_MS INT64_C(60000)

enum result { RELAYED, REFUSED, OVER_LIMIT, TIMED_OUT, SHUT_DOWN, DENIED, RESULT_COUNT };
static const char *const result_names[RESULT_COUNT] = {"relayed", "refused",  "over_limit",
                                                       "timeout", "shutdown", "denied"};

struct connection {
    struct op_connections *all;
    struct op_target *target;
    int fd;
    int32_t port;
    struct op_client client;
    bool needs_recheck, is_denied;
    struct cc_mono accepted;
    struct cc_fiber *fiber;
    struct op_link guest;
    struct cc_timer check;
    bool was_unanswered; /* at the last check */
    struct connection *prev, *next;
};

struct op_connections {
    struct cc_loop *loop;
    const struct op_activator_options *options;
    struct op_access *access;
    struct cc_event_recorder *events;
    struct cc_timer recheck;
    bool is_recheck_due;
    struct connection *list;
    size_t count;
    struct cc_event is_empty;
    struct cc_metric *held, *results, *first_byte;
    size_t held_count;
};

/* A relayed connection keeps its port when the Service's targetPort changes. */
static int check_access(struct connection *connection, struct cc_err *err) {
    int32_t port =
        connection->guest.main ? connection->guest.port : op_target_port(connection->target, connection->port);
    int rc = port != 0
                 ? op_access_check(connection->all->access, connection->client, connection->target->set, port, err)
                 : 0;

    connection->needs_recheck = false;
    connection->is_denied |= rc != 0;
    return rc;
}

static void recheck(struct cc_timer *timer) {
    struct op_connections *all = cc_container_of(timer, struct op_connections, recheck);

    all->is_recheck_due = false;
    for (struct connection *connection = all->list; connection; connection = connection->next)
        if (connection->needs_recheck && connection->target->set && check_access(connection, NULL) != 0)
            cc_fiber_cancel(connection->fiber);
}

CC_NO_YIELD static void on_access_change(void *ctx, const struct op_access_change *change) {
    struct op_connections *all = ctx;

    for (struct connection *connection = all->list; connection; connection = connection->next) {
        const struct cc_cocoonset *set = connection->target->set;
        if (connection->needs_recheck || !set || !op_access_is_affected(all->access, change, connection->client, set))
            continue;
        connection->needs_recheck = true;
        if (!all->is_recheck_due)
            cc_timer_start(all->loop, &all->recheck, cc_mono_add_ms(cc_loop_now_mono(all->loop), RECHECK_DELAY_MS));
        all->is_recheck_due = true;
    }
}

struct op_connections *op_connections_new(struct cc_loop *loop, const struct op_activator_options *options,
                                          struct op_access *access, struct cc_event_recorder *events,
                                          struct cc_metrics *metrics) {
    static const char *const no_labels[] = {NULL}, *const by_result[] = {"result", NULL};
    static const double bounds[] = {0.01, 0.025, 0.05, 0.1, 0.15, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 120};
    struct op_connections *all = CC_NEW(struct op_connections);

    all->loop = loop;
    all->options = options;
    all->access = access;
    all->events = events;
    all->recheck.fire = recheck;
    op_access_subscribe(access, on_access_change, all);
    cc_event_set(&all->is_empty);
    all->held = cc_metrics_gauge(metrics, "cocoon_operator_activator_held_connections",
                                 "Connections that wait for a guest.", no_labels);
    all->results = cc_metrics_counter(metrics, "cocoon_operator_activator_connections_total",
                                      "Connections, by how their wait ended: relayed, refused (the set takes none), "
                                      "denied (by the network rules), over_limit, timeout or shutdown.",
                                      by_result);
    all->first_byte = cc_metrics_histogram(metrics, "cocoon_operator_activator_first_byte_seconds",
                                           "Time from accepting a connection to sending it the guest's first byte.",
                                           no_labels, bounds, CC_ARRAY_LENGTH(bounds));
    cc_metric_set(all->held, 0, NULL);
    for (size_t i = 0; i < RESULT_COUNT; i++)
        cc_metric_add(all->results, 0, &result_names[i]);
    return all;
}

static void count_result(struct op_connections *all, enum result result) {
    cc_metric_add(all->results, 1, &result_names[result]);
}

CC_NO_YIELD static void on_first_byte(void *ctx) {
    const struct connection *connection = ctx;
    cc_metric_observe(connection->all->first_byte, (double)(cc_now_mono().ns - connection->accepted.ns) / 1e9, NULL);
}

/* Nothing is read meanwhile: the client's bytes stay in the socket's buffer, and TCP stops it when that is full. */
CC_YIELDS static int hold(struct connection *connection, struct cc_err *err) {
    struct op_connections *all = connection->all;
    CC_DEADLINE_MS(all->options->hold_timeout_s * 1000);

    cc_metric_set(all->held, (double)++all->held_count, NULL);
    int rc = op_target_connect(connection->target, connection->port, &connection->guest, err);
    cc_metric_set(all->held, (double)--all->held_count, NULL);
    /* Only now is the guest's address certain. */
    if (rc == 0 && check_access(connection, err) != 0) {
        op_target_unlink(connection->target, &connection->guest);
        op_socket_reset(connection->guest.fd);
        rc = CC_DENIED;
    }
    if (connection->is_denied)
        count_result(all, DENIED);
    else
        count_result(all, rc == 0 ? RELAYED : rc == CC_TIMEOUT ? TIMED_OUT : rc == CC_CANCELED ? SHUT_DOWN : REFUSED);
    if (rc == CC_TIMEOUT)
        cc_log_warn("connection reset after --hold-timeout", CC_KV("error", err->msg));
    return rc;
}

static void end_socket(int fd, bool is_orderly) {
    if (is_orderly)
        close(fd);
    else
        op_socket_reset(fd);
}

/* Nothing reports a host that has lost power. Keepalive does not run while data is unacknowledged, and TCP_USER_TIMEOUT
 * would also end the connection of a guest that reads slowly. */
static void check_guest(struct cc_timer *timer) {
    struct connection *connection = cc_container_of(timer, struct connection, check);
    int64_t interval_ms = connection->all->options->hold_timeout_s * 1000 / 2;
    bool is_unanswered = op_socket_is_unanswered(connection->guest.fd, connection->was_unanswered ? interval_ms : 0);

    if (is_unanswered && connection->was_unanswered)
        cc_fiber_cancel(connection->fiber);
    connection->was_unanswered = is_unanswered;
    cc_timer_start(connection->all->loop, timer, cc_mono_add_ms(cc_loop_now_mono(connection->all->loop), interval_ms));
}

CC_YIELDS static int relay(struct connection *connection, struct cc_err *err) {
    connection->check.fire = check_guest;
    check_guest(&connection->check);
    int rc = op_relay(connection->fd, connection->guest.fd, on_first_byte, connection, err);
    cc_timer_stop(connection->all->loop, &connection->check);
    op_target_unlink(connection->target, &connection->guest);
    end_socket(connection->guest.fd, rc == 0);
    return rc;
}

CC_YIELDS static void serve(void *arg) {
    struct connection *connection = arg;
    struct op_connections *all = connection->all;
    const struct cc_cocoonset *set = connection->target->set;
    struct cc_err err = {0};

    cc_fiber_context_set("namespace", set ? set->base.meta.namespace : NULL);
    cc_fiber_context_set("name", set ? set->base.meta.name : NULL);
    int rc = hold(connection, &err);
    if (rc == 0)
        rc = relay(connection, &err);
    if (rc != 0)
        cc_log_debug("connection reset", CC_KV("error", err.msg));
    end_socket(connection->fd, rc == 0);
    connection->target->connections--;
    op_target_unref(connection->target);
    DL_DELETE(all->list, connection);
    free(connection);
    if (--all->count == 0)
        cc_event_set(&all->is_empty);
}

static bool start(struct op_connections *all, int fd, struct op_client client, struct op_target *target, int32_t port) {
    struct connection *connection = CC_NEW(struct connection);
    *connection = (struct connection){.all = all, .fd = fd, .port = port, .client = client, .accepted = cc_now_mono()};
    connection->fiber = cc_fiber_start(all->loop, "connection", serve, connection);
    if (!connection->fiber) {
        free(connection);
        return false;
    }
    cc_fiber_detach(connection->fiber);
    connection->target = op_target_ref(target);
    target->connections++;
    DL_APPEND(all->list, connection);
    all->count++;
    cc_event_clear(&all->is_empty);
    return true;
}

static void report_denial(const struct op_connections *all, struct op_target *target, struct op_client client,
                          int32_t port, const char *cause) {
    const struct cc_object_meta *set = &target->set->base.meta;
    struct cc_event_object object = {&cc_cocoonset_resource, set->namespace, set->name, set->uid,
                                     set->resource_version};
    struct cc_mono now = cc_now_mono(), *paid_until = &target->warnings_paid_until;
    char address[INET_ADDRSTRLEN];

    cc_log_debug("connection denied", CC_KV("namespace", set->namespace), CC_KV("name", set->name),
                 CC_KV("error", cause));
    if (client.source == 0 || cc_mono_diff_ms(*paid_until, now) > (WARNINGS_BURST - 1) * WARNING_INTERVAL_MS)
        return;
    *paid_until = cc_mono_add_ms(cc_mono_is_before(*paid_until, now) ? now : *paid_until, WARNING_INTERVAL_MS);
    inet_ntop(AF_INET, &(struct in_addr){htonl(client.source)}, address, sizeof address);
    /* Event InboundDenied (Warning, CocoonSet): The activator has denied a connection; at most 10 at once, and then one
     * a minute. */
    cc_event_record(all->events, &object, CC_EVENT_WARNING, "InboundDenied",
                    "the activator denied TCP from %s to port %d: %s", address, (int)port, cause);
}

void op_connections_add(struct op_connections *all, int take_fd, struct op_target *target, int32_t port,
                        size_t spare_fds) {
    struct op_client client = {op_socket_peer_address(take_fd), op_socket_local_address(take_fd),
                               op_socket_is_unmarked(take_fd)};
    struct cc_err err = {0};

    /* First, so that a denied client neither wakes the set nor counts towards its limit. */
    if (target && op_access_check(all->access, client, target->set, op_target_port(target, port), &err) != 0) {
        report_denial(all, target, client, op_target_port(target, port), err.msg);
        count_result(all, DENIED);
        op_socket_reset(take_fd);
        return;
    }
    bool has_room = target && target->connections < (size_t)all->options->max_connections_per_set &&
                    all->count < (size_t)all->options->max_connections && all->count < spare_fds / FDS_PER_CONNECTION;
    if (has_room && start(all, take_fd, client, target, port))
        return;
    count_result(all, target ? OVER_LIMIT : REFUSED);
    op_socket_reset(take_fd);
}

int op_connections_drain(struct op_connections *all, struct cc_err *err) {
    return cc_event_wait(&all->is_empty, err);
}

void op_connections_free(struct op_connections *all) {
    if (!all)
        return;
    for (struct connection *connection = all->list; connection; connection = connection->next)
        cc_fiber_cancel(connection->fiber);
    while (all->count > 0) {
        CC_SHIELD_MS(UNWIND_MS);
        cc_ignore(op_connections_drain(all, NULL), "the loop checks the count");
    }
    op_access_subscribe(all->access, NULL, NULL);
    cc_timer_stop(all->loop, &all->recheck);
    free(all);
}
