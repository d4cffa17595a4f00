#include "policy/compile.h"

#include "base/alloc.h"
#include "base/text.h"
#include "meta/guest_network.h"
#include "meta/keys.h"

struct cc_cached_policy {
    const struct cc_network_policy *policy;               /* borrowed from the inventory */
    struct cc_resolved_policy *directions[CC_DIRECTIONS]; /* NULL = not resolved */
    UT_hash_handle hh;
};

/* --- caches ------------------------------------------------------------------------------------------------------- */

static struct cc_cached_policy *find_policy(const struct cc_policy_compiler *compiler,
                                            const struct cc_network_policy *policy) {
    struct cc_cached_policy *cached = NULL;
    HASH_FIND_PTR(compiler->policies, &policy, cached);
    return cached;
}

static const struct cc_resolved_policy *resolve(struct cc_policy_compiler *compiler,
                                                const struct cc_network_policy *policy, enum cc_direction direction) {
    struct cc_cached_policy *cached = find_policy(compiler, policy);

    if (!cached) {
        cached = CC_NEW(struct cc_cached_policy);
        cached->policy = policy;
        HASH_ADD_PTR(compiler->policies, policy, cached);
    }
    if (!cached->directions[direction])
        cached->directions[direction] = cc_policy_resolve(compiler->inventory, policy, direction,
                                                          compiler->isolates_namespaces ? &compiler->allowed : NULL);
    return cached->directions[direction];
}

static void forget_policy(struct cc_policy_compiler *compiler, const struct cc_network_policy *policy) {
    struct cc_cached_policy *cached = find_policy(compiler, policy);

    if (!cached)
        return;
    HASH_DEL(compiler->policies, cached);
    cc_resolved_policy_free(cached->directions[CC_INGRESS]);
    cc_resolved_policy_free(cached->directions[CC_EGRESS]);
    free(cached);
}

void cc_policy_compiler_done(struct cc_policy_compiler *compiler) {
    while (compiler->policies)
        forget_policy(compiler, compiler->policies->policy);
    cc_baseline_cache_done(&compiler->baselines);
    cc_applicable_cache_done(&compiler->applicable);
}

/* --- one pod ------------------------------------------------------------------------------------------------------ */

struct compilation {
    struct cc_policy_compiler *compiler;
    const struct cc_peer *pod;
    struct cc_applicable policies;
    const struct cc_addresses *activators;
    struct cc_address_builder holding_ports; /* that its egress rules open */
    struct cc_pod_rules *rules;
};

static const struct cc_inventory_entry *first_beside(const struct cc_policy_compiler *compiler,
                                                     enum cc_inventory_kind kind, const struct cc_object *object) {
    return cc_inventory_first(compiler->inventory, kind, object->meta.namespace);
}

/* Keeps the least, so that the message does not depend on the order of events. */
static void report(struct cc_pod_rules *rules, const char *problem) {
    if (!problem || (rules->problem && strcmp(rules->problem, problem) <= 0))
        return;
    free(rules->problem);
    rules->problem = cc_xstrdup(problem);
}

static void add_resolved(struct compilation *job, const struct cc_resolved_policy *resolved,
                         struct cc_rule_list *into) {
    for (size_t i = 0; i < resolved->rule_count; i++) {
        struct cc_policy_port port = resolved->rules[i].port;
        if (port.name)
            port.first = port.last = cc_peer_port(job->pod, port.name, port.protocol);
        if (port.last != 0)
            cc_rule_list_add(into, (struct cc_rule){resolved->rules[i].peers, port.protocol, port.first, port.last});
    }
    cc_addresses_add_all(&job->holding_ports, resolved->holding_ports);
    if (resolved->lacks_receivers)
        report(job->rules, "egress to some pods is denied: they give a named port too many different numbers; use port "
                           "numbers in the NetworkPolicy");
}

/* For a policy that applies to the pod. All apply to a pod with unknown labels, but not all select it. */
static bool selects(const struct cc_network_policy *policy, const struct cc_peer *pod) {
    return pod->labels || cc_selector_matches(&policy->pods, NULL);
}

/* False beyond a limit. */
static bool add_policies(struct compilation *job, enum cc_direction direction) {
    struct cc_direction_rules *side = &job->rules->directions[direction];
    size_t terms = 0, rules = 0, ranges = 0;

    for (size_t i = 0; i < job->policies.count; i++) {
        const struct cc_network_policy *policy = job->policies.items[i];
        if (!policy->directions[direction].isolates)
            continue;
        side->is_isolated = true;
        if (!selects(policy, job->pod))
            continue;
        report(job->rules, policy->problem);
        terms += policy->directions[direction].term_count;
        if (terms > CC_POLICY_TERMS_MAX)
            return false;
        const struct cc_resolved_policy *resolved = resolve(job->compiler, policy, direction);
        rules += resolved->rule_cost;
        ranges += resolved->range_count;
        if (rules > CC_POLICY_RULES_MAX || ranges > CC_POLICY_RANGES_MAX)
            return false;
        add_resolved(job, resolved, &side->allowed);
    }
    return true;
}

static const char *label_of(const struct cc_peer *pod, const char *key) {
    return pod->labels ? cc_strmap_text(pod->labels, key) : "";
}

static bool admits_own_set(const struct cc_peer *pod) {
    return cc_text_equal(label_of(pod, CC_KEY_DENY_INGRESS), CC_DENY_INGRESS_OTHER_SETS);
}

/* Only the operator can give these labels to a guest's pod. */
static bool is_sibling(const struct cc_peer *pod, const struct cc_peer *other) {
    return other->is_guest && admits_own_set(pod) && admits_own_set(other) &&
           cc_text_equal(label_of(pod, CC_KEY_SET_NAME), label_of(other, CC_KEY_SET_NAME));
}

static void deny_ingress(const struct compilation *job, struct cc_direction_rules *side) {
    const struct cc_inventory_namespace *namespace =
        admits_own_set(job->pod) ? cc_inventory_namespace(job->compiler->inventory, job->pod->base.meta.namespace)
                                 : NULL;
    struct cc_address_builder builder = {0};

    for (const struct cc_inventory_entry *at = namespace ? namespace->owners : NULL; at; at = at->next_owner) {
        const struct cc_peer *other = cc_peer_of(at->object);
        if (is_sibling(job->pod, other))
            cc_addresses_add(&builder, other->address, other->address);
    }
    const struct cc_addresses *siblings cc_cleanup(cc_addresses_unref_p) = cc_addresses_finish(&builder);

    side->is_isolated = true;
    cc_rule_list_add(&side->allowed, (struct cc_rule){siblings, CC_IP_ANY, 0, UINT16_MAX});
}

static void add_activator_ports(const struct compilation *job, struct cc_address_range ports,
                                struct cc_rule_list *into) {
    cc_rule_list_add(into, (struct cc_rule){job->activators, CC_IP_TCP, (uint16_t)ports.first, (uint16_t)ports.last});
}

/* The set whose Service leads to the pod, or NULL. */
static const struct cc_peer *served_set(const struct compilation *job) {
    if (!cc_text_equal(label_of(job->pod, CC_KEY_ROLE), CC_ROLE_MAIN))
        return NULL;
    return cc_peer_of(cc_inventory_get(job->compiler->inventory, CC_INVENTORY_SET, job->pod->base.meta.namespace,
                                       label_of(job->pod, CC_KEY_SET_NAME)));
}

/* The activator checks each client itself (policy/connection.h). */
static void admit_activator(const struct compilation *job, struct cc_rule_list *into) {
    const struct cc_peer *set = served_set(job);

    for (size_t i = 0; set && i < set->service_port_count; i++)
        add_activator_ports(job, (struct cc_address_range){set->service_ports[i].target, set->service_ports[i].target},
                            into);
}

static void compile_direction(struct compilation *job, enum cc_direction direction) {
    struct cc_direction_rules *side = &job->rules->directions[direction];
    bool fits = add_policies(job, direction);
    const struct cc_addresses *holding_ports cc_cleanup(cc_addresses_unref_p) =
        cc_addresses_finish(&job->holding_ports);

    if (!fits) {
        char *problem cc_cleanup(cc_free_p) =
            cc_xasprintf("all %s is denied: the NetworkPolicies of this pod exceed %d rules, %d selector terms or %d "
                         "address ranges; simplify them",
                         direction == CC_INGRESS ? "ingress" : "egress", CC_POLICY_RULES_MAX, CC_POLICY_TERMS_MAX,
                         CC_POLICY_RANGES_MAX);
        report(job->rules, problem);
        cc_rule_list_done(&side->allowed);
        return;
    }
    if (direction == CC_INGRESS && *label_of(job->pod, CC_KEY_DENY_INGRESS))
        deny_ingress(job, side);
    if (direction == CC_INGRESS && side->allowed.count > 0)
        admit_activator(job, &side->allowed);
    for (size_t i = 0; i < holding_ports->count && i < CC_POLICY_RULES_MAX; i++)
        add_activator_ports(job, holding_ports->ranges[i], &side->allowed);
    if (holding_ports->count > CC_POLICY_RULES_MAX)
        report(job->rules, "this pod cannot wake some CocoonSets: its egress rules select too many Service ports; "
                           "narrow the selectors");
    cc_rule_list_normalize(&side->allowed);
}

static const struct cc_addresses *find_activators(const struct cc_policy_compiler *compiler) {
    struct cc_address_builder builder = {0};

    if (!compiler->activator_namespace)
        return NULL;
    for (const struct cc_inventory_entry *at =
             cc_inventory_first(compiler->inventory, CC_INVENTORY_ACTIVATOR, compiler->activator_namespace);
         at; at = at->hh.next)
        cc_addresses_add(&builder, cc_peer_of(at->object)->address, cc_peer_of(at->object)->address);
    return cc_addresses_finish(&builder);
}

void cc_policy_compile(struct cc_policy_compiler *compiler, const struct cc_peer *pod, struct cc_pod_rules *ret) {
    struct compilation job = {.compiler = compiler, .pod = pod, .activators = find_activators(compiler), .rules = ret};

    *ret = (struct cc_pod_rules){0};
    cc_applicable_find(&compiler->applicable, compiler->inventory, pod, &job.policies);
    cc_applicable_remember(&compiler->applicable, compiler->inventory, pod, &job.policies);
    compile_direction(&job, CC_INGRESS);
    compile_direction(&job, CC_EGRESS);
    if (compiler->isolates_namespaces) {
        struct cc_baseline_inputs inputs = {compiler->inventory, &compiler->allowed, job.activators, served_set(&job)};

        cc_baseline_compile(&compiler->baselines, &inputs, pod, &ret->baseline);
    }
    cc_addresses_unref(job.activators);
    cc_applicable_done(&job.policies);
}

unsigned cc_policy_inputs(const struct cc_policy_compiler *compiler, const struct cc_peer *pod) {
    unsigned for_activator = compiler->activator_namespace ? 1U << CC_INVENTORY_ACTIVATOR | 1U << CC_INVENTORY_SET : 0;
    unsigned inputs = 1U << CC_INVENTORY_POLICY;

    if (compiler->isolates_namespaces || (pod && admits_own_set(pod)))
        inputs |= 1U << CC_INVENTORY_POD | for_activator;
    if (compiler->isolates_namespaces)
        inputs |= 1U << CC_INVENTORY_SET;
    if (!pod)
        return inputs;
    struct cc_applicable policies cc_cleanup(cc_applicable_done) = {0};

    cc_applicable_find(&compiler->applicable, compiler->inventory, pod, &policies);
    for (size_t k = 0; k < policies.count; k++) {
        const struct cc_network_policy *policy = policies.items[k];
        if (!selects(policy, pod))
            continue;
        for (size_t i = 0; i < CC_DIRECTIONS; i++) {
            inputs |= policy->directions[i].rule_count > 0 ? for_activator : 0;
            inputs |= policy->directions[i].term_count > 0 ? 1U << CC_INVENTORY_POD : 0;
            inputs |= policy->directions[i].reads_namespaces ? 1U << CC_INVENTORY_NAMESPACE : 0;
        }
    }
    return inputs;
}

/* --- changes ------------------------------------------------------------------------------------------------------ */

/* selector: NULL = all. */
static void mark_stale(const struct cc_policy_compiler *compiler, const char *namespace,
                       const struct cc_selector *selector) {
    for (const struct cc_inventory_entry *at = cc_inventory_first(compiler->inventory, CC_INVENTORY_LOCAL, namespace);
         at; at = at->hh.next)
        if (!selector || cc_selector_matches(selector, cc_peer_of(at->object)->labels))
            compiler->on_stale(compiler->ctx, at->object->meta.name);
}

static void mark_all_stale(const struct cc_policy_compiler *compiler) {
    for (const struct cc_inventory_namespace *at = compiler->inventory->namespaces; at; at = at->hh.next)
        mark_stale(compiler, at->name, NULL);
}

static void invalidate_baselines(struct cc_policy_compiler *compiler, enum cc_inventory_kind kind,
                                 const struct cc_peer *peer) {
    const char *namespace = peer->base.meta.namespace;

    if (kind != CC_INVENTORY_SET && peer->address == 0)
        return;
    /* The guests of a namespace that is not cached have been marked already. */
    if (kind == CC_INVENTORY_SET || cc_baseline_cache_forget(&compiler->baselines, namespace))
        mark_stale(compiler, namespace, NULL);
    if (cc_allowances_name(&compiler->allowed, namespace))
        mark_all_stale(compiler);
}

static void invalidate_policy(struct cc_policy_compiler *compiler, const struct cc_network_policy *policy) {
    forget_policy(compiler, policy);
    mark_stale(compiler, policy->base.meta.namespace, &policy->pods);
}

/* The guests of a policy that is not cached have been marked already. */
static void invalidate_dependents(struct cc_policy_compiler *compiler, enum cc_inventory_kind kind,
                                  const struct cc_peer *peer) {
    const struct cc_inventory_namespace *namespace =
        cc_inventory_namespace(compiler->inventory, peer->base.meta.namespace);
    struct cc_cached_policy *cached, *next;

    HASH_ITER (hh, compiler->policies, cached, next) {
        if ((cached->directions[CC_INGRESS] &&
             cc_policy_depends_on(cached->policy, CC_INGRESS, kind, peer, namespace)) ||
            (cached->directions[CC_EGRESS] && cc_policy_depends_on(cached->policy, CC_EGRESS, kind, peer, namespace)))
            invalidate_policy(compiler, cached->policy);
    }
}

static void mark_siblings_stale(const struct cc_policy_compiler *compiler, const struct cc_peer *pod) {
    for (const struct cc_inventory_entry *at = first_beside(compiler, CC_INVENTORY_LOCAL, &pod->base); at;
         at = at->hh.next)
        if (is_sibling(cc_peer_of(at->object), pod))
            compiler->on_stale(compiler->ctx, at->object->meta.name);
}

static bool selects_local_guest(const struct cc_policy_compiler *compiler, const struct cc_network_policy *policy) {
    for (const struct cc_inventory_entry *at = first_beside(compiler, CC_INVENTORY_LOCAL, &policy->base); at;
         at = at->hh.next)
        if (cc_selector_matches(&policy->pods, cc_peer_of(at->object)->labels))
            return true;
    return false;
}

/* Frees what was cached only for a guest that has left. */
static void forget_unused(struct cc_policy_compiler *compiler, const struct cc_peer *guest) {
    for (const struct cc_inventory_entry *at = first_beside(compiler, CC_INVENTORY_POLICY, &guest->base); at;
         at = at->hh.next) {
        const struct cc_network_policy *policy = cc_network_policy_of(at->object);
        if (cc_selector_matches(&policy->pods, guest->labels) && !selects_local_guest(compiler, policy))
            forget_policy(compiler, policy);
    }
    if (!first_beside(compiler, CC_INVENTORY_LOCAL, &guest->base))
        cc_baseline_cache_forget(&compiler->baselines, guest->base.meta.namespace);
}

void cc_policy_compiler_invalidate(struct cc_policy_compiler *compiler, enum cc_inventory_kind kind,
                                   const struct cc_object *object) {
    cc_applicable_invalidate(&compiler->applicable, compiler->inventory, kind, object);
    if (kind == CC_INVENTORY_POLICY) {
        invalidate_policy(compiler, cc_network_policy_of(object));
        return;
    }
    if (kind == CC_INVENTORY_ACTIVATOR) {
        mark_all_stale(compiler);
        return;
    }
    const struct cc_peer *peer = cc_peer_of(object);
    const char *namespace = object->meta.namespace;

    invalidate_dependents(compiler, kind, peer);
    invalidate_baselines(compiler, kind, peer);
    if (admits_own_set(peer))
        mark_siblings_stale(compiler, peer);
    if (kind != CC_INVENTORY_LOCAL)
        return;
    if (cc_inventory_get(compiler->inventory, kind, namespace, object->meta.name))
        compiler->on_stale(compiler->ctx, object->meta.name);
    else
        forget_unused(compiler, peer);
}
