#include "policy/applicable.h"

#include "base/alloc.h"

struct cc_applicable_entry {
    char *key;
    struct cc_applicable applicable;
    UT_hash_handle hh;
};

static char *key_of(const struct cc_object *guest) {
    return cc_xasprintf("%s/%s", guest->meta.namespace, guest->meta.name);
}

static struct cc_applicable_entry *find_entry(const struct cc_applicable_cache *cache, const struct cc_object *guest) {
    char *key cc_cleanup(cc_free_p) = key_of(guest);
    struct cc_applicable_entry *entry = NULL;

    HASH_FIND_STR(cache->guests, key, entry);
    return entry;
}

static void entry_free(struct cc_applicable_entry *entry) {
    cc_applicable_done(&entry->applicable);
    free(entry->key);
    free(entry);
}

static void forget(struct cc_applicable_cache *cache, struct cc_applicable_entry *entry) {
    if (!entry)
        return;
    HASH_DEL(cache->guests, entry);
    entry_free(entry);
}

/* An ordinary pod may have the name of a local guest, so the object itself is compared. */
static bool is_local(const struct cc_inventory *inventory, const struct cc_peer *pod) {
    return cc_inventory_get(inventory, CC_INVENTORY_LOCAL, pod->base.meta.namespace, pod->base.meta.name) == &pod->base;
}

static bool applies(const struct cc_network_policy *policy, const struct cc_peer *pod) {
    return !pod->labels || cc_selector_matches(&policy->pods, pod->labels);
}

static void add(struct cc_applicable *list, const struct cc_network_policy *policy) {
    /* The capacity is the next power of two. */
    if ((list->count & (list->count - 1)) == 0)
        list->items = cc_xrealloc(list->items, (list->count > 0 ? 2 * list->count : 1) * sizeof(void *));
    list->items[list->count++] = policy;
}

static struct cc_applicable copy_of(const struct cc_applicable *list) {
    struct cc_applicable copy = {0};

    for (size_t i = 0; i < list->count; i++)
        add(&copy, list->items[i]);
    return copy;
}

void cc_applicable_find(const struct cc_applicable_cache *cache, const struct cc_inventory *inventory,
                        const struct cc_peer *pod, struct cc_applicable *ret) {
    const struct cc_applicable_entry *entry = is_local(inventory, pod) ? find_entry(cache, &pod->base) : NULL;

    if (entry) {
        *ret = copy_of(&entry->applicable);
        return;
    }
    *ret = (struct cc_applicable){0};
    for (const struct cc_inventory_entry *at =
             cc_inventory_first(inventory, CC_INVENTORY_POLICY, pod->base.meta.namespace);
         at; at = at->hh.next)
        if (applies(cc_network_policy_of(at->object), pod))
            add(ret, cc_network_policy_of(at->object));
}

void cc_applicable_done(struct cc_applicable *applicable) {
    free(applicable->items);
    *applicable = (struct cc_applicable){0};
}

void cc_applicable_remember(struct cc_applicable_cache *cache, const struct cc_inventory *inventory,
                            const struct cc_peer *pod, const struct cc_applicable *applicable) {
    if (applicable->count > CC_APPLICABLE_REMEMBERED_MAX || !is_local(inventory, pod) || find_entry(cache, &pod->base))
        return;
    struct cc_applicable_entry *entry = CC_NEW(struct cc_applicable_entry);

    entry->key = key_of(&pod->base);
    entry->applicable = copy_of(applicable);
    HASH_ADD_KEYPTR(hh, cache->guests, entry->key, strlen(entry->key), entry);
}

void cc_applicable_invalidate(struct cc_applicable_cache *cache, const struct cc_inventory *inventory,
                              enum cc_inventory_kind kind, const struct cc_object *object) {
    if (kind == CC_INVENTORY_LOCAL)
        forget(cache, find_entry(cache, object));
    if (kind != CC_INVENTORY_POLICY)
        return;
    for (const struct cc_inventory_entry *at =
             cc_inventory_first(inventory, CC_INVENTORY_LOCAL, object->meta.namespace);
         at; at = at->hh.next)
        if (applies(cc_network_policy_of(object), cc_peer_of(at->object)))
            forget(cache, find_entry(cache, at->object));
}

void cc_applicable_cache_done(struct cc_applicable_cache *cache) {
    struct cc_applicable_entry *entry = cache->guests, *next;

    HASH_CLEAR(hh, cache->guests);
    for (; entry; entry = next) {
        next = entry->hh.next;
        entry_free(entry);
    }
}
