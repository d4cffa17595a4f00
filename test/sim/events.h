/* The events that a story's namespace has got. */
#ifndef SIM_EVENTS_H
#define SIM_EVENTS_H

#include "sim.h"

bool story_has_event(const struct sim_world *world, const char *reason);

#endif
