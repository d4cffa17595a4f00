/* Saving a VM under its own name, and telling afterwards whether that snapshot is the guest (decisions 82 and 94).
 *
 * `vm hibernate` leaves a stopped VM whose memory exists only in the snapshot; `vm start` would cold-boot it. Nothing
 * about that is kept in this process. The snapshot's description names the VM and the run of it that was saved, so any
 * later vk-cocoon process can tell from the host alone, after a crash or a reboot. */
#ifndef VK_PROVIDER_SAVE_H
#define VK_PROVIDER_SAVE_H

#include "provider/provider_internal.h"

/* What the local snapshot of a VM's name is to that VM. */
enum vk_save {
    VK_SAVE_NONE,    /* absent, or of another VM: the one that this VM was cloned from, for example */
    VK_SAVE_EARLIER, /* of this VM, which has been restored or started since */
    VK_SAVE_LIVE,    /* `snapshot save` during this run: the guest kept running after it */
    VK_SAVE_FINAL,   /* `vm hibernate` ended this run: the snapshot is the guest */
};
/* Pure. started: of the VM's record; NULL when the VM is gone, and then any run of it counts. */
enum vk_save vk_save_classify(const char *description, const char *vm_id, const char *started);

struct vk_guest {
    const struct vk_vm *vm; /* reference; NULL = the host says that there is no such VM */
    bool is_running;
    enum vk_save save; /* NONE while it runs */
};
void vk_guest_done(struct vk_guest *guest);
/* The VM is stopped, and its snapshot is the guest. */
bool vk_guest_is_saved(const struct vk_guest *guest);

/* Waits for a save or restore that is under way, then inspects the VM and, unless it runs, its snapshot. An error means
 * that the state is unknown; a VM that is gone is no error. The strings must stay valid across yields. */
CC_YIELDS CC_MUST_USE int vk_guest_inspect(struct vk_provider *provider, const char *vm_name, const char *vm_id,
                                           struct vk_guest *ret, struct cc_err *err);
/* The second half alone, for a caller that has the record already or knows that the VM is gone (started NULL). */
CC_YIELDS CC_MUST_USE int vk_save_inspect(struct vk_provider *provider, const char *vm_name, const char *vm_id,
                                          const char *started, enum vk_save *ret, struct cc_err *err);

/* Saves a running VM under its name and verifies that a new snapshot is there (PROTOCOL otherwise). Uses `vm hibernate`
 * where the host has it. entry->unjudged is set from the moment the VM may be stopped, also when the call fails. The
 * caller holds the pod's work lock or is its resumed operation, as for the two calls below. */
CC_YIELDS CC_MUST_USE int vk_save_take(struct vk_provider *provider, struct vk_entry *entry, const struct cc_pod *pod,
                                       const char *vm_id, struct cc_err *err);
/* Undoes the stop of vk_save_take with `vm restore`, also in a cancelled fiber. 0: the VM runs, and entry->unjudged is
 * cleared. After an error the VM stays stopped and its snapshot is kept. */
CC_YIELDS CC_MUST_USE int vk_save_roll_back(struct vk_provider *provider, struct vk_entry *entry, const char *vm_name,
                                            const char *vm_id, struct cc_err *err);
/* Removes the snapshot of a cancelled hibernate once its VM is seen running, so that it is never taken for the guest
 * later. A snapshot of any other VM stays. Failures are logged. */
CC_YIELDS void vk_save_discard(struct vk_provider *provider, const char *vm_name, const char *vm_id);

/* For a stopped VM that no pod tracks: `vm restore` when its snapshot is the guest, else `vm start`. */
CC_YIELDS CC_MUST_USE int vk_guest_start(struct vk_provider *provider, const char *vm_name, const char *vm_id,
                                         struct cc_err *err);

#endif
