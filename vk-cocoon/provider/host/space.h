/* Admits every boot, save, push, download and clone, by what it demands of the host (host/space_rule.h).
 *
 * An admission replaces what *claim has held. If the operation does not fit, caches and drafts are removed first, and
 * running guests free what they can. If it fits only without the claims of other operations, it waits for those. A
 * refusal returns LIMIT, with the missing amount and the remedy, and leaves no claim. The only other errors are
 * CANCELED and TIMEOUT. */
#ifndef VK_PROVIDER_HOST_SPACE_H
#define VK_PROVIDER_HOST_SPACE_H

#include "provider/host/space_rule.h"

#define VK_SPACE_WAIT_MS 60000          /* for operations in progress, which may need less than they have claimed */
#define VK_SPACE_SHUTDOWN_WAIT_MS 15000 /* for those that the shutdown has interrupted */

bool vk_space_is_refusal(const struct cc_err *err);

/* The VM has resumed from a snapshot that its next push builds on, so that push will not upload its present bases. */
void vk_space_note_pushed_bases(struct vk_entry *entry, const struct vk_vm *vm);

enum vk_space_save {
    VK_SPACE_SUSPEND,       /* stops the guest, which must be able to resume here with the space that is left */
    VK_SPACE_LEAVE,         /* stops a guest that resumes elsewhere; its local snapshot stays for a peer */
    VK_SPACE_DELETE,        /* stops a guest whose files are then removed */
    VK_SPACE_SHUTDOWN,      /* never refused; it waits only if it does not fit */
    VK_SPACE_LOST,          /* of a VM that has no pod, and is removed with its snapshot after the push */
    VK_SPACE_CAPTURE,       /* of a running guest, also for a pre-copy; the local snapshot is removed after the push */
    VK_SPACE_FORK_CAPTURE,  /* the same, but forks keep it */
    VK_SPACE_LOCAL_CAPTURE, /* likewise, and it is not pushed */
};
/* The cocoon CLI does not tell the size of a save, so none of its VMs is refused. vm NULL is admitted. */
CC_YIELDS CC_MUST_USE int vk_space_admit_save(struct vk_provider *provider, const struct vk_vm *vm,
                                              enum vk_space_save kind, struct vk_space_claim *claim,
                                              struct cc_err *err);
/* Whether the save would fit if nothing else were in progress. It frees space as an admission does. */
CC_YIELDS bool vk_space_fits_save(struct vk_provider *provider, const struct vk_vm *vm, enum vk_space_save kind);
/* The push of a local snapshot whose save did not include it. */
CC_YIELDS CC_MUST_USE int vk_space_admit_push(struct vk_provider *provider, const struct vk_snapshot_record *snapshot,
                                              struct vk_space_claim *claim, struct cc_err *err);
/* vk_snapshots_check_space, since the spool may be on another file system. The snapshot cache gives way to it too. */
CC_YIELDS CC_MUST_USE int vk_space_check_spool(struct vk_provider *provider, int64_t bytes, struct cc_err *err);

/* memory_bytes: of the new guest. */
CC_YIELDS CC_MUST_USE int vk_space_admit_boot(struct vk_provider *provider, int64_t memory_bytes,
                                              struct vk_space_claim *claim, struct cc_err *err);

enum vk_space_clone {
    VK_SPACE_RESUME, /* the snapshot is removed afterwards if the host is short */
    VK_SPACE_IMAGE,  /* the snapshot stays, and shares no file with the guest */
    VK_SPACE_FORK,   /* the snapshot stays, and so must the whole reserve */
};
struct vk_space_guest {
    const char *vm_name;
    enum vk_space_clone kind;
};
/* source: NULL = unknown. directory: of its files; "" = they are in the runtime's store. */
CC_YIELDS CC_MUST_USE int vk_space_admit_clone(struct vk_provider *provider, struct vk_space_guest guest,
                                               const struct vk_snapshot_record *source, const char *directory,
                                               struct vk_space_claim *claim, struct cc_err *err);
/* Admits a download together with its first clone. It uses the config's hypervisor, memory size and file sizes. */
CC_YIELDS CC_MUST_USE int vk_space_admit_download(struct vk_provider *provider, struct vk_space_guest guest,
                                                  const struct cc_snapshot_config *config, struct vk_space_claim *claim,
                                                  struct cc_err *err);
/* The same for a draft, which must leave the whole reserve, also for its guest. It frees nothing and never waits. */
CC_MUST_USE int vk_space_admit_draft(struct vk_provider *provider, const struct cc_snapshot_config *config,
                                     struct vk_space_claim *claim, struct cc_err *err);

#endif
