/* Conditions and their merge rule. */
#ifndef CC_API_CONDITIONS_H
#define CC_API_CONDITIONS_H

#include "api/pod.h"
#include "base/arena.h"
#include "base/time.h"

/* A node records one of these in the status of each pod, which users cannot write. */
#define CC_CONDITION_MANAGED "vm.cocoonstack.io/Managed"     /* its message is the VM name */
#define CC_CONDITION_UNMANAGED "vm.cocoonstack.io/Unmanaged" /* status.podIP is an address that a user chose */

/* Merges `wanted` into the array (items, count): found by type; status changed or new type: last_transition = now;
 * reason, message, observed_generation always taken; others kept in order. The result is a new array in the arena; the
 * old one, which may belong to a cached object, is left alone. */
void cc_condition_merge(struct cc_condition **items, size_t *count, struct cc_arena *arena,
                        const struct cc_condition *wanted, struct cc_wall now);
/* Removes the condition of that type, if there is one; in a new array, as above. */
void cc_condition_remove(struct cc_condition **items, size_t *count, struct cc_arena *arena, const char *type);
/* {type,status,reason,message,lastTransitionTime,observedGeneration}. New reference. */
json_t *cc_condition_encode(const struct cc_condition *condition);
/* Reads status.conditions of an object; texts in the arena. */
void cc_conditions_decode(const json_t *array, struct cc_arena *arena, struct cc_condition **ret, size_t *ret_count);

#endif
