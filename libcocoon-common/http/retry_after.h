/* The header Retry-After (RFC 9110 10.2.3). */
#ifndef CC_HTTP_RETRY_AFTER_H
#define CC_HTTP_RETRY_AFTER_H

#include <stdint.h>

/* Returns the delay that `value` asks for, at most a day, or 0 if it is NULL, malformed or in the past. A date in
 * `value` is compared with `date`, the Date header of the same response, and never with our clock. Without that header,
 * a date gives 0. Pure. */
int64_t cc_retry_after_ms(const char *value, const char *date);

#endif
