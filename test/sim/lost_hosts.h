/* The hosts' own Nodes, the ways in which a host is declared dead, and the rules for what the operator makes of that.
 */
#ifndef SIM_LOST_HOSTS_H
#define SIM_LOST_HOSTS_H

#include "sim.h"

const char *sim_host_name(size_t host);
/* As its kubelet does when it starts. A Node that exists stays as it is. */
void sim_host_register(struct sim_world *world, size_t host);
void sim_host_set_ready(struct sim_world *world, size_t host, bool is_ready);
/* Kubernetes then ends the agent's pod, and the guests keep running. The agent is back after down_ms. */
CC_YIELDS void sim_host_delete_live(struct sim_world *world, size_t host, int64_t down_ms);
/* A fiber that loses and replaces hosts while faults are on. */
CC_YIELDS void sim_lost_hosts_run(void *arg);
/* For each DELETE of a daemon. */
void sim_lost_hosts_check_delete(struct sim_daemon *daemon, const char *path, const json_t *options);
/* Call it when a delayed deletion, which was checked earlier, arrives. A VM on a host that was wrongly tainted loses
 * its pod only then. */
void sim_lost_hosts_note_late_delete(struct sim_world *world, const char *path, const json_t *options);
/* users.c: for sim_was_forced_on. */
void sim_note_forced(struct sim_world *world, const char *pod, const char *node_name);
/* users.c: tells the ledger that a pod is about to be deleted by force at an administrator's request. */
void sim_user_give_up_pod(struct sim_world *world, const char *name);
/* macos.c: the set "m". */
void sim_macos_create(struct sim_world *world);

/* scenarios_lost_hosts.c */
CC_YIELDS void story_host_tainted(struct sim_world *world);
CC_YIELDS void story_host_deleted(struct sim_world *world);
CC_YIELDS void story_host_lives(struct sim_world *world);
CC_YIELDS void story_taint_left_on(struct sim_world *world);
CC_YIELDS void story_lost_hibernated(struct sim_world *world);
CC_YIELDS void story_lost_in_transit(struct sim_world *world);
CC_YIELDS void story_lost_only_copy(struct sim_world *world);
CC_YIELDS void story_lost_without_registry(struct sim_world *world);

#endif
