#include "firewall/model.h"

#include "base/alloc.h"

static const char *const private_ranges[] = {"0.0.0.0/8",      "10.0.0.0/8",    "100.64.0.0/10", "127.0.0.0/8",
                                             "169.254.0.0/16", "172.16.0.0/12", "192.0.0.0/24",  "192.168.0.0/16",
                                             "198.18.0.0/15",  "224.0.0.0/3"};

struct vk_firewall_guest *vk_model_find(const struct vk_model *model, const char *name) {
    struct vk_firewall_guest *guest = NULL;

    HASH_FIND_STR(model->guests, name, guest);
    return guest;
}

struct vk_firewall_guest *vk_model_guest_at(const struct vk_model *model, uint32_t address) {
    VK_EACH_GUEST (guest, model) {
        VK_EACH_BINDING (binding, guest) {
            if (address != 0 && binding->address == address)
                return guest;
        }
    }
    return NULL;
}

struct vk_port *vk_model_port(const struct vk_model *model, int index) {
    struct vk_port *port = NULL;

    HASH_FIND_BYHASHVALUE(hh, model->ports, &index, sizeof index, (unsigned)index, port);
    return port;
}

struct vk_firewall_guest *vk_model_add(struct vk_model *model, const char *name) {
    struct vk_firewall_guest *guest = vk_model_find(model, name);

    if (guest)
        return guest;
    guest = CC_NEW(struct vk_firewall_guest);
    guest->name = cc_xstrdup(name);
    guest->id = guest->serial = ++model->clock;
    HASH_ADD_KEYPTR(hh, model->guests, guest->name, strlen(guest->name), guest);
    return guest;
}

void vk_model_remove(struct vk_model *model, struct vk_firewall_guest *guest) {
    /* NOLINTNEXTLINE(clang-analyzer-*): the analyzer cannot follow the links of uthash */
    HASH_DEL(model->guests, guest);
    while (guest->bindings) {
        struct vk_binding *first = guest->bindings;

        guest->bindings = first->next;
        free(first);
    }
    cc_pod_unref(guest->pod);
    vk_vm_unref(guest->vm);
    vk_vm_unref(guest->attached_vm);
    cc_pod_rules_done(&guest->rules);
    vk_script_group_done(&guest->chains.group);
    vk_domains_done(&guest->domains);
    vk_ticket_done(&guest->ticket);
    free(guest->disconnected_from);
    free(guest->name);
    free(guest);
}

void vk_model_set_vm(struct vk_firewall_guest *guest, const struct vk_vm *vm) {
    if (vm == guest->vm)
        return;
    vk_vm_unref(guest->vm);
    guest->vm = vm ? vk_vm_ref(vm) : NULL;
    guest->has_new_vm = true;
}

static void list_port(struct vk_model *model, const struct vk_link *link) {
    struct vk_port *port = vk_model_port(model, link->index);

    if (!port) {
        port = CC_NEW(struct vk_port);
        port->link.index = link->index;
        port->appeared = model->clock;
        HASH_ADD_BYHASHVALUE(hh, model->ports, link.index, sizeof link->index, (unsigned)link->index, port);
    }
    port->link = *link;
    port->listed = model->clock;
}

void vk_model_set_links(struct vk_model *model, const struct vk_links *links) {
    struct cc_address_builder gateways = {0};
    struct vk_port *port, *next;

    model->clock++;
    model->bridges = (struct vk_links){cc_xrealloc(model->bridges.items, (links->count + 1) * sizeof *links->items), 0};
    for (size_t i = 0; i < links->count; i++) {
        const struct vk_link *link = &links->items[i];

        if (link->bridge != 0)
            list_port(model, link);
        else
            model->bridges.items[model->bridges.count++] = *link;
        if (link->address != 0)
            cc_addresses_add(&gateways, link->address, link->address);
    }
    cc_addresses_unref(model->gateways);
    model->gateways = cc_addresses_finish(&gateways);
    HASH_ITER (hh, model->ports, port, next) {
        if (port->listed == model->clock)
            continue;
        /* NOLINTNEXTLINE(clang-analyzer-*): the analyzer cannot follow the links of uthash */
        HASH_DEL(model->ports, port);
        free(port);
    }
}

static void add_destinations(struct cc_address_builder *builder, const struct vk_destinations *list) {
    for (size_t i = 0; i < list->count; i++)
        cc_addresses_add(builder, list->items[i].first, list->items[i].last);
}

void vk_model_set_hosts(struct vk_model *model, const struct cc_addresses *take_hosts) {
    struct cc_address_builder private = {0};
    struct cc_address_range range;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(private_ranges); i++) {
        if (cc_cidr_parse(private_ranges[i], &range) == CC_CIDR_IPV4)
            cc_addresses_add(&private, range.first, range.last);
    }
    for (size_t i = 0; take_hosts && i < take_hosts->count; i++)
        cc_addresses_add(&private, take_hosts->ranges[i].first, take_hosts->ranges[i].last);
    add_destinations(&private, &model->settings->metadata);
    add_destinations(&private, &model->settings->guest_ranges);
    add_destinations(&private, &model->settings->node_ranges);
    add_destinations(&private, &model->settings->pod_ranges);
    cc_addresses_unref(model->hosts);
    cc_addresses_unref(model->private);
    model->hosts = take_hosts;
    model->private = cc_addresses_finish(&private);
}

void vk_model_assign(struct vk_model *model, struct vk_binding *binding, uint32_t address) {
    bool is_new = address != binding->assigned;

    binding->assigned = address;
    if (address == 0 || address == binding->address)
        return;
    struct vk_firewall_guest *holder = vk_model_guest_at(model, address);

    if (holder && !is_new)
        return;
    for (struct vk_binding *other = holder ? holder->bindings : NULL; other; other = other->next) {
        if (other->address == address)
            other->address = other->cleaned = 0;
    }
    binding->address = address;
    memset(binding->counted, 0, VK_FORGED * sizeof *binding->counted);
}

void vk_model_done(struct vk_model *model) {
    struct vk_firewall_guest *guest, *next;

    HASH_ITER (hh, model->guests, guest, next)
        vk_model_remove(model, guest);
    vk_model_set_links(model, &(struct vk_links){0});
    cc_addresses_unref(model->hosts);
    cc_addresses_unref(model->gateways);
    cc_addresses_unref(model->private);
    cc_addresses_unref(model->all_guests);
    free(model->bridges.items);
    cc_arena_done(&model->gated.arena);
}

bool vk_model_is_gated(const struct vk_model *model, int bridge) {
    for (size_t i = 0; i < model->bridges.count; i++) {
        if (model->bridges.items[i].index == bridge)
            return cc_strlist_has(&model->gated.names, model->bridges.items[i].name);
    }
    return false;
}

bool vk_model_needs_proxy_rules(const struct vk_model *model) {
    VK_EACH_GUEST (guest, model) {
        if (guest->ticket.pod)
            return true;
    }
    return model->has_proxy;
}

bool vk_model_enforces(const struct vk_model *model) {
    return model->settings->mode == VK_GUEST_NETWORK_ENFORCE;
}

bool vk_model_is_selected(const struct vk_firewall_guest *guest) {
    return guest->rules.directions[CC_INGRESS].is_isolated || guest->rules.directions[CC_EGRESS].is_isolated;
}

bool vk_model_is_sealed(const struct vk_model *model, const struct vk_firewall_guest *guest) {
    return guest->domains.list || vk_model_enforces(model);
}
