/* Reads steps (see conformance.py), one a line, and prints their probes with our verdicts. `proxy` is the activator's
 * verdict, for TCP. */
#include <stdio.h>

#include "base/alloc.h"
#include "policy/compile.h"
#include "policy/connection.h"
#include "support/policy_objects.h"

struct pod {
    const struct cc_peer *peer;
    struct cc_pod_rules rules;
};

static void judge(const struct cc_inventory *inventory, const struct pod *pods, size_t count, json_t *probe) {
    const struct cc_connection_checks checks = {.isolates_namespaces = false};
    int protocol = (int)cc_ip_protocol_parse(cc_json_text(probe, "protocol"));
    uint16_t port = (uint16_t)cc_json_int(probe, "port", 0);
    char *ingress cc_cleanup(cc_free_p) = cc_xcalloc(count * count + 1, 1);
    char *egress cc_cleanup(cc_free_p) = cc_xcalloc(count * count + 1, 1);
    char *proxy cc_cleanup(cc_free_p) = cc_xcalloc(count * count + 1, 1);

    for (size_t i = 0; i < count * count; i++) {
        const struct pod *from = &pods[i / count], *to = &pods[i % count];
        ingress[i] = "01"[cc_rules_allow(&to->rules, CC_INGRESS, from->peer->address, protocol, port)];
        egress[i] = "01"[cc_rules_allow(&from->rules, CC_EGRESS, to->peer->address, protocol, port)];
        if (protocol == CC_IP_TCP)
            proxy[i] = "01"[cc_connection_check(inventory, &checks, from->peer->address, to->peer, port, NULL) == 0];
    }
    cc_json_set_text(probe, "ingress", ingress);
    cc_json_set_text(probe, "egress", egress);
    cc_json_set_text_nonempty(probe, "proxy", proxy);
}

static void put_all(struct cc_inventory *inventory, enum cc_inventory_kind kind, const json_t *list) {
    for (size_t i = 0; i < json_array_size(list); i++)
        policy_put(inventory, kind, json_array_get(list, i));
}

static void print_step(const json_t *step) {
    struct cc_inventory inventory cc_cleanup(cc_inventory_done) = {0};
    struct cc_policy_compiler compiler cc_cleanup(cc_policy_compiler_done) = {.inventory = &inventory};
    json_t *probes = cc_json_member(step, "probes"), *list = cc_json_member(step, "pods");
    size_t count = json_array_size(list);
    struct pod *pods cc_cleanup(cc_free_p) = cc_xcalloc(count + 1, sizeof *pods);

    put_all(&inventory, CC_INVENTORY_POLICY, cc_json_member(step, "policies"));
    put_all(&inventory, CC_INVENTORY_NAMESPACE, cc_json_member(step, "namespaces"));
    for (size_t i = 0; i < count; i++)
        pods[i].peer = cc_peer_of(policy_put(&inventory, CC_INVENTORY_POD, json_array_get(list, i)));
    for (size_t i = 0; i < count; i++)
        cc_policy_compile(&compiler, pods[i].peer, &pods[i].rules);
    for (size_t i = 0; i < json_array_size(probes); i++)
        judge(&inventory, pods, count, json_array_get(probes, i));
    for (size_t i = 0; i < count; i++)
        cc_pod_rules_done(&pods[i].rules);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(probes);
    puts(text);
}

int main(void) {
    char *line cc_cleanup(cc_free_p) = NULL;
    size_t capacity = 0;

    while (getline(&line, &capacity, stdin) > 0) {
        json_t *step cc_cleanup(cc_json_decref_p) = NULL;
        struct cc_err err = {0};
        if (cc_json_parse(line, strlen(line), SIZE_MAX, &step, &err) != 0) {
            fprintf(stderr, "read a step: %s\n", err.msg);
            return 1;
        }
        print_step(step);
    }
    return 0; // NOLINT(clang-analyzer-unix.Malloc): cc_cleanup frees the line
}
