/* Where a new connection to a set's Service belongs. Shared by the controller and the activator. Pure. */
#ifndef OP_SERVICE_ROUTE_H
#define OP_SERVICE_ROUTE_H

#include "api/cocoonset.h"
#include "kube/watch_cache.h"

enum op_route {
    OP_ROUTE_GUEST,
    OP_ROUTE_HOLD,   /* the guest is expected to come up, by itself or on request */
    OP_ROUTE_REFUSE, /* the set is suspended by its user, has expired, or is being deleted */
};

/* main: NULL = there is no such pod. */
enum op_route op_route_of(const struct cc_cocoonset *set, const struct cc_pod *main, struct cc_wall now);
/* An IPv4 address that is not unspecified, loopback, link-local, multicast or broadcast. */
bool op_address_is_routable(const char *text);
/* Ready, not terminating, and with such an address in its status. */
bool op_pod_is_endpoint(const struct cc_pod *pod);
/* The pod with the name of the set's main agent, whoever owns it. A new reference, or NULL. */
const struct cc_pod *op_cached_main(const struct cc_cache *pods, const struct cc_cocoonset *set);

#endif
