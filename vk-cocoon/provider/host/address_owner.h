/* Whether the node may connect to an address that a user chose, as that of a static toolbox. Addresses change hands,
 * so each use is checked.
 *
 * The node checks `staticIP` when it starts the pod, and before each probe and forwarded connection. A toolbox whose
 * address is refused has no `podIP` and is not Ready, until the address is free again. */
#ifndef VK_PROVIDER_HOST_ADDRESS_OWNER_H
#define VK_PROVIDER_HOST_ADDRESS_OWNER_H

#include "provider/state/entry.h"

/* How old the knowledge of other hosts' pods may be. Each refresh lists pods at the API server. */
#define VK_ADDRESS_CONNECT_AGE_MS 1000
#define VK_ADDRESS_PROBE_AGE_MS 30000

/* DENIED, with one message for every cause: the address is special, not listed, this host's, or that of another
 * namespace's pod. Any other error: that is unknown. The strings must stay valid across yields. */
CC_YIELDS CC_MUST_USE int vk_address_check(struct vk_provider *provider, const char *namespace, const char *ip,
                                           int64_t age_ms, struct cc_err *err);

#endif
