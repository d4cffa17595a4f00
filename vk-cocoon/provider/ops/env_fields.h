/* The fields of a pod that valueFrom.fieldRef can name. Pure. */
#ifndef VK_PROVIDER_OPS_ENV_FIELDS_H
#define VK_PROVIDER_OPS_ENV_FIELDS_H

#include "api/pod.h"

/* Borrowed. The addresses are the node's own knowledge, since the pod's status lags; "" = none yet. */
struct vk_env_subject {
    const struct cc_pod *pod;
    const char *pod_ip, *host_ip;
};

/* Borrowed from the subject. "" for a label or annotation that the pod lacks; NULL for an unknown path. */
const char *vk_env_field(const struct vk_env_subject *subject, const char *path);

#endif
