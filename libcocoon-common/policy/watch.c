#include "policy/watch.h"

#include "aio/sync.h"
#include "base/alloc.h"
#include "base/assert.h"
#include "kube/watch_cache.h"
#include "meta/keys.h"

#define WATCHED_KINDS CC_INVENTORY_LOCAL
#define PROBE_FIRST_MS 500
#define PROBE_AGAIN_MS 10000

static const struct cc_kube_selection selections[WATCHED_KINDS] = {
    [CC_INVENTORY_POLICY] = {.resource = &cc_network_policy_resource},
    [CC_INVENTORY_NAMESPACE] = {.resource = &cc_peer_namespace_resource},
    [CC_INVENTORY_POD] = {.resource = &cc_peer_pod_resource},
    [CC_INVENTORY_SET] = {.resource = &cc_peer_set_resource},
    [CC_INVENTORY_ACTIVATOR] = {.resource = &cc_peer_pod_resource,
                                .label_selector = CC_KEY_APP_NAME "=cocoon-activator"},
};

struct watch {
    struct cc_policy_watches *all;
    enum cc_inventory_kind kind;
    struct cc_kube_selection selection;
    struct cc_fiber *fiber;
    struct cc_event wanted;
    struct cc_cache *cache; /* NULL = stopped */
    bool is_listed, is_forbidden;
};

struct cc_policy_watches {
    struct cc_loop *loop;
    struct cc_policy_watch_options options;
    struct cc_kube kube;
    struct cc_policy_budget budget;
    struct watch watches[WATCHED_KINDS];
};

/* The cache's own limit would ignore a policy, and so open its pods. This runs on each decoded object before the cache
 * shares it, also in the middle of a list. */
static void charge(const struct watch *watch, const struct cc_object *policy) {
    const struct cc_object *previous = cc_cache_get(watch->cache, policy->meta.namespace, policy->meta.name);
    cc_policy_budget_charge(&watch->all->budget, (struct cc_network_policy *)policy,
                            (struct cc_network_policy *)previous);
    cc_object_unref(previous);
}

static bool keep(void *ctx, const struct cc_object *object) {
    const struct watch *watch = ctx;

    switch (watch->kind) {
    case CC_INVENTORY_POLICY:
        charge(watch, object);
        return true;
    case CC_INVENTORY_NAMESPACE:
        return true;
    case CC_INVENTORY_SET:
        return cc_peer_of(object)->service_port_count > 0;
    default:
        return cc_peer_of(object)->address != 0;
    }
}

CC_NO_YIELD static void on_object(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                  bool initial CC_UNUSED) {
    const struct watch *watch = ctx;

    if (after)
        cc_inventory_put(watch->all->options.inventory, watch->kind, after);
    else
        cc_inventory_remove(watch->all->options.inventory, watch->kind, before);
}

static void report_state(const struct cc_policy_watches *all) {
    if (all->options.on_state)
        all->options.on_state(all->options.ctx);
}

static int skip_item(void *ctx CC_UNUSED, const json_t *item CC_UNUSED, struct cc_err *err CC_UNUSED) {
    return 0;
}

/* A cache does not tell why its list fails. */
CC_YIELDS static bool is_forbidden(const struct watch *watch) {
    struct cc_kube_selection nothing = watch->selection;
    struct cc_err err = {0};
    CC_DEADLINE_MS(PROBE_AGAIN_MS);

    nothing.field_selector = "metadata.name=cocoon-access-check";
    return cc_kube_list(&watch->all->kube, &nothing, skip_item, NULL, NULL, NULL, &err) == CC_DENIED &&
           err.status == 403;
}

CC_YIELDS static int wait_listed(struct watch *watch, int64_t ms) {
    struct cc_err err = {0};
    CC_DEADLINE_MS(ms);

    int rc = cc_cache_wait_synced(watch->cache, &err);
    /* For a resource that the server lacks it returns at once, although the cache keeps trying. */
    if (rc == CC_NOT_FOUND && cc_sleep_ms(ms, NULL) == CC_CANCELED)
        return CC_CANCELED;
    return rc;
}

CC_YIELDS static int await_list(struct watch *watch) {
    int rc = wait_listed(watch, PROBE_FIRST_MS);

    for (; rc != 0 && rc != CC_CANCELED; rc = wait_listed(watch, PROBE_AGAIN_MS)) {
        if (watch->kind == CC_INVENTORY_POLICY && !watch->is_forbidden && is_forbidden(watch)) {
            watch->is_forbidden = true;
            report_state(watch->all);
        }
    }
    return rc;
}

CC_YIELDS static void await_unused(struct watch *watch) {
    const struct cc_policy_watch_options *options = &watch->all->options;
    bool was_used = true, is_used = true;

    while (was_used || is_used) {
        cc_event_clear(&watch->wanted);
        if (cc_sleep_ms(CC_POLICY_WATCH_LINGER_MS, NULL) != 0)
            return;
        was_used = is_used;
        is_used =
            watch->wanted.set || !options->kinds_in_use || (options->kinds_in_use(options->ctx) & 1U << watch->kind);
    }
}

CC_YIELDS static void run(void *arg) {
    struct watch *watch = arg;
    struct cc_policy_watches *all = watch->all;
    struct cc_cache_options options = {
        .kube = &all->kube, .selection = watch->selection, .keep = keep, .keep_ctx = watch};

    while (!cc_fiber_is_canceled() && cc_event_wait(&watch->wanted, NULL) == 0) {
        watch->cache = cc_cache_new(all->loop, &options);
        cc_cache_add_handler(watch->cache, on_object, watch);
        cc_cache_start(watch->cache);
        if (await_list(watch) == 0) {
            watch->is_listed = true;
            watch->is_forbidden = false;
            report_state(all);
            await_unused(watch);
        }
        watch->is_listed = false;
        cc_cache_free(watch->cache);
        watch->cache = NULL;
        cc_inventory_remove_all(all->options.inventory, watch->kind);
    }
}

struct cc_policy_watches *cc_policy_watches_new(struct cc_loop *loop, const struct cc_policy_watch_options *options) {
    struct cc_policy_watches *all = CC_NEW(struct cc_policy_watches);

    all->loop = loop;
    all->options = *options;
    all->kube = *options->kube;
    all->kube.unread_of_pods = cc_peer_unread_of_pods;
    for (enum cc_inventory_kind kind = 0; kind < WATCHED_KINDS; kind++) {
        struct watch *watch = &all->watches[kind];
        *watch = (struct watch){.all = all, .kind = kind, .selection = selections[kind]};
        watch->selection.namespace = kind == CC_INVENTORY_ACTIVATOR ? options->activator_namespace : "";
        watch->fiber = cc_fiber_start(loop, "policy watch", run, watch);
        cc_assert(watch->fiber);
    }
    return all;
}

void cc_policy_watches_free(struct cc_policy_watches *watches) {
    if (!watches)
        return;
    watches->options.on_state = NULL;
    for (size_t kind = 0; kind < WATCHED_KINDS; kind++)
        cc_fiber_join_p(&watches->watches[kind].fiber);
    free(watches);
}

void cc_policy_watches_start(struct cc_policy_watches *watches, unsigned kinds) {
    for (size_t kind = 0; kind < WATCHED_KINDS; kind++)
        if (kinds & 1U << kind)
            cc_event_set(&watches->watches[kind].wanted);
}

struct cc_policy_watch_state cc_policy_watches_state(const struct cc_policy_watches *watches) {
    struct cc_policy_watch_state state = {.are_policies_forbidden = watches->watches[CC_INVENTORY_POLICY].is_forbidden};

    for (size_t kind = 0; kind < WATCHED_KINDS; kind++) {
        const struct watch *watch = &watches->watches[kind];
        state.listed |= watch->is_listed ? 1U << kind : 0;
        state.current |= watch->is_listed && cc_cache_is_current(watch->cache) ? 1U << kind : 0;
    }
    return state;
}
