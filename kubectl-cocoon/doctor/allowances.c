/* The part of the check `network` that finds whole private ranges among the exceptions to the baseline. */
#include "doctor/checks.h"

#include "base/json.h"
#include "base/text.h"
#include "policy/allowance.h"

static const char *const private_ranges[] = {"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10"};

/* An entry for one namespace or one port has been narrowed. */
static bool is_open_to_all(const struct cc_allowances *allowed, const char *cidr) {
    struct cc_address_range range;

    if (cc_cidr_parse(cidr, &range) != CC_CIDR_IPV4)
        return false;
    for (size_t i = 0; i < allowed->count; i++) {
        const struct cc_allowance *item = &allowed->items[i];

        if (item->kind == CC_ALLOW_RANGE && !item->from && item->port == 0 && item->range.first <= range.first &&
            item->range.last >= range.last)
            return true;
    }
    return false;
}

/* Borrowed; "" if no container has it. */
static const char *variable_of(const json_t *daemon_set, const char *name) {
    const json_t *containers = cc_json_path(daemon_set, "spec", "template", "spec", "containers", NULL);
    const json_t *container, *variable;
    size_t i, k;

    json_array_foreach (containers, i, container)
        json_array_foreach (cc_json_member(container, "env"), k, variable)
            if (cc_text_equal(cc_json_text(variable, "name"), name))
                return cc_text_or(cc_json_text(variable, "value"), "");
    return "";
}

static int check_agents(void *ctx, const json_t *daemon_set, struct cc_err *err CC_UNUSED) {
    struct kc_doctor *doctor = ctx;
    struct cc_arena *arena = &doctor->app->arena;
    struct cc_allowances allowed = {0};
    const char *found = "";

    /* With a malformed list no agent starts, which the check `nodes` reports. */
    if (cc_text_equal_fold(variable_of(daemon_set, "VK_GUEST_NETWORK"), "Off") ||
        cc_allowances_parse(variable_of(daemon_set, "VK_GUEST_ALLOW"), arena, &allowed, &(struct cc_err){0}) != 0)
        return 0;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(private_ranges); i++)
        if (is_open_to_all(&allowed, private_ranges[i]))
            found = cc_arena_printf(arena, "%s, %s", found, private_ranges[i]);
    if (*found)
        kc_doctor_add(doctor, KC_CHECK_NETWORK, KC_WARNING,
                      "replace these ranges with what guests need, such as 10.20.0.5:5432 or team-a=namespace/db. When "
                      "a connection is then denied, an event of the guest's pod names the entry to add",
                      "node.guestNetwork.allow lets every guest reach all of %s, including other tenants' pods there",
                      found + 2);
    return 0;
}

void kc_doctor_check_allowances(struct kc_doctor *doctor) {
    const struct cc_kube_selection agents = {.resource = &kc_daemon_set_resource,
                                             .namespace = kc_doctor_node_namespace(doctor),
                                             .label_selector = "app.kubernetes.io/name=vk-cocoon"};
    struct cc_err why = {0};

    if (cc_kube_list(&doctor->app->kube, &agents, check_agents, NULL, doctor, NULL, &why) != 0)
        kc_doctor_add(doctor, KC_CHECK_NETWORK, KC_SKIPPED, NULL, "node.guestNetwork.allow not checked: %s", why.msg);
}
