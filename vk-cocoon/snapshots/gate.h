/* The slots for one kind of transfer, shared between namespaces. A transfer takes a place in its namespace's share and
 * then a slot, each in order of arrival. A share has as many places as there are slots. So one namespace alone uses
 * all slots, but never has more than that many transfers ahead of another's. */
#ifndef VK_SNAPSHOTS_GATE_H
#define VK_SNAPSHOTS_GATE_H

#include "aio/sync.h"

struct vk_gate {
    struct cc_semaphore slots;
    size_t size, share_size;
    struct vk_share *shares; /* of the namespaces that hold or wait; an idle gate owns no memory */
    bool is_narrow, withholds_slot;
};
void vk_gate_init(struct vk_gate *gate, size_t size);
/* The same, but one namespace holds at most share_size slots. */
void vk_gate_init_capped(struct vk_gate *gate, size_t size, size_t share_size);

/* CANCELED or TIMEOUT. */
CC_YIELDS CC_MUST_USE int vk_gate_enter(struct vk_gate *gate, const char *namespace, struct cc_err *err);
bool vk_gate_try_enter(struct vk_gate *gate, const char *namespace); /* false also while others wait */
void vk_gate_leave(struct vk_gate *gate, const char *namespace);
/* A narrow gate has one slot less, as soon as one is free. Its size must be at least 2. */
void vk_gate_set_narrow(struct vk_gate *gate, bool is_narrow);

/* For a caller that takes both semaphores itself. The share is valid until the matching unref. */
struct cc_semaphore *vk_gate_share_ref(struct vk_gate *gate, const char *namespace);
void vk_gate_share_unref(struct vk_gate *gate, const char *namespace);

#endif
