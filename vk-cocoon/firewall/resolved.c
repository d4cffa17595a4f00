#include "firewall/resolved.h"

#include "firewall/context.h"
#include "firewall/update.h"

#define DNS_PORT 53

static bool has_public_peer(const struct vk_model *model, const struct cc_addresses *peers) {
    struct cc_address_builder rest = {0};

    for (size_t i = 0; i < peers->count && rest.count == 0; i++)
        cc_addresses_add_except(&rest, peers->ranges[i], model->private);
    bool has_any = rest.count > 0;

    cc_addresses_unref(cc_addresses_finish(&rest));
    return has_any;
}

/* A rule that opens all ports of some pod must not open DNS, which can carry data anywhere. */
static bool allows_dns(const struct vk_model *model, const struct cc_rule *rule) {
    if ((rule->protocol != CC_IP_ANY && rule->protocol != CC_IP_UDP) || rule->first_port > DNS_PORT ||
        rule->last_port < DNS_PORT)
        return false;
    return rule->first_port == rule->last_port || has_public_peer(model, rule->peers);
}

bool vk_firewall_find_client(const struct vk_firewall *firewall, uint32_t source, struct vk_firewall_client *ret) {
    const struct vk_firewall_guest *guest = vk_model_guest_at(&firewall->model, source);

    if (!guest || !guest->pod)
        return false;
    const struct cc_direction_rules *egress = &guest->rules.directions[CC_EGRESS];
    bool is_open = !vk_model_enforces(&firewall->model) || (!egress->is_isolated && guest->policy >= CC_POLICY_PARTIAL);

    *ret = (struct vk_firewall_client){guest->pod, guest->domains.list, guest->serial, is_open, is_open};
    for (size_t i = 0; i < egress->allowed.count; i++) {
        const struct cc_rule *rule = &egress->allowed.items[i];

        ret->may_reach_public = ret->may_reach_public || has_public_peer(&firewall->model, rule->peers);
        ret->may_use_dns = ret->may_use_dns || allows_dns(&firewall->model, rule);
    }
    return true;
}

bool vk_firewall_is_public(const struct vk_firewall *firewall, uint32_t address) {
    return !cc_addresses_contain(firewall->model.private, address);
}

int vk_firewall_allow_resolved(struct vk_firewall *firewall, uint32_t source, uint64_t serial,
                               const struct vk_resolved *items, size_t count, struct cc_err *err) {
    struct vk_firewall_guest *guest = vk_model_guest_at(&firewall->model, source);
    const struct cc_mono now = cc_now_mono();

    if (!guest || guest->serial != serial || !guest->domains.list)
        return cc_err_set(err, CC_CONFLICT, "the guest or its domain list has changed");
    for (size_t i = 0; i < count; i++) {
        if (!vk_domains_add(&guest->domains, items[i], now, VK_RESOLVED_TIMEOUT_S * INT64_C(1000)))
            return cc_err_set(err, CC_LIMIT, "one response has more than %d addresses and ports", VK_RESOLVED_MAX);
    }
    if (guest->domains.version == guest->installed_version)
        return 0;
    vk_firewall_touch(firewall);
    int rc = vk_update_flush(firewall, err);

    return rc == 0 && firewall->table_problem.reason ? cc_err_set(err, CC_IO, "%s", firewall->table_problem.message)
                                                     : rc;
}
