/* One CocoonPool and its claims: invariant (m) in pools.c, what must hold after convergence in pools_rest.c, and their
 * users. The functions of the first two files also accept a run without a pool. */
#ifndef SIM_POOLS_H
#define SIM_POOLS_H

#include "sim.h"

#define SIM_POOL "p"
#define SIM_CLAIMS 4          /* c0 to c3, whose names are used again */
#define SIM_TOKEN "sim/token" /* annotation of a claim: the value of its variable, which no other claim has */

struct sim_pools {
    struct sim_random random;
    /* By the name of the set. `claim`: the UID of its first claim; `hasRun`;
     * `file`: its variables; `written` and `started`: the memories that got them and the command; `collectAt`: when the
     * garbage collector's delete arrives, in ms; `listAttached` and `listInstalled`: its firewall has a domain list. */
    json_t *guests;
    unsigned tokens;
    bool is_user_deleting;
};

/* pools.c. One seed in eight has a pool, and each scenario named "pool-...". */
void sim_pools_build(struct sim_world *world);
void sim_pools_free(struct sim_world *world);
void sim_pools_collect_garbage(struct sim_world *world);
/* The exit code of a command in a guest. */
int sim_pools_exec(const struct sim_daemon *node, const char *vm_name, const char *const *argv, size_t argc);
/* The firewall has been given the guest's pod; it has installed that pod's rules. */
void sim_pools_attach_rules(struct sim_world *world, const char *vm_name, const struct cc_pod *pod);
void sim_pools_install_rules(struct sim_world *world, const char *vm_name);
/* Invariant (m) judges this write of a set when it takes effect, instead of (k). */
bool sim_pools_judges(const json_t *set, const char *method, const json_t *body);
/* Admission keeps users from a warm set, and they learn the name of a claimed one from its claim. */
bool sim_is_for_users(const struct sim_world *world, const struct sim_vm *vm);
/* The guest's present memory descends from one in that list of struct sim_pools. */
bool sim_pools_guest_has(const struct sim_world *world, const struct sim_vm *vm, const char *list);
const json_t *sim_pool(const struct sim_world *world);
const json_t *sim_claim(const struct sim_world *world, int number);
const json_t *sim_owner_of(const struct sim_world *world, const json_t *set); /* NULL = it is gone */
bool sim_claim_has_expired(const struct sim_world *world, const json_t *claim);
const char *sim_text(const json_t *object, const char *part, const char *key); /* "" when absent */

/* pools_rest.c. False: the buffer says what has not converged. */
bool sim_pools_rest(struct sim_world *world, char *buffer, size_t bytes);

/* pool_users.c. False = refused. spec: single-quoted fields; a pool that is missing is created with them. */
enum sim_brings { SIM_BRINGS_NOTHING, SIM_BRINGS_VARIABLE, SIM_BRINGS_LIST, SIM_BRINGS_SECRET };
bool sim_user_apply_pool(struct sim_world *world, const char *spec);
bool sim_user_delete_pool(struct sim_world *world);
bool sim_user_claim(struct sim_world *world, int number, enum sim_brings brings);
bool sim_user_pause_claim(struct sim_world *world, int number, bool on);
bool sim_user_delete_claim(struct sim_world *world, int number);
CC_YIELDS void sim_pool_users_run(void *arg);

/* scenarios_pools.c; the last three are for the self-test. */
CC_YIELDS void story_pool_claim(struct sim_world *world);
CC_YIELDS void story_pool_narrowed(struct sim_world *world);
CC_YIELDS void story_pool_empty(struct sim_world *world);
CC_YIELDS void story_pool_edit(struct sim_world *world);
CC_YIELDS void story_pool_gives_way(struct sim_world *world);
CC_YIELDS void story_pool_drain(struct sim_world *world);
CC_YIELDS void story_pool_late_hand_over(struct sim_world *world);
CC_YIELDS void story_pool_late_create(struct sim_world *world);
CC_YIELDS void story_pool_late_delete(struct sim_world *world);
CC_YIELDS void story_pool_deleted(struct sim_world *world);
CC_YIELDS void story_pool_breaks_one_guest(struct sim_world *world);
CC_YIELDS void story_pool_breaks_one_claim(struct sim_world *world);
CC_YIELDS void story_pool_breaks_keeping(struct sim_world *world);

#endif
