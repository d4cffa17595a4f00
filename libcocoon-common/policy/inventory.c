#include "policy/inventory.h"

#include <utlist.h>

#include "base/alloc.h"
#include "base/assert.h"

struct cc_inventory_address {
    uint32_t address;
    struct cc_inventory_entry *claims, *owner;
    UT_hash_handle hh;
};

static struct cc_inventory_namespace *find_namespace(const struct cc_inventory *inventory, const char *name) {
    struct cc_inventory_namespace *namespace = NULL;
    HASH_FIND_STR(inventory->namespaces, name, namespace);
    return namespace;
}

static struct cc_inventory_entry *find_entry(const struct cc_inventory_namespace *namespace,
                                             enum cc_inventory_kind kind, const char *name) {
    struct cc_inventory_entry *entry = NULL;
    if (namespace)
        HASH_FIND_STR(namespace->entries[kind], name, entry);
    return entry;
}

static unsigned hash_of(uint32_t address) {
    return (unsigned)(address * UINT64_C(0x9e3779b97f4a7c15) >> 32);
}

static struct cc_inventory_address *find_address(const struct cc_inventory *inventory, uint32_t address) {
    struct cc_inventory_address *found = NULL;
    HASH_FIND_BYHASHVALUE(hh, inventory->addresses, &address, sizeof address, hash_of(address), found);
    return found;
}

static void notify(const struct cc_inventory *inventory, const struct cc_inventory_entry *entry) {
    if (inventory->on_change)
        inventory->on_change(inventory->ctx, entry->kind, entry->object);
}

static struct cc_inventory_entry *choose_owner(struct cc_inventory_entry *claims) {
    struct cc_inventory_entry *local = NULL;

    for (struct cc_inventory_entry *claim = claims; claim; claim = claim->next_claim) {
        if (claim->kind != CC_INVENTORY_LOCAL)
            continue;
        if (local)
            return NULL;
        local = claim;
    }
    return claims && !claims->next_claim ? claims : local;
}

/* The caller reports `changed` itself. */
static void update_owner(struct cc_inventory *inventory, struct cc_inventory_address *slot,
                         const struct cc_inventory_entry *changed) {
    struct cc_inventory_entry *before = slot->owner, *after = choose_owner(slot->claims);

    if (before == after)
        return;
    slot->owner = after;
    if (before) {
        struct cc_inventory_namespace *namespace = find_namespace(inventory, before->object->meta.namespace);
        DL_DELETE2(namespace->owners, before, prev_owner, next_owner);
    }
    if (after) {
        struct cc_inventory_namespace *namespace = find_namespace(inventory, after->object->meta.namespace);
        DL_APPEND2(namespace->owners, after, prev_owner, next_owner);
    }
    if (before && before != changed)
        notify(inventory, before);
    if (after && after != changed)
        notify(inventory, after);
}

static uint32_t claimed_address(const struct cc_inventory_entry *entry) {
    return entry->kind == CC_INVENTORY_POD || entry->kind == CC_INVENTORY_LOCAL ? cc_peer_of(entry->object)->address
                                                                                : 0;
}

static void claim(struct cc_inventory *inventory, struct cc_inventory_entry *entry) {
    uint32_t address = claimed_address(entry);
    struct cc_inventory_address *slot = find_address(inventory, address);

    if (address == 0)
        return;
    if (!slot) {
        slot = CC_NEW(struct cc_inventory_address);
        slot->address = address;
        HASH_ADD_BYHASHVALUE(hh, inventory->addresses, address, sizeof address, hash_of(address), slot);
    }
    LL_PREPEND2(slot->claims, entry, next_claim);
    update_owner(inventory, slot, entry);
}

static void release(struct cc_inventory *inventory, struct cc_inventory_entry *entry) {
    struct cc_inventory_address *slot = find_address(inventory, claimed_address(entry));

    if (!slot)
        return;
    LL_DELETE2(slot->claims, entry, next_claim);
    update_owner(inventory, slot, entry);
    if (slot->claims)
        return;
    HASH_DEL(inventory->addresses, slot);
    free(slot);
}

static void remove_entry(struct cc_inventory *inventory, struct cc_inventory_namespace *namespace,
                         struct cc_inventory_entry *entry) {
    HASH_DEL(namespace->entries[entry->kind], entry);
    release(inventory, entry);
    notify(inventory, entry);
    cc_object_unref(entry->object);
    free(entry);
}

static void remove_if_empty(struct cc_inventory *inventory, struct cc_inventory_namespace *namespace) {
    for (size_t kind = 0; kind < CC_INVENTORY_KINDS; kind++)
        if (namespace->entries[kind])
            return;
    HASH_DEL(inventory->namespaces, namespace);
    free(namespace->name);
    free(namespace);
}

static const char *namespace_of(enum cc_inventory_kind kind, const struct cc_object *object) {
    return kind == CC_INVENTORY_NAMESPACE ? object->meta.name : object->meta.namespace;
}

void cc_inventory_put(struct cc_inventory *inventory, enum cc_inventory_kind kind, const struct cc_object *object) {
    struct cc_inventory_namespace *namespace = find_namespace(inventory, namespace_of(kind, object));

    if (!namespace) {
        namespace = CC_NEW(struct cc_inventory_namespace);
        namespace->name = cc_xstrdup(namespace_of(kind, object));
        HASH_ADD_KEYPTR(hh, inventory->namespaces, namespace->name, strlen(namespace->name), namespace);
    }
    struct cc_inventory_entry *entry = find_entry(namespace, kind, object->meta.name);
    cc_object_ref(object);
    if (entry && kind != CC_INVENTORY_POLICY && cc_peer_equal(cc_peer_of(entry->object), cc_peer_of(object))) {
        /* The caller keeps the new version, so holding the old one would double the memory. */
        cc_object_unref(entry->object);
        entry->object = object;
        entry->hh.key = object->meta.name;
        return;
    }
    if (entry)
        remove_entry(inventory, namespace, entry);
    entry = CC_NEW(struct cc_inventory_entry);
    entry->object = object;
    entry->kind = kind;
    HASH_ADD_KEYPTR(hh, namespace->entries[kind], object->meta.name, strlen(object->meta.name), entry);
    claim(inventory, entry);
    notify(inventory, entry);
}

void cc_inventory_remove(struct cc_inventory *inventory, enum cc_inventory_kind kind, const struct cc_object *object) {
    struct cc_inventory_namespace *namespace = find_namespace(inventory, namespace_of(kind, object));
    struct cc_inventory_entry *entry = find_entry(namespace, kind, object->meta.name);

    if (!entry)
        return;
    remove_entry(inventory, namespace, entry);
    remove_if_empty(inventory, namespace);
}

void cc_inventory_remove_all(struct cc_inventory *inventory, enum cc_inventory_kind kind) {
    struct cc_inventory_namespace *namespace, *next_namespace;
    struct cc_inventory_entry *entry, *next_entry;

    HASH_ITER (hh, inventory->namespaces, namespace, next_namespace) {
        HASH_ITER (hh, namespace->entries[kind], entry, next_entry) {
            remove_entry(inventory, namespace, entry);
        }
        remove_if_empty(inventory, namespace);
    }
}

void cc_inventory_done(struct cc_inventory *inventory) {
    inventory->on_change = NULL;
    for (enum cc_inventory_kind kind = 0; kind < CC_INVENTORY_KINDS; kind++)
        cc_inventory_remove_all(inventory, kind);
    cc_assert(!inventory->namespaces && !inventory->addresses);
}

const struct cc_inventory_namespace *cc_inventory_namespace(const struct cc_inventory *inventory, const char *name) {
    return find_namespace(inventory, name);
}

const struct cc_inventory_entry *cc_inventory_first(const struct cc_inventory *inventory, enum cc_inventory_kind kind,
                                                    const char *namespace) {
    const struct cc_inventory_namespace *found = find_namespace(inventory, namespace);
    return found ? found->entries[kind] : NULL;
}

const struct cc_object *cc_inventory_get(const struct cc_inventory *inventory, enum cc_inventory_kind kind,
                                         const char *namespace, const char *name) {
    const struct cc_inventory_entry *entry = find_entry(find_namespace(inventory, namespace), kind, name);
    return entry ? entry->object : NULL;
}

const struct cc_strmap *cc_inventory_labels(const struct cc_inventory_namespace *namespace) {
    const struct cc_inventory_entry *entry = namespace ? namespace->entries[CC_INVENTORY_NAMESPACE] : NULL;
    return entry ? cc_peer_of(entry->object)->labels : NULL;
}

const struct cc_peer *cc_inventory_owner(const struct cc_inventory *inventory, uint32_t address) {
    const struct cc_inventory_address *slot = find_address(inventory, address);
    return slot && slot->owner ? cc_peer_of(slot->owner->object) : NULL;
}

bool cc_inventory_is_claimed(const struct cc_inventory *inventory, uint32_t address) {
    return find_address(inventory, address) != NULL;
}
