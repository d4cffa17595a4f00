/* Inspecting, starting and removing a VM, and telling whether its local snapshot is the guest (decisions 82 and 94).
 *
 * `vm hibernate` leaves a stopped VM whose memory exists only in the snapshot; `vm start` would cold-boot it. The
 * snapshot's description names the VM and the run of it that was saved, so any later vk-cocoon process can tell from
 * the host alone, after a crash or a reboot. The strings that are passed must stay valid across yields. */
#ifndef VK_PROVIDER_HOST_VMS_H
#define VK_PROVIDER_HOST_VMS_H

#include "provider/state/context.h"

/* The description of a snapshot that was taken for a CocoonSnapshot. Later releases read it. */
#define VK_CAPTURE_DESCRIPTION "vk-cocoon capture"
/* Ends the description of any snapshot whose guest may hold a file of variables (ops/environment.h). */
#define VK_DESCRIPTION_HAS_ENV " +env"

/* What the local snapshot of a VM's name is to that VM. */
enum vk_save {
    VK_SAVE_NONE,    /* absent, or of another VM: the one that this VM was cloned from, for example */
    VK_SAVE_EARLIER, /* of this VM, which has been restored or started since */
    VK_SAVE_LIVE,    /* `snapshot save` during this run: the guest kept running after it */
    VK_SAVE_FINAL,   /* `vm hibernate` ended this run: the snapshot is the guest */
};
/* The description for a LIVE or FINAL save. The caller frees it. */
char *vk_save_describe(enum vk_save kind, const char *vm_id, const char *started);
/* When the VM of that description had been started; not set if it does not say. */
struct cc_wall vk_save_started(const char *description);
/* Pure. started: of the VM's record; NULL when the VM is gone, and then any run of it counts.
 * marked: a description, with or without VK_DESCRIPTION_HAS_ENV. */
enum vk_save vk_save_classify(const char *marked, const char *vm_id, const char *started);
/* *ret is the caller's, and stays NULL when there is no such snapshot. An error means that this is unknown. */
CC_YIELDS CC_MUST_USE int vk_snapshot_inspect(struct vk_provider *provider, const char *name,
                                              struct vk_snapshot_record **ret, struct cc_err *err);
CC_YIELDS CC_MUST_USE int vk_save_inspect(struct vk_provider *provider, const char *vm_name, const char *vm_id,
                                          const char *started, enum vk_save *ret, struct cc_err *err);

struct vk_guest {
    const struct vk_vm *vm; /* reference; NULL = the host says that there is no such VM */
    bool is_running;
    enum vk_save save; /* NONE while it runs */
};
void vk_guest_done(struct vk_guest *guest);
/* The VM is stopped, and its snapshot is the guest. */
bool vk_guest_is_saved(const struct vk_guest *guest);
/* Waits for a save or restore that is under way, then inspects the VM and, unless it runs, its snapshot. An error means
 * that the state is unknown; a VM that is gone is no error. */
CC_YIELDS CC_MUST_USE int vk_guest_inspect(struct vk_provider *provider, const char *vm_name, const char *vm_id,
                                           struct vk_guest *ret, struct cc_err *err);
/* One `vm inspect`. 0, NOT_FOUND, or unknown; *ret is false unless it returns 0. */
CC_YIELDS CC_MUST_USE int vk_vm_runs(struct vk_provider *provider, const char *vm_id, bool *ret, struct cc_err *err);
/* For a stopped VM that no pod tracks: `vm restore` when its snapshot is the guest, else `vm start`. */
CC_YIELDS CC_MUST_USE int vk_guest_start(struct vk_entry *entry, const char *vm_name, const char *vm_id,
                                         struct cc_err *err);

/* `vm rm`, then an inspect: a remove that reports success and did nothing would leave a guest running that nobody
 * tracks. 0: the VM is gone, or was not there. PROTOCOL: it is still there. */
CC_YIELDS CC_MUST_USE int vk_remove_and_verify(struct vk_provider *provider, const char *vm_id, struct cc_err *err);
/* The DHCP leases of a VM that is gone, also in a cancelled fiber. Failures are logged. */
CC_YIELDS void vk_leases_release(struct vk_provider *provider, const struct vk_vm *vm);

#endif
