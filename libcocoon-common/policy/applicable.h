/* Finds the policies that apply to a pod, and remembers them for local guests. Where namespaces are isolated, a
 * guest that starts makes the rules of all its neighbours stale, and each would otherwise test every policy. Pure. */
#ifndef CC_POLICY_APPLICABLE_H
#define CC_POLICY_APPLICABLE_H

#include "policy/inventory.h"

#define CC_APPLICABLE_REMEMBERED_MAX 64 /* a guest with more policies is not remembered, which bounds the memory */

/* In the inventory's order. The policies are borrowed from the inventory until its next change. */
struct cc_applicable {
    const struct cc_network_policy **items;
    size_t count;
};

/* Zeroed storage is an empty cache. */
struct cc_applicable_cache {
    struct cc_applicable_entry *guests;
};

/* The policies that select the pod, or all of its namespace if its labels are unknown. The caller calls
 * cc_applicable_done. */
void cc_applicable_find(const struct cc_applicable_cache *cache, const struct cc_inventory *inventory,
                        const struct cc_peer *pod, struct cc_applicable *ret);
void cc_applicable_done(struct cc_applicable *applicable);
/* Copies what cc_applicable_find has just returned. Does nothing unless the pod is a local guest of the inventory. */
void cc_applicable_remember(struct cc_applicable_cache *cache, const struct cc_inventory *inventory,
                            const struct cc_peer *pod, const struct cc_applicable *applicable);
/* To be called from the inventory's callback. */
void cc_applicable_invalidate(struct cc_applicable_cache *cache, const struct cc_inventory *inventory,
                              enum cc_inventory_kind kind, const struct cc_object *object);
void cc_applicable_cache_done(struct cc_applicable_cache *cache);

#endif
