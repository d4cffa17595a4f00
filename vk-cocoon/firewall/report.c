#include "firewall/report.h"

#include <stdio.h>

#include "base/text.h"
#include "firewall/nft.h"
#include "firewall/render.h"
#include "meta/guest_network.h"
#include "obs/log.h"

#define BYPASS_REPORT_MS 3600000
#define ENFORCE_MESSAGE "the node enforces NetworkPolicies"
#define BYPASS_MESSAGE                                                                                                 \
    ENFORCE_MESSAGE ", and has dropped packets for guests that bypassed netfilter, allowed or not; with Cilium, set "  \
                    "bpf.hostLegacyRouting=true"
#define AUDIT_MESSAGE "the node only counts what NetworkPolicies would deny; set node.guestNetwork.mode=Enforce"

const struct vk_firewall_problem vk_problem_off = {
    CC_GUEST_NETWORK_OFF, "the node installs no network rules; set node.guestNetwork.mode to Audit or Enforce", false};
const struct vk_firewall_problem vk_problem_starting = {
    "PoliciesUnknown", "the node has not yet listed the NetworkPolicies and their peers; its previous rules stay",
    true};
const struct vk_firewall_problem vk_problem_forbidden = {
    "PoliciesForbidden", "vk-cocoon may not list NetworkPolicies; give it the ClusterRole of this release's chart",
    false};

void vk_problem_set(struct vk_firewall_problem *problem, const char *reason, const char *cause, const char *remedy) {
    snprintf(problem->message, sizeof problem->message, "%s; %s", cause, remedy);
    if (!cc_text_equal(problem->reason, reason))
        cc_log_warn("guests' network rules cannot be enforced", CC_KV("error", problem->message));
    problem->reason = reason;
    problem->is_temporary = false;
}

const struct vk_firewall_problem *vk_problem_of(const struct vk_firewall *firewall,
                                                const struct vk_firewall_guest *guest) {
    if (firewall->table_problem.reason)
        return &firewall->table_problem;
    if (firewall->host_problem.reason)
        return &firewall->host_problem;
    return firewall->dns_problem.reason && (!guest || guest->domains.list) ? &firewall->dns_problem : NULL;
}

static const char *failure_of(const struct vk_firewall *firewall, const struct vk_firewall_guest *guest) {
    const struct vk_firewall_problem *problem = vk_problem_of(firewall, guest);

    if (problem)
        return problem->message;
    VK_EACH_BINDING (binding, guest) {
        if (binding->port == 0)
            return "the guest has a NIC that is on no bridge of its host, so it can forge its address; use a network "
                   "of the CNI plugin `bridge`";
    }
    return NULL;
}

static bool lacks_name_check(const struct vk_firewall *firewall, const struct vk_firewall_guest *guest) {
    return firewall->names_problem.reason && guest->domains.list && guest->queue == 0;
}

struct vk_enforcement vk_report_enforcement(const struct vk_firewall *firewall, const struct vk_firewall_guest *guest) {
    bool is_sealed = vk_model_is_sealed(&firewall->model, guest), is_selected = vk_model_is_selected(guest);
    const char *failure = is_sealed ? failure_of(firewall, guest) : NULL;

    if (!firewall->is_installed && firewall->table_problem.is_temporary)
        return (struct vk_enforcement){VK_ENFORCEMENT_UNKNOWN, NULL};
    if (failure)
        return (struct vk_enforcement){VK_ENFORCEMENT_FAILED, failure};
    if (!is_selected && !guest->domains.list)
        return (struct vk_enforcement){VK_ENFORCEMENT_NOT_NEEDED, NULL};
    if (is_selected && !vk_model_enforces(&firewall->model) && !lacks_name_check(firewall, guest))
        return (struct vk_enforcement){VK_ENFORCEMENT_AUDIT, AUDIT_MESSAGE};
    if (guest->policy == CC_POLICY_PARTIAL)
        return (struct vk_enforcement){VK_ENFORCEMENT_PENDING, "the node is still listing the peers that are allowed"};
    if (lacks_name_check(firewall, guest))
        return (struct vk_enforcement){VK_ENFORCEMENT_CUT_OFF, firewall->names_problem.message};
    return (struct vk_enforcement){VK_ENFORCEMENT_ON, NULL};
}

static void warn(const struct vk_firewall *firewall, const struct cc_pod *pod, const char *reason,
                 const char *message) {
    const struct cc_object_meta *meta = &pod->base.meta;
    struct cc_event_object object = {&cc_pod_resource, meta->namespace, meta->name, meta->uid, meta->resource_version};

    cc_event_record(firewall->options.events, &object, CC_EVENT_WARNING, reason, "%s", message);
}

void vk_report_invalid_policy(const struct vk_firewall *firewall, const struct cc_pod *pod, const char *problem) {
    /* Event NetworkPolicyInvalid (Warning, Pod): A NetworkPolicy that selects the pod is invalid or exceeds a limit,
     * and so allows nothing. */
    warn(firewall, pod, "NetworkPolicyInvalid", problem);
}

static void report_node(const struct vk_firewall *firewall) {
    const struct vk_firewall_options *options = &firewall->options;
    const struct vk_firewall_problem *problem = vk_problem_of(firewall, NULL);

    if (problem)
        options->on_status(options->ctx, false, problem->reason, problem->message);
    else if (cc_policy_source_state(firewall->source) == CC_POLICY_FORBIDDEN)
        options->on_status(options->ctx, false, vk_problem_forbidden.reason, vk_problem_forbidden.message);
    else if (firewall->names_problem.reason)
        options->on_status(options->ctx, false, firewall->names_problem.reason, firewall->names_problem.message);
    else if (vk_model_enforces(&firewall->model))
        options->on_status(options->ctx, true, CC_GUEST_NETWORK_ENFORCE,
                           cc_mono_is_before(cc_now_mono(), firewall->bypass_report_until) ? BYPASS_MESSAGE
                                                                                           : ENFORCE_MESSAGE);
    else
        options->on_status(options->ctx, true, CC_GUEST_NETWORK_AUDIT, AUDIT_MESSAGE);
}

static const char *proxy_problem_of(const struct vk_firewall *firewall, const struct vk_firewall_guest *guest) {
    const char *failure = failure_of(firewall, guest);

    if (failure || firewall->failsafe.is_open)
        return failure;
    return "the node cannot install the nftables tables `inet cocoon_failsafe` and `bridge cocoon_failsafe`, which "
           "confine the credential proxy; delete them if another program has created them, or see the node's log";
}

static void report_proxy_clients(const struct vk_firewall *firewall) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_proxy_client *clients =
        CC_ARENA_ARRAY(&arena, struct vk_proxy_client, HASH_COUNT(firewall->model.guests));
    size_t count = 0;

    VK_EACH_GUEST (guest, &firewall->model) {
        const struct vk_ticket *ticket = &guest->ticket;

        if (ticket->number != 0)
            clients[count++] = (struct vk_proxy_client){guest->name, ticket->pod, ticket->number, ticket->addresses,
                                                        proxy_problem_of(firewall, guest)};
    }
    firewall->options.on_proxy_clients(firewall->options.ctx, clients, count);
}

/* Between updates the kernel has the model's rules, unless the tables have a problem. guest may be NULL. */
static enum vk_enforcement_state judge_list(const struct vk_firewall *firewall, const struct vk_firewall_guest *guest) {
    if (firewall->table_problem.reason)
        return firewall->table_problem.is_temporary ? VK_ENFORCEMENT_UNKNOWN : VK_ENFORCEMENT_FAILED;
    if (guest && guest->domains.list &&
        (guest->has_stale_connections || failure_of(firewall, guest) || lacks_name_check(firewall, guest)))
        return VK_ENFORCEMENT_FAILED;
    return VK_ENFORCEMENT_ON;
}

static void report_confirmation(const struct vk_firewall *firewall, struct vk_firewall_guest *guest) {
    enum vk_enforcement_state now = judge_list(firewall, guest);
    const char *asked = cc_pod_annotation(guest->pod, CC_KEY_EGRESS_GENERATION);
    bool has_changed = now != guest->confirmation || !cc_text_equal(asked, guest->egress_generation);

    guest->confirmation = now;
    snprintf(guest->egress_generation, sizeof guest->egress_generation, "%s", asked);
    if (has_changed && *asked && firewall->on_change)
        firewall->on_change(firewall->change_ctx, guest->pod);
}

enum vk_enforcement_state vk_report_confirmation(const struct vk_firewall *firewall,
                                                 const struct vk_firewall_guest *guest, const struct cc_pod *pod) {
    if (!guest)
        return judge_list(firewall, NULL);
    bool is_current = guest->pod && cc_text_equal(guest->pod->base.meta.uid, pod->base.meta.uid) &&
                      cc_text_equal(guest->egress_generation, cc_pod_annotation(pod, CC_KEY_EGRESS_GENERATION));

    return is_current ? guest->confirmation : VK_ENFORCEMENT_UNKNOWN;
}

void vk_report_removal(const struct vk_firewall *firewall, const struct vk_firewall_guest *guest) {
    if (guest->pod && firewall->on_change)
        firewall->on_change(firewall->change_ctx, guest->pod);
}

void vk_report_changes(struct vk_firewall *firewall) {
    report_node(firewall);
    if (firewall->is_installed || !firewall->table_problem.is_temporary)
        report_proxy_clients(firewall);
    VK_EACH_GUEST (guest, &firewall->model) {
        struct vk_enforcement now = vk_report_enforcement(firewall, guest);

        if (!guest->pod || guest->has_new_pod)
            continue;
        report_confirmation(firewall, guest);
        if (now.state == guest->reported)
            continue;
        guest->reported = now.state;
        /* Event NetworkPolicyNotEnforced (Warning, Pod): The node cannot install rules that a guest needs. A running
         * guest keeps its last rules; any other does not start, and keeps its snapshot. */
        if (now.state == VK_ENFORCEMENT_FAILED || now.state == VK_ENFORCEMENT_CUT_OFF)
            warn(firewall, guest->pod, "NetworkPolicyNotEnforced", now.message);
        if (guest->attached_vm && firewall->on_change)
            firewall->on_change(firewall->change_ctx, guest->pod);
    }
}

void vk_report_declare_metrics(struct vk_firewall *firewall) {
    static const char *const denied[] = {"namespace", "pod", "direction", "action", NULL};
    static const char *const updates[] = {"result", NULL};

    firewall->denied = cc_metrics_counter(firewall->options.metrics, "cocoon_vk_guest_denied_packets_total",
                                          "Packets of a running guest (ingress, egress) that were dropped (drop), or "
                                          "that the mode Enforce would drop (audit).",
                                          denied);
    firewall->updates = cc_metrics_counter(firewall->options.metrics, "cocoon_vk_firewall_updates_total",
                                           "Transactions of nftables.", updates);
}

static const char *const counter_labels[VK_COUNTERS][2] = {{"ingress", "drop"},  {"egress", "drop"},
                                                           {"ingress", "audit"}, {"egress", "audit"},
                                                           {"egress", "drop"},   {"ingress", "drop"}};
#define LABELS(pod, counter)                                                                                           \
    (const char *[]) {                                                                                                 \
        (pod)->base.meta.namespace, (pod)->base.meta.name, counter_labels[counter][0], counter_labels[counter][1]      \
    }

struct reading {
    struct vk_firewall *firewall;
    enum vk_counter counter;
};

CC_NO_YIELD static void count_element(void *ctx, const struct vk_nft_element *element) {
    const struct reading *reading = ctx;

    if (element->packets == 0)
        return;
    VK_EACH_GUEST (guest, &reading->firewall->model) {
        VK_EACH_BINDING (binding, guest) {
            uint64_t *counted = &binding->counted[reading->counter];
            bool is_its = reading->counter >= VK_FORGED ? binding->port == vk_bytes_int(element->key, -1)
                                                        : binding->installed == binding->address &&
                                                              binding->address == vk_bytes_big_endian(element->key);

            if (!is_its || !guest->pod || element->packets <= *counted)
                continue;
            cc_metric_add(reading->firewall->denied, (double)(element->packets - *counted),
                          LABELS(guest->pod, reading->counter));
            *counted = element->packets;
            if (reading->counter == VK_BYPASSED)
                reading->firewall->bypass_report_until = cc_mono_add_ms(cc_now_mono(), BYPASS_REPORT_MS);
        }
    }
}

void vk_report_counters(struct vk_firewall *firewall) {
    for (enum vk_counter counter = 0; counter < VK_COUNTERS; counter++)
        cc_ignore(vk_nft_read_set(firewall->nft_fd, counter >= VK_FORGED ? VK_TABLE_BRIDGE : VK_TABLE_INET,
                                  vk_counter_sets[counter], count_element, &(struct reading){firewall, counter}, NULL),
                  "the next reading catches up");
}

void vk_report_forget(struct vk_firewall *firewall, const struct cc_pod *pod) {
    for (enum vk_counter counter = 0; pod && counter < VK_COUNTERS; counter++)
        cc_metric_remove(firewall->denied, LABELS(pod, counter));
}
