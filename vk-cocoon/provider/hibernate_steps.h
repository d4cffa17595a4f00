/* The steps of one hibernate, shared by hibernate.c and hibernate_recovery.c only. */
#ifndef VK_PROVIDER_HIBERNATE_STEPS_H
#define VK_PROVIDER_HIBERNATE_STEPS_H

#include "provider/provider_internal.h"

struct vk_hibernation {
    struct vk_provider *provider;
    struct vk_entry *entry;
    const struct cc_pod *pod; /* reference: the pod as it was when the hibernate began */
    struct cc_vm_spec spec;   /* strings of pod */
    char *vm_id;              /* "" when no VM is tracked */
    bool nic_dropped;
    const char **ret_reason; /* receives the event reason of a failure */
};
void vk_hibernation_init(struct vk_hibernation *work, struct vk_provider *provider, struct vk_entry *entry,
                         const char **ret_reason);
void vk_hibernation_done(struct vk_hibernation *work);
/* Sets the reason and returns rc. */
int vk_hibernation_failed(struct vk_hibernation *work, const char *reason, int rc);

/* Pushes the local snapshot to the :hibernate tag and reads it back. 0 without a registry. */
CC_YIELDS CC_MUST_USE int vk_hibernation_push(struct vk_hibernation *work, struct cc_err *err);
/* The VM is gone and its snapshot durable: releases its leases and publishes `hibernated`. was_cleared: the VM's id is
 * off the pod already. */
CC_YIELDS void vk_hibernation_report(struct vk_hibernation *work, bool was_cleared);

#endif
