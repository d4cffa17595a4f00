/* Invariant (y): a fork is never less restricted or longer-lived than its source, unless its user said so.
 *
 * - The spec that the operator completes has the source's domain list, denial of ingress, pod labels and time limit, as
 *   they were at some moment between the request for the snapshot and its capture. Only the set's own fields differ.
 * - No copy leaves the phase Pending while a NetworkPolicy selects only its source, unless its spec accepts that. */
#ifndef SIM_INHERITANCE_H
#define SIM_INHERITANCE_H

#include "sim.h"

/* Before the request for a snapshot from which copies will be made. It replaces the earlier source. */
void sim_inheritance_follow(struct sim_world *world, const char *snapshot, const char *set);
/* Creates or deletes the NetworkPolicy that selects that source by its name. */
void sim_user_select_source(struct sim_world *world, bool on);
/* After a user has created a set from that snapshot. */
void sim_inheritance_note_copy(struct sim_world *world, const char *name);
/* A set with only spec.copyOf, and `more` as in sim_set_spec. */
bool sim_user_copy(struct sim_world *world, const char *name, const char *more);
bool sim_is_incomplete(const json_t *set);
/* Judges the operator's write of a spec. False unless the set is incomplete. */
bool sim_inheritance_completes(struct sim_world *world, const json_t *set, const json_t *patch);
void sim_inheritance_observe(struct sim_world *world);

#endif
