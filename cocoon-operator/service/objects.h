/* A set's Service and EndpointSlice: what they should be, and what the controller keeps of the stored ones. Pure. */
#ifndef OP_SERVICE_OBJECTS_H
#define OP_SERVICE_OBJECTS_H

#include "api/cocoonset.h"
#include "service/route.h"

/* A label of both objects: the name of the set. */
#define OP_KEY_SERVICE_OF "cocoonset.cocoonstack.io/service-of"

extern const struct cc_kube_resource op_service_resource, op_slice_resource;

/* What both resources decode to. */
struct op_service_object {
    struct cc_object base;
    const char *content;                 /* the fields that the controller sets, for comparisons */
    int32_t ports[CC_SERVICE_PORTS_MAX]; /* the first ones */
    size_t port_count;
};
static inline const struct op_service_object *op_service_object_of(const struct cc_object *object) {
    return (const struct op_service_object *)object;
}

struct op_endpoints {
    enum op_route route;
    const struct cc_pod *main;               /* for OP_ROUTE_GUEST */
    const struct cc_object_list *activators; /* their ready pods, sorted by name */
    const int32_t *holding_ports;            /* one for each port of the spec; 0 = none */
};

const char *op_slice_name(const char *set_name, struct cc_arena *arena);
/* New references. The Service is also a merge patch that corrects a stored one. */
json_t *op_service_build(const struct cc_cocoonset *set);
json_t *op_slice_build(const struct cc_cocoonset *set, const struct op_endpoints *endpoints);

/* Made for a set of that name, possibly an earlier one, and not taken over by another controller since. */
bool op_service_object_is_ours(const struct cc_object *object, const char *set_name);
/* The stored object needs no write to become `wanted`, a result of the functions above. */
bool op_service_object_matches(const struct cc_object *object, const json_t *wanted);

#endif
