/* Short-lived sets whose image is a tag of another set's guest. The ledger watches that guest, not the clone. */
#ifndef SIM_TAG_CLONES_H
#define SIM_TAG_CLONES_H

#include "sim.h"

/* Creates such a set on the node of the guest's pod, if it has one; then suspends and deletes it, with a pause of
 * step_ms before each. Gives the memory that the clone ran with; 0 = it did not start. */
CC_YIELDS uint64_t sim_clone_tag(struct sim_world *world, const struct sim_vm *source, const char *tag,
                                 int64_t step_ms);
CC_YIELDS void sim_tag_clones_run(void *arg);
/* False: a clone is left, or the base that one has made of a tag that is gone. */
bool sim_tag_clones_rest(struct sim_world *world, char *buffer, size_t bytes);

#endif
