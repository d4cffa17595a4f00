/* What a spec states for a guest and only a boot can change: its CPUs, memory, storage and mounts. Pure; strings are
 * borrowed, or live in the arena. */
#ifndef OP_GUEST_SIZES_H
#define OP_GUEST_SIZES_H

#include <jansson.h>

#include "meta/built_from.h"

#define OP_SIZES_BYTES_MAX 8192

/* The fields of an agent or toolbox that size its guest; "" = absent. */
struct op_sizes {
    struct cc_compute cpu, memory;
    const char *storage; /* NULL = there are no sizes at all */
    const char *mounts;  /* as in struct cc_vm_options */
};
struct op_sizes op_sizes_of_options(const struct cc_vm_options *vm);
struct op_sizes op_sizes_of_spec(const struct cc_cocoonset *set); /* of its agent */
/* What the spec said when the pod was built. */
struct op_sizes op_sizes_of_pod(const struct cc_pod *pod, struct cc_arena *arena);
/* A shallow copy of the options with these sizes. */
struct cc_vm_options op_options_with_sizes(const struct cc_vm_options *vm, struct op_sizes sizes,
                                           struct cc_arena *arena);
/* A shallow copy of the set whose agent has these sizes. */
struct cc_cocoonset op_set_with_sizes(const struct cc_cocoonset *set, struct op_sizes sizes, struct cc_arena *arena);
/* The merge patch of spec.agent that does the same, except to the mounts. New reference; NULL if nothing changes. */
json_t *op_sizes_patch(struct op_sizes from, struct op_sizes to);
int64_t op_disk_bytes(struct op_sizes sizes);
/* As for a pod's drift, quantities are compared by value, and CPUs or memory that `wanted` leaves out are no edit. */
bool op_sizes_differ(struct op_sizes wanted, struct op_sizes present);
/* The edit changes only what the pod requests or is limited to, and a reboot for it would give the guest the vCPUs,
 * memory and disk that it has. pod, which may be NULL, tells what a LimitRange or the guest's source has added. */
bool op_sizes_give_same_guest(struct op_sizes from, struct op_sizes to, const struct cc_pod *pod);

/* Returns the form of status.guests[].size, such as "limits.memory=4Gi,storage=20Gi", which ends with any
 * mounts. It is never empty. */
const char *op_sizes_encode(struct op_sizes sizes, struct cc_arena *arena);
/* Returns no sizes for NULL and for a string that is empty, malformed or longer than OP_SIZES_BYTES_MAX. */
struct op_sizes op_sizes_parse(const char *text, struct cc_arena *arena);

#endif
