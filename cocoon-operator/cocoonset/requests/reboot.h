/* Reboots the main agent from its disk, for a request (meta/reboot.h) or an edit of its size. The set's record has the
 * stage (guest/reboot.h), status.reboot follows the record, and every step can be repeated.
 *
 * This step only advances the record. plan/decide.h hibernates the guest and replaces its pod, as for other edits. Up
 * to the boot the guest keeps its memory, so a reboot that fails leaves it as it was.
 *
 * A reboot waits for an eviction that is under way, and for another client's reboot. If a ResourceQuota with scopes
 * refuses the new pod, the guest resumes with its old size after 3 minutes. */
#ifndef OP_COCOONSET_REQUESTS_REBOOT_H
#define OP_COCOONSET_REQUESTS_REBOOT_H

#include "cocoonset/pass/pass.h"

/* Call it before the suspend and the decisions, which depend on its result. *ret_ends is true if it has changed the
 * record or deleted a pod; another reconcile then follows. */
CC_YIELDS CC_MUST_USE int op_step_reboot(struct op_pass *pass, bool *ret_ends, struct cc_err *err);

#endif
