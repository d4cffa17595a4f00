/* Pre-copies and prefetches. */
#ifndef SIM_PRE_COPY_H
#define SIM_PRE_COPY_H

#include "sim.h"
#include "snapshots/prefetch_request.h"

#define SIM_PRE_COPY_MS 120000

/* node.c: that node serves the request in a fiber of its own, which outlives the caller and ends with the node. */
CC_YIELDS int sim_node_prefetch(struct sim_daemon *daemon, const struct vk_prefetch_request *request,
                                struct cc_err *err);

CC_YIELDS void story_pre_copy_move(struct sim_world *world);
CC_YIELDS void story_pre_copy_drain(struct sim_world *world);
CC_YIELDS void story_pre_copy_cancelled(struct sim_world *world);
CC_YIELDS void story_pre_copy_killed(struct sim_world *world);
CC_YIELDS void story_pre_copy_suspended(struct sim_world *world);
CC_YIELDS void story_pre_copy_deleted(struct sim_world *world);
CC_YIELDS void story_pre_copy_stalled(struct sim_world *world);
CC_YIELDS void story_pre_copy_shutdown(struct sim_world *world);
CC_YIELDS void story_pre_copy_late(struct sim_world *world);
CC_YIELDS void story_prefetch_refused(struct sim_world *world);

#endif
