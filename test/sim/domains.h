/* Domain lists that change under running guests: what each host's firewall has installed, the users who edit the lists,
 * and the part of invariant (l) that says what a confirmation promises. */
#ifndef SIM_DOMAINS_H
#define SIM_DOMAINS_H

#include "network/isolation.h"
#include "sim.h"

/* One seed in three has such users, and each scenario with "domain" in its name. */
void sim_domains_build(struct sim_world *world);
void sim_domains_free(struct sim_world *world);
/* Installs the lists that are pending, and checks the invariant. */
void sim_domains_tick(struct sim_world *world);
/* Returns false if a set is not confirmed, and names it in the buffer. */
bool sim_domains_rest(struct sim_world *world, char *buffer, size_t bytes);

/* For the firewall's port. The process's state begins and ends with on_change; the installed lists outlast it. */
enum sim_hold { SIM_HOLD_ATTACHED = 1, SIM_HOLD_LAUNCH = 2 };
void sim_domains_listen(struct sim_daemon *node, vk_enforcement_fn on_change, void *ctx);
/* A launch installs the pod's list at once, and an attachment at the next tick. */
void sim_domains_hold(struct sim_daemon *node, const char *vm, const struct cc_pod *pod, enum sim_hold hold);
void sim_domains_release(struct sim_daemon *node, const char *vm, enum sim_hold hold);
enum vk_enforcement_state sim_domains_confirmation(const struct sim_daemon *node, const char *vm,
                                                   const struct cc_pod *pod);

/* As set_domains does it, with one name; NULL removes the list. False = refused. */
bool sim_user_set_domains(struct sim_world *world, const char *set, const char *name);
/* Whether the list is confirmed for the set's present generation, which is how a client reads the condition. */
bool sim_domains_are_confirmed(const json_t *set);
CC_YIELDS void sim_domain_users_run(void *arg);

/* scenarios_domains.c; the last one is for the self-test. */
CC_YIELDS void story_domains(struct sim_world *world);
CC_YIELDS void story_domains_suspended(struct sim_world *world);
CC_YIELDS void story_domains_repeated(struct sim_world *world);
CC_YIELDS void story_domains_rolled_back(struct sim_world *world);
CC_YIELDS void story_domains_late_hand_over(struct sim_world *world);
CC_YIELDS void story_domains_late_create(struct sim_world *world);
CC_YIELDS void story_domains_late_create_of_old_leader(struct sim_world *world);
CC_YIELDS void story_domains_forged(struct sim_world *world);

#endif
