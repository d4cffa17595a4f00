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

static bool has_private_peer(const struct vk_model *model, const struct cc_addresses *peers) {
    for (size_t i = 0; i < peers->count; i++) {
        for (size_t k = 0; k < model->private->count; k++) {
            if (peers->ranges[i].first <= model->private->ranges[k].last &&
                model->private->ranges[k].first <= peers->ranges[i].last)
                return true;
        }
    }
    return false;
}

/* A VM without a pod has no policy, and reaches any public address. */
static struct vk_firewall_client client_of(const struct vk_model *model, const struct vk_firewall_guest *guest,
                                           const struct vk_binding *binding) {
    const struct cc_direction_rules *egress = &guest->rules.directions[CC_EGRESS];
    bool is_open =
        !vk_model_enforces(model) || !guest->pod || (!egress->is_isolated && guest->policy >= CC_POLICY_PARTIAL);
    bool may_reach_private = false;
    struct vk_firewall_client client = {.address = binding->address,
                                        .port = binding->port,
                                        .vm_name = guest->name,
                                        .pod = guest->pod,
                                        .namespace = guest->pod ? guest->pod->base.meta.namespace : NULL,
                                        .domains = guest->domains.list,
                                        .serial = guest->serial,
                                        .may_reach_public = is_open,
                                        .may_use_dns = is_open};

    for (size_t i = 0; i < egress->allowed.count; i++) {
        const struct cc_rule *rule = &egress->allowed.items[i];

        client.may_reach_public = client.may_reach_public || has_public_peer(model, rule->peers);
        client.may_use_dns = client.may_use_dns || allows_dns(model, rule);
        may_reach_private = may_reach_private || has_private_peer(model, rule->peers);
    }
    client.may_resolve_services = guest->pod && (may_reach_private || (!client.domains && client.may_use_dns));
    return client;
}

bool vk_firewall_find_client(const struct vk_firewall *firewall, uint32_t source, struct vk_firewall_client *ret) {
    const struct vk_firewall_guest *guest = vk_model_guest_at(&firewall->model, source);

    if (!guest)
        return false;
    VK_EACH_BINDING (binding, guest) {
        if (binding->address == source)
            *ret = client_of(&firewall->model, guest, binding);
    }
    return true;
}

void vk_firewall_each_client(const struct vk_firewall *firewall, vk_firewall_client_fn on_client, void *ctx) {
    VK_EACH_GUEST (guest, &firewall->model) {
        VK_EACH_BINDING (binding, guest) {
            if (binding->address == 0)
                continue;
            struct vk_firewall_client client = client_of(&firewall->model, guest, binding);

            on_client(ctx, &client);
        }
    }
}

const struct cc_addresses *vk_firewall_private_addresses(const struct vk_firewall *firewall) {
    return firewall->model.private;
}

int vk_firewall_allow_resolved(struct vk_firewall *firewall, uint32_t source, uint64_t serial,
                               struct vk_resolution resolution, struct cc_err *err) {
    struct vk_firewall_guest *guest = vk_model_guest_at(&firewall->model, source);

    if (!guest || guest->serial != serial || !guest->domains.list)
        return cc_err_set(err, CC_CONFLICT, "the guest or its domain list has changed");
    int rc = vk_domains_add_response(&guest->domains, resolution, cc_now_mono(), err);

    if (rc != 0 || guest->domains.version == guest->installed_version)
        return rc;
    vk_firewall_touch(firewall);
    rc = vk_update_flush(firewall, err);

    return rc == 0 && firewall->table_problem.reason ? cc_err_set(err, CC_IO, "%s", firewall->table_problem.message)
                                                     : rc;
}
