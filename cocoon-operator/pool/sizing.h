/* How many sets a pool creates and deletes next. Pure. */
#ifndef OP_POOL_SIZING_H
#define OP_POOL_SIZING_H

#include <stdbool.h>
#include <stdint.h>

#define OP_POOL_STARTING_MAX 64 /* sets of one pool that are not ready */
#define OP_POOL_ROLLING_MAX 8   /* the same, while it has sets of an earlier template */
#define OP_POOL_BACKOFF_FIRST_MS INT64_C(2000)
#define OP_POOL_BACKOFF_CAP_MS INT64_C(300000)

/* An unclaimed set is one of these. A pool that is too large deletes them in this order. */
enum op_warm_kind {
    OP_WARM_OUTDATED,
    OP_WARM_FAILED,
    OP_WARM_STARTING,
    OP_WARM_READY,
    /* These two do not count towards the pool's size. */
    OP_WARM_LEAVING,
    OP_WARM_STAND_IN, /* outdated and ready in a rolling update: it serves claims until a current set is ready */
    OP_WARM_KINDS,
};

struct op_pool_census {
    int wanted;
    int sets[OP_WARM_KINDS];
    int unseen; /* created, and not in the cache yet */
    bool can_create, is_backoff_over;
    bool is_blocked; /* a quota or the scheduler holds up new sets */
};
struct op_pool_sizing {
    int creates, deletes[OP_WARM_KINDS];
};
struct op_pool_sizing op_pool_size(const struct op_pool_census *census);
/* How long failed sets stay, after that many rounds of replacements without a set that became ready. */
int64_t op_pool_backoff_ms(int rounds);

#endif
