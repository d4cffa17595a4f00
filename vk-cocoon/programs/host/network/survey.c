#include "network/survey.h"

#include "base/json.h"
#include "base/text.h"
#include "system/command.h"

#define RULE_COUNT 3 /* of links.c */

CC_YIELDS static int show(const char *const *argv, json_t **ret, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *text = "";
    int rc = ch_run((struct ch_command){.argv = argv}, &arena, &text, err);

    return rc != 0 ? rc : cc_json_parse(text, strlen(text), CH_COMMAND_BYTES_MAX, ret, err);
}

static void add_uplink(struct ch_survey *survey, const char *name) {
    if (name && !strpbrk(name, "\"\\*"))
        cc_strlist_add_unique(&survey->uplinks, &survey->arena, cc_arena_strdup(&survey->arena, name));
}

static bool has_address(const json_t *device, const char *address) {
    const json_t *item;
    size_t i;

    json_array_foreach (cc_json_member(device, "addr_info"), i, item)
        if (cc_text_equal(cc_json_text(item, "local"), address))
            return true;
    return false;
}

static int read_devices(struct ch_survey *survey, const struct ch_plan *plan, const json_t *devices,
                        struct cc_err *err) {
    const json_t *device;
    size_t i;

    json_array_foreach (devices, i, device) {
        const json_t *vxlan = cc_json_path(device, "linkinfo", "info_data", NULL);
        const char *name = cc_text_or(cc_json_text(device, "ifname"), "");
        long long mtu = cc_json_int(device, "mtu", 0);

        if (cc_text_equal(name, CH_TUNNEL))
            survey->has_tunnel = cc_json_int(vxlan, "id", -1) == ch_plan_tunnel_id(plan) &&
                                 cc_text_equal(cc_json_text(vxlan, "local"), plan->address);
        if (survey->uplinks.count > 0 || !has_address(device, plan->address))
            continue;
        if (mtu - CH_TUNNEL_OVERHEAD_BYTES < plan->mtu)
            return cc_err_set(err, CC_INVALID,
                              "%s has the MTU %lld: raise it, or set hosts.mtu to %lld while no CocoonSet exists", name,
                              mtu, mtu - CH_TUNNEL_OVERHEAD_BYTES);
        add_uplink(survey, name);
    }
    return survey->uplinks.count > 0
               ? 0
               : cc_err_set(err, CC_INVALID, "no device has the Node's InternalIP %s: set the kubelet's --node-ip",
                            plan->address);
}

static bool is_our_table(const json_t *item) {
    const char *table = cc_json_text(item, "table");

    return cc_text_equal(table, CH_ROUTES) || cc_text_equal(table, CH_REPLY_ROUTES);
}

static bool has_rules(struct ch_plan *plan, const json_t *rules) {
    const json_t *rule;
    size_t i, count = 0;

    json_array_foreach (rules, i, rule) {
        bool is_to = cc_json_member(rule, "dst");
        const char *range =
            cc_arena_printf(&plan->arena, "%s/%lld", cc_json_text_dup(rule, is_to ? "dst" : "src", &plan->arena),
                            (long long)cc_json_int(rule, is_to ? "dstlen" : "srclen", 0));

        count += is_our_table(rule) && cc_text_equal(range, plan->range);
    }
    return count == RULE_COUNT;
}

/* A wider route through a gateway, such as one to all private addresses, does not show that the range is in use. */
static bool overlaps(struct ch_plan *plan, const json_t *route, const char *destination) {
    const char *cidr = cc_arena_printf(&plan->arena, "%s%s", destination, strchr(destination, '/') ? "" : "/32");
    struct cc_address_range range;

    if (cc_cidr_parse(cidr, &range) != CC_CIDR_IPV4 || range.first > plan->guests.last ||
        range.last < plan->guests.first)
        return false;
    return range.last - range.first <= plan->guests.last - plan->guests.first ||
           cc_text_equal(cc_json_text(route, "scope"), "link");
}

static int read_route(struct ch_survey *survey, struct ch_plan *plan, const json_t *route, struct cc_err *err) {
    const char *destination = cc_text_or(cc_json_text(route, "dst"), ""), *device = cc_json_text(route, "dev");
    const json_t *hop;
    size_t i;

    if (is_our_table(route) || cc_text_equal(device, CH_BRIDGE) || cc_text_equal(device, CH_TUNNEL)) {
        if (survey->has_tunnel && is_our_table(route) && cc_json_member(route, "gateway"))
            cc_json_set_text(survey->routes,
                             cc_arena_printf(&plan->arena, "%s table %s", destination, cc_json_text(route, "table")),
                             cc_json_text(route, "gateway"));
    } else if (cc_text_equal(destination, "default") && !cc_json_member(route, "table")) {
        add_uplink(survey, device);
        json_array_foreach (cc_json_member(route, "nexthops"), i, hop)
            add_uplink(survey, cc_json_text(hop, "dev"));
    } else if (!survey->has_rules && !cc_text_equal(device, "kube-ipvs0") && overlaps(plan, route, destination)) {
        /* Users choose the addresses of that device, with a Service's externalIPs. */
        return cc_err_set(err, CC_INVALID,
                          "the guests' range %s overlaps the route %s dev %s: put an unused range first in "
                          "node.guestNetwork.cidrs",
                          plan->range, destination, cc_text_or(device, "none"));
    }
    return 0;
}

int ch_survey_take(struct ch_survey *survey, struct ch_plan *plan, struct cc_err *err) {
    json_t *devices cc_cleanup(cc_json_decref_p) = NULL, *rules cc_cleanup(cc_json_decref_p) = NULL;
    json_t *routes cc_cleanup(cc_json_decref_p) = NULL;
    int rc = show(CH_WORDS("ip", "-4", "-json", "-details", "address"), &devices, err);

    if (rc == 0)
        rc = show(CH_WORDS("ip", "-4", "-json", "rule"), &rules, err);
    if (rc == 0)
        rc = show(CH_WORDS("ip", "-4", "-json", "route", "show", "table", "all"), &routes, err);
    ch_survey_done(survey);
    survey->routes = json_object();
    survey->has_rules = has_rules(plan, rules);
    if (rc == 0)
        rc = read_devices(survey, plan, devices, err);
    for (size_t i = 0; rc == 0 && i < json_array_size(routes); i++)
        rc = read_route(survey, plan, json_array_get(routes, i), err);
    return rc;
}

void ch_survey_done(struct ch_survey *survey) {
    json_decref(survey->routes);
    cc_arena_done(&survey->arena);
    *survey = (struct ch_survey){0};
}
