/* What a host may lack because its cocoon CLI is older. cli_features.c lists the commands and flags of each. */
#ifndef VK_RUNTIME_FEATURES_H
#define VK_RUNTIME_FEATURES_H

#include "base/attributes.h"
#include "base/error.h"

/* Bits of a mask. */
enum vk_feature {
    VK_FEATURE_GUESTS = 1 << 0, /* the only one that the Node needs to be Ready */
    VK_FEATURE_CPU_LIMITS = 1 << 1,
    VK_FEATURE_HIBERNATE = 1 << 2,
    VK_FEATURE_RESTORE_MODE = 1 << 3,
    VK_FEATURE_RECLAIM = 1 << 4,
    VK_FEATURE_EXEC = 1 << 5,
    VK_FEATURE_LOGS = 1 << 6,
    VK_FEATURE_NICS = 1 << 7,
    VK_FEATURE_FROM_DIR = 1 << 8,
    VK_FEATURE_CLONE_PULL = 1 << 9,
    VK_FEATURE_BUFFERED_IO = 1 << 10,
    VK_FEATURE_DESCRIPTION = 1 << 11,
    VK_FEATURE_EVENTS = 1 << 12,
    VK_FEATURE_PASSWORD = 1 << 13,
    VK_FEATURE_JSON_OUTPUT = 1 << 14,
    VK_FEATURE_STDIN_FLAG = 1 << 15,
    VK_FEATURE_TAGGED_NAMES = 1 << 16, /* ':' and '/' in the name of a snapshot */
};

struct vk_runtime;
/* CC_UNSUPPORTED, with what is missing and the version to install, if the host is known to lack the feature. */
CC_MUST_USE int vk_runtime_require(const struct vk_runtime *runtime, enum vk_feature feature, struct cc_err *err);

#endif
