/* The data of a claim's reconcile, and what is kept for the next one. Nothing here yields. */
#ifndef OP_POOL_CLAIM_STATE_H
#define OP_POOL_CLAIM_STATE_H

#include "pool/context.h"

/* Only the claim's reconciles use it. Losing it costs only time, or a surplus set. Objects are references. */
struct op_claim_notes {
    UT_hash_handle hh;
    char *key;
    const struct cc_object *claim;     /* as it was last seen */
    const struct cc_object *candidate; /* reserved; the last hand-over was sent for it */
    char *created;                     /* the name in the last create that may have succeeded */
    char *taken_uid;                   /* of the set that the status is to name */
    struct cc_mono taken_at;
    bool is_pool_confirmed; /* since then */
    bool has_shown_cause;   /* of the pool being empty */
};

struct op_claim_reconcile {
    struct op_pool *controller;
    const struct cc_cocoonclaim *claim;
    struct op_claim_notes *notes;
    const struct cc_object *set;         /* a reference; NULL = the claim has none */
    struct cc_cocoonclaim_status status; /* to be written */
    struct cc_reconcile_result *result;
    struct cc_arena arena;
};

/* Frees the notes of an earlier claim with that key. NULL if claim is NULL. */
struct op_claim_notes *op_claim_notes_for(struct op_pool *controller, const char *key, const struct cc_object *claim);
void op_claim_notes_free_all(struct op_pool *controller);
/* Returns the candidate, if it is still unclaimed, to the stock. */
void op_claim_release(struct op_pool *controller, struct op_claim_notes *notes);
/* The claim needs no set, or cannot take one. */
void op_claim_leave_line(struct op_pool *controller, struct op_claim_notes *notes);
/* Sets Ready=False in the status to be written. */
void op_claim_not_ready(struct op_claim_reconcile *reconcile, const char *reason, const char *message);

#endif
