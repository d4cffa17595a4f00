#include "firewall/ports.h"

#include <errno.h>
#include <netinet/ether.h>
#include <sys/socket.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/keys.h"

bool vk_ports_have_changed(struct vk_firewall *firewall) {
    char byte;

    while (recv(firewall->link_events_fd, &byte, 1, 0) >= 0 || errno == ENOBUFS)
        firewall->has_stale_links = true;
    return firewall->has_stale_links;
}

int vk_ports_list(struct vk_firewall *firewall, struct cc_err *err) {
    struct vk_links links;

    if (!vk_ports_have_changed(firewall))
        return 0;
    int rc = vk_links_list(firewall->route_fd, &links, err);

    if (rc == 0)
        vk_model_set_links(&firewall->model, &links);
    firewall->has_stale_links = rc != 0;
    free(links.items);
    return rc;
}

/* A VM without a pod may be the administrator's own, and is left alone unless it had rules or was waiting for them. */
static bool may_bind(const struct vk_firewall_guest *guest, const struct vk_port *port) {
    return !port->is_bound && (guest->pod || guest->disconnected_from || port->was_bound || !port->is_admitted);
}

/* The tap itself, or the veth whose peer has the NIC's MAC. That also finds the port of a stopped VM. */
static int find_port(struct vk_firewall *firewall, const struct vk_firewall_guest *guest, const char *tap,
                     const char *mac, struct vk_port **ret, struct cc_err *err) {
    struct ether_addr bytes = {0};

    ether_aton_r(mac, &bytes);
    for (struct vk_port *port = firewall->model.ports; port && !*ret; port = port->hh.next) {
        if (!may_bind(guest, port))
            continue;
        if (port->queried != firewall->model.clock &&
            vk_link_peer_mac(firewall->route_fd, &port->link, NULL, &port->peer_mac, err) != 0)
            return err->code;
        port->queried = firewall->model.clock;
        if (cc_text_equal(port->link.name, tap) ||
            port->peer_mac == vk_bytes_big_endian((struct vk_bytes){bytes.ether_addr_octet, ETH_ALEN}))
            *ret = port;
    }
    return 0;
}

/* For a guest whose MAC is not the veth's: the veth that leads to the namespace of its only tap. */
static int find_port_by_tap(struct vk_firewall *firewall, const struct vk_firewall_guest *guest, const char *tap,
                            struct vk_port **ret, struct cc_err *err) {
    for (struct vk_port *port = firewall->model.ports; port && !*ret; port = port->hh.next) {
        uint64_t mac = 0;

        if (may_bind(guest, port) && vk_link_peer_mac(firewall->route_fd, &port->link, tap, &mac, err) != 0)
            return err->code;
        if (mac != 0)
            *ret = port;
    }
    return 0;
}

static int bind_nic(struct vk_firewall *firewall, struct vk_firewall_guest *guest, const struct vk_nic *nic,
                    struct cc_err *err) {
    struct vk_binding **slot = &guest->bindings;
    struct vk_port *port = NULL;
    char mac[VK_MAC_TEXT_BYTES];

    if (!vk_mac_canonical(nic->mac, mac))
        return 0;
    while (*slot && !cc_text_equal((*slot)->mac, mac))
        slot = &(*slot)->next;
    if (*slot && (*slot)->port != 0)
        return 0;
    int rc = find_port(firewall, guest, nic->tap, mac, &port, err);

    if (rc == 0 && guest->has_new_vm && guest->vm->nic_count == 1 && *nic->tap)
        rc = find_port_by_tap(firewall, guest, nic->tap, &port, err);
    if (rc != 0 || (!port && !(guest->has_new_vm && guest->pod && vk_vm_is_running(guest->vm))))
        return rc;
    if (!*slot)
        *slot = CC_NEW(struct vk_binding);
    memcpy((*slot)->mac, mac, sizeof mac);
    (*slot)->fixed = nic->is_static ? cc_address_parse(nic->ip) : 0;
    /* A guest that had its address before this process keeps its connections. */
    (*slot)->is_inherited = !firewall->is_installed && (!port || port->is_admitted);
    if (port) {
        (*slot)->port = port->link.index;
        port->was_closed |= !port->is_admitted;
        port->is_bound = port->is_admitted = true;
    }
    return 0;
}

static void drop_ended_bindings(struct vk_firewall *firewall, struct vk_firewall_guest *guest) {
    for (struct vk_binding **slot = &guest->bindings; *slot;) {
        struct vk_binding *binding = *slot;
        const struct vk_port *port = vk_model_port(&firewall->model, binding->port);

        if (binding->port != 0 ? port && port->is_bound : !guest->has_new_vm) {
            slot = &binding->next;
        } else {
            if (binding->port != 0 && binding->address != 0)
                cc_addresses_add(&firewall->released, binding->address, binding->address);
            *slot = binding->next;
            free(binding);
        }
    }
}

static uint32_t assigned_address(const struct vk_firewall *firewall, const struct vk_firewall_guest *guest,
                                 const struct vk_binding *binding) {
    const struct vk_network *network = &firewall->options.network;
    const struct vk_port *port = vk_model_port(&firewall->model, binding->port);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_err err = {0};
    const char *ip = "";

    /* Its rules went with its pod, so it gets no address until a pod adopts it. */
    if (guest->disconnected_from || (!guest->pod && (!port || port->was_closed || vk_model_enforces(&firewall->model))))
        return 0;
    if (binding->fixed != 0 || !network->has_leases)
        return binding->fixed;
    if (network->ops->lease(network->ctx, binding->mac, &arena, &ip, &err) == 0)
        return cc_address_parse(ip);
    /* The leases are unreadable. Only a node can have written the pod's status. */
    if (binding->is_inherited && binding == guest->bindings && guest->pod)
        return cc_address_parse(guest->pod->pod_ip);
    return binding->assigned;
}

static void find_gated_bridges(struct vk_firewall *firewall) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist networks = {0};

    cc_strlist_add(&networks, &arena, cc_text_or(firewall->options.default_network, ""));
    VK_EACH_GUEST (guest, &firewall->model) {
        if (guest->pod && *cc_pod_annotation(guest->pod, CC_KEY_NETWORK))
            cc_strlist_add_unique(&networks, &arena, cc_pod_annotation(guest->pod, CC_KEY_NETWORK));
        if (!cc_text_is_empty(guest->disconnected_from))
            cc_strlist_add_unique(&networks, &arena, guest->disconnected_from);
    }
    vk_conflist_find_bridges(firewall->options.cni_directory, &networks, &firewall->model.gated);
}

/* A port that is older than every launch in progress belongs to none of them. */
static void update_gate(struct vk_firewall *firewall) {
    struct vk_model *model = &firewall->model;
    uint64_t oldest = firewall->has_inherited_launches ? 0 : UINT64_MAX;

    VK_EACH_GUEST (guest, model) {
        if (guest->launch != VK_LAUNCH_NONE && guest->launch_began < oldest)
            oldest = guest->launch_began;
    }
    for (struct vk_port *port = model->ports; port; port = port->hh.next)
        port->is_admitted = port->is_admitted || port->appeared < oldest ||
                            vk_link_is_of_container(firewall->route_fd, &port->link, firewall->options.run_directory);
    model->is_gate_closed = oldest != UINT64_MAX || cc_mono_is_before(cc_now_mono(), firewall->gate_until);
    if (model->is_gate_closed)
        find_gated_bridges(firewall);
}

int vk_ports_bind(struct vk_firewall *firewall, struct cc_err *err) {
    struct vk_model *model = &firewall->model;

    model->clock++;
    VK_EACH_GUEST (guest, model)
        drop_ended_bindings(firewall, guest);
    VK_EACH_GUEST (guest, model) {
        for (size_t i = 0; guest->vm && i < guest->vm->nic_count; i++) {
            if (bind_nic(firewall, guest, &guest->vm->nics[i], err) != 0)
                return err->code;
        }
        guest->has_new_vm = false;
        VK_EACH_BINDING (binding, guest) {
            vk_model_assign(model, binding, assigned_address(firewall, guest, binding));
            if (binding->is_inherited)
                binding->cleaned = binding->address;
            binding->is_inherited = false;
        }
    }
    update_gate(firewall);
    return 0;
}

/* Only a sealed guest turns filtering on, because that also exposes the traffic to the host's own FORWARD rules. */
int vk_ports_configure_bridges(struct vk_firewall *firewall, struct cc_err *err) {
    VK_EACH_GUEST (guest, &firewall->model) {
        VK_EACH_BINDING (binding, guest) {
            struct vk_port *port = vk_model_port(&firewall->model, binding->port);
            bool filters = vk_model_is_sealed(&firewall->model, guest);

            if (!port || (filters ? port->is_filtered : port->is_configured))
                continue;
            if (vk_bridge_configure(firewall->route_fd, port->link.bridge, filters, err) != 0)
                return err->code;
            port->is_configured = true;
            port->is_filtered = filters;
        }
    }
    return 0;
}
