/* The steps that the scenarios of lost guests share. A host is named by its index. */
#ifndef SIM_FAILOVER_STEPS_H
#define SIM_FAILOVER_STEPS_H

#include "sim.h"

#define AWAY_MS 300000 /* for the Node to become Unknown, and for a request of the operator that hangs */
#define POLL_MS 200
#define SLOW_WRITE_MS 15000 /* within the request's timeout */

/* An injected failure may hit the write of the base, so in such a run only the invariant judges the guest. */
void failover_expect(struct sim_world *world, bool holds, const char *what);
CC_YIELDS void failover_hibernate_and_resume(struct sim_world *world);
CC_YIELDS void failover_begin(struct sim_world *world);
const char *failover_name_of(struct sim_world *world, const char *pod);
uint64_t failover_base_of(struct sim_world *world, const char *pod);
uint64_t failover_in_snapshot(struct sim_world *world, const char *snapshot);
CC_YIELDS uint64_t failover_capture(struct sim_world *world, const char *snapshot);
size_t failover_lose_host_of(struct sim_world *world, const char *pod);
CC_YIELDS void failover_taint(struct sim_world *world, size_t host);
CC_YIELDS size_t failover_bring_back(struct sim_world *world, size_t host);
CC_YIELDS size_t failover_complete(struct sim_world *world, size_t host);
void failover_expect_loss(struct sim_world *world, const char *pod, size_t host, const char *cause, const char *part);
void failover_expect_resumed(struct sim_world *world, const char *pod, size_t host, uint64_t memory);
void failover_expect_fresh(struct sim_world *world, const char *pod, size_t host);
/* Borrowed; "" = absent. */
const char *failover_base_manifest(struct sim_world *world);
void failover_expect_capture(struct sim_world *world, size_t host, const char *snapshot, uint64_t memory);
CC_YIELDS void failover_leave_base(struct sim_world *world);
CC_YIELDS void failover_stop_operator(struct sim_world *world, int64_t ms);

#endif
