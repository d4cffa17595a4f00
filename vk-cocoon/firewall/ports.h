/* Binds the host's bridge ports to guests, and decides which others pass the gate. Nothing yields. */
#ifndef VK_FIREWALL_PORTS_H
#define VK_FIREWALL_PORTS_H

#include "firewall/context.h"

/* Reads pending notifications. True when the list of ports is outdated. */
bool vk_ports_have_changed(struct vk_firewall *firewall);
/* Brings model.ports up to date. */
CC_MUST_USE int vk_ports_list(struct vk_firewall *firewall, struct cc_err *err);
/* Brings the bindings, their addresses and the gate up to date with those ports. */
CC_MUST_USE int vk_ports_bind(struct vk_firewall *firewall, struct cc_err *err);
/* Calls vk_bridge_configure for newly bound ports. */
CC_MUST_USE int vk_ports_configure_bridges(struct vk_firewall *firewall, struct cc_err *err);

#endif
