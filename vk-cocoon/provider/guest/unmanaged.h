/* A machine that runs elsewhere: its pod brings id and address, and nothing is ever done to it. */
#ifndef VK_PROVIDER_GUEST_UNMANAGED_H
#define VK_PROVIDER_GUEST_UNMANAGED_H

#include "provider/guest/type.h"

extern const struct vk_guest_type vk_unmanaged_guest;

#endif
