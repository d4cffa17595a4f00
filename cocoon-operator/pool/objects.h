/* The sets of pools and claims: who owns one, and how it is created and handed over. Pure. */
#ifndef OP_POOL_OBJECTS_H
#define OP_POOL_OBJECTS_H

#include "api/cocoonclaim.h"
#include "api/cocoonpool.h"
#include "api/cocoonset.h"
#include "api/cocoonsnapshot.h"

/* The controller reference if it is of that kind, else NULL. object may be NULL. */
const struct cc_owner_reference *op_owner_of(const struct cc_object *object, const struct cc_kube_resource *kind);
/* By the UID in the controller reference. Labels prove nothing: users may create a set with any. */
bool op_is_owned_by(const struct cc_object *set, const struct cc_cocoonclaim *claim);
/* The pool of a set that was never claimed and is not being deleted, else NULL. */
const struct cc_owner_reference *op_warm_owner(const struct cc_object *set);
/* The set was handed to this claim or created for it, and not restored from a backup. */
bool op_was_taken_by(const struct cc_object *set, const struct cc_cocoonclaim *claim);
/* Both were restored from a backup, and each names the other. */
bool op_may_adopt(const struct cc_cocoonclaim *claim, const struct cc_object *set);
/* The claim owns the set, and can never name it in its status. */
bool op_is_surplus(const struct cc_cocoonclaim *claim, const struct cc_object *set);

struct op_template {
    const struct cc_cocoonpool *pool;
    /* A set is current if its CC_KEY_POOL_REVISION starts with this. Without a usable snapshot it lacks the snapshot's
     * part, so that the sets which exist are still handed out. */
    const char *revision;
    const char *reason, *message; /* why no set can be created; NULL = one can */
    const char *boot_snapshot;    /* from which new sets start, though the template names none; NULL = none */
};
/* snapshot: the pool's from_snapshot, or NULL. Strings are in the arena, or borrowed from the pool. */
struct op_template op_template_of(const struct cc_cocoonpool *pool, const struct cc_cocoonsnapshot *snapshot,
                                  struct cc_arena *arena);

/* The pool's name and 50 bits of the seed's hash, in the arena. */
const char *op_pool_set_name(const char *pool_name, const char *seed, struct cc_arena *arena);
/* The claim has egress or denyIngress. */
bool op_claim_restricts(const struct cc_cocoonclaim *claim);
/* The claim narrows the pool's domain list, or replaces credentials in it. */
bool op_claim_edits_egress(const struct cc_cocoonclaim *claim);
/* Nodes confirm a claim only for the main pod. The other guests of a running set could so still have the pool's domain
 * list and credentials when a claim that edits them becomes Ready. */
bool op_claim_needs_new_set(const struct cc_cocoonclaim *claim, const struct cc_cocoonpool *pool);
/* *ret: the set's CC_KEY_CLAIM_RECORD, in the arena. INVALID or LIMIT for a claim that the pool cannot serve. */
CC_MUST_USE int op_claim_admit(const struct cc_cocoonclaim *claim, const struct cc_cocoonpool *pool,
                               struct cc_arena *arena, const char **ret, struct cc_err *err);

/* New references. The patches hold only for the version of the set that is given. */
json_t *op_warm_set(const struct op_template *template, const char *name);
json_t *op_claimed_set(const struct op_template *template, const char *name, const struct cc_cocoonclaim *claim,
                       const char *record);
json_t *op_hand_over_patch(const struct cc_cocoonpool *pool, const struct cc_object *set,
                           const struct cc_cocoonclaim *claim, const char *record);
json_t *op_owner_patch(const struct cc_object *set, const struct cc_cocoonclaim *claim);

#endif
