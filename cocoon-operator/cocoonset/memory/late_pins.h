/* A pin that arrives late misses the clean-up of its snapshot. So a set's pins are listed once more when no such write
 * can arrive any longer: after a timeout, and after a change of leader. */
#ifndef OP_COCOONSET_MEMORY_LATE_PINS_H
#define OP_COCOONSET_MEMORY_LATE_PINS_H

#include "cocoonset/pass/pass.h"

/* At the end of every reconcile: schedules that sweep if one is needed. */
void op_late_pins_schedule(struct op_pass *pass);
/* Once the records are stored. If the sweep is due, deletes the pins of guests that run, or that are hibernated on
 * another pinned snapshot. A failure is logged and retried. */
CC_YIELDS void op_late_pins_sweep(struct op_pass *pass);
/* Schedules a sweep for when a write that has just timed out can no longer arrive. */
void op_late_pins_expect(struct op_pass *pass);

#endif
