/* A guest's :base as a source for a failover. It is used only if it is the snapshot that the guest's entry in
 * status.guests records, or a later pre-copy from the same pod. Captures write that tag too, and it may be left from an
 * earlier guest. */
#ifndef OP_COCOONSET_MEMORY_RECORDED_BASE_H
#define OP_COCOONSET_MEMORY_RECORDED_BASE_H

#include "cocoonset/pass/pass.h"
#include "guest/source.h"
#include "meta/position.h"
#include "oci/pages.h"
#include "store/copies.h"

#define OP_MARK_RECORDED_BASE "recorded-base" /* the copy's copied-from is "<id of the lost VM>/" and this */

/* A zeroed struct is empty. */
struct op_recorded_base {
    struct cc_base_tag tag;
    struct op_stored snapshot; /* its manifest is NULL if the guest has no such base */
    struct cc_position position;
};
void op_recorded_base_done(struct op_recorded_base *base);

/* Makes no request unless the guest was lost with its host and has a recorded snapshot. An error means unknown. */
CC_YIELDS CC_MUST_USE int op_recorded_base_read(struct op_pass *pass, const struct cc_guest_status *guest,
                                                struct op_recorded_base *ret, struct cc_err *err);
/* Writes the base to :hibernate and stores the loss, unless that tag is at least as new or the guest is discarded.
 * *base must not be empty. If a blob is missing or damaged, this empties *base instead. After an error, try again. */
CC_YIELDS CC_MUST_USE int op_recorded_base_resume(struct op_pass *pass, struct cc_guest_status *guest,
                                                  struct op_recorded_base *base, struct cc_err *err);
/* Does the same for any manifest of the lost VM, which is given in base->snapshot. A copy in format v3 also replaces
 * base->tag. source is what the loss's message calls that snapshot. */
CC_YIELDS CC_MUST_USE int op_resume_as_base(struct op_pass *pass, struct cc_guest_status *guest,
                                            struct op_recorded_base *base, const struct op_offer *offer,
                                            const char *source, struct cc_err *err);

#endif
