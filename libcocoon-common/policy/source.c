#include "policy/source.h"

#include "base/alloc.h"
#include "base/text.h"
#include "policy/compile.h"
#include "policy/watch.h"

struct guest {
    char *key;
    const struct cc_peer *peer; /* named by the key */
    UT_hash_handle hh;
};

struct cc_policy_source {
    struct cc_policy_source_options options;
    struct cc_inventory inventory;
    struct cc_policy_compiler compiler;
    struct cc_policy_watches *watches;
    struct guest *guests;
    const struct cc_addresses *guest_addresses; /* NULL = to be computed */
};

static bool is_guest_outside_ranges(const struct cc_policy_source *source, const struct cc_peer *pod) {
    return pod->is_guest && pod->address != 0 && !cc_addresses_contain(source->options.guest_ranges, pod->address);
}

CC_NO_YIELD static void on_object(void *ctx, enum cc_inventory_kind kind, const struct cc_object *object) {
    struct cc_policy_source *source = ctx;

    cc_policy_compiler_invalidate(&source->compiler, kind, object);
    if (source->guest_addresses && kind != CC_INVENTORY_POLICY && is_guest_outside_ranges(source, cc_peer_of(object))) {
        cc_addresses_unref(cc_take(source->guest_addresses));
        source->options.on_change(source->options.ctx, NULL);
    }
}

CC_NO_YIELD static void on_state(void *ctx) {
    const struct cc_policy_source *source = ctx;

    source->options.on_change(source->options.ctx, NULL);
    for (const struct guest *guest = source->guests; guest; guest = guest->hh.next)
        source->options.on_change(source->options.ctx, guest->key);
}

CC_NO_YIELD static unsigned kinds_in_use(void *ctx) {
    const struct cc_policy_source *source = ctx;
    unsigned kinds = cc_policy_inputs(&source->compiler, NULL);

    for (const struct guest *guest = source->guests; guest; guest = guest->hh.next)
        kinds |= cc_policy_inputs(&source->compiler, guest->peer);
    return kinds;
}

struct cc_policy_source *cc_policy_source_new(struct cc_loop *loop, const struct cc_policy_source_options *options) {
    struct cc_policy_source *source = CC_NEW(struct cc_policy_source);
    const char *activator_namespace = cc_text_or(options->activator_namespace, NULL);
    struct cc_policy_watch_options watched = {.kube = options->kube,
                                              .inventory = &source->inventory,
                                              .activator_namespace = activator_namespace,
                                              .kinds_in_use = kinds_in_use,
                                              .on_state = on_state,
                                              .ctx = source};

    source->options = *options;
    source->inventory = (struct cc_inventory){.on_change = on_object, .ctx = source};
    source->compiler = (struct cc_policy_compiler){.inventory = &source->inventory,
                                                   .activator_namespace = activator_namespace,
                                                   .isolates_namespaces = options->isolates_namespaces,
                                                   .allowed = options->allowed,
                                                   .on_stale = options->on_change,
                                                   .ctx = options->ctx};
    source->watches = cc_policy_watches_new(loop, &watched);
    cc_policy_watches_start(source->watches, kinds_in_use(source));
    return source;
}

void cc_policy_source_free(struct cc_policy_source *source) {
    if (!source)
        return;
    source->inventory.on_change = NULL;
    cc_policy_compiler_done(&source->compiler);
    cc_policy_watches_free(source->watches);
    while (source->guests)
        cc_policy_source_remove(source, source->guests->key);
    cc_inventory_done(&source->inventory);
    cc_addresses_unref(source->guest_addresses);
    free(source);
}

enum cc_policy_state cc_policy_source_state(const struct cc_policy_source *source) {
    struct cc_policy_watch_state state = cc_policy_watches_state(source->watches);

    if (state.listed & 1U << CC_INVENTORY_POLICY)
        return CC_POLICY_KNOWN;
    return state.are_policies_forbidden ? CC_POLICY_FORBIDDEN : CC_POLICY_UNKNOWN;
}

static struct guest *find_guest(const struct cc_policy_source *source, const char *key) {
    struct guest *guest = NULL;
    HASH_FIND_STR(source->guests, key, guest);
    return guest;
}

void cc_policy_source_put(struct cc_policy_source *source, const char *key, const struct cc_pod *pod,
                          uint32_t address) {
    struct guest *guest = find_guest(source, key);

    if (!guest) {
        guest = CC_NEW(struct guest);
        guest->key = cc_xstrdup(key);
        HASH_ADD_KEYPTR(hh, source->guests, guest->key, strlen(key), guest);
    } else if (!cc_text_equal(guest->peer->base.meta.namespace, pod->base.meta.namespace)) {
        cc_inventory_remove(&source->inventory, CC_INVENTORY_LOCAL, &guest->peer->base);
    }
    cc_peer_unref_p(&guest->peer);
    guest->peer = cc_peer_from_guest(pod, key, address);
    cc_inventory_put(&source->inventory, CC_INVENTORY_LOCAL, &guest->peer->base);
}

void cc_policy_source_remove(struct cc_policy_source *source, const char *key) {
    struct guest *guest = find_guest(source, key);

    if (!guest)
        return;
    HASH_DEL(source->guests, guest);
    cc_inventory_remove(&source->inventory, CC_INVENTORY_LOCAL, &guest->peer->base);
    cc_peer_unref_p(&guest->peer);
    free(guest->key);
    free(guest);
}

enum cc_policy_state cc_policy_source_rules(struct cc_policy_source *source, const char *key,
                                            struct cc_pod_rules *ret) {
    const struct guest *guest = find_guest(source, key);
    enum cc_policy_state state = guest ? cc_policy_source_state(source) : CC_POLICY_UNKNOWN;

    if (state != CC_POLICY_KNOWN) {
        *ret = (struct cc_pod_rules){.directions = {{.is_isolated = true}, {.is_isolated = true}}};
        return state;
    }
    unsigned inputs = cc_policy_inputs(&source->compiler, guest->peer);
    cc_policy_watches_start(source->watches, inputs);
    cc_policy_compile(&source->compiler, guest->peer, ret);
    return inputs & ~cc_policy_watches_state(source->watches).listed ? CC_POLICY_PARTIAL : CC_POLICY_KNOWN;
}

static void add_guests(const struct cc_policy_source *source, const struct cc_inventory_entry *entry,
                       struct cc_address_builder *into) {
    for (; entry; entry = entry->hh.next)
        if (is_guest_outside_ranges(source, cc_peer_of(entry->object)))
            cc_addresses_add(into, cc_peer_of(entry->object)->address, cc_peer_of(entry->object)->address);
}

const struct cc_addresses *cc_policy_source_guests(struct cc_policy_source *source) {
    if (source->options.isolates_namespaces && !source->guest_addresses) {
        struct cc_address_builder builder = {0};

        cc_addresses_add_all(&builder, source->options.guest_ranges);
        for (const struct cc_inventory_namespace *at = source->inventory.namespaces; at; at = at->hh.next) {
            add_guests(source, at->entries[CC_INVENTORY_POD], &builder);
            add_guests(source, at->entries[CC_INVENTORY_LOCAL], &builder);
        }
        source->guest_addresses = cc_addresses_finish(&builder);
    }
    return cc_addresses_ref(source->guest_addresses);
}
