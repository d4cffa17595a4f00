/* Single flights (aio/sync.h) for work that is useless without a caller. */
#ifndef CC_AIO_FLIGHTS_H
#define CC_AIO_FLIGHTS_H

#include "aio/sync.h"

/* As cc_flights_new, but a run is cancelled when no caller has waited for it for unwanted_ms (> 0). A caller that joins
 * it after that gets UNAVAILABLE. */
struct cc_flights *cc_flights_new_cancelling(struct cc_loop *loop, int64_t unwanted_ms);

#endif
