/* Keeps a snapshot that cannot be, or stay, :latest. */
#ifndef VK_PROVIDER_HOST_SUPERSEDED_H
#define VK_PROVIDER_HOST_SUPERSEDED_H

#include "provider/state/context.h"

/* cc_snapshot_keep, with the Warning "<what> is kept as ..." about that pod, which may be gone. NOT_FOUND: the registry
 * does not have all of the snapshot. */
CC_YIELDS CC_MUST_USE int vk_superseded_keep(struct vk_provider *provider, const struct cc_object_meta *pod,
                                             const char *vm_name, const char *reference, const char *what,
                                             struct cc_err *err);

#endif
