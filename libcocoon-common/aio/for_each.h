/* A loop whose turns wait side by side, such as requests to one server. */
#ifndef CC_AIO_FOR_EACH_H
#define CC_AIO_FOR_EACH_H

#include <stddef.h>

#include "aio/fiber.h"

typedef CC_YIELDS int (*cc_each_fn)(void *ctx, size_t number, struct cc_err *err);
/* Calls fn for each number below count, in ascending order and in at most at_once (> 0) fibers. The first error cancels
 * the other calls and is returned. No call outlasts this function. */
CC_YIELDS CC_MUST_USE int cc_for_each(size_t count, size_t at_once, cc_each_fn fn, void *ctx, struct cc_err *err);

#endif
