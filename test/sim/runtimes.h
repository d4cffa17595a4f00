/* Snapshots that not every node can resume: of a guest with too many layers, of another runtime, of a plain image.
 */
#ifndef SIM_RUNTIMES_H
#define SIM_RUNTIMES_H

#include "sim.h"

/* A fiber of the world. In some runs, and while faults are on, hosts boot guests of 24 layers or change their runtime
 * or CPU. */
CC_YIELDS void sim_runtimes_run(void *arg);
/* Invariants (a) and (i), before the calls of daemons. */
void sim_runtimes_check_manifest(struct sim_daemon *daemon, const char *vm_name, const char *tag, const char *text);
void sim_runtimes_check_clone(struct sim_daemon *daemon, const char *snapshot);
void sim_runtimes_check_new_pod(struct sim_daemon *daemon, const json_t *pod);

CC_YIELDS void story_many_layers(struct sim_world *world);
CC_YIELDS void story_other_runtime(struct sim_world *world);
/* No snapshot of that VM could resume. */
bool sim_runtimes_cannot_save(const struct fake_vm *vm);

#endif
