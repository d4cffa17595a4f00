/* The conditions of a status whose only condition is Ready. Pure. */
#ifndef CC_API_READY_CONDITION_H
#define CC_API_READY_CONDITION_H

#include "api/pod.h"

#define CC_CONDITION_FAILED "Failed" /* of a set or claim: while it is True, clients do not wait */
#define CC_READY_MESSAGE_BYTES_MAX 2048

/* Strings are in the arena, and "" when the status has no such condition. */
struct cc_condition cc_ready_condition_decode(const json_t *status, struct cc_arena *arena);
/* Sets status.conditions, unless the condition has no status. */
void cc_ready_condition_encode(const struct cc_condition *ready, json_t *status);
/* Keeps the time of the last transition unless there is one now. Copies the strings, and cuts the message. */
void cc_ready_condition_set(struct cc_condition *ready, bool is_ready, const char *reason, const char *message,
                            struct cc_wall now, struct cc_arena *arena);

#endif
