/* The refusal of a request because another operation holds the pod. It is retried, but is no failure of the pod, so
 * neither its status nor an event shows it. */
#ifndef VK_PROVIDER_STATE_BUSY_H
#define VK_PROVIDER_STATE_BUSY_H

#include <stdio.h>

#include "base/error.h"

#define VK_POD_BUSY "Busy" /* err->reason */

/* Marks err, which may be NULL, and returns rc. */
static inline int vk_busy(struct cc_err *err, int rc) {
    if (err)
        snprintf(err->reason, sizeof err->reason, "%s", VK_POD_BUSY);
    return rc;
}

#endif
