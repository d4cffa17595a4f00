/* Windows guests. */
#ifndef VK_PROVIDER_GUEST_WINDOWS_H
#define VK_PROVIDER_GUEST_WINDOWS_H

#include "provider/guest/type.h"

extern const struct vk_guest_type vk_windows_guest;
/* On cloud-hypervisor: the NIC is removed before a hibernate, and the clone gets a new one. */
extern const struct vk_guest_type vk_windows_hotplug_guest;

#endif
