/* The checks `nodes`, `cli` and `kubelet` of `kubectl cocoon doctor`. Each problem has a line of its own; the nodes
 * without one share a line. */
#include "doctor/checks.h"

#include "aio/sync.h"
#include "api/node.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/cluster.h"
#include "doctor/cpu_models.h"
#include "http/client.h"
#include "http/url.h"
#include "meta/encryption_mode.h"
#include "meta/host_fitness.h"
#include "meta/keys.h"
#include "meta/last_copy.h"
#include "upgrade/decide.h"

#define PROBES_AT_ONCE 32
#define AGENT_LOG "(`kubectl logs -n cocoon-node POD`, or `journalctl -u vk-cocoon` on the host)"

struct node {
    struct survey *survey;
    const char *name, *address; /* address: "" when it has no InternalIP */
    int port;
    struct cc_strmap labels;
    bool is_cordoned, encrypts, is_supported;
    struct cc_condition ready, hibernate, features, host, shutdown, uncopied; /* all strings "" when absent */
    /* The result of the kubelet probe. */
    int rc;
    struct cc_err why;
    struct kc_response response;
    struct node *next;
};

struct survey {
    struct kc_doctor *doctor;
    struct cc_arena arena;
    struct node *first, *last;
    int count;
    bool has_tunnel;               /* the API server is that of k3s or RKE2; read only after a probe has failed */
    struct cc_http_client *direct; /* NULL = through the API server */
};

/* --- reading ------------------------------------------------------------------------------------------------------ */

static const json_t *find_type(const json_t *array, const char *type) {
    const json_t *item;
    size_t i;

    json_array_foreach (array, i, item) {
        if (cc_text_equal(cc_json_text(item, "type"), type))
            return item;
    }
    return NULL;
}

static struct cc_condition read_condition(const json_t *status, const char *type, struct cc_arena *arena) {
    const json_t *json = find_type(cc_json_member(status, "conditions"), type);

    return (struct cc_condition){.type = type,
                                 .status = cc_json_text_dup(json, "status", arena),
                                 .reason = cc_json_text_dup(json, "reason", arena),
                                 .message = cc_json_text_dup(json, "message", arena)};
}

static int add_node(void *ctx, const json_t *json, struct cc_err *err) {
    struct survey *survey = (struct survey *)ctx;
    struct cc_arena *arena = &survey->arena;
    const json_t *status = cc_json_member(json, "status");
    int64_t port = cc_json_int(cc_json_path(status, "daemonEndpoints", "kubeletEndpoint", NULL), "Port", 0);
    struct node *node = CC_ARENA_NEW(arena, struct node);
    struct cc_object *decoded = NULL;
    int rc = cc_node_decode(json, &decoded, err);

    if (rc != 0)
        return rc;
    node->is_supported = cc_node_is_supported(cc_node_of(decoded));
    cc_object_unref(decoded);
    node->survey = survey;
    node->name = cc_json_text_dup(cc_json_member(json, "metadata"), "name", arena);
    node->address = cc_json_text_dup(find_type(cc_json_member(status, "addresses"), "InternalIP"), "address", arena);
    node->port = port > 0 && port <= UINT16_MAX ? (int)port : 0;
    cc_json_strmap(cc_json_path(json, "metadata", "labels", NULL), arena, &node->labels);
    node->is_cordoned = cc_json_bool(cc_json_member(json, "spec"), "unschedulable");
    const char *agent = cc_json_text(cc_json_path(json, "metadata", "annotations", NULL), CC_KEY_ENCRYPTING_AGENT);
    node->encrypts = agent && cc_text_equal(agent, cc_json_text(cc_json_member(status, "nodeInfo"), "kubeletVersion"));
    node->ready = read_condition(status, "Ready", arena);
    node->hibernate = read_condition(status, "VMHibernateAvailable", arena);
    node->host = read_condition(status, CC_NODE_CONDITION_HOST_READY, arena);
    node->shutdown = read_condition(status, CC_NODE_CONDITION_SHUTDOWN_PROTECTED, arena);
    node->uncopied = read_condition(status, CC_NODE_CONDITION_UNCOPIED, arena);
    node->features = read_condition(status, "CLIFeaturesAvailable", arena);
    *(survey->last ? &survey->last->next : &survey->first) = node;
    survey->last = node;
    survey->count++;
    return 0;
}

static void forget_nodes(void *ctx) {
    struct survey *survey = (struct survey *)ctx;

    survey->first = survey->last = NULL;
    survey->count = 0;
}

/* --- nodes and cli ------------------------------------------------------------------------------------------------ */

static bool has_old_cli(const struct node *node) {
    return cc_text_equal(node->ready.reason, "CocoonTooOld");
}

static const char *uncopied_remedy(const struct node *node) {
    if (cc_text_equal(node->uncopied.reason, CC_UNCOPIED_REASON_MACOS))
        return "they can have no checkpoints either, so keep their work outside them, and give their sets "
               "spec.disruptionPolicy: discard";
    return "give their sets spec.checkpoints, or run them on hosts with the runtime cocoon-qemu";
}

/* Each check_* of one node returns true when it found no problem. */
static bool check_host(struct kc_doctor *doctor, const struct node *node) {
    bool is_unfit = cc_text_equal(node->host.status, "False");

    if (cc_text_equal(node->host.reason, CC_HOST_REASON_EMULATED))
        kc_doctor_add(doctor, KC_CHECK_NODES, KC_WARNING, "give the host KVM, or run only code that you trust there",
                      "Node %s: %s", node->name, node->host.message);
    if (cc_text_equal(node->host.reason, CC_HOST_REASON_OLD_QEMU))
        kc_doctor_add(doctor, KC_CHECK_NODES, KC_WARNING, "suspend and resume them, or drain the host", "Node %s: %s",
                      node->name, node->host.message);
    if (cc_text_equal(node->shutdown.status, "False") &&
        !cc_text_equal(node->shutdown.reason, CC_SHUTDOWN_REASON_DISABLED))
        kc_doctor_add(doctor, KC_CHECK_NODES, KC_WARNING,
                      "until that is corrected, drain the host before you shut it down", "Node %s: %s", node->name,
                      node->shutdown.message);
    if (cc_text_equal(node->uncopied.status, "True"))
        kc_doctor_add(doctor, KC_CHECK_NODES, KC_WARNING, uncopied_remedy(node), "Node %s: %s", node->name,
                      node->uncopied.message);
    if (!is_unfit && !cc_text_equal(node->host.reason, "Degraded"))
        return true;
    kc_doctor_add(doctor, KC_CHECK_NODES, is_unfit ? KC_FAILED : KC_WARNING,
                  "correct that on the host; it is detected without a restart", "Node %s %s: %s", node->name,
                  is_unfit ? "gets no new guests" : "may not run every guest", node->host.message);
    return false;
}

static bool check_ready(struct kc_doctor *doctor, const struct node *node) {
    const struct cc_condition *ready = &node->ready;
    const char *remedy = "read the log of its vk-cocoon " AGENT_LOG;

    if (cc_text_equal(ready->status, "True") && !node->is_supported) {
        kc_doctor_add(doctor, KC_CHECK_NODES, KC_FAILED, CC_UPGRADE_OLD_AGENT_REMEDY,
                      "Node %s has the Go agent or one before " CC_OLDEST_AGENT, node->name);
        return false;
    }
    if (cc_text_equal(ready->status, "True")) {
        if (node->is_cordoned)
            kc_doctor_add(doctor, KC_CHECK_NODES, KC_WARNING,
                          "after the maintenance, `kubectl uncordon` it or its host",
                          "Node %s is cordoned, so it gets no new VMs", node->name);
        return check_host(doctor, node) && !node->is_cordoned;
    }
    if (has_old_cli(node))
        remedy = "install a newer cocoon CLI on the host";
    else if (!cc_text_equal(ready->status, "False"))
        remedy = "its vk-cocoon is not running or cannot reach the API server: start it, and read its log " AGENT_LOG
                 ". If its host is powered off, the taint node.kubernetes.io/out-of-service=nodeshutdown:NoExecute on "
                 "the host's own Node fails its guests over";
    kc_doctor_add(doctor, KC_CHECK_NODES, KC_FAILED, remedy, "Node %s is not Ready (%s): %s", node->name,
                  cc_text_or(ready->reason, "no reason"),
                  cc_text_or(ready->message, "it has never reported its status"));
    return false;
}

static bool check_hibernate(struct kc_doctor *doctor, const struct node *node) {
    const struct cc_condition *hibernate = &node->hibernate;
    const char *remedy = "check node.cocoonBinary, and read the log of its vk-cocoon " AGENT_LOG;

    if (cc_text_equal(hibernate->status, "True"))
        return true;
    if (!*hibernate->status) {
        kc_doctor_add(doctor, KC_CHECK_CLI, KC_SKIPPED, NULL, "Node %s does not report the features of its cocoon CLI",
                      node->name);
        return false;
    }
    if (cc_text_equal(hibernate->reason, "DisabledBySetting"))
        remedy = "set node.hibernateMethod (VK_HIBERNATE_METHOD) to auto";
    else if (cc_text_equal(hibernate->status, "False"))
        remedy = "install a cocoon CLI with `vm hibernate` and `vm restore` on the host";
    kc_doctor_add(doctor, KC_CHECK_CLI, KC_WARNING, remedy, "Node %s: %s", node->name, hibernate->message);
    return false;
}

static bool has_qemu(const struct node *node) {
    return cc_text_equal(node->features.reason, CC_FEATURES_REASON_QEMU) ||
           cc_text_equal(node->features.reason, CC_FEATURES_REASON_NO_CPU_CONTROLLER);
}

/* This function and the next return false, and report nothing, for a node with the other runtime. */
static bool check_qemu(struct kc_doctor *doctor, const struct node *node) {
    if (cc_text_equal(node->features.reason, CC_FEATURES_REASON_NO_CPU_CONTROLLER))
        kc_doctor_add(doctor, KC_CHECK_CLI, KC_WARNING, "boot the host with cgroup v2 and its CPU controller",
                      "Node %s does not enforce CPU limits and weights", node->name);
    return has_qemu(node) && check_hibernate(doctor, node);
}

static bool check_cli(struct kc_doctor *doctor, const struct node *node) {
    if (has_qemu(node))
        return false;
    if (has_old_cli(node)) {
        kc_doctor_add(doctor, KC_CHECK_CLI, KC_FAILED, "install a newer cocoon CLI on the host", "Node %s: %s",
                      node->name, node->ready.message);
        return false;
    }
    bool can_hibernate = check_hibernate(doctor, node);

    if (!cc_text_equal(node->features.status, "False"))
        return can_hibernate;
    kc_doctor_add(doctor, KC_CHECK_CLI, KC_WARNING, "install a newer cocoon CLI on the host",
                  "Node %s has features turned off: %s", node->name, node->features.message);
    return false;
}

/* --- kubelet ------------------------------------------------------------------------------------------------------ */

static const char *endpoint(const struct node *node) {
    return cc_url_host_port(node->address, node->port, &node->survey->arena);
}

/* No credentials are sent, so the certificate need not be verified, and a 401 proves that the port is served. */
CC_YIELDS static int connect_directly(struct node *node) {
    struct survey *survey = node->survey;
    struct cc_http_request request = {.method = "GET",
                                      .url = cc_arena_printf(&survey->arena, "https://%s/healthz", endpoint(node))};
    struct cc_http_response *response cc_cleanup(cc_http_response_close_p) = NULL;

    CC_DEADLINE_MS(KC_DOCTOR_KUBELET_MS);
    int rc = cc_http_open(survey->direct, &request, &response, &node->why);
    if (rc == 0)
        node->response.status = cc_http_status(response);
    return rc;
}

static bool has_endpoint(const struct node *node) {
    return *node->address && node->port > 0;
}

CC_YIELDS static int probe_kubelet(void *arg, struct cc_err *err) {
    struct node *node = (struct node *)arg;
    struct survey *survey = node->survey;
    const char *path = cc_arena_printf(&survey->arena, "/api/v1/nodes/%s/proxy/healthz", node->name);

    (void)err;
    node->rc = survey->direct
                   ? connect_directly(node)
                   : kc_get_path(survey->doctor->app, path, KC_DOCTOR_KUBELET_MS, &node->response, &node->why);
    return 0;
}

CC_YIELDS static bool has_tunnel(struct kc_app *app) {
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    struct kc_response response;
    struct cc_err err = {0};

    if (kc_get_path(app, "/version", KC_CALL_MS, &response, &err) != 0 ||
        cc_json_parse(response.message, strlen(response.message), KC_RESPONSE_BYTES_MAX, &json, &err) != 0)
        return false;
    const char *version = cc_json_text(json, "gitVersion");

    return cc_text_contains(version, "+k3s") || cc_text_contains(version, "+rke2");
}

CC_YIELDS static void probe_kubelets(struct survey *survey) {
    struct cc_http_client_options options = {
        .tls = {.insecure = true}, .user_agent = "kubectl-cocoon", .proxy_url = ""};
    struct cc_group group;

    if (survey->doctor->app->arguments.direct_kubelet)
        survey->direct = cc_http_client_new(survey->doctor->app->loop, &options);
    cc_group_init(&group, PROBES_AT_ONCE);
    for (struct node *node = survey->first; node; node = node->next) {
        int rc = has_endpoint(node) ? cc_group_go(&group, "kubelet probe", probe_kubelet, node, &node->why) : 0;
        if (rc != 0)
            node->rc = rc;
    }
    cc_ignore(cc_group_wait(&group, NULL), "each probe stores its own result");
    bool has_failure = false;

    for (const struct node *node = survey->first; node; node = node->next)
        has_failure |= node->response.status >= 500;
    survey->has_tunnel = has_failure && !survey->direct && has_tunnel(survey->doctor->app);
    cc_http_client_free(cc_take(survey->direct));
}

static bool check_direct_result(struct kc_doctor *doctor, const struct node *node) {
    int status = node->response.status;

    if (node->rc == 0 && (status == 200 || status == 401 || status == 403))
        return true;
    /* Only the API server and metrics scrapers need the port, so a firewall may rightly drop these packets. */
    if (node->rc == CC_TIMEOUT)
        kc_doctor_add(doctor, KC_CHECK_KUBELET, KC_WARNING,
                      "run `kubectl cocoon doctor`, which connects through the API server; if that fails too, open the "
                      "port in the host's firewall",
                      "Node %s: no response from %s", node->name, endpoint(node));
    else
        kc_doctor_add(doctor, KC_CHECK_KUBELET, KC_FAILED,
                      "check that vk-cocoon runs, that VK_NODE_IP is the host's address, and that no firewall rejects "
                      "node.kubeletPort",
                      "Node %s: cannot use %s: %s", node->name, endpoint(node),
                      node->rc ? node->why.msg : cc_arena_printf(&node->survey->arena, "HTTP %d", status));
    return false;
}

/* The API server passes the kubelet's own response through; its own refusals are Status documents. */
static const char *proxy_remedy(const struct node *node) {
    const struct kc_response *response = &node->response;

    if (response->status == 403 && response->is_status)
        return "run doctor as a user with this permission, or add --direct-kubelet or --skip=kubelet";
    if (response->status == 403)
        return "bind the ClusterRole system:kubelet-api-admin to the user of the API server's kubelet client "
               "certificate";
    if (response->status == 401)
        return "give kube-apiserver a --kubelet-client-certificate that chains to its --client-ca-file";
    if (cc_text_contains(response->message, "x509"))
        return "approve the agent's request for a serving certificate (`kubectl get csr`), or set "
               "node.approveCertificates and hosts.nodeCIDRs. If --kubelet-certificate-authority is another CA, set "
               "node.tlsSecret; EKS needs node.hostKubeletCertificate";
    if (cc_text_contains(response->message, "lookup "))
        return "start kube-apiserver with --kubelet-preferred-address-types=InternalIP";
    if (response->status == 500 && !response->is_status)
        return "vk-cocoon needs to create TokenReviews and SubjectAccessReviews; read its log " AGENT_LOG;
    if (node->survey->has_tunnel)
        return "set `egress-selector-mode: disabled` on the servers of k3s or RKE2, whose tunnel knows no virtual "
               "Node; "
               "then let them reach node.kubeletPort";
    return "check that vk-cocoon runs, that VK_NODE_IP is the host's address, and that firewalls let the control plane "
           "reach node.kubeletPort";
}

static bool check_proxy_result(struct kc_doctor *doctor, const struct node *node) {
    const struct kc_response *response = &node->response;

    if (node->rc == 0 && response->status == 200)
        return true;
    if (node->rc == 0 && response->status == 403 && response->is_status)
        kc_doctor_add(doctor, KC_CHECK_KUBELET, KC_FAILED, proxy_remedy(node), "not checked: %s", response->message);
    else
        kc_doctor_add(doctor, KC_CHECK_KUBELET, KC_FAILED, proxy_remedy(node),
                      "Node %s: the API server cannot use %s, so logs and exec fail: %s", node->name, endpoint(node),
                      node->rc
                          ? node->why.msg
                          : cc_arena_printf(&node->survey->arena, "%s (HTTP %d)", response->message, response->status));
    return false;
}

static bool check_kubelet(struct kc_doctor *doctor, const struct node *node) {
    if (!has_endpoint(node)) {
        kc_doctor_add(doctor, KC_CHECK_KUBELET, KC_FAILED, "start its vk-cocoon, which publishes both",
                      "Node %s has no InternalIP or no kubelet port in its status", node->name);
        return false;
    }
    return doctor->app->arguments.direct_kubelet ? check_direct_result(doctor, node) : check_proxy_result(doctor, node);
}

/* --- all three ---------------------------------------------------------------------------------------------------- */

static void check_each(struct survey *survey, enum kc_check check,
                       bool (*check_node)(struct kc_doctor *doctor, const struct node *node), const char *success) {
    int passed = 0;

    if (survey->doctor->app->arguments.skip[check])
        return;
    for (const struct node *node = survey->first; node; node = node->next)
        passed += check_node(survey->doctor, node);
    if (passed > 0)
        kc_doctor_add(survey->doctor, check, KC_OK, NULL, "%d of %d virtual Nodes: %s", passed, survey->count, success);
}

static void check_encryption(const struct survey *survey) {
    bool is_expected = survey->doctor->app->arguments.keys != NULL;

    for (const struct node *node = survey->first; node; node = node->next)
        is_expected |= node->encrypts;
    for (const struct node *node = survey->first; node && is_expected; node = node->next) {
        if (!node->encrypts)
            kc_doctor_add(survey->doctor, KC_CHECK_NODES, KC_WARNING, "run its agent with SNAPSHOT_ENCRYPTION=Encrypt",
                          "%s saves snapshots in plain text", node->name);
    }
}

static void check_cpu_models(struct survey *survey) {
    struct cc_strmap *labels = CC_ARENA_ARRAY(&survey->arena, struct cc_strmap, (size_t)survey->count);
    size_t count = 0;

    for (const struct node *node = survey->first; node; node = node->next)
        labels[count++] = node->labels;
    kc_doctor_check_cpu_models(survey->doctor, labels, count);
}

/* The first check that is not skipped carries the failure. why: NULL when the list is empty. */
static void report_no_nodes(struct kc_doctor *doctor, const struct cc_err *why) {
    bool is_reported = false;

    for (enum kc_check check = KC_CHECK_NODES; check <= KC_CHECK_KUBELET; check++) {
        if (doctor->app->arguments.skip[check])
            continue;
        if (is_reported)
            kc_doctor_add(doctor, check, KC_SKIPPED, NULL, "no virtual Node to check");
        else if (why)
            kc_doctor_add_unreadable(doctor, check, why);
        else
            kc_doctor_add(doctor, check, KC_FAILED,
                          "label the VM hosts with `kubectl label node HOST cocoonstack.io/vm-host=true`, then check "
                          "`kubectl get pods -n cocoon-node`; with systemd, start vk-cocoon on the hosts",
                          "no virtual Node is registered");
        is_reported = true;
    }
}

void kc_doctor_check_nodes(struct kc_doctor *doctor) {
    const struct kc_arguments *arguments = &doctor->app->arguments;
    struct cc_kube_selection selection = {.resource = &cc_node_resource, .label_selector = CC_KEY_NODE_ROLE};
    struct survey survey = {.doctor = doctor};
    struct cc_err why = {0};
    int rc = cc_kube_list(&doctor->app->kube, &selection, add_node, forget_nodes, &survey, NULL, &why);

    if (rc != 0 || survey.count == 0) {
        report_no_nodes(doctor, rc != 0 ? &why : NULL);
    } else {
        if (!arguments->skip[KC_CHECK_KUBELET])
            probe_kubelets(&survey);
        check_each(&survey, KC_CHECK_NODES, check_ready, "Ready and schedulable");
        if (!arguments->skip[KC_CHECK_NODES]) {
            check_encryption(&survey);
            check_cpu_models(&survey);
        }
        check_each(&survey, KC_CHECK_CLI, check_cli, "the cocoon CLI has every feature that is used");
        check_each(&survey, KC_CHECK_CLI, check_qemu, "cocoon-qemu runs plain container images");
        check_each(&survey, KC_CHECK_KUBELET, check_kubelet,
                   arguments->direct_kubelet ? "the kubelet port is served"
                                             : "the API server reaches the kubelet port");
    }
    cc_arena_done(&survey.arena);
}
