/* Which memory came from which. A higher number alone may be of another guest, or of work that a rollback replaced. */
#include "base/alloc.h"
#include "sim.h"

#define GROWTH 1024

uint64_t sim_memory_after(struct sim_world *world, uint64_t parent) {
    if (world->counter % GROWTH == 0)
        world->parents = cc_xrealloc(world->parents, (world->counter + GROWTH) * sizeof *world->parents);
    world->parents[world->counter] = parent;
    return ++world->counter;
}

bool sim_memory_includes(const struct sim_world *world, uint64_t memory, uint64_t earlier) {
    while (earlier > 0 && memory > earlier && memory <= world->counter)
        memory = world->parents[memory - 1];
    return earlier == 0 || memory == earlier;
}
