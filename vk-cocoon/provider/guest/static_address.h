/* The static addresses of a Windows guest, set over its serial console. These
 * are needs_addresses and set_addresses of guest/type.h. */
#ifndef VK_PROVIDER_GUEST_STATIC_ADDRESS_H
#define VK_PROVIDER_GUEST_STATIC_ADDRESS_H

#include "provider/state/entry.h"

bool vk_static_address_applies(const struct vk_entry *entry);
CC_YIELDS CC_MUST_USE int vk_static_address_set(struct vk_entry *entry, bool is_recheck, struct cc_err *err);

#endif
