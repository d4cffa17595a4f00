/* A host of cocoon-qemu whose guests fill its disk, and are paused for that. A paused guest responds to nothing, so a
 * run in which one stays paused never comes to rest. */
#ifndef SIM_FULL_DISK_H
#define SIM_FULL_DISK_H

#include "runtime/disk_space.h"
#include "sim.h"

/* Without operations, unless this run fills the daemon's host. */
struct vk_disk_space sim_disk_space_port(struct sim_daemon *daemon);
/* Gives the host an empty disk, and restarts its agent with the port that measures that disk. */
struct fake_host *sim_watch_host(struct sim_world *world, size_t node);
/* Whether no save fits on the host of that Node. */
bool sim_disk_is_full(const struct sim_world *world, const char *node_name);
/* A fiber of the world. In some runs, and while faults are on, one host's disk fills up and is freed in turns. */
CC_YIELDS void sim_full_disk_run(void *arg);

CC_YIELDS void story_full_disk(struct sim_world *world);
CC_YIELDS void story_space_admits(struct sim_world *world);

#endif
