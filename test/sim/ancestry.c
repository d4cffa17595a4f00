/* Which memory came from which, and which writes each has. A higher number alone may be of another guest, or of work
 * that a rollback replaced. */
#include "base/alloc.h"
#include "sim.h"

#define GROWTH 1024

struct sim_state {
    uint64_t parent;
    uint64_t written, on_disk; /* see sim_last_write */
};

/* A scenario may give a VM a number of its own, which has no history. */
static struct sim_state state_of(const struct sim_world *world, uint64_t memory) {
    return memory > 0 && memory <= world->counter ? world->states[memory - 1] : (struct sim_state){0};
}

static uint64_t add(struct sim_world *world, struct sim_state state) {
    if (world->counter % GROWTH == 0)
        world->states = cc_xrealloc(world->states, (world->counter + GROWTH) * sizeof *world->states);
    world->states[world->counter] = state;
    return ++world->counter;
}

uint64_t sim_memory_after(struct sim_world *world, uint64_t parent) {
    return add(world, (struct sim_state){parent, world->counter + 1, state_of(world, parent).on_disk});
}

uint64_t sim_memory_without_write(struct sim_world *world, uint64_t parent) {
    return add(world, (struct sim_state){parent, state_of(world, parent).written, state_of(world, parent).on_disk});
}

uint64_t sim_memory_synced(struct sim_world *world, uint64_t parent) {
    return add(world, (struct sim_state){parent, state_of(world, parent).written, state_of(world, parent).written});
}

uint64_t sim_last_write(const struct sim_world *world, uint64_t memory) {
    return state_of(world, memory).written;
}

uint64_t sim_last_write_on_disk(const struct sim_world *world, uint64_t memory) {
    return state_of(world, memory).on_disk;
}

bool sim_memory_includes(const struct sim_world *world, uint64_t memory, uint64_t earlier) {
    while (earlier > 0 && memory > earlier && memory <= world->counter)
        memory = world->states[memory - 1].parent;
    return earlier == 0 || memory == earlier;
}
