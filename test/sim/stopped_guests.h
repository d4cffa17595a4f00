/* A host of cocoon-qemu whose disk fails a guest's write, or whose QEMU allocates too much. A guest that is stopped for
 * either responds to nothing, so a run in which it stays stopped never comes to rest. */
#ifndef SIM_STOPPED_GUESTS_H
#define SIM_STOPPED_GUESTS_H

#include "runtime/guard.h"
#include "sim.h"

/* The port has no operations unless this run watches the disk of the daemon's host (full_disk.h). */
struct vk_guard sim_guard_port(struct sim_daemon *daemon);

CC_YIELDS void story_host_stops_guests(struct sim_world *world);

#endif
