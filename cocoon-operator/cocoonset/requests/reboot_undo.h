/* The undo of a reboot is a capture of the running guest, taken before its command is stopped. It is a discarded
 * CocoonSnapshot, which the record names.
 *
 * A reboot goes on without it if it is refused or fails, or if the guest's setup has failed. The save that is booted is
 * then kept instead, as it also is if its disk may lack a write. */
#ifndef OP_COCOONSET_REQUESTS_REBOOT_UNDO_H
#define OP_COCOONSET_REQUESTS_REBOOT_UNDO_H

#include "cocoonset/requests/reboot_step.h"

#define OP_REBOOT_UNDO_FAILING_MS 60000 /* from its beginning, for a capture that has an error */
#define OP_REBOOT_UNDO_MS 1200000       /* for any capture */

/* For a main pod that has a VM. *ret_is_pending: the command must not be stopped yet. */
CC_YIELDS CC_MUST_USE int op_reboot_take_undo(struct op_reboot_step *step, bool *ret_is_pending, struct cc_err *err);
/* Whether the record's undo is ready. */
bool op_reboot_has_undo(const struct op_reboot_step *step);
/* Deletes an undo that is not ready, once the reboot no longer waits for it. Best effort, since it also expires. */
CC_YIELDS void op_reboot_drop_unfinished_undo(struct op_reboot_step *step);
/* Begins the retention of all that the reboot has kept again. *ret_note names it for a message, or is "". */
CC_YIELDS CC_MUST_USE int op_reboot_renew_undo(struct op_reboot_step *step, const char **ret_note, struct cc_err *err);

#endif
