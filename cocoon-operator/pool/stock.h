/* The ready sets and the waiting claims of each pool, in the order of their arrival, so that a hand-over costs the same
 * in a pool of any size. It only avoids conflicts: the API server's versions decide who gets a set. Nothing here
 * yields. */
#ifndef OP_POOL_STOCK_H
#define OP_POOL_STOCK_H

#include "api/cocoonclaim.h"
#include "kube/work_queue.h"
#include "pool/objects.h"

/* JSON objects serve as hash tables that keep their order. */
struct op_stock {
    json_t *ready;    /* "namespace/pool UID" -> revision -> set UID -> name */
    json_t *reserved; /* UIDs of unclaimed sets that are being handed over or deleted */
    json_t *lines;    /* "namespace/pool" -> "namespace/claim" */
};
void op_stock_init(struct op_stock *stock);
void op_stock_done(struct op_stock *stock);

/* For a set with an op_warm_owner. True if that is a change. */
bool op_stock_set_ready(struct op_stock *stock, const struct cc_object *set, bool is_ready);
void op_stock_reserve(struct op_stock *stock, const struct cc_object *set);
void op_stock_release(struct op_stock *stock, const struct cc_object *set);
bool op_stock_is_reserved(const struct op_stock *stock, const struct cc_object *set);

/* A claim that is in its pool's line keeps its place. True if that is a change. */
bool op_stock_set_waiting(struct op_stock *stock, const struct cc_cocoonclaim *claim, bool is_waiting);
size_t op_stock_count_waiting(const struct op_stock *stock, const struct cc_cocoonpool *pool);
/* Includes reserved sets, whose claims are still in the line. */
size_t op_stock_count_ready(const struct op_stock *stock, const struct op_template *template);
/* The name of the oldest set that is not reserved, valid until the stock changes. NULL if there is none, or if the pool
 * makes claims wait and those before this one need all of its sets. A rolling update falls back on outdated ones. */
const char *op_stock_choose(const struct op_stock *stock, const struct op_template *template,
                            const struct cc_cocoonclaim *claim);
/* Enqueues as many claims from the head of the line as there are sets. It skips those that are being reconciled, or
 * refused claims would keep ending each other's backoff. */
void op_stock_wake(const struct op_stock *stock, const struct op_template *template, struct cc_work_queue *claims);

#endif
