/* Bounds long work at the registry, in all and for each namespace. A namespace waits for the shared slots with at most
 * its own share, so namespaces take turns. */
#ifndef OP_STORE_SLOTS_H
#define OP_STORE_SLOTS_H

#include "aio/sync.h"

/* A copy uses two of the registry client's 32 connections. */
#define OP_COPIES_MAX 8
#define OP_COPIES_PER_NAMESPACE_MAX 4

/* Owns no memory while no slot is held or waited for. */
struct op_slots {
    struct cc_semaphore shared;
    size_t per_namespace;
    struct op_slot_share *shares;
};
void op_slots_init(struct op_slots *slots, size_t total, size_t per_namespace);

/* Zeroed storage holds nothing. */
struct op_slot {
    struct op_slots *slots;
    struct op_slot_share *share;
    bool has_own, has_shared;
};
/* 0, CANCELED or TIMEOUT. The caller calls op_slot_release in any case. */
CC_YIELDS CC_MUST_USE int op_slot_acquire(struct op_slots *slots, const char *namespace, struct op_slot *ret,
                                          struct cc_err *err);
void op_slot_release(struct op_slot *slot);

#endif
