/* A node's firewall, for which every guest needs rules, and invariant (l). */
#ifndef SIM_ISOLATION_H
#define SIM_ISOLATION_H

#include "network/isolation.h"
#include "sim.h"

struct vk_isolation sim_isolation_port(struct sim_daemon *daemon);
bool sim_is_disconnected(const struct sim_daemon *daemon, const struct vk_vm *vm);
/* Before a run, clone or restore reaches the host. */
void sim_check_launch(struct sim_daemon *daemon, const char *vm);
/* Before a start, which for a running VM only ends a pause. */
void sim_check_start(struct sim_daemon *daemon, const char *vm);

#endif
