/* A node autoscaler with the rules of cluster-autoscaler, and its scenario. */
#ifndef SIM_AUTOSCALER_H
#define SIM_AUTOSCALER_H

#include "sim.h"

/* Of guards and placeholders, to which the rules for guests' pods do not apply. */
#define SIM_GUARD_NAMESPACE "guards"

/* The operator then runs its host controller, and agents wait for their host's protection. */
bool sim_is_autoscaled(const struct sim_world *world);
/* What the chart installs. Before the daemons start. */
void sim_autoscaler_install(struct sim_world *world);
CC_YIELDS void story_autoscaler(struct sim_world *world);

#endif
