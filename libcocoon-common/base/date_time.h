/* Times as users write them. */
#ifndef CC_BASE_DATE_TIME_H
#define CC_BASE_DATE_TIME_H

#include "base/time.h"

#define CC_DATE_TIME_CLOCK_BYTES 19 /* up to the whole seconds */

/* As cc_rfc3339_parse, and also a comma before the fraction, a fraction of any length, and the year 0000. The result is
 * never "not set": the epoch reads as one nanosecond later. */
bool cc_date_time_parse(const char *text, struct cc_wall *ret);

#endif
