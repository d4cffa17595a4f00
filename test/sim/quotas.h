/* The namespace's ResourceQuota on the number of pods and of CocoonSnapshots. */
#ifndef SIM_QUOTAS_H
#define SIM_QUOTAS_H

#include "sim.h"

/* True: the API server responds with 403. As there, also to a dry run, and before it looks for an object of that name.
 */
bool sim_quota_refuses(struct sim_world *world, const char *method, const char *path);
/* Leaves capacity for `spare` more objects than exist. */
void sim_quota_set(struct sim_world *world, enum sim_quota_kind kind, size_t spare);
void sim_quota_remove(struct sim_world *world, enum sim_quota_kind kind);
/* An administrator changes them while faults are on. That of snapshots may stay: no guest may depend on it. */
CC_YIELDS void sim_quotas_run(void *arg);

#endif
