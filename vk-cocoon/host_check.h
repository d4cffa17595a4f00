/* Checks whether the host can run a guest, for the Node's condition VMHostReady (meta/host_fitness.h).
 *
 * False keeps new guests away, so it needs a cause that stops all of them. A cause that may stop only some is reported
 * with True and the reason Degraded. Each check also corrects the CPU weight of the guests' slice.
 *
 * If the CLI is a wrapper script, vk-cocoon does not check for KVM, programs or firmware. */
#ifndef VK_HOST_CHECK_H
#define VK_HOST_CHECK_H

#include "network/guest_options.h"
#include "kernel/probe.h"
#include "node/node_object.h"
#include "qemu_check.h"
#include "runtime/host_namespaces.h"

#define VK_HOST_CHECK_MS 10000
#define VK_KERNEL_RECHECK_MS 60000 /* while a feature is missing, since each attempt makes the kernel run modprobe */

/* The caller sets the fields up to `namespaces`, which are borrowed, and zeroes the rest. Paths are the host's. */
struct vk_host_check {
    const char *root;                                       /* the host's "/" for this process */
    const char *cli, *macos_cli, *hypervisor, *firecracker; /* each a path, or a name to find in search_path */
    const char *search_path, *root_directory, *cni_directory;
    const char *slice;                              /* the guests' cgroup, as this process reaches it; may be NULL */
    struct vk_qemu_check *qemu;                     /* NULL = not checked */
    const struct vk_guest_network_options *network; /* decides what the kernel needs; NULL = that is not checked */
    const struct vk_host_namespaces_options *namespaces; /* NULL = this process is in them */

    struct vk_node_condition condition;
    char message[VK_NODE_PROBLEM_BYTES];
    struct vk_kernel_report kernel;
    struct cc_mono kernel_checked_at;
    bool is_kernel_checked;
    bool has_erofs;        /* once true, the program is not run again */
    bool has_wrong_weight; /* the last update of the slice's weight failed, which was logged */
};

/* Checks once and updates the condition. */
CC_YIELDS void vk_host_check_run(struct vk_host_check *check);
/* Does so every VK_HOST_CHECK_MS, until the fiber is cancelled. */
CC_YIELDS void vk_host_check_loop(void *check);

#endif
