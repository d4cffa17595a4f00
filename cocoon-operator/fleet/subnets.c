#include "fleet/subnets.h"

#include <errno.h>
#include <sys/random.h>

#include "base/alloc.h"
#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/host_removal.h"
#include "meta/vm_spec.h"

/* One subnet of the range. */
struct slot {
    struct cc_host_entry *owner;
    bool is_needed;      /* by its owner, which is a VM host now */
    uint32_t guest_host; /* the address of a host that has a guest in it; 0 = none */
};

struct plan {
    struct cc_address_range range;
    struct slot *slots;
    size_t slot_count;
    struct cc_host_entry *entries; /* first one for each Node, in their order */
    size_t count;
};

uint32_t op_node_address(const struct cc_node *node) {
    uint32_t address = 0;

    for (size_t i = 0; i < node->address_count && !address; i++)
        if (cc_text_equal(node->addresses[i].type, "InternalIP"))
            address = cc_address_parse(node->addresses[i].address);
    return address;
}

bool op_node_has_labels(const struct cc_object *node, const char *labels) {
    char *copy cc_cleanup(cc_free_p) = cc_xstrdup(cc_text_or(labels, ""));

    for (char *rest = copy; !cc_text_is_empty(rest);) {
        char *value = strsep(&rest, ",");
        const char *present = cc_strmap_get(&node->meta.labels, strsep(&value, "="));

        if (!present || !cc_text_equal(present, value))
            return false;
    }
    return true;
}

static struct slot *slot_of(const struct plan *plan, uint32_t address) {
    bool is_inside = address >= plan->range.first && address <= plan->range.last;

    return is_inside ? &plan->slots[(address - plan->range.first) / CC_HOST_SUBNET_SIZE] : NULL;
}

static void give(const struct plan *plan, struct slot *slot, struct cc_host_entry *entry) {
    if (slot->owner)
        slot->owner->subnet = 0;
    slot->owner = entry;
    // NOLINTNEXTLINE(clang-analyzer-core.NullPointerArithm): a range has at least one slot
    entry->subnet = plan->range.first + (uint32_t)(slot - plan->slots) * CC_HOST_SUBNET_SIZE;
}

/* The address of a static toolbox is chosen by a user, so it does not count. */
static void find_guests(const struct plan *plan, const struct op_fleet *fleet) {
    struct cc_object_list pods cc_cleanup(cc_object_list_done);

    cc_cache_list(fleet->options.pods, &pods);
    for (size_t i = 0; i < pods.count; i++) {
        const struct cc_pod *pod = cc_pod_of(pods.items[i]);
        struct slot *slot = cc_pod_is_managed(pod) ? slot_of(plan, cc_address_parse(pod->pod_ip)) : NULL;
        const struct cc_object *node = slot ? cc_cache_get(fleet->options.virtual_nodes, "", pod->node_name) : NULL;

        if (node)
            slot->guest_host = op_node_address(cc_node_of(node));
        cc_object_unref(node);
    }
}

static void keep_subnets(struct plan *plan, const struct cc_host_table *table) {
    for (const struct cc_host_entry *old = table->entries; old < table->entries + table->count; old++) {
        struct slot *slot = slot_of(plan, old->subnet);

        if (!slot)
            continue;
        struct cc_host_entry *entry = cc_host_find(plan->entries, plan->count, old->name);

        if (!entry) {
            entry = &plan->entries[plan->count++];
            entry->name = old->name;
        }
        give(plan, slot, entry);
    }
}

/* The subnet of the host's own guests comes first, which restores a table that was lost. */
static struct slot *choose(const struct plan *plan, const struct cc_host_entry *entry) {
    struct slot *best = NULL;

    for (struct slot *slot = plan->slots; slot < plan->slots + plan->slot_count; slot++) {
        if (!slot->owner && slot->guest_host == entry->address)
            return slot;
        if (!slot->is_needed && !slot->guest_host && (!best || (best->owner && !slot->owner)))
            best = slot;
    }
    return best;
}

/* Returns the name of a host that gets no subnet, or NULL. */
static const char *assign(const struct plan *plan, const struct cc_object_list *nodes, const char *labels) {
    const char *left_out = NULL;

    for (size_t i = 0; i < nodes->count; i++) {
        struct slot *slot = slot_of(plan, plan->entries[i].subnet);

        if (slot)
            slot->is_needed = op_node_has_labels(nodes->items[i], labels) ||
                              cc_strmap_get(&nodes->items[i]->meta.labels, CC_KEY_KEEP_AGENT);
    }
    for (size_t i = 0; i < nodes->count; i++) {
        struct cc_host_entry *entry = &plan->entries[i];

        if (entry->subnet || !entry->address || !op_node_has_labels(nodes->items[i], labels))
            continue;
        struct slot *slot = choose(plan, entry);

        if (slot) {
            give(plan, slot, entry);
            slot->is_needed = true;
        } else {
            left_out = entry->name;
        }
    }
    return left_out;
}

/* The resourceVersion keeps two leaders from giving one subnet to two hosts. */
CC_YIELDS static int store(const struct cc_kube *kube, const struct cc_host_table *table, const char *text,
                           struct cc_err *err) {
    const struct cc_object_meta *meta = &table->base.meta;
    struct cc_kube_ref ref = {.resource = &cc_host_table_resource, .namespace = meta->namespace, .name = meta->name};
    uint8_t fresh[CC_HOST_KEY_BYTES];

    if (!text)
        return cc_err_set(err, CC_LIMIT, "Secret %s: the nodes take more than %zu bytes", meta->name,
                          CC_HOST_TABLE_BYTES_MAX);
    if (table->has_key && cc_text_equal(text, table->text))
        return 0;
    if (getrandom(fresh, sizeof fresh, 0) != (ssize_t)sizeof fresh)
        return cc_err_errno(err, errno, "getrandom");
    char *key cc_cleanup(cc_free_p) = cc_base64_encode(table->has_key ? table->key : fresh, sizeof fresh);
    char *nodes cc_cleanup(cc_free_p) = cc_base64_encode(text, strlen(text));
    json_t *patch cc_cleanup(cc_json_decref_p) = json_pack("{s:{s:s}, s:{s:s, s:s}}", "metadata", "resourceVersion",
                                                           meta->resource_version, "data", "key", key, "nodes", nodes);

    return cc_kube_patch(kube, &ref, CC_PATCH_MERGE, patch, NULL, err);
}

CC_YIELDS static int update(const struct op_fleet *fleet, const struct cc_host_table *table, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_object_list nodes cc_cleanup(cc_object_list_done) = {0};
    struct plan plan = {0};
    int rc = cc_host_range_parse(fleet->options.guest_range, &plan.range, err);

    if (rc != 0)
        return rc;
    cc_cache_list(fleet->nodes, &nodes);
    plan.slot_count = (plan.range.last - plan.range.first) / CC_HOST_SUBNET_SIZE + 1;
    plan.slots = CC_ARENA_ARRAY(&arena, struct slot, plan.slot_count);
    plan.entries = CC_ARENA_ARRAY(&arena, struct cc_host_entry, nodes.count + table->count + 1);
    for (size_t i = 0; i < nodes.count; i++) {
        uint32_t address = op_node_address(cc_node_of(nodes.items[i]));

        plan.entries[plan.count++] = (struct cc_host_entry){
            nodes.items[i]->meta.name, cc_host_ranges_permit(&fleet->node_ranges, address) ? address : 0, 0};
    }
    find_guests(&plan, fleet);
    keep_subnets(&plan, table);
    const char *left_out = assign(&plan, &nodes, fleet->options.host_labels);

    rc = store(fleet->options.kube, table, cc_host_table_format(plan.entries, plan.count, &arena), err);
    if (rc != 0 || !left_out)
        return rc;
    return cc_err_set(err, CC_LIMIT,
                      "Node %s gets no subnet: all %zu of %s are in use; shorten the prefix of the first entry of "
                      "node.guestNetwork.cidrs",
                      left_out, plan.slot_count, fleet->options.guest_range);
}

int op_subnets_reconcile(const struct op_fleet *fleet, struct cc_err *err) {
    const struct cc_object *table = cc_cache_get(fleet->table, fleet->options.node_namespace, CC_HOST_TABLE_NAME);

    if (!table)
        return cc_err_set(err, CC_NOT_FOUND, "Secret %s/" CC_HOST_TABLE_NAME " is missing; `helm upgrade` creates it",
                          fleet->options.node_namespace);
    int rc = update(fleet, (const struct cc_host_table *)table, err);

    cc_object_unref(table);
    return rc;
}
