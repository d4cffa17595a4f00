/* macOS guests, which another CLI runs and which cannot be saved. Two processes on one overlay
 * corrupt it: nothing is run over a record, and nothing is run while it is unknown whether there is one. */
#ifndef VK_PROVIDER_GUEST_MACOS_H
#define VK_PROVIDER_GUEST_MACOS_H

#include "provider/guest/type.h"

extern const struct vk_guest_type vk_macos_guest;

#endif
