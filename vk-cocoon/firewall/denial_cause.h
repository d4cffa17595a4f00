/* Why the rules deny a flow, and which setting would allow it. It follows the order of the rendered rules. Pure. */
#ifndef VK_FIREWALL_DENIAL_CAUSE_H
#define VK_FIREWALL_DENIAL_CAUSE_H

#include "firewall/model.h"

struct vk_flow {
    enum cc_direction direction;
    uint32_t peer;
    uint8_t protocol;
    uint16_t port; /* of the receiver; 0 for a protocol without ports */
};

/* A clause with the cause and the remedy, in the arena; NULL if the guest's present rules allow the flow. The guest has
 * a pod. Tenants read the result, so it does not name the peer's namespace. */
const char *vk_denial_cause(const struct vk_model *model, const struct vk_firewall_guest *guest, struct vk_flow flow,
                            struct cc_arena *arena);

#endif
