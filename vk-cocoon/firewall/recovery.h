/* Reads what the previous process left in the kernel. Nothing yields. */
#ifndef VK_FIREWALL_RECOVERY_H
#define VK_FIREWALL_RECOVERY_H

#include "firewall/context.h"

/* Notes which of model.ports had rules, and whether the gate was left closed. Missing tables are no error. */
CC_MUST_USE int vk_recover_ports(struct vk_firewall *firewall, struct cc_err *err);
/* Takes over the resolved addresses. False when the guest had another list, or none, or may still have
 * connections that this one denies. */
bool vk_recover_domains(int nft_fd, struct vk_domains *domains);

#endif
