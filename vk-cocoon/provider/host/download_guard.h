/* Checks that the download of a snapshot fits on the disk, from the sizes in its config. Each download is admitted
 * once, however many pods wait for it. */
#ifndef VK_PROVIDER_HOST_DOWNLOAD_GUARD_H
#define VK_PROVIDER_HOST_DOWNLOAD_GUARD_H

#include "oci/manifest.h"
#include "provider/state/context.h"

/* For vk_snapshots_set_guard. The provider must outlive the downloads. */
struct vk_download_guard vk_download_guard_of(struct vk_provider *provider);
/* Whether this manifest of the VM's repository starts a fork. A pool's guest does not count as a fork, because its
 * snapshot takes the place of a boot. */
bool vk_download_is_for_fork(const struct vk_provider *provider, const char *vm_name,
                             const struct cc_manifest *manifest);

#endif
