/* Hosts with little memory, whose guests grow beyond their requests. Invariant (r): a guest is evicted for memory only
 * from a host that was short of it. A guest within its request is evicted only if no other was above its own. No such
 * eviction discards a guest, and it overrides a budget only for a guest that was paused. */
#ifndef SIM_FULL_MEMORY_H
#define SIM_FULL_MEMORY_H

#include "sim.h"

/* The port has no operations unless this run has such hosts. */
struct vk_host_memory sim_memory_port(struct sim_daemon *daemon);
int64_t sim_memory_share(void *ctx);
/* A request to the Eviction API, or the DELETE of a pod that the operator has marked as disrupted. */
bool sim_memory_is_eviction(const struct sim_daemon *daemon, const struct cc_kube_exchange *exchange);
/* Returns the HTTP status. */
int sim_memory_serve_eviction(struct sim_world *world, const struct cc_kube_exchange *exchange);
/* The DELETE of a pod that already has the condition DisruptionTarget (maintenance.c). */
bool sim_finish_eviction(struct sim_world *world, const char *name);
/* A fiber of the world. In some runs, and while faults are on, guests grow and shrink. */
CC_YIELDS void sim_full_memory_run(void *arg);
void sim_full_memory_free(struct sim_world *world);

CC_YIELDS void story_memory_short(struct sim_world *world);
CC_YIELDS void story_memory_short_alone(struct sim_world *world);
CC_YIELDS void story_memory_refused(struct sim_world *world);
CC_YIELDS void story_memory_unsaved(struct sim_world *world);

#endif
