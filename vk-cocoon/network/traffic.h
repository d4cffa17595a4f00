/* The port that tells whether a guest's connections carry data. No function yields. */
#ifndef VK_NETWORK_TRAFFIC_H
#define VK_NETWORK_TRAFFIC_H

#include "runtime/runtime.h"

struct vk_probed_ports;
struct vk_traffic_watch;
struct vk_traffic_ops {
    /* *watch begins as NULL, and is replaced when the VM has another process or other NICs. True when data was carried
     * since the last call, and when the watch is new. A VM that cannot be watched is logged once, and gives false until
     * it can. */
    CC_NO_YIELD bool (*poll)(struct vk_traffic_watch **watch, const struct vk_vm *vm,
                             const struct vk_probed_ports *probed);
    /* A watch keeps the VM's network namespace alive until then. */
    CC_NO_YIELD void (*unwatch)(struct vk_traffic_watch *watch);
};

/* With a packet socket on each tap. Needs CAP_SYS_ADMIN and CAP_NET_RAW. */
extern const struct vk_traffic_ops vk_tap_traffic;

#endif
