/* Placement by platform. Every snapshot needs one kind of CPU. A host has it, has another, or states no platform. One
 * that has it may still fail to load the snapshot. */
#ifndef SIM_PLATFORMS_H
#define SIM_PLATFORMS_H

#include "sim.h"

/* As in vk_runtime_ops; ctx is the fake_host. */
const char *sim_platform(void *ctx);
int sim_snapshot_platform(void *ctx, const char *snapshot, const char *directory, struct cc_arena *arena,
                          const char **ret, struct cc_err *err);
/* Fails as cocoon-qemu's clone does if this host's hypervisor cannot load the snapshot. */
int sim_platforms_load(const struct fake_host *host, const char *snapshot, struct cc_err *err);
/* Changes the hosts' kinds until the faults end. */
CC_YIELDS void sim_platforms_vary(struct sim_world *world, struct sim_random *draw);

/* Whether the pod's required node affinity admits a Node with these labels. */
bool sim_affinity_admits(const json_t *pod, const json_t *labels);
/* Invariant (i). manifest: that the pod resumes. */
void sim_platforms_check_clone(struct sim_daemon *daemon, const char *snapshot);
void sim_platforms_check_new_pod(struct sim_daemon *daemon, const json_t *pod, const char *manifest);

CC_YIELDS void story_unlike_host(struct sim_world *world);
CC_YIELDS void story_unlike_host_refuses(struct sim_world *world);
CC_YIELDS void story_cpu_replaced(struct sim_world *world);
CC_YIELDS void story_snapshot_not_loaded(struct sim_world *world);

#endif
