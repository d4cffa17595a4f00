/* How the scheduler and quotas come to count the real size of a guest. The operator marks the pod of each new guest as
 * counted, and states the size in it where the set's spec does not. The node copies the mark to that guest's snapshots,
 * from which its next pod gets it. The guests of older operators have no mark, so their pods never grow. Pure.
 *
 * Where admission allows a pod without a set, it may state its CPU or memory in `spec.resources`, which apply if its
 * container does not state that resource. A memory request below 512Mi is ignored there: the guest gets the limit,
 * and at least 512Mi. */
#ifndef CC_META_GUEST_SIZE_H
#define CC_META_GUEST_SIZE_H

#include <jansson.h>

#include "api/pod.h"

/* Both are "<bytes of memory>/<vCPUs>". The first is of a pod, the second of a manifest. */
#define CC_KEY_GUEST_SIZE "vm.cocoonstack.io/size"
#define CC_ANNOTATION_GUEST_SIZE "cocoonstack.snapshot.guest-size"

#define CC_GUEST_MEMORY_BYTES_MAX (INT64_C(1) << 50)
#define CC_GUEST_CPUS_MAX 65536

struct cc_guest_size {
    bool is_counted;
    int64_t memory_bytes, cpus; /* 0 = as the pod's container says, or unknown */
};
/* Counted. A number that is negative or beyond its limit becomes 0. */
struct cc_guest_size cc_guest_size_make(int64_t memory_bytes, int64_t cpus);
/* All zero for NULL or a malformed string. */
struct cc_guest_size cc_guest_size_parse(const char *text);
const char *cc_guest_size_encode(struct cc_guest_size size, struct cc_arena *arena);
struct cc_guest_size cc_guest_size_of_pod(const struct cc_pod *pod);
/* Of a VM that boots without resources. */
struct cc_guest_size cc_guest_size_default(const char *os);

/* A quantity in whole units, rounded up; 0 when it is NULL, malformed or negative. */
int64_t cc_resource_units(const char *quantity);
/* Bytes: the limit, else the request, else 0. */
int64_t cc_stated_memory(const struct cc_resources *resources);
/* Compares whole MiB, to which runtimes round a VM's memory up. */
bool cc_memory_exceeds(int64_t bytes, int64_t stated_bytes);
/* The pod is counted, and states less memory than that. False for a pod that states none. */
bool cc_pod_is_too_small(const struct cc_pod *pod, int64_t memory_bytes);

/* States the size in spec.resources of a pod from meta/pod_factory.h, whose container has `resources`. The container
 * stays as it is, because the Go operator rebuilds a pod whose container differs from the set's spec. */
void cc_pod_state_size(json_t *pod, const struct cc_resources *resources, struct cc_guest_size size);
/* Moves that memory to the container, and removes spec.resources. False if the pod has none. */
bool cc_pod_move_size_to_container(json_t *pod);

#endif
