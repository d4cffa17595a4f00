/* Events and durations of a transition's end, each once. */
#ifndef OP_HIBERNATION_ANNOUNCE_H
#define OP_HIBERNATION_ANNOUNCE_H

#include "hibernation/pass.h"

/* Event Hibernated (Normal, CocoonHibernation): The snapshot is confirmed; once for each hibernate. */
#define OP_EVENT_HIBERNATED "Hibernated"
/* Event WokenActive (Normal, CocoonHibernation): The VM runs again. */
#define OP_EVENT_WOKEN_ACTIVE "WokenActive"
/* Event HibernateTimedOut (Warning, CocoonHibernation): Not confirmed, and no progress reported, for 3 minutes. */
#define OP_EVENT_HIBERNATE_TIMED_OUT "HibernateTimedOut"
/* Event WakeTimedOut (Warning, CocoonHibernation): Not running within 5 minutes. */
#define OP_EVENT_WAKE_TIMED_OUT "WakeTimedOut"

void op_hibernation_declare_metrics(struct op_hibernation *controller, struct cc_metrics *metrics);
/* Announces the end of a transition once: the event by the caller when this is true, the duration here. target: the
 * phase that is about to be written; result: "ok" or "timeout". */
bool op_hibernation_announce(struct op_hibernation_pass *pass, const char *target, const char *result);

#endif
