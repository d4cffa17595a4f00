/* Invariants (w) and (x): no kept guest goes unasked before its expiry, and none stays after it. They judge the
 * CocoonSnapshots that the operator makes of displaced guests, and the `discarded-` tags. A damaged tag is exempt. */
#ifndef SIM_EXPIRIES_H
#define SIM_EXPIRIES_H

#include "sim.h"

/* A day outlasts every run, so a quarter of the seeds and the scenarios `brief-undo-*` have two minutes. */
int32_t sim_expiries_retention_s(const struct sim_options *options);
bool sim_expiries_are_brief(const struct sim_world *world);

/* After a change of the API server. */
void sim_expiries_observe(struct sim_world *world);
void sim_expiries_before_put(struct sim_world *world, const char *repository, const char *reference);
/* vm may be NULL. */
void sim_expiries_check_tag_delete(struct sim_daemon *daemon, const struct sim_vm *vm, const char *reference);
void sim_expiries_check_delete(struct sim_daemon *daemon, const char *path, const json_t *options);
/* False while a kept guest is about to expire. */
bool sim_expiries_rest(struct sim_world *world, char *buffer, size_t bytes);

#endif
