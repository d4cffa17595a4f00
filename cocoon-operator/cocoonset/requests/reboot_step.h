/* What the parts of the reboot step share, and their writes of the set's record and of status.reboot. */
#ifndef OP_COCOONSET_REQUESTS_REBOOT_STEP_H
#define OP_COCOONSET_REQUESTS_REBOOT_STEP_H

#include "cocoonset/requests/reboot_checks.h"

/* Event Rebooting (Normal, CocoonSet): A reboot was accepted. */
#define OP_EVENT_REBOOTING "Rebooting"
/* Event Rebooted (Normal, CocoonSet): The rebooted guest runs. */
#define OP_EVENT_REBOOTED "Rebooted"
/* Event RebootRefused (Warning, CocoonSet): A reboot was refused, and nothing was changed. */
#define OP_EVENT_REBOOT_REFUSED "RebootRefused"
/* Event RebootFailed (Warning, CocoonSet): A reboot that had begun could not be completed. */
#define OP_EVENT_REBOOT_FAILED "RebootFailed"

struct op_reboot_step {
    struct op_pass *pass;
    struct op_reboot next; /* the record, with the changes that are not stored yet */
    const char *pod_name, *vm_name;
    struct op_owned_pod *main; /* NULL = it has no pod */
    bool ends;                 /* the reconcile ends, and another follows */
};

/* Makes status.reboot follow the stored record. */
CC_YIELDS CC_MUST_USE int op_reboot_show(struct op_pass *pass, struct cc_err *err);
/* Stores step->next with that stage, reason and message. The same write merges take_patch, which may be NULL, into the
 * set. step->ends is true once the write has taken effect. */
CC_YIELDS CC_MUST_USE int op_reboot_store(struct op_reboot_step *step, enum op_reboot_stage stage,
                                          struct op_reboot_obstacle why, json_t *take_patch, struct cc_err *err);
/* Stores step->next if only its history has changed. The reconcile continues. */
CC_YIELDS CC_MUST_USE int op_reboot_store_history(struct op_reboot_step *step, struct cc_err *err);
/* Returns the time since this process first passed is_stalled after the last op_reboot_store, or 0 if it has not. */
int64_t op_reboot_stalled_ms(const struct op_reboot_step *step, bool is_stalled);
/* Notes in step->next that the spec's sizes are not applied. */
void op_reboot_decline_sizes(struct op_reboot_step *step, struct op_reboot_obstacle why);
/* Returns why the guest must not run, apart from spec.suspend and idleness, or NULL. */
const char *op_reboot_find_hold(const struct op_reboot_step *step);

#endif
