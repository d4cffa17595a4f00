#include "firewall/firewall.h"

#include "aio/io.h"
#include "base/alloc.h"
#include "base/file.h"
#include "firewall/denials.h"
#include "firewall/launches.h"
#include "firewall/name_checks.h"
#include "firewall/ports.h"
#include "firewall/report.h"
#include "firewall/saved_domains.h"
#include "firewall/update.h"
#include "meta/guest_network.h"
#include "network/file_watch.h"

#define START_WAIT_MS 10000
#define START_POLL_MS 10
#define TICK_MS 1000
#define RESOLVE_MS 5000
#define BATCH_MS 10 /* a new port comes with several notifications */

CC_NO_YIELD static void notice_policy(void *ctx, const char *key) {
    struct vk_firewall *firewall = ctx;
    struct vk_firewall_guest *guest = key ? vk_model_find(&firewall->model, key) : NULL;

    if (guest)
        guest->has_stale_rules = true;
    /* An update sees the changes that it causes itself. */
    if (firewall->updating.owner != cc_fiber_current())
        vk_firewall_touch(firewall);
}

void vk_firewall_notice_nodes(struct vk_firewall *firewall) {
    firewall->has_stale_hosts = true;
    vk_firewall_touch(firewall);
}

void vk_firewall_set_dns(struct vk_firewall *firewall, const struct cc_err *failure) {
    if (failure) {
        vk_problem_set(&firewall->dns_problem, "DNSUnavailable", failure->msg, "set VK_GUEST_DNS_PORT to a free port");
        return;
    }
    firewall->dns_problem.reason = NULL;
    firewall->model.dns_port = firewall->options.settings->dns_port;
    vk_firewall_touch(firewall);
}

static void collect(void *ctx) {
    struct vk_firewall *firewall = ctx;

    if (!firewall->table_problem.reason)
        vk_report_counters(firewall);
}

/* --- fibers ------------------------------------------------------------------------------------------------------- */

static void run_updates(void *ctx) {
    struct vk_firewall *firewall = ctx;

    while (!cc_fiber_is_canceled() && cc_event_wait(&firewall->is_due, NULL) == 0) {
        cc_event_clear(&firewall->is_due);
        cc_ignore(vk_update_flush(firewall, NULL), "the loop checks for cancellation");
    }
}

static void run_timers(void *ctx) {
    struct vk_firewall *firewall = ctx;

    for (int64_t ms = TICK_MS; cc_sleep_ms(TICK_MS, NULL) == 0; ms += TICK_MS) {
        bool is_check_due = ms % VK_FIREWALL_CHECK_MS == 0;

        cc_ignore(vk_update_verify(firewall, NULL), "the loop checks for cancellation");
        if (is_check_due && vk_model_enforces(&firewall->model))
            collect(firewall);
        if (ms % VK_DENIALS_READ_MS == 0 && !firewall->table_problem.reason)
            vk_denials_report(firewall);
        if (is_check_due || firewall->model.is_gate_closed ||
            (firewall->table_problem.reason && !cc_mono_is_before(cc_now_mono(), firewall->retry_at)))
            vk_firewall_touch(firewall);
    }
}

static void resolve_launches(void *firewall) {
    while (cc_sleep_ms(RESOLVE_MS, NULL) == 0)
        vk_launches_resolve(firewall);
}

static void watch_links(void *ctx) {
    struct vk_firewall *firewall = ctx;

    while (firewall->link_events_fd >= 0 && cc_io_wait(firewall->link_events_fd, CC_IO_READ, NULL) == 0 &&
           cc_sleep_ms(BATCH_MS, NULL) == 0) {
        if (vk_ports_have_changed(firewall))
            vk_firewall_touch(firewall);
    }
}

static void watch_leases(void *ctx) {
    struct vk_firewall *firewall = ctx;
    struct vk_file_watch *watch = vk_file_watch_new(firewall->options.leases_path);

    while (firewall->options.network.has_leases && !cc_fiber_is_canceled()) {
        if (vk_file_watch_wait(watch, NULL) == 0)
            vk_firewall_touch(firewall);
        else
            cc_ignore(cc_sleep_ms(TICK_MS, NULL), "the loop checks for cancellation");
    }
    vk_file_watch_free(watch);
}

/* --- the port ----------------------------------------------------------------------------------------------------- */

static void await_first_rules(struct vk_firewall *firewall) {
    CC_DEADLINE_MS(START_WAIT_MS);

    while (vk_update_flush(firewall, NULL) == 0 && !firewall->is_installed && firewall->table_problem.is_temporary &&
           cc_sleep_ms(START_POLL_MS, NULL) == 0)
        vk_firewall_touch(firewall);
}

CC_YIELDS static void start(void *ctx, const struct vk_vm_list *others, vk_enforcement_fn on_change, void *change_ctx) {
    struct vk_firewall *firewall = ctx;

    if (!firewall->source) {
        vk_update_remove_tables(firewall);
        vk_report_changes(firewall);
        return;
    }
    firewall->started = cc_now_mono();
    vk_launches_add_others(firewall, others);
    await_first_rules(firewall);
    firewall->on_change = on_change;
    firewall->change_ctx = change_ctx;
    firewall->fibers[0] = cc_fiber_start(firewall->loop, "firewall updates", run_updates, firewall);
    firewall->fibers[1] = cc_fiber_start(firewall->loop, "firewall timers", run_timers, firewall);
    firewall->fibers[2] = cc_fiber_start(firewall->loop, "firewall launches", resolve_launches, firewall);
    firewall->fibers[3] = cc_fiber_start(firewall->loop, "firewall links", watch_links, firewall);
    firewall->fibers[4] = cc_fiber_start(firewall->loop, "firewall leases", watch_leases, firewall);
}

CC_NO_YIELD static void stop(void *ctx) {
    struct vk_firewall *firewall = ctx;

    firewall->on_change = NULL;
}

CC_NO_YIELD static bool is_address_pending(void *ctx, const char *name, const char *ip) {
    const struct vk_firewall *firewall = ctx;
    const struct vk_firewall_guest *guest = vk_model_find(&firewall->model, name);

    return guest && *ip && !firewall->table_problem.reason &&
           (!guest->bindings || guest->bindings->installed != cc_address_parse(ip));
}

CC_YIELDS static void await_address(void *ctx, const char *name, const char *ip) {
    struct vk_firewall *firewall = ctx;
    const struct vk_firewall_guest *guest = vk_model_find(&firewall->model, name);
    uint32_t address = cc_address_parse(ip);

    if (!is_address_pending(firewall, name, ip))
        return;
    /* An update that is already under way has usually seen the address. */
    if (!guest->bindings || guest->bindings->address != address)
        vk_firewall_touch(firewall);
    cc_ignore(vk_update_flush(firewall, NULL), "the caller's next step fails likewise");
}

/* It takes more than one update only while a watch that the rules need is still listing. */
CC_YIELDS static int await_rules(void *ctx, const char *name, struct cc_err *err) {
    struct vk_firewall *firewall = ctx;

    if (!firewall->source)
        return 0;
    while (vk_update_flush(firewall, NULL) == 0) {
        const struct vk_firewall_guest *guest = vk_model_find(&firewall->model, name);
        struct vk_enforcement now = guest ? vk_report_enforcement(firewall, guest) : (struct vk_enforcement){0};

        if (now.state == VK_ENFORCEMENT_FAILED)
            return cc_err_set(err, CC_UNAVAILABLE, "%s", now.message);
        if (now.state != VK_ENFORCEMENT_UNKNOWN && now.state != VK_ENFORCEMENT_PENDING)
            return 0;
        if (cc_sleep_ms(START_POLL_MS, NULL) != 0)
            break;
    }
    return cc_err_set(err, CC_TIMEOUT, "timed out; check the Node's conditions and its access to the API server");
}

CC_NO_YIELD static struct vk_enforcement enforcement(void *ctx, const char *name, const struct cc_pod *pod) {
    const struct vk_firewall *firewall = ctx;
    const struct vk_firewall_guest *guest = vk_model_find(&firewall->model, name);

    if (!firewall->source && cc_strmap_get(&pod->base.meta.annotations, CC_KEY_EGRESS))
        return (struct vk_enforcement){VK_ENFORCEMENT_FAILED, vk_problem_off.message};
    if (!firewall->source)
        return (struct vk_enforcement){VK_ENFORCEMENT_NOT_NEEDED, NULL};
    struct vk_enforcement now = guest ? vk_report_enforcement(firewall, guest) : (struct vk_enforcement){0};

    /* During an update the model is ahead of the kernel. */
    return guest && now.state == guest->reported ? now : (struct vk_enforcement){VK_ENFORCEMENT_UNKNOWN, NULL};
}

CC_NO_YIELD static enum vk_enforcement_state confirmation(void *ctx, const char *name, const struct cc_pod *pod) {
    const struct vk_firewall *firewall = ctx;

    if (!firewall->source)
        return cc_strmap_get(&pod->base.meta.annotations, CC_KEY_EGRESS) ? VK_ENFORCEMENT_FAILED : VK_ENFORCEMENT_ON;
    return vk_report_confirmation(firewall, vk_model_find(&firewall->model, name), pod);
}

CC_NO_YIELD static char *save_addresses(void *ctx, const char *name, struct cc_mono when) {
    const struct vk_firewall *firewall = ctx;
    const struct vk_firewall_guest *guest = vk_model_find(&firewall->model, name);

    return guest ? vk_domains_save(&guest->domains, when) : NULL;
}

CC_NO_YIELD static int restore_addresses(void *ctx, const char *name, const char *document, struct cc_err *err) {
    struct vk_firewall *firewall = ctx;
    struct vk_firewall_guest *guest = vk_model_find(&firewall->model, name);

    if (!guest)
        return 0;
    vk_firewall_touch(firewall);
    return vk_domains_restore(&guest->domains, document, firewall->model.private, cc_now_mono(), err);
}

struct vk_isolation vk_firewall_port(struct vk_firewall *firewall) {
    static const struct vk_isolation_ops ops = {
        .start = start,
        .stop = stop,
        .attach = vk_launches_attach,
        .detach = vk_launches_detach,
        .expect = vk_launches_expect,
        .begin = vk_launches_begin,
        .network_of_clone = vk_launches_network_of_clone,
        .end = vk_launches_end,
        .is_address_pending = is_address_pending,
        .await_address = await_address,
        .await_rules = await_rules,
        .enforcement = enforcement,
        .disconnect = vk_launches_disconnect,
        .begin_disconnected = vk_launches_begin_disconnected,
        .confirmation = confirmation,
        .disconnect_pod = vk_launches_disconnect_pod,
        .save_addresses = save_addresses,
        .restore_addresses = restore_addresses,
    };

    return (struct vk_isolation){&ops, firewall};
}

/* --- life --------------------------------------------------------------------------------------------------------- */

static void open_source(struct vk_firewall *firewall) {
    const struct vk_guest_network_options *settings = firewall->options.settings;
    struct cc_address_builder ranges = {0};

    for (size_t i = 0; i < settings->guest_ranges.count; i++)
        cc_addresses_add(&ranges, settings->guest_ranges.items[i].first, settings->guest_ranges.items[i].last);
    firewall->guest_ranges = cc_addresses_finish(&ranges);
    struct cc_policy_source_options options = {
        .kube = firewall->options.kube,
        .activator_namespace = settings->activator_namespace,
        .isolates_namespaces = true,
        .guest_ranges = firewall->guest_ranges,
        .allowed = settings->allowed,
        .on_change = notice_policy,
        .ctx = firewall,
    };

    firewall->source = cc_policy_source_new(firewall->loop, &options);
}

struct vk_firewall *vk_firewall_new(struct cc_loop *loop, const struct vk_firewall_options *options) {
    struct vk_firewall *firewall = CC_NEW(struct vk_firewall);
    bool is_off = options->settings->mode == VK_GUEST_NETWORK_OFF;

    *firewall = (struct vk_firewall){
        .loop = loop,
        .options = *options,
        .model = {.settings = options->settings,
                  .agent_ports = {options->kubelet_port, options->metrics_port, options->peer_port}},
        .script = vk_script_new(),
        .route_fd = -1,
        .link_events_fd = -1,
        .nft_fd = -1,
        .transaction_fd = -1,
        .conntrack_fds = {-1, -1},
        .has_stale_links = true,
        .has_stale_hosts = true,
        .table_problem = is_off ? vk_problem_off : vk_problem_starting,
    };
    vk_model_set_hosts(&firewall->model, NULL);
    vk_report_declare_metrics(firewall);
    cc_metrics_on_collect(options->metrics, collect, firewall);
    if (!is_off)
        open_source(firewall);
    return firewall;
}

/* It stays closed if a launch was interrupted. */
static void open_gate(struct vk_firewall *firewall) {
    CC_SHIELD_MS(TICK_MS);

    firewall->gate_until = (struct cc_mono){0};
    vk_firewall_touch(firewall);
    cc_ignore(vk_update_flush(firewall, NULL), "no other fiber holds the lock");
}

void vk_firewall_free(struct vk_firewall *firewall) {
    if (!firewall)
        return;
    for (size_t i = 0; i < VK_FIREWALL_FIBERS; i++)
        cc_fiber_join_p(&firewall->fibers[i]);
    if (firewall->is_installed)
        open_gate(firewall);
    vk_name_checks_free(firewall);
    cc_metrics_off_collect(firewall->options.metrics, collect, firewall);
    cc_policy_source_free(firewall->source);
    vk_model_done(&firewall->model);
    vk_failsafe_done(&firewall->failsafe);
    vk_unused_done(&firewall->unused);
    vk_script_free(firewall->script);
    cc_addresses_unref(firewall->guest_ranges);
    cc_fd_close(firewall->route_fd);
    cc_fd_close(firewall->link_events_fd);
    cc_fd_close(firewall->nft_fd);
    cc_fd_close(firewall->transaction_fd);
    cc_fd_close(firewall->conntrack_fds[0]);
    cc_fd_close(firewall->conntrack_fds[1]);
    free(firewall);
}
