/* Runs of one story that differ in one call share everything before that call. So the story is played once, and the
 * process forks at each call that is to fail. */
#ifndef SIM_BRANCH_H
#define SIM_BRANCH_H

#include "sim.h"

struct sim_branches {
    const struct sim_scenario *scenario;
    uint64_t seed;
    const uint8_t *ways; /* by call number, from 1 to calls: bit 1 << enum sim_way for each run */
    uint64_t calls;
    unsigned processes;
    /* Called in the first process for each run, in order of arrival. False: no further run is started. */
    bool (*done)(void *ctx, uint64_t call, enum sim_way way, const struct sim_result *result);
    void *ctx;
};
/* Each run is the one that `sim --scenario NAME --call N --way W` replays. A process that dies fails its run. */
void sim_branches_run(const struct sim_branches *branches);

#endif
