/* Bounds a kind of work that many sets may need at the same moment, in all and for each namespace. Unlike with
 * store/slots.h, a reconcile that gets no turn does not wait, so any number of them holds no worker. Nothing yields. */
#ifndef OP_STORE_TURNS_H
#define OP_STORE_TURNS_H

#include "kube/work_queue.h"

struct op_turns;
/* The queue is borrowed. Its keys have the form "namespace/name". */
struct op_turns *op_turns_new(struct cc_work_queue *queue, size_t total, size_t per_namespace);
void op_turns_free(struct op_turns *turns);

/* True: the key has a turn, or had one already, and its reconcile continues in the background. False: it is added to
 * the queue when a turn is free, in the order of these calls. That is missed if a key before it no longer needs its
 * turn, so the caller also schedules a retry. */
CC_MUST_USE bool op_turn_take(struct op_turns *turns, const char *key);
/* Does nothing if the key has no turn. */
void op_turn_end(struct op_turns *turns, const char *key);

#endif
