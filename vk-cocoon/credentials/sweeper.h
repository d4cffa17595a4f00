/* Periodically frees the proxy's memory that stalled connections hold, by budget.h or, as a last resort, by
 * killing the proxy. */
#ifndef VK_CREDENTIALS_SWEEPER_H
#define VK_CREDENTIALS_SWEEPER_H

#include "credentials/proxy_process.h"

/* The caller cancels and joins the fiber before it frees the process. */
struct cc_fiber *vk_sweeper_start(struct cc_loop *loop, struct vk_proxy_process *process);

#endif
