#include "policy/baseline.h"

#include "base/alloc.h"
#include "base/text.h"
#include "meta/guest_network.h"
#include "meta/keys.h"

struct cc_cached_namespace {
    char *name;
    const struct cc_addresses *pods;
    UT_hash_handle hh;
};

static const struct cc_addresses *pods_of(struct cc_baseline_cache *cache, const struct cc_inventory *inventory,
                                          const char *name) {
    const struct cc_inventory_namespace *namespace = cc_inventory_namespace(inventory, name);
    struct cc_address_builder builder = {0};
    struct cc_cached_namespace *cached = NULL;

    HASH_FIND_STR(cache->namespaces, name, cached);
    if (cached)
        return cached->pods;
    for (const struct cc_inventory_entry *at = namespace ? namespace->owners : NULL; at; at = at->next_owner)
        cc_addresses_add(&builder, cc_peer_of(at->object)->address, cc_peer_of(at->object)->address);
    cached = CC_NEW(struct cc_cached_namespace);
    cached->name = cc_xstrdup(name);
    cached->pods = cc_addresses_finish(&builder);
    HASH_ADD_KEYPTR(hh, cache->namespaces, cached->name, strlen(name), cached);
    return cached->pods;
}

bool cc_baseline_cache_forget(struct cc_baseline_cache *cache, const char *namespace) {
    struct cc_cached_namespace *cached = NULL;

    HASH_FIND_STR(cache->namespaces, namespace, cached);
    if (!cached)
        return false;
    /* NOLINTNEXTLINE(clang-analyzer-*): the analyzer cannot follow the links of uthash */
    HASH_DEL(cache->namespaces, cached);
    cc_addresses_unref(cached->pods);
    free(cached->name);
    free(cached);
    return true;
}

void cc_baseline_cache_done(struct cc_baseline_cache *cache) {
    while (cache->namespaces)
        /* NOLINTNEXTLINE(clang-analyzer-*): the analyzer cannot follow the links of uthash */
        cc_baseline_cache_forget(cache, cache->namespaces->name);
}

static const struct cc_addresses *addresses_of(struct cc_address_range range) {
    struct cc_address_builder builder = {0};

    cc_addresses_add(&builder, range.first, range.last);
    return cc_addresses_finish(&builder);
}

static void add_allowed(struct cc_rule_list *list, const struct cc_addresses *peers, uint16_t port) {
    if (port == 0) {
        cc_rule_list_add(list, (struct cc_rule){peers, CC_IP_ANY, 0, UINT16_MAX});
        return;
    }
    cc_rule_list_add(list, (struct cc_rule){peers, CC_IP_TCP, port, port});
    cc_rule_list_add(list, (struct cc_rule){peers, CC_IP_UDP, port, port});
}

/* port: only the Services that lead to this port of their guest; 0 = all. */
static void add_holding_ports(struct cc_address_builder *into, const struct cc_inventory *inventory,
                              const char *namespace, uint16_t port) {
    for (const struct cc_inventory_entry *at = cc_inventory_first(inventory, CC_INVENTORY_SET, namespace); at;
         at = at->hh.next) {
        const struct cc_peer *set = cc_peer_of(at->object);

        for (size_t i = 0; i < set->service_port_count; i++) {
            struct cc_peer_service_port served = set->service_ports[i];

            if (served.holding != 0 && (port == 0 || port == served.target))
                cc_addresses_add(into, served.holding, served.holding);
        }
    }
}

static void add_activator_ports(const struct cc_addresses *activators, const struct cc_addresses *ports,
                                struct cc_rule_list *into) {
    for (size_t i = 0; i < ports->count; i++)
        cc_rule_list_add(into, (struct cc_rule){activators, CC_IP_TCP, (uint16_t)ports->ranges[i].first,
                                                (uint16_t)ports->ranges[i].last});
}

/* The activator cannot tell the namespace of a masqueraded guest, so the sender's node has to close its other ports. */
static void compile_activator(const struct cc_baseline_inputs *inputs, const char *namespace, struct cc_baseline *ret) {
    struct cc_address_builder builder = {0};

    add_holding_ports(&builder, inputs->inventory, namespace, 0);
    for (size_t i = 0; i < inputs->allowed->count; i++) {
        const struct cc_allowance *entry = &inputs->allowed->items[i];

        if (entry->kind == CC_ALLOW_NAMESPACE && cc_allowance_is_for(entry, namespace))
            add_holding_ports(&builder, inputs->inventory, entry->namespace, entry->port);
    }
    const struct cc_addresses *open cc_cleanup(cc_addresses_unref_p) = cc_addresses_finish(&builder);

    cc_addresses_add_except(&builder, (struct cc_address_range){1, UINT16_MAX}, open);
    const struct cc_addresses *closed cc_cleanup(cc_addresses_unref_p) = cc_addresses_finish(&builder);

    add_activator_ports(inputs->activators, closed, &ret->closed_egress);
    /* The closed ports are tested first, so one rule opens the rest. */
    cc_rule_list_add(&ret->exempt[CC_EGRESS], (struct cc_rule){inputs->activators, CC_IP_TCP, 1, UINT16_MAX});
}

/* The set's name if the pod is a guest with an exclusive Service, or NULL. Only the operator writes these labels. */
static const char *exclusive_set_of(const struct cc_peer *pod) {
    return pod->is_guest && pod->labels && cc_strmap_has(pod->labels, CC_KEY_EXCLUSIVE_SERVICE)
               ? cc_strmap_text(pod->labels, CC_KEY_SET_NAME)
               : NULL;
}

static const struct cc_addresses *guests_of_set(const struct cc_inventory *inventory, const char *name,
                                                const char *set) {
    const struct cc_inventory_namespace *namespace = cc_inventory_namespace(inventory, name);
    struct cc_address_builder builder = {0};

    for (const struct cc_inventory_entry *at = namespace ? namespace->owners : NULL; at; at = at->next_owner) {
        const struct cc_peer *other = cc_peer_of(at->object);

        if (exclusive_set_of(other) && cc_text_equal(exclusive_set_of(other), set))
            cc_addresses_add(&builder, other->address, other->address);
    }
    return cc_addresses_finish(&builder);
}

void cc_baseline_compile(struct cc_baseline_cache *cache, const struct cc_baseline_inputs *inputs,
                         const struct cc_peer *guest, struct cc_baseline *ret) {
    const char *namespace = guest->base.meta.namespace, *set = exclusive_set_of(guest);
    const struct cc_addresses *everyone cc_cleanup(cc_addresses_unref_p) =
        addresses_of((struct cc_address_range){0, UINT32_MAX});

    *ret = (struct cc_baseline){.same_namespace = cc_addresses_ref(pods_of(cache, inputs->inventory, namespace))};
    ret->neighbours = set ? guests_of_set(inputs->inventory, namespace, set) : cc_addresses_ref(ret->same_namespace);
    for (size_t i = 0; i < inputs->allowed->count; i++) {
        const struct cc_allowance *entry = &inputs->allowed->items[i];

        if (entry->kind == CC_ALLOW_RANGE && cc_allowance_is_for(entry, namespace)) {
            const struct cc_addresses *range cc_cleanup(cc_addresses_unref_p) = addresses_of(entry->range);

            add_allowed(&ret->ranges, range, entry->port);
        }
        if (entry->kind != CC_ALLOW_NAMESPACE)
            continue;
        if (cc_allowance_is_for(entry, namespace))
            add_allowed(&ret->exempt[CC_EGRESS], pods_of(cache, inputs->inventory, entry->namespace), entry->port);
        if (cc_text_equal(entry->namespace, namespace))
            add_allowed(&ret->exempt[CC_INGRESS],
                        entry->from ? pods_of(cache, inputs->inventory, entry->from) : everyone, entry->port);
    }
    compile_activator(inputs, namespace, ret);
    for (size_t i = 0; inputs->served && i < inputs->served->service_port_count; i++) {
        uint16_t port = inputs->served->service_ports[i].target;

        cc_rule_list_add(&ret->service, (struct cc_rule){everyone, CC_IP_TCP, port, port});
    }
    cc_rule_list_normalize(&ret->service);
}
