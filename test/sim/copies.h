/* Periodic copies, and invariant (u): once the faults have ended, :base soon has recent memory of each running guest
 * that copies protect. Copies share a damaged pack only until its next read-back, so a damaged base is whole again at
 * most that much later. A local fork inherits only a base from its own past (base_failovers.c). Hosts make copies in
 * most of the seeds in which they have drafts. */
#ifndef SIM_COPIES_H
#define SIM_COPIES_H

#include "sim.h"

/* Draws the run's interval, once the hosts are there. */
void sim_copies_build(struct sim_world *world);
void sim_copies_note_damage(struct sim_world *world, const char *vm_name, const char *blob_digest);
void sim_copies_before_put(struct sim_daemon *daemon, const char *repository, const char *reference, const char *text);
/* Call it when faults and users have stopped. It waits for the copies, and then ends them. */
CC_YIELDS void sim_copies_check(struct sim_world *world);
/* Makes no copy due any more, so that the world can come to rest. The agents keep running. */
void sim_copies_end(struct sim_world *world);

#endif
