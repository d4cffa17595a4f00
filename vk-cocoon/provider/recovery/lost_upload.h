/* Uploads a VM that was set aside. A runtime saves only a running VM, so one that has only its disk is booted first,
 * without a network and without its set's command. */
#ifndef VK_PROVIDER_RECOVERY_LOST_UPLOAD_H
#define VK_PROVIDER_RECOVERY_LOST_UPLOAD_H

#include "provider/host/vm_owners.h"

/* 0: cc_lost_vm_tag is durable, or the host has nothing left of the VM. It may be repeated after an error or a crash.
 * The strings must stay valid across yields. */
CC_YIELDS CC_MUST_USE int vk_lost_upload(struct vk_provider *provider, const char *vm_id, const struct cc_lost_vm *lost,
                                         struct cc_err *err);

#endif
