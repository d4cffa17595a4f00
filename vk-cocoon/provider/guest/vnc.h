/* VNC ports of macOS guests. A claim is entry->vnc_port. */
#ifndef VK_PROVIDER_GUEST_VNC_H
#define VK_PROVIDER_GUEST_VNC_H

#include "provider/state/entry.h"

#define VK_VNC_PORT_FIRST 5900
#define VK_VNC_PORT_LAST 5999

/* The entry's port, claimed now or before; 0 when none is left or VNC is off. */
int vk_vnc_claim(struct vk_entry *entry, int preferred);
/* 0 when that display has no port. */
int vk_vnc_port_of(int display);

#endif
