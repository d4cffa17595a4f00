#include "pool/sizing.h"

static int up_to(int value, int limit) {
    int least = value < limit ? value : limit;
    return least < 0 ? 0 : least;
}

struct op_pool_sizing op_pool_size(const struct op_pool_census *census) {
    const int *sets = census->sets, outdated = sets[OP_WARM_OUTDATED], stand_ins = sets[OP_WARM_STAND_IN];
    struct op_pool_sizing sizing = {.deletes[OP_WARM_FAILED] = census->is_backoff_over ? sets[OP_WARM_FAILED] : 0};
    int current = sets[OP_WARM_READY] + sets[OP_WARM_STARTING] + sets[OP_WARM_FAILED] - sizing.deletes[OP_WARM_FAILED];
    int not_ready = current + census->unseen - sets[OP_WARM_READY];
    if (census->can_create)
        sizing.creates = up_to(census->wanted - current - census->unseen,
                               (outdated + stand_ins > 0 ? OP_POOL_ROLLING_MAX : OP_POOL_STARTING_MAX) - not_ready);
    int surplus = outdated + current + sizing.creates - census->wanted;
    for (int kind = 0; kind <= OP_WARM_READY; kind++) {
        int count = up_to(surplus, sets[kind] - sizing.deletes[kind]);
        sizing.deletes[kind] += count;
        surplus -= count;
    }
    /* Larger guests may need the capacity of several earlier ones. */
    if (census->is_blocked && sizing.deletes[OP_WARM_OUTDATED] == 0)
        sizing.deletes[OP_WARM_OUTDATED] = up_to(outdated, 1);
    sizing.deletes[OP_WARM_LEAVING] = sets[OP_WARM_LEAVING];
    /* Without room for a new set, the pool is one short until that set is ready. */
    sizing.deletes[OP_WARM_STAND_IN] =
        up_to(stand_ins + sets[OP_WARM_READY] - census->wanted + (census->is_blocked ? 1 : 0), stand_ins);
    return sizing;
}

int64_t op_pool_backoff_ms(int rounds) {
    int64_t delay_ms = OP_POOL_BACKOFF_FIRST_MS;
    for (int i = 0; i < rounds && delay_ms < OP_POOL_BACKOFF_CAP_MS; i++)
        delay_ms *= 2;
    return delay_ms < OP_POOL_BACKOFF_CAP_MS ? delay_ms : OP_POOL_BACKOFF_CAP_MS;
}
