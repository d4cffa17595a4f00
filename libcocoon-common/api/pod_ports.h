/* The named ports of a pod, which a NetworkPolicy may refer to. */
#ifndef CC_API_POD_PORTS_H
#define CC_API_POD_PORTS_H

#include <jansson.h>
#include <stdint.h>

#include "base/arena.h"

/* Written by the operator: a JSON list like a container's `ports`. It takes the place of the containers' lists, which
 * cannot change while the pod exists. */
#define CC_KEY_PORTS "vm.cocoonstack.io/ports"
#define CC_POD_PORTS_MAX 64

struct cc_pod_port {
    const char *name;
    const char *protocol; /* "TCP", "UDP" or "SCTP"; a literal */
    uint16_t port;
};
struct cc_pod_ports {
    struct cc_pod_port *items;
    size_t count;
};

/* pod: the whole object. Ports without a name, malformed ones and those beyond CC_POD_PORTS_MAX are left out, so
 * their names match nothing. The result lives in the arena. */
struct cc_pod_ports cc_pod_ports_decode(const json_t *pod, struct cc_arena *arena);
/* The same for one JSON list, such as cc_vm_options.ports. */
struct cc_pod_ports cc_pod_ports_parse(const char *list, struct cc_arena *arena);

#endif
