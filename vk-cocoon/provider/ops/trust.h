/* The part of an environment attempt (environment.h) for a pod that names a credential: its guest must trust the egress
 * CA, and the proxy must have its keys. A guest keeps the CA when its pod no longer names one.
 * Errors: UNAVAILABLE may pass within seconds; others need a change by the user. */
#ifndef VK_PROVIDER_OPS_TRUST_H
#define VK_PROVIDER_OPS_TRUST_H

#include "meta/env_report.h"
#include "provider/ops/op.h"

/* Calls the guest unless report->ca shows that it has the present roots. Sets `ca` and `ca_problem`, in op's arena. */
CC_YIELDS CC_MUST_USE int vk_trust_install(struct vk_op *op, struct cc_env_report *report, struct cc_err *err);
/* After a successful vk_trust_install. */
CC_YIELDS CC_MUST_USE int vk_trust_await_proxy(struct vk_op *op, struct cc_err *err);

/* Between these calls, a change of a pod's credentials or of the roots refreshes its status and leads to an attempt. */
void vk_trust_watch(struct vk_provider *provider);
void vk_trust_unwatch(struct vk_provider *provider);

#endif
