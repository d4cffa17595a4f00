#include "network/agent.h"

#include "aio/sync.h"
#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"
#include "network/accept.h"
#include "network/conflist.h"
#include "network/filter.h"
#include "network/links.h"
#include "obs/log.h"
#include "system/files.h"

#define PAUSE_MS 100 /* changes within this time share a pass */
#define RETRY_MS 3000

struct agent {
    const struct ch_host *host;
    struct cc_address_range guests;
    struct cc_host_ranges pod_ranges;
    int32_t mtu; /* applies until the table has one */
    struct cc_cache *tables, *pods;
    const struct cc_object *table; /* a reference to the last one with a key, which outlasts a deleted Secret */
    char *pod_selector;
    struct cc_event changed;
    struct cc_mono repair_due;
    struct ch_survey survey;
    char *filter;
    struct cc_err problem; /* the last one that was logged */
};

CC_NO_YIELD static void on_table(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                 bool initial) {
    struct agent *agent = ctx;

    (void)before, (void)initial;
    if (!after || !((const struct cc_host_table *)after)->has_key)
        return;
    cc_object_unref(agent->table);
    agent->table = cc_object_ref(after);
    agent->repair_due = cc_now_mono();
    cc_event_set(&agent->changed);
}

CC_NO_YIELD static void on_pod(void *ctx, const struct cc_object *before, const struct cc_object *after, bool initial) {
    (void)initial;
    if (ch_pod_has_moved(before, after))
        cc_event_set(&((struct agent *)ctx)->changed);
}

static struct cc_cache *watch(struct agent *agent, struct cc_kube_selection selection, cc_cache_handler handler) {
    struct cc_cache_options options = {.kube = &agent->host->kube, .selection = selection};
    struct cc_cache *cache = cc_cache_new(agent->host->loop, &options);

    cc_cache_add_handler(cache, handler, agent);
    cc_cache_start(cache);
    return cache;
}

/* Only VM hosts need routes to the pods of other nodes. Many network plugins do not give each node one range. */
CC_YIELDS static int watch_pods(struct agent *agent, bool is_vm_host, struct cc_err *err) {
    char *selector cc_cleanup(cc_free_p) =
        cc_xasprintf("status.phase!=Succeeded,status.phase!=Failed,spec.nodeName%s%s", is_vm_host ? "!=" : "=",
                     is_vm_host ? "" : agent->host->node);

    if (!cc_text_equal(selector, agent->pod_selector)) {
        cc_cache_free(agent->pods);
        free(agent->pod_selector);
        agent->pod_selector = cc_take(selector);
        agent->pods = watch(agent, (struct cc_kube_selection){&ch_pod_resource, "", NULL, agent->pod_selector}, on_pod);
    }
    return cc_cache_wait_synced(agent->pods, err);
}

CC_YIELDS static int make_plan(struct agent *agent, struct ch_plan *plan, struct cc_err *err) {
    struct cc_object_list pods cc_cleanup(cc_object_list_done) = {0};

    plan->table = (const struct cc_host_table *)cc_object_ref(agent->table);
    const struct cc_host_entry *self =
        plan->table ? cc_host_find(plan->table->entries, plan->table->count, agent->host->node) : NULL;

    if (!self || !self->address)
        return cc_err_set(err, CC_NOT_FOUND,
                          "Secret %s/" CC_HOST_TABLE_NAME " has no address for Node %s: check that the Node has an "
                          "IPv4 InternalIP that hosts.nodeCIDRs permits, and read the log of cocoon-operator",
                          agent->host->namespace, agent->host->node);
    int rc = watch_pods(agent, self->subnet != 0, err);

    if (rc != 0)
        return rc;
    cc_cache_list(agent->pods, &pods);
    plan->mtu = plan->table->mtu != 0 ? plan->table->mtu : agent->mtu;
    ch_plan_build(plan, self, &pods);
    return 0;
}

CC_YIELDS static int repair(struct agent *agent, struct ch_plan *plan, struct cc_err *err) {
    int rc = ch_survey_take(&agent->survey, plan, err);

    if (rc == 0)
        rc = ch_conflist_retire(agent->host, plan, err);
    if (rc != 0)
        return rc;
    if (!agent->survey.has_tunnel || !ch_filter_is_installed())
        free(cc_take(agent->filter));
    if (!agent->survey.has_tunnel)
        rc = ch_links_create_tunnel(plan, err);
    if (rc == 0)
        rc = ch_filter_install(plan, &agent->survey, &agent->filter, err);
    if (rc == 0)
        rc = ch_links_set_up(plan, &agent->survey, err);
    return rc != 0 ? rc : ch_accept_install(agent->host->dns_port, err);
}

CC_YIELDS static int run_pass(struct agent *agent, struct cc_err *err) {
    struct ch_plan plan cc_cleanup(ch_plan_done) = {.guests = agent->guests, .pod_ranges = &agent->pod_ranges};
    struct cc_err kept = {0};
    bool is_repair = agent->problem.code != 0 || !cc_mono_is_before(cc_now_mono(), agent->repair_due);

    if (is_repair)
        agent->repair_due = cc_mono_add_ms(cc_now_mono(), CH_REPAIR_MS);
    int rc = make_plan(agent, &plan, err);

    if (rc == 0)
        rc = ch_conflist_keep(agent->host, &plan, &kept, err);
    if (rc == 0)
        rc = is_repair ? repair(agent, &plan, err) : ch_filter_install(&plan, &agent->survey, &agent->filter, err);
    if (rc == 0)
        rc = ch_links_set_routes(&plan, &agent->survey, err);
    if (rc == 0 && kept.code != 0)
        return (*err = kept).code;
    return rc != 0 ? rc : ch_conflist_write(agent->host, &plan, err);
}

static void report(struct agent *agent, const struct cc_err *problem) {
    struct cc_err err = {0};

    if (problem && !cc_text_equal(problem->msg, agent->problem.msg))
        cc_log_error("the guests' network is not set up", CC_KV("error", problem->msg));
    else if (!problem && agent->problem.code != 0)
        cc_log_info("the guests' network is set up");
    agent->problem = problem ? *problem : err;
    if (ch_status_write(agent->host, problem ? problem->msg : NULL, &err) != 0)
        cc_log_error("the status is not written", CC_KV("error", err.msg));
}

CC_YIELDS static void await_change(struct agent *agent) {
    int64_t remaining_ms = agent->problem.code != 0 ? RETRY_MS : cc_mono_diff_ms(agent->repair_due, cc_now_mono());

    CC_DEADLINE_MS(PAUSE_MS + (remaining_ms > 0 ? remaining_ms : 0));
    if (cc_sleep_ms(PAUSE_MS, NULL) == 0)
        cc_ignore(cc_event_wait(&agent->changed, NULL), "a timeout means that a repair is due");
}

CC_YIELDS static void serve(struct agent *agent) {
    struct cc_kube_selection table = {&cc_host_table_resource, agent->host->namespace, NULL,
                                      "metadata.name=" CC_HOST_TABLE_NAME};

    agent->tables = watch(agent, table, on_table);
    cc_ignore(cc_cache_wait_synced(agent->tables, NULL), "a pass reports a table that is missing");
    while (!cc_fiber_is_canceled()) {
        struct cc_err err = {0};

        cc_event_clear(&agent->changed);
        int rc = run_pass(agent, &err);

        if (!cc_fiber_is_canceled())
            report(agent, rc != 0 ? &err : NULL);
        await_change(agent);
    }
    cc_cache_free(agent->tables);
    cc_cache_free(agent->pods);
    cc_object_unref(agent->table);
    ch_survey_done(&agent->survey);
    free(agent->pod_selector);
    free(agent->filter);
}

int ch_network_run(const struct ch_host *host, struct cc_err *err) {
    struct agent agent = {.host = host, .problem.code = CC_UNAVAILABLE};
    int lock cc_cleanup(cc_fd_close_p) = -1;
    int32_t port = 0;

    if (!cc_name_is_dns1123_subdomain(host->node) || !cc_name_is_dns1123_subdomain(host->namespace))
        return cc_err_set(err, CC_INVALID, "--node and --namespace must name this Node and the agents' namespace");
    if (!cc_parse_int32(host->mtu, CC_HOST_MTU_MIN, CC_HOST_MTU_MAX, &agent.mtu))
        return cc_err_set(err, CC_INVALID, "--mtu is \"%s\": must be from %d to %d", host->mtu, CC_HOST_MTU_MIN,
                          CC_HOST_MTU_MAX);
    if (!cc_parse_int32(host->dns_port, 1, UINT16_MAX, &port))
        return cc_err_set(err, CC_INVALID, "--dns-port is \"%s\": must be from 1 to 65535", host->dns_port);
    if (cc_host_ranges_parse(host->pod_cidrs, &agent.pod_ranges, err) != 0)
        return cc_err_wrap(err, "--pod-cidrs is \"%s\"", host->pod_cidrs);
    int rc = cc_host_range_parse(host->range, &agent.guests, err);

    if (rc == 0)
        rc = ch_lock(host->directory, &lock, err);
    if (rc == 0)
        serve(&agent);
    return rc;
}
