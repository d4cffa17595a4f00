/* What the source of a move asks of its target (snapshots/prefetch.h). */
#ifndef VK_SNAPSHOTS_PREFETCH_REQUEST_H
#define VK_SNAPSHOTS_PREFETCH_REQUEST_H

#include <stdint.h>

#include "base/attributes.h"
#include "base/error.h"

#define VK_PREFETCH_PATH "/v1/prefetch"
#define VK_PREFETCH_MS_MAX INT64_C(3600000)

struct vk_prefetch_request {
    const char *namespace, *pod; /* borrowed */
    int64_t timeout_ms;          /* 1 to VK_PREFETCH_MS_MAX */
};
struct vk_prefetch_handler {
    CC_YIELDS int (*serve)(void *ctx, const struct vk_prefetch_request *request, struct cc_err *err);
    void *ctx;
};

#endif
