/* Invariant (j), of a failover to a guest's base or to a user's CocoonSnapshot. It is judged by the memory that each VM
 * has had and by what the registry holds, and never by the set's status:
 *
 * - a guest that is lost, alone or with its host, comes up with the newest complete state of its VM, or else with the
 * snapshot that the VM started from, whichever save has written it;
 * - a failover copies only memory that the lost VM has had. */
#ifndef SIM_BASE_FAILOVERS_H
#define SIM_BASE_FAILOVERS_H

#include "sim.h"

/* Notes the memory of each VM. Call it after each write of a manifest, and when objects have changed. */
void sim_base_observe(struct sim_world *world);
/* Returns the memory that the guest must resume with if its pod is removed now because its host is lost; 0 = none. */
uint64_t sim_base_owed(struct sim_world *world, const struct sim_vm *vm, const json_t *pod);
/* Records that the guest must resume with that memory. */
void sim_base_promise(struct sim_world *world, struct sim_vm *vm, uint64_t memory, const json_t *pod);
/* Call it before the operator deletes a pod in order. If its VM has vanished, the guest must resume. */
void sim_base_note_release(struct sim_world *world, const char *pod_name);
/* Notes the memory that a VM has started with, which is 0 after a boot. Call it before sim_named_note_birth. */
void sim_base_note_birth(struct sim_world *world, struct sim_vm *vm, const char *vm_id, uint64_t memory,
                         bool is_adopted);
bool sim_is_copy_of_base(const char *manifest); /* or of a user's CocoonSnapshot, which becomes the base */
/* Checks a manifest that has just become the VM's :hibernate. */
void sim_base_check_copy(struct sim_daemon *daemon, const struct sim_vm *vm, const char *manifest);

#endif
