/* Hosts that return with VMs whose guests have continued elsewhere, and invariant (o): such a VM does not start with a
 * network, is removed only when the registry has it or an administrator asks, and its tag outlasts the copy. */
#ifndef SIM_RETURNS_H
#define SIM_RETURNS_H

#include "sim.h"

struct vk_journal sim_owner_journal(struct sim_daemon *daemon);
/* Its agent dies and its VMs stop. They keep their disks. */
void sim_cut_power(struct sim_daemon *node);
/* key: CC_KEY_SAVE_VMS or CC_KEY_DISCARD_VMS. */
void sim_admin_request(struct sim_daemon *node, const char *key, const char *vm_id);
/* In a random run, does what the nodes' messages ask of an administrator. */
void sim_returns_administer(struct sim_world *world);
/* Whether a Node lists a VM of that name for the administrator. */
bool sim_reports_lost_vm(const struct sim_world *world, const char *vm_name);

void sim_returns_check_start(struct sim_daemon *daemon, const char *vm_id);
void sim_returns_check_remove(struct sim_daemon *daemon, const char *vm_id, uint64_t memory);
void sim_returns_check_tag_delete(struct sim_daemon *daemon, const char *repository, const char *reference);
bool sim_returns_rest(struct sim_world *world, char *buffer, size_t bytes);

/* scenarios_returns.c */
CC_YIELDS void story_returns_after_power_cut(struct sim_world *world);
CC_YIELDS void story_returns_after_partition(struct sim_world *world);
CC_YIELDS void story_returns_with_old_cli(struct sim_world *world);
CC_YIELDS void story_returns_with_checkpoints(struct sim_world *world);
CC_YIELDS void story_returns_and_crashes(struct sim_world *world);
CC_YIELDS void story_returns_unsaved(struct sim_world *world);
CC_YIELDS void story_returns_to_namesake(struct sim_world *world);

#endif
