#include "fleet/approval.h"

#include "api/node.h"
#include "base/alloc.h"
#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"
#include "fleet/serving_request.h"
#include "kube/lean_meta.h"
#include "obs/log.h"

#define CONTROL_PLANE "node-role.kubernetes.io/control-plane" /* a label that no kubelet can give itself */

struct request {
    struct cc_object base;
    const char *pending_for;
};

/* The user who asked; "" once somebody has decided. */
static const char *pending_for(const json_t *json) {
    bool is_pending = json_array_size(cc_json_path(json, "status", "conditions", NULL)) == 0;

    return is_pending ? cc_text_or(cc_json_text(cc_json_member(json, "spec"), "username"), "") : "";
}

static int decode(const json_t *json, struct cc_object **ret, struct cc_err *err) {
    struct request *request = CC_NEW(struct request);
    int rc = cc_lean_meta_decode(json, NULL, &request->base.arena, &request->base.meta, err);

    request->base.references = 1;
    request->pending_for = cc_arena_strdup(&request->base.arena, pending_for(json));
    if (rc == 0)
        *ret = &request->base;
    else
        cc_object_unref(&request->base);
    return rc;
}

const struct cc_kube_resource op_request_resource = {.api_version = "certificates.k8s.io/v1",
                                                     .kind = "CertificateSigningRequest",
                                                     .plural = "certificatesigningrequests",
                                                     .decode = decode};

static bool is_agent(const struct op_fleet *fleet, const char *user) {
    char *agent cc_cleanup(cc_free_p) =
        cc_xasprintf("system:serviceaccount:%s:vk-cocoon", fleet->options.node_namespace);

    return cc_text_equal(user, agent);
}

bool op_approval_is_due(const struct op_fleet *fleet, const struct cc_object *object) {
    return is_agent(fleet, ((const struct request *)object)->pending_for);
}

/* A kubelet reports its own addresses, so those that another Node reports too prove nothing. */
static int find_own_addresses(const struct op_fleet *fleet, const char *host, const char *virtual_name,
                              struct cc_arena *arena, struct cc_strlist *ret, struct cc_err *err) {
    struct cc_object_list nodes cc_cleanup(cc_object_list_done);
    struct cc_strlist foreign = {0};

    cc_cache_list(fleet->nodes, &nodes);
    cc_strlist_add(&foreign, arena, cc_text_or(fleet->options.api_address, ""));
    for (size_t i = 0; i < nodes.count; i++) {
        const struct cc_node *node = cc_node_of(nodes.items[i]);

        cc_strlist_add(&foreign, arena, node->base.meta.name);
        for (const struct cc_node_address *at = node->addresses; at && at < node->addresses + node->address_count; at++)
            if (!cc_text_equal(node->base.meta.name, host))
                cc_strlist_add(&foreign, arena, at->address);
            else if (cc_text_ends_with(at->type, "IP") &&
                     cc_host_ranges_permit(&fleet->node_ranges, cc_address_parse(at->address)))
                cc_strlist_add_unique(ret, arena, cc_arena_strdup(arena, at->address));
    }
    for (size_t i = 0; i < foreign.count; i++)
        cc_strlist_remove(ret, foreign.items[i]);
    if (cc_strlist_has(&foreign, virtual_name))
        return cc_err_set(err, CC_DENIED, "%s is the name of a Node that is not virtual", virtual_name);
    return ret->count
               ? 0
               : cc_err_set(err, CC_DENIED, "Node %s has no address of its own that hosts.nodeCIDRs permits", host);
}

/* Clients of the API server usually trust the signer's CA, so a certificate for an endpoint could impersonate it. */
CC_YIELDS static int check_no_api_server(const struct op_fleet *fleet, const char *host,
                                         const struct cc_strlist *addresses, struct cc_err *err) {
    static const struct cc_kube_resource slices = {
        .api_version = "discovery.k8s.io/v1", .kind = "EndpointSlice", .plural = "endpointslices", .namespaced = true};
    const struct cc_kube_ref ref = {.resource = &slices, .namespace = "default", .name = "kubernetes"};
    const struct cc_object *node = cc_cache_get(fleet->nodes, "", host);
    bool is_control_plane = node && cc_strmap_get(&node->meta.labels, CONTROL_PLANE);
    json_t *slice cc_cleanup(cc_json_decref_p) = NULL, *endpoint, *address;
    size_t i, j;

    cc_object_unref(node);
    int rc = is_control_plane ? 0 : cc_kube_get(fleet->options.kube, &ref, &slice, err);

    json_array_foreach (cc_json_member(slice, "endpoints"), i, endpoint)
        json_array_foreach (cc_json_member(endpoint, "addresses"), j, address)
            if (json_is_string(address) && cc_strlist_has(addresses, json_string_value(address)))
                return cc_err_set(
                    err, CC_DENIED,
                    "Node %s reports the API server's address %s; if that runs there, label the Node " CONTROL_PLANE
                    "=",
                    host, json_string_value(address));
    return rc == CC_NOT_FOUND ? 0 : rc;
}

static bool is_for_serving(const json_t *spec) {
    json_t *usages cc_cleanup(cc_json_decref_p) = json_pack("[s, s]", "digital signature", "server auth");

    return cc_text_equal(cc_json_text(spec, "signerName"), OP_SIGNER) &&
           json_equal(cc_json_member(spec, "usages"), usages);
}

/* The API server fills spec.extra from the token. */
CC_YIELDS static int check(const struct op_fleet *fleet, const json_t *spec, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const json_t *hosts = cc_json_path(spec, "extra", "authentication.kubernetes.io/node-name", NULL);
    const char *host = json_string_value(json_array_get(hosts, 0)), *pattern = fleet->options.approved_names;
    uint8_t *pem cc_cleanup(cc_free_p) = NULL;
    struct cc_strlist addresses = {0};
    size_t bytes = 0;

    if (!host || json_array_size(hosts) != 1)
        return cc_err_set(err, CC_DENIED, "its token names no Node; that needs Kubernetes 1.30 and a bound token");
    if (!is_for_serving(spec) || !cc_base64_decode(cc_text_or(cc_json_text(spec, "request"), ""), &pem, &bytes))
        return cc_err_set(err, CC_DENIED, "it is not for a serving certificate alone");
    int star = (int)strcspn(pattern, "*");
    const char *name = cc_arena_printf(&arena, "%.*s%s%s", star, pattern, host, pattern + star + 1);
    int rc = find_own_addresses(fleet, host, name, &arena, &addresses, err);

    if (rc == 0)
        rc = check_no_api_server(fleet, host, &addresses, err);
    return rc != 0 ? rc : op_serving_request_check((const char *)pem, bytes, name, &addresses, err);
}

int op_approval_reconcile(const struct op_fleet *fleet, const char *name, struct cc_err *err) {
    struct cc_kube_ref ref = {.resource = &op_request_resource, .name = name};
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_kube_get(fleet->options.kube, &ref, &json, err);

    if (rc != 0 || !is_agent(fleet, pending_for(json)))
        return rc == CC_NOT_FOUND ? 0 : rc;
    if (check(fleet, cc_json_member(json, "spec"), err) != 0)
        return cc_err_wrap(err, "CertificateSigningRequest %s is left for `kubectl certificate approve` or `deny`",
                           name);
    cc_json_set_new(json, "status",
                    json_pack("{s:[{s:s, s:s, s:s, s:s}]}", "conditions", "type", "Approved", "status", "True",
                              "reason", "CocoonHostVerified", "message", "the names are those of the agent's host"));
    ref.subresource = "approval";
    rc = cc_kube_update(fleet->options.kube, &ref, json, NULL, err);
    if (rc == 0)
        cc_log_info("serving certificate approved", CC_KV("request", name));
    return rc;
}
