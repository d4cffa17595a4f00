/* Keeps a systemd unit on the host that delays a shutdown until the guests are saved (shutdown_unit.sh), and reports
 * that in the Node's condition VMShutdownProtected (meta/host_fitness.h). The unit outlives this process, and saves the
 * guests itself if no agent runs. It lasts until the next boot, after which no guest runs before an agent has started.
 *
 * The unit also takes over if the agent has not finished after 10 minutes. It cannot save Windows guests. */
#ifndef VK_SHUTDOWN_UNIT_H
#define VK_SHUTDOWN_UNIT_H

#include "node/node_object.h"
#include "options.h"
#include "runtime/host_namespaces.h"

#define VK_SHUTDOWN_UNIT_CALL_MS 30000
#define VK_SHUTDOWN_UNIT_POLL_MS 60000

/* The caller sets the fields up to `is_service`, which are borrowed, and zeroes the rest. */
struct vk_shutdown_unit {
    const struct vk_options *options;
    const char *root;                                    /* the host's "/" for this process */
    const struct vk_host_namespaces_options *namespaces; /* NULL = this process is in them */
    bool is_service;                                     /* systemd has started this process as a service */

    struct vk_node_condition condition;
    char message[VK_NODE_PROBLEM_BYTES];
};

/* Starts the unit unless it is active, or removes it if the options turn the saves off, and updates the condition.
 * Call it with the host's lock, and before any guest is resumed. The only error is UNAVAILABLE: the host is shutting
 * down, so a guest that resumed now would lose its memory. */
CC_YIELDS CC_MUST_USE int vk_shutdown_unit_arrange(struct vk_shutdown_unit *unit, struct cc_err *err);
/* Repeats that every VK_SHUTDOWN_UNIT_POLL_MS, until the fiber is cancelled. */
CC_YIELDS void vk_shutdown_unit_loop(void *unit);

#endif
