/* The time limits in the spec of a set or a claim: spec.lifecycle and spec.fork.deadline. Pure.
 *
 * The spec has the time at which a limit was to end. One that was given as a duration does not count the time during
 * which the installation is stopped, and starts again in a restored backup. status.postponed then maps its time to a
 * later one. An edit of the time leaves that entry without effect. Decoded objects have the time that is in force.
 *
 * A restored fork without `spec.fork.durationSeconds` has at least 24 hours. So has an E2B copy of a snapshot
 * without that field, if its source had a deadline and its pool is unknown. A snapshot's `ttlSecondsAfterFinished`
 * keeps running during `make down`. */
#ifndef CC_API_TIME_LIMIT_H
#define CC_API_TIME_LIMIT_H

#include <jansson.h>

#include "base/time.h"

#define CC_FIELD_POSTPONED "postponed"
#define CC_FIELD_DURATION "durationSeconds"
#define CC_UNKNOWN_DURATION_S 86400 /* for the deadline of a fork of 0.5.0, which recorded none */

struct cc_time_limit {
    struct cc_wall end; /* not set = no limit */
    int64_t duration_s; /* 0 = it was given as a time */
};

/* Of spec.lifecycle or spec.fork, which may be NULL. 0 if it is absent; at most CC_DURATION_SECONDS_MAX. */
int64_t cc_time_limit_duration(const json_t *holder);
/* status: that of the object whose spec has the time `written`; may be NULL. Never earlier than `written`. */
struct cc_wall cc_time_limit_in_force(const json_t *status, struct cc_wall written);
/* The fields of the status that let these limits start again at `start`. NULL if that postpones none. New reference. */
json_t *cc_time_limits_restart(const struct cc_time_limit *limits, size_t count, struct cc_wall start);

#endif
