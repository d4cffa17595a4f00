/* The objects that rules are made from, by namespace and by address. Pure. */
#ifndef CC_POLICY_INVENTORY_H
#define CC_POLICY_INVENTORY_H

#include <uthash.h>

#include "policy/network_policy.h"
#include "policy/peer.h"

/* The first is a cc_network_policy, the others are a cc_peer. */
enum cc_inventory_kind {
    CC_INVENTORY_POLICY,
    CC_INVENTORY_NAMESPACE,
    CC_INVENTORY_POD,
    CC_INVENTORY_SET,
    CC_INVENTORY_ACTIVATOR,
    CC_INVENTORY_LOCAL, /* a guest whose address the caller knows first-hand */
    CC_INVENTORY_KINDS,
};

/* These structures are read-only outside inventory.c, and valid until the next change. */
struct cc_inventory_entry {
    const struct cc_object *object;
    enum cc_inventory_kind kind;
    struct cc_inventory_entry *next_claim; /* to the same address */
    struct cc_inventory_entry *prev_owner, *next_owner;
    UT_hash_handle hh;
};

struct cc_inventory_namespace {
    char *name;
    struct cc_inventory_entry *entries[CC_INVENTORY_KINDS]; /* by name */
    struct cc_inventory_entry *owners;                      /* the pods that cc_inventory_owner returns */
    UT_hash_handle hh;
};

/* Called for the old and for the new version of an object whose change can affect rules, and for a pod that gains or
 * loses its address to another. It may read the inventory. */
typedef
    CC_NO_YIELD void (*cc_inventory_change_fn)(void *ctx, enum cc_inventory_kind kind, const struct cc_object *object);

/* Zeroed storage is an empty inventory. Its owner may set the callback. */
struct cc_inventory {
    cc_inventory_change_fn on_change;
    void *ctx;
    struct cc_inventory_namespace *namespaces;
    struct cc_inventory_address *addresses;
};

/* Adds or replaces the object of that kind, namespace and name. Takes its own reference. */
void cc_inventory_put(struct cc_inventory *inventory, enum cc_inventory_kind kind, const struct cc_object *object);
/* Removes the one with this object's namespace and name, if any. */
void cc_inventory_remove(struct cc_inventory *inventory, enum cc_inventory_kind kind, const struct cc_object *object);
void cc_inventory_remove_all(struct cc_inventory *inventory, enum cc_inventory_kind kind);
/* Does not call the callback. */
void cc_inventory_done(struct cc_inventory *inventory);

/* The results are borrowed; NULL = none. */
const struct cc_inventory_namespace *cc_inventory_namespace(const struct cc_inventory *inventory, const char *name);
/* The others follow through hh.next. */
const struct cc_inventory_entry *cc_inventory_first(const struct cc_inventory *inventory, enum cc_inventory_kind kind,
                                                    const char *namespace);
const struct cc_object *cc_inventory_get(const struct cc_inventory *inventory, enum cc_inventory_kind kind,
                                         const char *namespace, const char *name);
/* Of the Namespace object; namespace may be NULL. */
const struct cc_strmap *cc_inventory_labels(const struct cc_inventory_namespace *namespace);
/* The only local guest with that address or, without any, the only pod. If two pods report an address, one of them is
 * out of date, and it belongs to neither. */
const struct cc_peer *cc_inventory_owner(const struct cc_inventory *inventory, uint32_t address);
/* Whether any pod or local guest has it. */
bool cc_inventory_is_claimed(const struct cc_inventory *inventory, uint32_t address);

#endif
