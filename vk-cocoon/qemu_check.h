/* The part of the condition VMHostReady that concerns cocoon-qemu: emulation, the CPU model, and guests on an older
 * QEMU.
 *
 * A pod that is pinned to a host that may not emulate can still resume or clone a snapshot that was taken in
 * emulation. If root removes KVM from a running host, guests that boot before the agent's next check are emulated.
 * Until `cocoon-qemu host describe` has succeeded once, the host starts no new guest. */
#ifndef VK_QEMU_CHECK_H
#define VK_QEMU_CHECK_H

#include "cli_check.h"
#include "kube/client.h"

/* The caller sets the fields up to `requires_kvm`, which are borrowed, and zeroes the rest. */
struct vk_qemu_check {
    const struct vk_cli_check *cli_check;
    const struct cc_kube *kube;
    const char *node;  /* the Node whose label can allow emulation */
    bool requires_kvm; /* VK_REQUIRE_KVM */

    bool has_label; /* as last read */
};

/* Returns the finding, with its message in the arena; the status is NULL without one. While it is False, the runtime
 * also refuses to boot VMs, because a taint does not stop pods that are already bound. root: the host's "/". */
CC_YIELDS struct vk_node_condition vk_qemu_check_run(struct vk_qemu_check *check, const char *root,
                                                     struct cc_arena *arena);

#endif
