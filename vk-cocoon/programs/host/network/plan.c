#include "network/plan.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"

#define LINK_LOCAL (169 << 8 | 254)

struct pod {
    struct cc_object base;
    const char *node;
    uint32_t address; /* 0 = none, or that of its node */
};

/* Nothing whose size a user chooses is kept. */
static int decode(const json_t *json, struct cc_object **ret, struct cc_err *err) {
    static const char *const kept[] = {"name", "namespace", "uid", "resourceVersion", "deletionTimestamp"};
    const json_t *spec = cc_json_member(json, "spec"), *addresses = cc_json_path(json, "status", "podIPs", NULL);
    json_t *lean cc_cleanup(cc_json_decref_p) = json_pack("{s:{}}", "metadata");
    struct pod *pod = CC_NEW(struct pod);

    for (size_t i = 0; i < CC_ARRAY_LENGTH(kept); i++)
        cc_json_set_text_nonempty(json_object_get(lean, "metadata"), kept[i],
                                  cc_json_text(cc_json_member(json, "metadata"), kept[i]));
    pod->base.references = 1;
    pod->node = cc_json_text_dup(spec, "nodeName", &pod->base.arena);
    for (size_t i = 0; i < json_array_size(addresses) && !pod->address && !cc_json_bool(spec, "hostNetwork"); i++)
        pod->address = cc_address_parse(cc_json_text(json_array_get(addresses, i), "ip"));
    int rc = cc_object_meta_decode(lean, &pod->base.arena, &pod->base.meta, err);

    if (rc == 0)
        *ret = &pod->base;
    else
        cc_object_unref(&pod->base);
    return rc;
}

const struct cc_kube_resource ch_pod_resource = {
    .api_version = "v1", .kind = "Pod", .plural = "pods", .namespaced = true, .decode = decode};

bool ch_pod_has_moved(const struct cc_object *before, const struct cc_object *after) {
    return (before ? ((const struct pod *)before)->address : 0) != (after ? ((const struct pod *)after)->address : 0);
}

static bool is_of_guest(const struct ch_plan *plan, uint32_t address) {
    return address >= plan->guests.first && address <= plan->guests.last;
}

/* The kernel refuses a route through any other, and that would fail the routes to all nodes. */
static bool is_unicast(const struct ch_plan *plan, uint32_t address) {
    return address >> 24 != 0 && address >> 24 != 127 && address >> 24 < 224 && !is_of_guest(plan, address);
}

static const char *subnet_of(struct ch_plan *plan, const struct cc_host_entry *entry) {
    if (!is_of_guest(plan, entry->subnet))
        return NULL;
    return cc_arena_printf(&plan->arena, "%s/%d", cc_host_address_text(entry->subnet, &plan->arena),
                           CC_HOST_SUBNET_PREFIX);
}

static void add_route(struct ch_plan *plan, const char *destination, const char *table, const char *peer) {
    if (destination)
        cc_json_set_text(plan->routes, cc_arena_printf(&plan->arena, "%s table %s", destination, table), peer);
}

/* A kubelet can report any address for its pods, and so attract the guests' traffic to that address. */
static bool may_be_of_pod(struct ch_plan *plan, uint32_t address) {
    const char *text = cc_host_address_text(address, &plan->arena);
    bool is_of_node = cc_text_equal(text, plan->address) ||
                      cc_json_member(plan->routes, cc_arena_printf(&plan->arena, "%s table " CH_REPLY_ROUTES, text));
    /* Some clusters give their pods addresses of 240.0.0.0/4. */
    bool is_routable = (is_unicast(plan, address) || address >> 24 >= 240) && address >> 16 != LINK_LOCAL;

    return is_routable && !is_of_guest(plan, address) && !is_of_node &&
           cc_host_ranges_permit(plan->pod_ranges, address);
}

/* The table has no virtual Node, so the address that a user gives to a static toolbox attracts no traffic. An address
 * that a terminating pod still reports belongs to the pod that has it now. */
static void add_pods(struct ch_plan *plan, const json_t *nodes, const struct cc_object_list *pods) {
    json_t *places cc_cleanup(cc_json_decref_p) = json_object();
    const char *address;
    json_t *place;

    for (size_t i = 0; i < pods->count; i++) {
        const struct pod *pod = (const struct pod *)pods->items[i];
        const char *node = cc_json_text(nodes, pod->node);

        address = cc_host_address_text(pod->address, &plan->arena);
        if (node && may_be_of_pod(plan, pod->address) &&
            !(cc_object_is_deleting(&pod->base.meta) && cc_json_member(places, address)))
            cc_json_set_text(places, address, node);
    }
    json_object_foreach (places, address, place)
        if (cc_text_equal(json_string_value(place), plan->address))
            cc_strlist_add(&plan->pods, &plan->arena, cc_arena_strdup(&plan->arena, address));
        else
            add_route(plan, address, CH_ROUTES, json_string_value(place));
}

void ch_plan_build(struct ch_plan *plan, const struct cc_host_entry *self, const struct cc_object_list *pods) {
    json_t *nodes cc_cleanup(cc_json_decref_p) = json_object();
    struct cc_arena *arena = &plan->arena;

    plan->range = cc_arena_printf(arena, "%s/%d", cc_host_address_text(plan->guests.first, arena),
                                  __builtin_clz(plan->guests.last - plan->guests.first));
    plan->address = cc_host_address_text(self->address, arena);
    plan->subnet = subnet_of(plan, self);
    plan->gateway = plan->subnet ? cc_host_address_text(self->subnet + 1, arena) : NULL;
    plan->routes = json_object();
    cc_json_set_text(nodes, self->name, plan->address);
    for (size_t i = 0; i < plan->table->count; i++) {
        const struct cc_host_entry *entry = &plan->table->entries[i];
        const char *peer = cc_host_address_text(entry->address, arena);

        if (!is_unicast(plan, entry->address) || entry->address == self->address)
            continue;
        cc_json_set_text(nodes, entry->name, peer);
        cc_strlist_add(&plan->peers, arena, peer);
        add_route(plan, peer, CH_REPLY_ROUTES, peer);
        add_route(plan, subnet_of(plan, entry), CH_ROUTES, peer);
    }
    add_pods(plan, nodes, pods);
}

bool ch_plan_keep_subnet(struct ch_plan *plan, const char *subnet) {
    struct cc_address_range range;

    if (cc_cidr_parse(subnet, &range) != CC_CIDR_IPV4 || !is_of_guest(plan, range.first))
        return false;
    plan->subnet = cc_arena_strdup(&plan->arena, subnet);
    plan->gateway = cc_host_address_text(range.first + 1, &plan->arena);
    json_object_del(plan->routes, cc_arena_printf(&plan->arena, "%s table " CH_ROUTES, subnet));
    return true;
}

void ch_plan_done(struct ch_plan *plan) {
    json_decref(plan->routes);
    cc_object_unref((const struct cc_object *)plan->table);
    cc_arena_done(&plan->arena);
}

unsigned ch_plan_tunnel_id(const struct ch_plan *plan) {
    const uint8_t *key = plan->table->key;

    return (unsigned)(key[6] << 16 | key[7] << 8 | key[8]);
}

const char *ch_plan_mac(struct ch_plan *plan, const char *address) {
    const uint8_t *key = plan->table->key;
    uint32_t bits = cc_address_parse(address);

    return cc_arena_printf(&plan->arena, "%02x:%02x:%02x:%02x:%02x:%02x", (key[0] & 0xfc) | 2, key[1],
                           key[2] ^ (bits >> 24), key[3] ^ (bits >> 16 & 255), key[4] ^ (bits >> 8 & 255),
                           key[5] ^ (bits & 255));
}
