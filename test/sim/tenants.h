/* A second namespace, which is deleted and created again, and invariant (t): no guest of a later tenant comes up with
 * the memory of an earlier one, and none of its snapshots lists a pack with such memory. The ledger does not follow
 * these guests. The operator knows the namespaces' UIDs only in runs that have this one. */
#ifndef SIM_TENANTS_H
#define SIM_TENANTS_H

#include "sim.h"

/* One seed in four with a registry has the namespace, and each scenario named "tenant-...". */
void sim_tenants_build(struct sim_world *world);
/* Acts as the namespace controller and lets the guests work. This and the next also accept a run without tenants. */
void sim_tenants_tick(struct sim_world *world);
bool sim_tenants_rest(const struct sim_world *world, char *buffer, size_t bytes);
/* Adds the names of the repositories that the tenants' guests use. */
void sim_tenants_repositories(struct cc_arena *arena, struct cc_strlist *out);
/* A fiber of tenants who follow each other while faults are on. */
CC_YIELDS void sim_tenants_run(void *world);

#endif
