/* Follows the provider's guests, and keeps the gate closed for as long as one of them may get a new port.
 * The functions with a ctx, which is the firewall, are those of network/isolation.h.
 *
 * A guest that boots, forks, resumes or moves has only DHCP until its rules are installed. A reused address has no
 * old rule or connection. However, two ports of a bridge that the node has not seen yet can exchange frames with
 * each other, except for those that `br_netfilter` filters. During that start, every other new port of a guests'
 * bridge also gets only DHCP, until the node knows whose it is. If vk-cocoon is killed then, or up to 2 s later, new
 * ports of those bridges stay blocked until it runs again. That includes the ports of ordinary pods that share such
 * a bridge. Other bridges are not affected. */
#ifndef VK_FIREWALL_LAUNCHES_H
#define VK_FIREWALL_LAUNCHES_H

#include "firewall/context.h"

CC_NO_YIELD void vk_launches_attach(void *ctx, const struct cc_pod *pod, const struct vk_vm *vm);
CC_NO_YIELD void vk_launches_detach(void *ctx, const char *name);
CC_NO_YIELD void vk_launches_expect(void *ctx, const char *name, const struct cc_pod *pod);
CC_YIELDS int vk_launches_begin(void *ctx, const char *name, const struct cc_pod *pod, const struct vk_vm *vm,
                                struct cc_err *err);
CC_NO_YIELD void vk_launches_disconnect(void *ctx, const struct vk_vm *vm, const char *network);
CC_NO_YIELD void vk_launches_disconnect_pod(void *ctx, const char *pod_uid);
CC_YIELDS int vk_launches_begin_disconnected(void *ctx, const struct vk_vm *vm, const char *network,
                                             struct cc_err *err);
CC_YIELDS void vk_launches_end(void *ctx, const char *name, const struct vk_vm *vm);

/* Adds VMs that no pod has. Items may be NULL. */
void vk_launches_add_others(struct vk_firewall *firewall, const struct vk_vm_list *vms);
/* Asks the host about every launch whose result is unknown, including those of the previous process. */
CC_YIELDS void vk_launches_resolve(struct vk_firewall *firewall);
CC_NO_YIELD const char *vk_launches_network_of_clone(void *ctx, const char *name, struct cc_arena *arena);

#endif
