/* VMs in state `creating`. The daemon never runs `vm rm` on one: it would queue behind a live clone
 * and then take the finished VM. */
#ifndef VK_PROVIDER_HOST_STALE_CREATES_H
#define VK_PROVIDER_HOST_STALE_CREATES_H

#include "provider/state/context.h"

enum vk_stale_verdict { VK_STALE_FREE, VK_STALE_ADOPTABLE, VK_STALE_WATCH, VK_STALE_ORPHAN };
/* *ret_vm: a new reference for ADOPTABLE and ORPHAN, else NULL. */
CC_YIELDS enum vk_stale_verdict vk_stale_create_judge(struct vk_provider *provider, const struct vk_vm *vm,
                                                      const struct vk_vm **ret_vm);
/* Judges it again in the background until that is decided. */
void vk_stale_create_watch(struct vk_provider *provider, const struct vk_vm *vm);

#endif
