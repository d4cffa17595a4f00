/* Keeps the rules of a node's guests current. It always watches NetworkPolicies. It watches pods, Namespaces and
 * CocoonSets, each in the whole cluster, only while a guest's rules depend on them (policy/watch.h). It never writes.
 */
#ifndef CC_POLICY_SOURCE_H
#define CC_POLICY_SOURCE_H

#include "aio/loop.h"
#include "api/pod.h"
#include "kube/client.h"
#include "policy/allowance.h"
#include "policy/rules.h"

enum cc_policy_state {
    CC_POLICY_UNKNOWN,   /* NetworkPolicies have not been listed yet */
    CC_POLICY_FORBIDDEN, /* the same, because RBAC forbids it; the list is retried */
    CC_POLICY_PARTIAL,   /* is_isolated is right, but peers are still being listed: the policies allow too little */
    CC_POLICY_KNOWN,
};

/* The rules or the state of that guest may have changed. NULL: cc_policy_source_guests or cc_policy_source_state may
 * have. Also called from within put and remove. It must not call the source: note the key, and read the rules later. */
typedef CC_NO_YIELD void (*cc_policy_change_fn)(void *ctx, const char *key);

/* Pointers are borrowed until the source is freed. */
struct cc_policy_source_options {
    const struct cc_kube *kube;
    const char *activator_namespace;         /* NULL or "" = there is no activator */
    bool isolates_namespaces;                /* the baseline */
    const struct cc_addresses *guest_ranges; /* where only guests have addresses; may be NULL */
    struct cc_allowances allowed;
    cc_policy_change_fn on_change;
    void *ctx;
};

struct cc_policy_source;
/* Starts watching. */
struct cc_policy_source *cc_policy_source_new(struct cc_loop *loop, const struct cc_policy_source_options *options);
/* NULL is fine. */
CC_YIELDS void cc_policy_source_free(struct cc_policy_source *source);
/* UNKNOWN, FORBIDDEN or KNOWN. Once KNOWN it stays so: without the API server, the last objects are used. */
enum cc_policy_state cc_policy_source_state(const struct cc_policy_source *source);

/* Adds or updates a local guest under a key of the caller's choice; cheap when nothing has changed. Copies what it
 * needs. address: 0 = none yet. It overrides what the API server says about this address. */
void cc_policy_source_put(struct cc_policy_source *source, const char *key, const struct cc_pod *pod, uint32_t address);
/* An unknown key is fine. */
void cc_policy_source_remove(struct cc_policy_source *source, const char *key);

/* Computes the guest's rules, including those for the activator; the caller calls cc_pod_rules_done. They deny
 * everything with UNKNOWN (also for a key that was not put) and FORBIDDEN. After a change this may scan all pods, so
 * yield between guests. */
enum cc_policy_state cc_policy_source_rules(struct cc_policy_source *source, const char *key, struct cc_pod_rules *ret);
/* For the baseline: guest_ranges and the addresses of all known guests. A new reference; NULL without the baseline. */
const struct cc_addresses *cc_policy_source_guests(struct cc_policy_source *source);

#endif
