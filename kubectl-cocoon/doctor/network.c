/* The check `network` of `kubectl cocoon doctor`. It only warns, since a cluster may do without isolation. */
#include "doctor/checks.h"

#include "api/cocoonset.h"
#include "api/node.h"
#include "base/json.h"
#include "base/text.h"
#include "doctor/conditions.h"
#include "meta/credentials.h"
#include "meta/guest_network.h"
#include "meta/keys.h"

#define SETS_SHOWN_MAX 20
#define MODE "node.guestNetwork.mode (VK_GUEST_NETWORK)"

static bool has(const json_t *condition, const char *field, const char *value) {
    return cc_text_equal(cc_json_text(condition, field), value);
}

static void report_node(struct kc_doctor *doctor, const char *name, const json_t *condition) {
    const char *remedy = "Enforce and spec.egress need the ClusterRole vk-cocoon of this release, and a kernel with "
                         "nf_tables and br_netfilter; `vk-cocoon --check-kernel` on the host names what it lacks";

    if (has(condition, "reason", CC_GUEST_NETWORK_NO_NAME_CHECK)) {
        kc_doctor_add(doctor, KC_CHECK_NETWORK, KC_WARNING, "load those modules; the node tries again by itself",
                      "Node %s: %s", name, cc_text_or(cc_json_text(condition, "message"), "it cannot check names"));
        return;
    }
    if (has(condition, "reason", CC_GUEST_NETWORK_OFF))
        remedy = "set " MODE " to Enforce";
    kc_doctor_add(doctor, KC_CHECK_NETWORK, KC_WARNING, remedy, "Node %s cannot isolate its guests: %s", name,
                  cc_text_or(cc_json_text(condition, "message"), "it reports no firewall"));
}

static bool are_all_off(json_t *nodes) {
    const char *name;
    json_t *condition;

    json_object_foreach (nodes, name, condition) {
        if (!has(condition, "reason", CC_GUEST_NETWORK_OFF))
            return false;
    }
    return true;
}

static void check_nodes(struct kc_doctor *doctor, json_t *nodes) {
    size_t enforcing = 0, auditing = 0;
    const char *name;
    json_t *condition;

    json_object_foreach (nodes, name, condition) {
        if (!has(condition, "status", "True"))
            report_node(doctor, name, condition);
        else if (has(condition, "reason", CC_GUEST_NETWORK_ENFORCE))
            enforcing++;
        else
            auditing++;
    }
    if (enforcing > 0)
        kc_doctor_add(doctor, KC_CHECK_NETWORK, KC_OK, NULL, "%zu of %zu virtual Nodes: NetworkPolicies are enforced",
                      enforcing, json_object_size(nodes));
    if (auditing > 0)
        kc_doctor_add(doctor, KC_CHECK_NETWORK, enforcing > 0 ? KC_WARNING : KC_OK,
                      enforcing > 0 ? "use the same mode on all hosts" : NULL,
                      "%zu of %zu virtual Nodes: NetworkPolicies are only audited until " MODE " is Enforce", auditing,
                      json_object_size(nodes));
}

static void check_sets(struct kc_doctor *doctor, json_t *sets) {
    size_t count = 0;
    const char *key;
    json_t *condition;

    json_object_foreach (sets, key, condition) {
        if ((!has(condition, "status", "False") && !has(condition, "reason", "NotReported")) ||
            ++count > SETS_SHOWN_MAX)
            continue;
        kc_doctor_add(doctor, KC_CHECK_NETWORK, KC_WARNING,
                      has(condition, "reason", CC_GUEST_NETWORK_AUDIT)
                          ? "allow the traffic that the set needs, including DNS, and then set " MODE " to Enforce"
                          : "read the events of that pod and the condition " CC_NODE_CONDITION_GUEST_FIREWALL
                            " of its Node",
                      "the rules of CocoonSet %s are not in force: %s", key,
                      cc_text_or(cc_json_text(condition, "message"), "no cause is given"));
    }
    if (count > SETS_SHOWN_MAX)
        kc_doctor_add(doctor, KC_CHECK_NETWORK, KC_WARNING, "read their condition " CC_SET_CONDITION_NETWORK_POLICY,
                      "the rules of %zu more CocoonSets are not in force", count - SETS_SHOWN_MAX);
}

CC_YIELDS static void check_credentials(struct kc_doctor *doctor) {
    json_t *sets cc_cleanup(cc_json_decref_p) = kc_doctor_list_conditions(
        doctor, KC_CHECK_NETWORK, (struct cc_kube_selection){.resource = &cc_cocoonset_resource, .namespace = ""},
        CC_SET_CONDITION_CREDENTIALS);
    const char *key, *first = NULL;
    size_t count = 0;
    json_t *condition;

    json_object_foreach (sets, key, condition) {
        if (!has(condition, "status", "False") && !has(condition, "reason", "NotReported") &&
            !has(condition, "reason", "Unschedulable"))
            continue;
        first = first ? first : key;
        count++;
    }
    if (first)
        kc_doctor_add(doctor, KC_CHECK_NETWORK, KC_WARNING, "`kubectl cocoon status -A` shows the cause for each set",
                      "CocoonSets without their credentials: %zu, such as %s: %s", count, first,
                      cc_text_or(cc_json_text(json_object_get(sets, first), "message"), "no cause is given"));
}

void kc_doctor_check_network(struct kc_doctor *doctor) {
    json_t *nodes cc_cleanup(cc_json_decref_p) = kc_doctor_list_conditions(
        doctor, KC_CHECK_NETWORK,
        (struct cc_kube_selection){.resource = &cc_node_resource, .label_selector = CC_KEY_NODE_ROLE},
        CC_NODE_CONDITION_GUEST_FIREWALL);

    if (json_object_size(nodes) == 0)
        return;
    if (are_all_off(nodes))
        kc_doctor_add(doctor, KC_CHECK_NETWORK, KC_SKIPPED, NULL, "guests are not isolated: " MODE " is Off");
    else
        check_nodes(doctor, nodes);
    json_t *sets cc_cleanup(cc_json_decref_p) = kc_doctor_list_conditions(
        doctor, KC_CHECK_NETWORK, (struct cc_kube_selection){.resource = &cc_cocoonset_resource, .namespace = ""},
        CC_SET_CONDITION_NETWORK_POLICY);

    check_sets(doctor, sets);
    if (json_object_size(sets) > 0)
        check_credentials(doctor);
}
