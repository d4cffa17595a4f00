/* The provider as the pod controller sees it: a seam, so that the controller is tested against a recording one. The
 * real one is provider/provider.h, whose comments hold here. */
#ifndef VK_PODS_POD_PROVIDER_H
#define VK_PODS_POD_PROVIDER_H

#include <stddef.h>

#include "api/pod.h"
#include "base/attributes.h"
#include "base/error.h"
#include "kube/watch_cache.h"
#include "provider/provider.h"

struct vk_pod_provider_ops {
    /* NOT_FOUND from delete counts as success. */
    CC_YIELDS int (*create)(void *ctx, const struct cc_pod *pod, struct cc_err *err);
    CC_YIELDS int (*update)(void *ctx, const struct cc_pod *pod, struct cc_err *err);
    CC_YIELDS int (*delete_pod)(void *ctx, const struct cc_pod *pod, struct cc_err *err);
    /* New references. */
    CC_NO_YIELD const struct cc_pod *(*get)(void *ctx, const char *namespace, const char *name);
    CC_NO_YIELD void (*list)(void *ctx, struct cc_object_list *ret);
    CC_NO_YIELD void (*observe)(void *ctx, const struct cc_pod *pod);
    CC_NO_YIELD void (*observe_gone)(void *ctx, const struct cc_pod *pod); /* may be NULL */
    CC_NO_YIELD void (*recheck_status)(void *ctx, const struct cc_pod *pod);
    CC_NO_YIELD size_t (*busy)(void *ctx);
    CC_NO_YIELD void (*on_delete_due)(void *ctx, CC_NO_YIELD void (*fn)(void *fn_ctx, const char *key),
                                      void *fn_ctx); /* may be NULL */
    CC_NO_YIELD void (*on_long_wait)(void *ctx, CC_NO_YIELD void (*fn)(void *fn_ctx, const char *key),
                                     void *fn_ctx); /* may be NULL */
};
struct vk_pod_provider {
    const struct vk_pod_provider_ops *ops;
    void *ctx;
};

struct vk_pod_provider vk_pod_provider_of(struct vk_provider *provider);

#endif
