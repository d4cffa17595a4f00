/* Makes the rules of a pod from an inventory, and tells which local guests a change of the inventory affects. A policy
 * is resolved once, and again only after a change that it depends on. Pure. */
#ifndef CC_POLICY_COMPILE_H
#define CC_POLICY_COMPILE_H

#include "policy/applicable.h"
#include "policy/baseline.h"
#include "policy/resolve.h"

/* The owner sets the public fields, which are borrowed, and zeroes the others. */
struct cc_policy_compiler {
    const struct cc_inventory *inventory;
    const char *activator_namespace; /* NULL = there is no activator */
    bool isolates_namespaces;        /* the baseline */
    struct cc_allowances allowed;
    /* For cc_policy_compiler_invalidate: the rules that were last compiled for this local guest may be out of date. */
    CC_NO_YIELD void (*on_stale)(void *ctx, const char *name);
    void *ctx;
    /* private */
    struct cc_cached_policy *policies;
    struct cc_baseline_cache baselines;
    struct cc_applicable_cache applicable;
};

/* The caller calls cc_pod_rules_done. A pod whose labels are unknown is isolated by every policy of its namespace, and
 * gets the rules of those that select all pods. */
void cc_policy_compile(struct cc_policy_compiler *compiler, const struct cc_peer *pod, struct cc_pod_rules *ret);
/* What the inventory must have for the pod's rules to be complete: a mask of 1 << cc_inventory_kind. pod: NULL = what
 * every pod needs. */
unsigned cc_policy_inputs(const struct cc_policy_compiler *compiler, const struct cc_peer *pod);
/* To be called from the inventory's callback, if the inventory changes while the compiler is in use. */
void cc_policy_compiler_invalidate(struct cc_policy_compiler *compiler, enum cc_inventory_kind kind,
                                   const struct cc_object *object);
void cc_policy_compiler_done(struct cc_policy_compiler *compiler);

#endif
