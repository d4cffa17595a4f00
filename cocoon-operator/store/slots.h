/* Bounds a kind of work, in all and for each namespace. A namespace waits for the shared slots with at most its own
 * share, so namespaces take turns. */
#ifndef OP_STORE_SLOTS_H
#define OP_STORE_SLOTS_H

#include <jansson.h>

#include "aio/sync.h"
#include "kube/work_queue.h"

/* A copy uses two of the registry client's 32 connections. */
#define OP_COPIES_MAX 8
#define OP_COPIES_PER_NAMESPACE_MAX 4

struct op_slots {
    struct cc_semaphore shared;
    size_t per_namespace;
    struct op_slot_share *shares;
    struct cc_work_queue *queue;
    json_t *deferred; /* a set of the queue's keys, which jansson keeps in the order of their insertion */
};
/* The queue is borrowed. Its keys have the form "namespace/name". */
void op_slots_init(struct op_slots *slots, struct cc_work_queue *queue, size_t total, size_t per_namespace);
/* No slot may be held or waited for. */
void op_slots_done(struct op_slots *slots);

/* Zeroed storage holds nothing. */
struct op_slot {
    struct op_slots *slots;
    struct op_slot_share *share;
    bool has_own, has_shared;
};
/* 0, CANCELED or TIMEOUT. The caller calls op_slot_release in any case. */
CC_YIELDS CC_MUST_USE int op_slot_acquire(struct op_slots *slots, const char *namespace, struct op_slot *ret,
                                          struct cc_err *err);
/* For work that hundreds of reconciles may need at once, which must not all wait. True: *slot is held, or was already,
 * and the key's reconcile continues in the background. False: the key is added to the queue when a slot is free, in the
 * order of these calls. That is missed if a key before it no longer needs one, so the caller also schedules a retry. */
CC_MUST_USE bool op_slot_acquire_or_defer(struct op_slots *slots, const char *key, struct op_slot *slot);
void op_slot_release(struct op_slot *slot);

#endif
