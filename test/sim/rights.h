/* The chart's roles, read from its templates. A Role counts in every namespace and for every name. */
#ifndef SIM_RIGHTS_H
#define SIM_RIGHTS_H

#include "sim.h"

/* False, and a violation, if no role of the daemon allows the request. */
bool sim_rights_allow(struct sim_daemon *daemon, const char *method, const char *path);

#endif
