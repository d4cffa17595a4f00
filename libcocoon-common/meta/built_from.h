/* The fields of a set's spec that a pod cannot change in place, as the spec, the admitted pod or the pod's record
 * (CC_KEY_BUILT_FROM) has them. The record lets drift be judged without what admission did to the pod.
 * Pure. Strings are borrowed from the argument or live in the arena; "" = absent. */
#ifndef CC_META_BUILT_FROM_H
#define CC_META_BUILT_FROM_H

#include "api/cocoonset.h"
#include "meta/vm_spec.h"

#define CC_BUILT_FROM_BYTES_MAX ((size_t)64 * 1024)

struct cc_compute {
    const char *limit, *request;
};
struct cc_built_from {
    struct cc_vm_spec vm;
    struct cc_compute cpu, memory;
    const char *service_account; /* "default" when none is named */
    const char *env_from;        /* a digest, since the list may be longer than an annotation */
    const char *env;             /* the same; of a pod always as its record has it */
    const char *pool, *snapshot_class;
};

/* toolbox NULL = an agent. INVALID when the storage quantity is malformed. */
CC_MUST_USE int cc_built_from_spec(const struct cc_cocoonset *set, const struct cc_toolbox_spec *toolbox,
                                   struct cc_arena *arena, struct cc_built_from *ret, struct cc_err *err);
void cc_built_from_pod(const struct cc_pod *pod, struct cc_arena *arena, struct cc_built_from *ret);
/* Replaces the recorded fields of *into. False, with *into unchanged, when the text is absent or malformed. */
bool cc_built_from_parse(const char *text, struct cc_arena *arena, struct cc_built_from *into);
const char *cc_built_from_encode(const struct cc_built_from *built, struct cc_arena *arena);

#endif
