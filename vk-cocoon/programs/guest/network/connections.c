#include "network/connections.h"

#include "network/former.h"
#include "network/sockets.h"
#include "system/text.h"

enum fate { STAYS, NEEDS_FORMER_ADDRESS, HAS_ENDED };

static bool has_other_end(const struct cg_sockets *sockets, const struct cg_flow *flow) {
    struct cg_flow reverse = {flow->peer, flow->local, flow->peer_port, flow->local_port, flow->protocol};

    return IN6_ARE_ADDR_EQUAL(&flow->local, &flow->peer) || cg_sockets_have_flow(sockets, &reverse);
}

static enum fate fate_of(const struct cg_sockets *sockets, const struct cg_socket *socket, bool is_new_vm) {
    const struct cg_flow *flow = &socket->flow;
    bool is_ipv4 = IN6_IS_ADDR_V4MAPPED(&flow->local);

    if (!cg_sockets_have_address(sockets, &flow->local)) {
        bool can_keep_address = is_ipv4 && socket->diag == sockets->diags[0];

        if (can_keep_address && has_other_end(sockets, flow))
            return NEEDS_FORMER_ADDRESS;
        return HAS_ENDED;
    }
    /* UDP has no state that its peer could have lost, and an aborted socket would stay disconnected. */
    if (!is_new_vm || flow->protocol == IPPROTO_UDP || cg_sockets_have_address(sockets, &flow->peer))
        return STAYS;
    return is_ipv4 && has_other_end(sockets, flow) ? STAYS : HAS_ENDED;
}

static in_addr_t ipv4_of(const struct in6_addr *mapped) {
    return mapped->s6_addr32[3];
}

static bool is_needed(const struct cg_sockets *sockets, const struct in6_addr *former) {
    for (size_t i = 0; i < sockets->count; i++) {
        const struct cg_socket *socket = &sockets->items[i];

        if (IN6_ARE_ADDR_EQUAL(&socket->flow.local, former) && fate_of(sockets, socket, false) == NEEDS_FORMER_ADDRESS)
            return true;
    }
    return false;
}

static void keep_former_addresses(const struct cg_sockets *sockets) {
    const struct cg_flow *last = NULL;

    for (size_t i = 0; i < sockets->former.count; i++) {
        const struct in6_addr *former = &sockets->former.items[i];

        if (!is_needed(sockets, former) && !cg_former_drop(ipv4_of(former)))
            cg_fail("remove a former address");
    }
    for (size_t i = 0; i < sockets->count; i++) {
        const struct cg_flow *flow = &sockets->items[i].flow;
        bool is_kept =
            last && IN6_ARE_ADDR_EQUAL(&last->local, &flow->local) && IN6_ARE_ADDR_EQUAL(&last->peer, &flow->peer);

        if (fate_of(sockets, &sockets->items[i], false) != NEEDS_FORMER_ADDRESS)
            continue;
        if ((is_kept || cg_former_keep(ipv4_of(&flow->local), ipv4_of(&flow->peer))) &&
            (flow->protocol != IPPROTO_UDP || cg_former_keep_port(ipv4_of(&flow->local), flow->local_port))) {
            last = flow;
        } else {
            cg_fail("keep a former address");
            cg_socket_abort(&sockets->items[i]);
        }
    }
}

void cg_connections_review(bool is_new_vm) {
    struct cg_sockets sockets;

    /* In an incomplete list, a connection within the guest could look like one to the outside. */
    if (cg_sockets_list(&sockets)) {
        for (size_t i = 0; i < sockets.count; i++) {
            if (fate_of(&sockets, &sockets.items[i], is_new_vm) == HAS_ENDED && !cg_socket_abort(&sockets.items[i]))
                cg_fail("abort a connection");
        }
        /* Only now, since a former address would give the resets a route. */
        keep_former_addresses(&sockets);
    }
    cg_sockets_done(&sockets);
}
