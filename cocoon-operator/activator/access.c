#include "activator/access.h"

#include "base/alloc.h"
#include "base/text.h"
#include "meta/vm_spec.h"
#include "policy/connection.h"
#include "policy/watch.h"
#include "service/route.h"

struct op_access {
    const struct op_cluster_view *view;
    struct cc_connection_checks checks;
    struct cc_arena arena; /* of checks.allowed */
    struct cc_inventory inventory;
    unsigned kinds;
    struct cc_policy_watches *watches; /* NULL = nothing is checked */
    struct cc_event synced;
    op_access_change_fn on_change;
    void *ctx;
};

/* One of the fields is set. */
struct op_access_change {
    const char *namespace, *set_uid;
    uint32_t address;
};

static void publish(const struct op_access *access, struct op_access_change change) {
    if (access->on_change)
        access->on_change(access->ctx, &change);
}

CC_NO_YIELD static void on_object(void *ctx, enum cc_inventory_kind kind, const struct cc_object *object) {
    struct op_access_change change = {0};

    if (kind == CC_INVENTORY_POD)
        change.address = cc_peer_of(object)->address;
    else
        change.namespace = kind == CC_INVENTORY_NAMESPACE ? object->meta.name : object->meta.namespace;
    publish(ctx, change);
}

CC_NO_YIELD static void on_set(void *ctx, const struct cc_object *before, const struct cc_object *after,
                               bool initial CC_UNUSED) {
    if (before && after && before->meta.generation != after->meta.generation)
        publish(ctx, (struct op_access_change){.set_uid = after->meta.uid});
}

CC_NO_YIELD static void on_main(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                bool initial CC_UNUSED) {
    const struct cc_owner_reference *owner = cc_object_controller(&(after ? after : before)->meta);
    if (owner)
        publish(ctx, (struct op_access_change){.set_uid = owner->uid});
}

CC_NO_YIELD static void on_state(void *ctx) {
    struct op_access *access = ctx;
    if (cc_policy_watches_state(access->watches).listed == access->kinds)
        cc_event_set(&access->synced);
}

struct op_access *op_access_new(struct cc_loop *loop, const struct op_cluster_view *view,
                                const struct op_activator_options *options) {
    struct op_access *access = CC_NEW(struct op_access);
    struct cc_policy_watch_options watched = {
        .kube = view->kube, .inventory = &access->inventory, .on_state = on_state, .ctx = access};
    struct cc_address_builder ranges = {0};

    if (!options->enforces_policies)
        return access;
    for (size_t i = 0; i < options->guest_range_count; i++)
        cc_addresses_add(&ranges, options->guest_ranges[i].first, options->guest_ranges[i].last);
    access->view = view;
    access->checks =
        (struct cc_connection_checks){.isolates_namespaces = true, .guest_ranges = cc_addresses_finish(&ranges)};
    cc_ignore(cc_allowances_parse(cc_text_or(options->guest_allow, ""), &access->arena, &access->checks.allowed, NULL),
              "the flag has been checked");
    access->inventory = (struct cc_inventory){.on_change = on_object, .ctx = access};
    access->kinds = 1U << CC_INVENTORY_POD | 1U << CC_INVENTORY_POLICY | 1U << CC_INVENTORY_NAMESPACE;
    access->watches = cc_policy_watches_new(loop, &watched);
    cc_policy_watches_start(access->watches, access->kinds);
    cc_cache_add_handler(view->sets, on_set, access);
    cc_cache_add_handler(view->mains, on_main, access);
    return access;
}

void op_access_free(struct op_access *access) {
    if (!access)
        return;
    cc_policy_watches_free(access->watches);
    cc_inventory_done(&access->inventory);
    cc_addresses_unref(access->checks.guest_ranges);
    cc_arena_done(&access->arena);
    free(access);
}

int op_access_wait_synced(struct op_access *access, struct cc_err *err) {
    return access->watches ? cc_event_wait(&access->synced, err) : 0;
}

bool op_access_is_current(const struct op_access *access) {
    return !access->watches || cc_policy_watches_state(access->watches).current == access->kinds;
}

/* While the guest has no address, an ipBlock is compared with the one that the client's packets went to. */
static const struct cc_peer *guest_of(const struct op_access *access, const struct cc_cocoonset *set,
                                      uint32_t fallback) {
    const struct cc_pod *main = op_cached_main(access->view->mains, set);

    if (!main)
        return cc_peer_from_set(set, fallback);
    uint32_t address = cc_pod_vm_is_live(main) ? cc_address_parse(main->pod_ip) : 0;
    const struct cc_peer *guest = cc_peer_from_guest(main, main->base.meta.name, address != 0 ? address : fallback);
    cc_pod_unref(main);
    return guest;
}

int op_access_check(const struct op_access *access, struct op_client client, const struct cc_cocoonset *set,
                    int32_t port, struct cc_err *err) {
    if (!access->watches)
        return 0;
    if (!access->synced.set)
        return cc_err_set(err, CC_DENIED, "the network policies are not known yet");
    /* Otherwise a client could wake any set by resetting its connection before it is accepted. */
    if (client.source == 0 || client.destination == 0)
        return cc_err_set(err, CC_DENIED, "the client has disconnected, so its address is unknown");
    if (!client.is_unmarked && !cc_inventory_owner(&access->inventory, client.source))
        return cc_err_set(err, CC_DENIED, "the client may be a masqueraded guest, whose pod is unknown");
    const struct cc_peer *guest cc_cleanup(cc_peer_unref_p) = guest_of(access, set, client.destination);
    return cc_connection_check(&access->inventory, &access->checks, client.source, guest, (uint16_t)port, err);
}

void op_access_subscribe(struct op_access *access, op_access_change_fn on_change, void *ctx) {
    access->on_change = on_change;
    access->ctx = ctx;
}

bool op_access_is_affected(const struct op_access *access, const struct op_access_change *change,
                           struct op_client client, const struct cc_cocoonset *set) {
    if (change->set_uid)
        return cc_text_equal(change->set_uid, set->base.meta.uid);
    if (!change->namespace)
        return change->address == client.source;
    const struct cc_peer *sender = cc_inventory_owner(&access->inventory, client.source);
    return cc_text_equal(change->namespace, set->base.meta.namespace) ||
           (sender && cc_text_equal(change->namespace, sender->base.meta.namespace));
}
