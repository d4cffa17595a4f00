/* Invariant (s): while its set lives, a guest that has run is removed only once it is saved, and that save stays for
 * 24 hours. It reads the API objects, the registry and the ledger, and nothing that the operator says about a guest. */
#ifndef SIM_SAVES_H
#define SIM_SAVES_H

#include "sim.h"

/* Follows what the users give up. Call it after each change of the API server. */
void sim_saves_observe(struct sim_world *world);
/* Whether the set has had `snapshotPolicy: never` while the guest's terminating pod was on a full disk. That is how a
 * user deletes a guest whose save does not fit, although the pod keeps its policy (docs/reference/capacity.md). */
bool sim_saves_is_waived(const struct sim_world *world, const struct sim_vm *vm);
/* A node is about to remove that VM of the guest, which is no stray. */
void sim_saves_check_remove(struct sim_daemon *node, struct sim_vm *vm, const struct fake_vm *live);
/* A VM of the guest has come up with that memory, and so takes over from the saves that it includes. */
void sim_saves_note_birth(const struct sim_world *world, struct sim_vm *vm, uint64_t memory);
/* A user is about to delete the CocoonSnapshot, and so gives up the saves in it. snapshot may be NULL. */
void sim_saves_give_up(struct sim_world *world, const json_t *snapshot);
/* Returns false, and says why in the buffer, if a save is gone or will not stay for 24 hours. */
bool sim_saves_rest(struct sim_world *world, char *buffer, size_t bytes);

#endif
