/* Judges the packets of one guest. It has a flow for each connection whose label does not say enough. No I/O but
 * through vk_label_store. Nothing yields. */
#ifndef VK_NAMES_FLOWS_H
#define VK_NAMES_FLOWS_H

#include "names/flow.h"

/* Beyond it, the flows that have been idle longest are forgotten, and their connections are reset when they go on. */
#define VK_FLOWS_BYTES_MAX ((size_t)4 << 20)
#define VK_DENIAL_BYTES 400

/* The kernel's labels. ends: from the guest to the server. NOT_FOUND: the connection is not tracked, or not yet. */
struct vk_label_store {
    CC_NO_YIELD int (*read_label)(void *ctx, struct vk_ends ends, struct vk_label *ret);
    CC_NO_YIELD int (*write_label)(void *ctx, struct vk_ends ends, struct vk_label label);
    void *ctx;
};

/* Zeroed storage with a store is empty. */
struct vk_flows {
    struct vk_label_store store;
    size_t bytes;
    struct vk_tracked_flow *table; /* private */
};

/* With VK_REFUSE, the rules reject the packet when they see it again. ret_denial: a message for the guest's owner, or
 * "". */
enum vk_verdict vk_flows_judge(struct vk_flows *flows, const struct vk_packet *packet, bool is_from_guest,
                               const struct cc_egress *list, char ret_denial[VK_DENIAL_BYTES]);
/* Leaves it empty. */
void vk_flows_done(struct vk_flows *flows);

#endif
