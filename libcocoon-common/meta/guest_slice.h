/* The cgroup v2 that holds the guests of a host, COCOON_CGROUP_PARENT. It competes for the CPU with the kubelet's
 * cgroup, whose weight grows with the host's cores, so its own weight must grow with its guests.
 *
 * With cgroup v2, `node.cgroupParent` gets the sum of its running guests' `cpu.weight`, within 100 to 10,000. A
 * cgroup that also has children of other programs is left alone. */
#ifndef CC_META_GUEST_SLICE_H
#define CC_META_GUEST_SLICE_H

#include <stdbool.h>

#define CC_CGROUP_WEIGHT_DEFAULT 100
#define CC_CGROUP_WEIGHT_MAX 10000
/* The slice's child cgroup for the runtime's own processes. Each guest has its own child, vm-ID.scope. */
#define CC_SLICE_CLI_SCOPE "vk-cocoon-cli.scope"
#define CC_SLICE_PROXY_SCOPE "vk-cocoon-proxy.scope" /* for the credential proxy */

/* Gives the slice at that path the sum of the weights of its guests that have a process, but at least the default and
 * at most the maximum. Call it after each change; concurrent callers need no lock. It leaves a slice alone that is
 * missing, has no CPU controller, or has a child of another program. False, with errno, if a write fails. Does not
 * yield. */
bool cc_guest_slice_update_weight(const char *slice);

#endif
