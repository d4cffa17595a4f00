/* Hosts that run but cannot be reached, and invariant (p): a cloud controller cannot delete the Node of a running
 * guest, and no guest runs twice once the agent of its old host has had the time to disconnect the old VM. */
#ifndef SIM_FENCING_H
#define SIM_FENCING_H

#include "sim.h"

/* After each round of the node lifecycle controller, which must be at most 5 s apart. */
void sim_fencing_tick(struct sim_world *world);
/* Partitions a live host and taints it. The partition ends after ms, or with the faults of a random run. */
CC_YIELDS void sim_host_taint_wrongly(struct sim_world *world, size_t host, int64_t ms);

/* scenarios_lost_hosts.c */
CC_YIELDS void story_wrong_taint(struct sim_world *world);
/* For the self-test. */
CC_YIELDS void story_old_vm_stays_connected(struct sim_world *world);

#endif
