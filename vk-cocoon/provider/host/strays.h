/* Strays: VMs that an earlier pod of their name left here, when it was deleted by force or with its Node. A create
 * adopts them. But the guest may have gone on elsewhere and be hibernated by now: the adopted VM would be called ready,
 * and the operator would drop the guest's tag for it. So the VM is set aside (host/set_aside.h) or, if its owner is
 * unknown, both are kept until an administrator decides.
 *
 * No clock can tell a stray from the pod's own VM; the order of two steps does. No VM is started for a pod before
 * it has a lifecycle state at the API server, and it gets none while a stray is in its way. */
#ifndef VK_PROVIDER_HOST_STRAYS_H
#define VK_PROVIDER_HOST_STRAYS_H

#include "api/pod.h"
#include "provider/state/context.h"

/* Call before a VM is taken for this managed pod by its name. After an error the pod must get no lifecycle state.
 * CONFLICT: the VM is an earlier pod's, and this one may not have it. Any other error: that is unknown. */
CC_YIELDS CC_MUST_USE int vk_stray_check(struct vk_provider *provider, const struct cc_pod *pod, struct cc_err *err);

#endif
