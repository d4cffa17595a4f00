/* What the API server does with the resources of a new pod. */
#ifndef OP_PODS_RESOURCE_RULES_H
#define OP_PODS_RESOURCE_RULES_H

#include "api/pod.h"
#include "kube/client.h"

#define OP_VERSION_BYTES_MAX 4096

/* Of all LimitRanges of a namespace. */
struct op_limit_ranges {
    bool are_read;
    bool apply;                             /* one of them names CPU or memory */
    int64_t default_limit, default_request; /* bytes of a container's memory, the least of each; 0 = none */
};
/* Does nothing if they are read. A refusal is logged, and reads as no LimitRange. */
CC_YIELDS CC_MUST_USE int op_limit_ranges_read(const struct cc_kube *kube, const char *namespace,
                                               struct op_limit_ranges *ranges, struct cc_err *err);

/* What a container states, in the amounts of api/pod_requests.h; 0 = nothing. */
struct op_demand {
    const char *resource;
    int64_t request, limit;
};
#define OP_DEMANDS 3 /* CPU, memory and ephemeral storage */
struct op_replacement {
    const char *refusal; /* NULL = none is known */
    bool has_quota;      /* the namespace has a ResourceQuota */
};
/* Whether the maxima and ratios of the LimitRanges, and the ResourceQuotas without scopes, admit a pod with these
 * demands once the present one has gone. */
CC_YIELDS CC_MUST_USE int op_replacement_check(const struct cc_kube *kube, const struct cc_pod *present,
                                               const struct op_demand demands[OP_DEMANDS], struct cc_arena *arena,
                                               struct op_replacement *ret, struct cc_err *err);

/* Whether the server stores a pod's spec.resources. */
enum op_pod_resources { OP_POD_RESOURCES_UNKNOWN, OP_POD_RESOURCES_KEPT, OP_POD_RESOURCES_DROPPED };
/* By the server's version, unless *support is known. A server that has no /version counts as a current one. */
CC_YIELDS CC_MUST_USE int op_pod_resources_detect(const struct cc_kube *kube, enum op_pod_resources *support,
                                                  struct cc_err *err);

#endif
