#include "runtime/features.h"

#include "runtime/runtime.h"

int vk_runtime_require(const struct vk_runtime *runtime, enum vk_feature feature, struct cc_err *err) {
    return runtime->ops->require ? runtime->ops->require(runtime->ctx, feature, err) : 0;
}
