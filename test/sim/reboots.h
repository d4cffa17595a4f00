/* The users who ask for reboots, and invariant (q). A rebooted guest keeps its memory value in the ledger, so the
 * ledger permits no loss for a reboot. files.h knows which writes the booted disk had. */
#ifndef SIM_REBOOTS_H
#define SIM_REBOOTS_H

#include "sim.h"

/* The platforms of hosts that boot disks, and what their snapshots need. */
#define SIM_QEMU "qemu-tcg,cpu.like"
#define SIM_BOOTS_DISKS SIM_QEMU ",boots-disks"
#define SIM_BOOTS_ON_OTHER_CPU "qemu-tcg,cpu.unlike,boots-disks"

/* Call the first before a clone that boots a disk, and the second after it. */
void sim_reboots_check_boot(struct sim_daemon *node, const struct vk_clone_options *options);
void sim_reboots_note_boot(struct sim_daemon *node, const char *vm_name);
/* A VM of the guest has come up. memory: 0 = as a new guest. */
void sim_reboots_note_birth(struct sim_world *world, struct sim_vm *vm, uint64_t memory);
/* Whether the operator's patch of a set changes no more of the spec than a user's request for a reboot asks for. */
bool sim_reboots_ask_for(const json_t *set, const json_t *patch);
/* The memory in the ready undo that the record of the guest's set names; 0 = none. */
uint64_t sim_reboots_undo(struct sim_world *world, const struct sim_vm *vm);
/* Compares each status.reboot with what has happened. */
void sim_reboots_tick(struct sim_world *world);
/* Returns false if a set's reboot has not ended or has left a command stopped, and says which in the buffer. */
bool sim_reboots_rest(struct sim_world *world, char *buffer, size_t bytes);

/* As the client does it. memory: a quantity, or NULL. False = the API server refused. */
bool sim_user_reboot(struct sim_world *world, const char *set, const char *memory);
/* Makes all hosts boot disks, and asks for reboots while faults are on. */
CC_YIELDS void sim_reboots_run(struct sim_world *world, struct sim_random *draw);

/* overlaps.c: the user of the set "r", who reboots it amid other requests and faults. */
CC_YIELDS void sim_overlaps_run(void *world);

/* scenarios_reboots.c; the last two are for the self-test. */
CC_YIELDS void story_disk_boot(struct sim_world *world);
CC_YIELDS void story_disk_boot_paused(struct sim_world *world);
CC_YIELDS void story_disk_boot_edit(struct sim_world *world);
CC_YIELDS void story_disk_boot_rescue(struct sim_world *world);
CC_YIELDS void story_disk_boot_refused(struct sim_world *world);
CC_YIELDS void story_disk_boot_fails(struct sim_world *world);
CC_YIELDS void story_disk_boot_interrupted(struct sim_world *world);
CC_YIELDS void story_disk_boot_unasked(struct sim_world *world);
CC_YIELDS void story_disk_boot_forged(struct sim_world *world);

#endif
