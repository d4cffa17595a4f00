/* Periodically resets the proxy's connections that budget.h chooses. */
#ifndef VK_CREDENTIALS_SWEEPER_H
#define VK_CREDENTIALS_SWEEPER_H

#include "aio/loop.h"

/* The caller cancels and joins the fiber. */
struct cc_fiber *vk_sweeper_start(struct cc_loop *loop);

#endif
