/* Fills an inventory from the API server, with one watch for each kind that is in use. Watches of the whole cluster
 * cost more events than one for each selector, but a new policy or guest then waits for no list, and users cannot
 * multiply them. Sets of kinds are masks of 1 << cc_inventory_kind. */
#ifndef CC_POLICY_WATCH_H
#define CC_POLICY_WATCH_H

#include "aio/loop.h"
#include "kube/client.h"
#include "policy/inventory.h"

#define CC_POLICY_WATCH_LINGER_MS 600000 /* an unused watch runs for at least so long */

/* Pointers are borrowed until the watches are freed. */
struct cc_policy_watch_options {
    const struct cc_kube *kube;
    struct cc_inventory *inventory;
    const char *activator_namespace;
    CC_NO_YIELD unsigned (*kinds_in_use)(void *ctx); /* NULL = watches never end */
    CC_NO_YIELD void (*on_state)(void *ctx);         /* a kind was listed or is forbidden; may be NULL */
    void *ctx;
};

struct cc_policy_watches;
struct cc_policy_watches *cc_policy_watches_new(struct cc_loop *loop, const struct cc_policy_watch_options *options);
/* Removes the watched objects from the inventory. NULL is fine. */
CC_YIELDS void cc_policy_watches_free(struct cc_policy_watches *watches);
/* Starts those that do not run. Does not wait. */
void cc_policy_watches_start(struct cc_policy_watches *watches, unsigned kinds);

struct cc_policy_watch_state {
    unsigned listed;             /* the inventory has them */
    unsigned current;            /* see cc_cache_is_current */
    bool are_policies_forbidden; /* not listed, because of RBAC */
};
struct cc_policy_watch_state cc_policy_watches_state(const struct cc_policy_watches *watches);

#endif
