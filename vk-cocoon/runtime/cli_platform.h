/* The platforms (meta/platform.h) of this host and of its snapshots, as cocoon-qemu reports them. Of the cocoon CLI's
 * hypervisors, it is only known that a guest cannot change its CPU's vendor. */
#ifndef VK_RUNTIME_CLI_PLATFORM_H
#define VK_RUNTIME_CLI_PLATFORM_H

#include "runtime/cocoon_cli.h"

/* of_qemu: the traits that cocoon-qemu has reported, which are copied; NULL for the cocoon CLI. */
void vk_cli_platform_update(struct vk_cocoon_cli *cli, const char *of_qemu);
/* Whether a host with KVM also resumes emulated guests. At first it does not. */
void vk_cli_platform_allow_emulation(struct vk_cocoon_cli *cli, bool is_allowed);

/* As in vk_runtime_ops. */
const char *vk_cli_platform(void *ctx);
CC_YIELDS int vk_cli_snapshot_platform(void *ctx, const char *snapshot, const char *directory, struct cc_arena *arena,
                                       const char **ret, struct cc_err *err);

#endif
