/* Events and durations of a transition's end, each once. */
#ifndef OP_HIBERNATION_ANNOUNCE_H
#define OP_HIBERNATION_ANNOUNCE_H

#include "hibernation/pass.h"

#define OP_EVENT_HIBERNATED "Hibernated"
#define OP_EVENT_WOKEN_ACTIVE "WokenActive"
#define OP_EVENT_HIBERNATE_TIMED_OUT "HibernateTimedOut"
#define OP_EVENT_WAKE_TIMED_OUT "WakeTimedOut"

void op_hibernation_declare_metrics(struct op_hibernation *controller, struct cc_metrics *metrics);
/* Announces the end of a transition once: the event by the caller when this is true, the duration here. target: the
 * phase that is about to be written; result: "ok" or "timeout". */
bool op_hibernation_announce(struct op_hibernation_pass *pass, const char *target, const char *result);

#endif
