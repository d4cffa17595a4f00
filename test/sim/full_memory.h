/* Hosts with little memory, whose guests grow beyond their requests. Invariant (r): a guest is evicted for memory only
 * from a host that was short of it. A guest within its request is evicted only if no other was above its own. No such
 * eviction discards a guest. */
#ifndef SIM_FULL_MEMORY_H
#define SIM_FULL_MEMORY_H

#include "sim.h"

/* The port has no operations unless this run has such hosts. */
struct vk_host_memory sim_memory_port(struct sim_daemon *daemon);
int64_t sim_memory_share(void *ctx);
/* The Eviction API, for a request with that body. Returns the HTTP status. */
int sim_memory_serve_eviction(struct sim_world *world, const char *body, size_t bytes);
/* A fiber of the world. In some runs, and while faults are on, guests grow and shrink. */
CC_YIELDS void sim_full_memory_run(void *arg);
void sim_full_memory_free(struct sim_world *world);

CC_YIELDS void story_memory_short(struct sim_world *world);
CC_YIELDS void story_memory_short_alone(struct sim_world *world);
CC_YIELDS void story_memory_refused(struct sim_world *world);
CC_YIELDS void story_memory_unsaved(struct sim_world *world);

#endif
