/* Which pod and set each VM of this host was made for, and the list of the VMs that have outlived their pods. Both are
 * in a journal, because the API server forgets a deleted pod, and a name does not tell one set from the next. Without
 * options.owner_journal both stay empty. */
#ifndef VK_PROVIDER_HOST_VM_OWNERS_H
#define VK_PROVIDER_HOST_VM_OWNERS_H

#include "meta/lost_vms.h"
#include "provider/state/entry.h"

/* The values of both objects are encoded cc_lost_vm. They are replaced and never changed, so a reference keeps their
 * strings valid across a yield. Only this module writes them. */
struct vk_owners {
    json_t *by_name;
    json_t *lost; /* by VM id */
    bool is_unstored;
    struct cc_mutex storing;
    struct cc_event store_is_due;
    struct cc_event review_is_due, removal_is_due; /* recovery/lost_review.h and recovery/lost_removal.h */
    char *awaited;                                 /* the id of the VM whose name a pod has last waited for */
    char *save_requests;                           /* CC_KEY_SAVE_VMS as it was last read */
};

void vk_owners_load(struct vk_provider *provider);
void vk_owners_free(struct vk_provider *provider);
/* The entry's pod owns the VM of its name from now on. The journal follows in the background. */
void vk_owners_note(const struct vk_entry *entry);
/* The same, and waits for the journal. Call it before a VM starts: nothing disconnects a VM of an unknown set when its
 * guest has resumed elsewhere. A failed write is logged and retried in the background. */
CC_YIELDS void vk_owners_record(const struct vk_entry *entry);
/* Forgets the owner of a name for which the host no longer has a VM or a local snapshot. */
void vk_owners_forget(struct vk_provider *provider, const char *vm_name);
/* Returns once the journal has every change so far. */
CC_YIELDS CC_MUST_USE int vk_owners_store(struct vk_provider *provider, struct cc_err *err);
/* Keeps the journal current until it is cancelled. */
CC_YIELDS void vk_owners_loop(void *provider);

/* Lists the VM, or replaces its entry. vm is copied. */
void vk_lost_put(struct vk_provider *provider, const char *vm_id, const struct cc_lost_vm *vm);
void vk_lost_drop(struct vk_provider *provider, const char *vm_id);
/* Borrows until the next change of the list. */
struct cc_lost_vm vk_lost_get(const struct vk_provider *provider, const char *vm_id);
/* The id of the VM of that name that is being saved or discarded, borrowed likewise; NULL = none. */
const char *vk_set_aside_id(const struct vk_provider *provider, const char *vm_name);
/* The local snapshot from which a VM that was set aside is uploaded. No collection removes it meanwhile. */
const char *vk_set_aside_snapshot(const char *vm_name, struct cc_arena *arena);

#endif
