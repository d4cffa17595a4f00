/* Between the two halves of CocoonSet, for the files of api/ only. */
#ifndef CC_API_COCOONSET_INTERNAL_H
#define CC_API_COCOONSET_INTERNAL_H

#include "api/cocoonset.h"

/* Tolerant: a member of a wrong type reads as absent, since the next status write repairs it. NULL = no status. */
void cc_cocoonset_status_decode(const json_t *json, struct cc_arena *arena, struct cc_cocoonset_status *ret);
/* spec.restore and spec.checkpoints. What the CRD would refuse reads as absent. */
void cc_cocoonset_snapshot_spec_decode(const json_t *spec, struct cc_arena *arena, struct cc_cocoonset *set);
void cc_restore_status_decode(const json_t *json, struct cc_arena *arena, struct cc_restore_status *ret);
/* spec.idle, spec.lifecycle and spec.service with their status, in the same way. */
void cc_cocoonset_sandbox_decode(const json_t *spec, const json_t *status, struct cc_arena *arena,
                                 struct cc_cocoonset *set);
/* Fills set->unreadable, after everything else is decoded. */
void cc_cocoonset_find_unreadable(const json_t *spec, struct cc_cocoonset *set);
/* status.stateLosses, in the arena, and as a new reference. */
struct cc_loss_status *cc_losses_decode(const json_t *array, struct cc_arena *arena, size_t *ret_count);
json_t *cc_losses_encode(const struct cc_loss_status *losses, size_t count);

#endif
