/* Reviews the VMs that have no pod, lists them on the Node, and takes the administrator's requests from there. After
 * its start, it makes no request while there are none.
 *
 * If an orphan's set exists and has no other guest in its place, the set's next pod on this node adopts the VM. If
 * that pod has a snapshot or another image, or the host is cordoned, the VM is set aside instead. Until then it is
 * disconnected, and no autoscaler removes the host. If the VM's pod had no set, or was gone before an agent of 0.6.0
 * or later ran on the host, the VM stays `Orphaned` and can only be discarded. Any later pod of its name that has no
 * snapshot adopts it. */
#ifndef VK_PROVIDER_RECOVERY_LOST_REVIEW_H
#define VK_PROVIDER_RECOVERY_LOST_REVIEW_H

#include "provider/state/context.h"

/* Runs until cancelled. */
CC_YIELDS void vk_lost_review_loop(void *provider);

#endif
