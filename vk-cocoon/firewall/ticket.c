#include "firewall/ticket.h"

#include "base/text.h"
#include "meta/egress.h"
#include "meta/guest_network.h"

void vk_ticket_revoke(struct vk_ticket *ticket) {
    ticket->number = 0;
    ticket->is_admitted = false;
}

static struct cc_strlist names_with_credentials(const struct cc_pod *pod, struct cc_arena *arena) {
    struct cc_strlist names = {0};
    struct cc_egress egress = {0};

    if (pod && *cc_pod_annotation(pod, CC_KEY_EGRESS))
        cc_ignore(cc_egress_parse(cc_pod_annotation(pod, CC_KEY_EGRESS), arena, &egress, NULL),
                  "an invalid entry names no credential");
    for (size_t i = 0; i < egress.count; i++) {
        if (egress.domains[i].secret_name)
            cc_strlist_add(&names, arena, egress.domains[i].name);
    }
    cc_strlist_sort(&names);
    return names;
}

void vk_ticket_set_pod(struct vk_ticket *ticket, const struct cc_pod *pod) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_pod *old = ticket->pod;
    struct cc_strlist before = names_with_credentials(old, &arena), after = names_with_credentials(pod, &arena);

    if (after.count == 0) {
        vk_ticket_done(ticket);
        return;
    }
    if (!old || !cc_text_equal(old->base.meta.uid, pod->base.meta.uid) || !cc_strlist_equal(&before, &after))
        vk_ticket_revoke(ticket);
    ticket->pod = cc_pod_ref(pod);
    cc_pod_unref(old);
}

static const struct cc_addresses *https_destinations(const struct cc_direction_rules *egress) {
    struct cc_address_builder allowed = {0};

    if (!egress || !egress->is_isolated)
        cc_addresses_add(&allowed, 0, UINT32_MAX);
    for (size_t i = 0; egress && i < egress->allowed.count; i++) {
        const struct cc_rule *rule = &egress->allowed.items[i];

        if ((rule->protocol == CC_IP_ANY || rule->protocol == CC_IP_TCP) &&
            rule->first_port <= CC_EGRESS_DEFAULT_PORT && rule->last_port >= CC_EGRESS_DEFAULT_PORT)
            cc_addresses_add_all(&allowed, rule->peers);
    }
    return cc_addresses_finish(&allowed);
}

/* A new reference. */
static const struct cc_addresses *union_of(const struct cc_addresses *a, const struct cc_addresses *b) {
    struct cc_address_builder both = {0};

    cc_addresses_add_all(&both, a);
    cc_addresses_add_all(&both, b);
    return cc_addresses_finish(&both);
}

void vk_ticket_set_policy(struct vk_ticket *ticket, const struct cc_direction_rules *egress,
                          const struct cc_addresses *private) {
    if (!ticket->pod)
        return;
    const struct cc_addresses *old cc_cleanup(cc_addresses_unref_p) = ticket->destinations;

    ticket->destinations = https_destinations(egress);
    const struct cc_addresses *harmless cc_cleanup(cc_addresses_unref_p) = union_of(ticket->destinations, private);
    const struct cc_addresses *with_old cc_cleanup(cc_addresses_unref_p) = union_of(harmless, old);

    if (cc_addresses_compare(harmless, with_old) != 0)
        vk_ticket_revoke(ticket);
}

void vk_ticket_set_addresses(struct vk_ticket *ticket, const struct cc_addresses *addresses) {
    if (!ticket->pod || cc_addresses_compare(ticket->addresses, addresses) == 0)
        return;
    vk_ticket_revoke(ticket);
    cc_addresses_unref(ticket->addresses);
    ticket->addresses = cc_addresses_ref(addresses);
}

void vk_ticket_done(struct vk_ticket *ticket) {
    cc_pod_unref(ticket->pod);
    cc_addresses_unref(ticket->addresses);
    cc_addresses_unref(ticket->destinations);
    *ticket = (struct vk_ticket){0};
}
