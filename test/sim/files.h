/* A guest's files. A running guest confirms a write whenever it works, and only a sync puts those writes on its disk.
 * The sync of cocoon-guest also freezes the file system, and that freeze ends by itself as the real one does. */
#ifndef SIM_FILES_H
#define SIM_FILES_H

#include "sim.h"

/* Gives the guest's running VM its next state. */
void sim_files_work(struct sim_world *world, struct sim_vm *vm, struct fake_vm *live);
void sim_files_note_running(struct sim_vm *vm, const struct fake_vm *live);
/* A command succeeds in the running VM of that name. */
void sim_files_note_exec(const struct sim_daemon *node, const char *vm_name, const char *const *argv, size_t argc);
/* Whether that state is from after the stop of the guest's command, which no node has started again. Only for plain
 * images, and never in a pool. */
bool sim_files_has_stopped(const struct sim_world *world, const struct sim_vm *vm, uint64_t memory);
/* Ends the freezes whose time is over, and completes the writes that waited for that. */
void sim_files_tick(struct sim_world *world);
/* The last write of the guest's last VM, wherever that VM is now; 0 = none. */
uint64_t sim_files_last_confirmed(const struct sim_world *world, const struct sim_vm *vm);

#endif
