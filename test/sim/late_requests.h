/* Writes that time out for their sender, and take effect up to SIM_LATE_MAX_MS later, also after its death. */
#ifndef SIM_LATE_REQUESTS_H
#define SIM_LATE_REQUESTS_H

#include "sim.h"

#define SIM_LATE_MAX_MS 55000 /* within the minute after which the API server and common gateways drop a request */

/* True: the request was copied and is held back. The caller responds with a timeout. */
bool sim_late_kube_hold(struct sim_daemon *daemon, const struct cc_kube_exchange *exchange);
/* manifest: NULL = a DELETE. */
bool sim_late_registry_hold(struct sim_daemon *daemon, const char *repository, const char *reference,
                            const char *manifest);
/* Before a write of that tag. An operator's earlier PUT of :hibernate goes to late_writes.c, which delivers it when it
 * does the most harm. */
void sim_late_registry_overtake(struct sim_world *world, const char *repository, const char *reference);
/* Carries out those that are due. */
CC_YIELDS void sim_late_requests_tick(struct sim_world *world);

#endif
