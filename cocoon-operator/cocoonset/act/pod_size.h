/* Makes a pod that is about to be created state the size of its guest (meta/guest_size.h).
 *
 * The size is in the pod's `spec.resources`, which needs the feature gate `PodLevelResources`, on by default since
 * Kubernetes 1.34. If the spec has no CPU limit, the vCPUs are stated there as a limit; no CPU request is added. The
 * memory goes on the container instead with an older Kubernetes, under a LimitRange on CPU or memory, and if
 * admission adds containers that exceed it. A CPU limit of `0` is replaced there by the vCPUs. The operator cannot
 * read the size of a template that exists only on a host, so the spec must state its memory. Without a registry, a
 * pod that resumes a guest has only the spec's resources. A sub-agent starts on its main agent's node even if that
 * is full. */
#ifndef OP_COCOONSET_ACT_POD_SIZE_H
#define OP_COCOONSET_ACT_POD_SIZE_H

#include "cocoonset/pass/pass.h"
#include "guest/source.h"

/* pod: from meta/pod_factory.h, whose container has these resources. snapshot: what it resumes, or NULL. Errors
 * are those of reading the template, the LimitRanges or the server's version; the pod must not be created then. */
CC_YIELDS CC_MUST_USE int op_pod_size_apply(struct op_pass *pass, const struct cc_resources *resources,
                                            const struct op_tag *snapshot, json_t *pod, struct cc_err *err);

#endif
