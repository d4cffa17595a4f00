/* The account of the space on the VMs' file system. It admits every save, download and clone, and counts those in
 * progress. Free space is measured for each decision, so a hard-linked file counts once, and a removal counts for what
 * it has really freed. Without options.disk_space, or while the space is unknown, everything is admitted.
 * Sizes are in bytes. */
#ifndef VK_PROVIDER_HOST_SPACE_H
#define VK_PROVIDER_HOST_SPACE_H

#include "provider/state/entry.h"

#define VK_SPACE_WAIT_MS 60000 /* for operations in progress, which may need less than they have claimed */

/* What an admitted operation may still write. In the holder's memory, which must not move. Zeroed = none. */
struct vk_space_claim {
    struct vk_provider *provider;
    struct vk_space_claim *next;
    int64_t bytes;
    int64_t push_bytes; /* the part that is left after the save */
};
void vk_space_release(struct vk_space_claim *claim); /* one that is not held is fine */
void vk_space_note_saved(struct vk_space_claim *claim);

/* The admissions replace what *claim has held. If the operation does not fit, caches are emptied first. If it fits only
 * without the claims of others, it waits for those. LIMIT, with the missing amount and the remedy, and without a claim,
 * when it is refused; otherwise only CANCELED or TIMEOUT. */
bool vk_space_is_refusal(const struct cc_err *err);

/* The VM has resumed from a snapshot that its next push builds on, so that push will not upload its present bases. */
void vk_space_note_pushed_bases(struct vk_entry *entry, const struct vk_vm *vm);

/* A push counts as a copy, since the registry may be on this file system. That includes the guest's other bases. */
enum vk_space_save {
    VK_SPACE_SUSPEND,      /* stops the guest, which must be able to resume here with the space that is left */
    VK_SPACE_LEAVE,        /* stops a guest that is deleted, or resumes elsewhere */
    VK_SPACE_SHUTDOWN,     /* counted, and never refused or delayed */
    VK_SPACE_LOST,         /* may use the reserve, since the VM's removal then frees space */
    VK_SPACE_CAPTURE,      /* of a running guest, also for a pre-copy */
    VK_SPACE_FORK_CAPTURE, /* the same, above the whole reserve */
    VK_SPACE_BASELINE,     /* likewise, and is not pushed */
};
/* The cocoon CLI does not tell the size of a save, so none of its VMs is refused. vm NULL is admitted. */
CC_YIELDS CC_MUST_USE int vk_space_admit_save(struct vk_provider *provider, const struct vk_vm *vm,
                                              enum vk_space_save kind, struct vk_space_claim *claim,
                                              struct cc_err *err);
/* Whether it would fit if nothing else were in progress. Empties caches likewise. */
CC_YIELDS bool vk_space_fits_save(struct vk_provider *provider, const struct vk_vm *vm, enum vk_space_save kind);
/* vk_snapshots_check_space, since the spool may be on another file system. The snapshot cache gives way to it too. */
CC_YIELDS CC_MUST_USE int vk_space_check_spool(struct vk_provider *provider, int64_t bytes, struct cc_err *err);

enum vk_space_clone {
    VK_SPACE_RESUME, /* may use the reserve */
    VK_SPACE_IMAGE,  /* likewise, and shares no file with its snapshot */
    VK_SPACE_FORK,   /* must leave the reserve, which grows by its memory */
};
/* source: NULL = unknown. directory: of its files; "" = they are in the runtime's store. */
CC_YIELDS CC_MUST_USE int vk_space_admit_clone(struct vk_provider *provider, const struct vk_snapshot_record *source,
                                               const char *directory, enum vk_space_clone kind,
                                               struct vk_space_claim *claim, struct cc_err *err);
/* A download together with its first clone. A transient failure to read the sizes is returned. A snapshot that is
 * absent or invalid is admitted, so that its download says why. */
CC_YIELDS CC_MUST_USE int vk_space_admit_download(struct vk_provider *provider, const char *repository,
                                                  const char *reference, enum vk_space_clone kind,
                                                  struct vk_space_claim *claim, struct cc_err *err);

/* The reserve on a file system of that size is the servers' part, plus the memory of the guests that can be paused. */
int64_t vk_space_server_bytes(int64_t size);
int64_t vk_space_reserve(const struct vk_provider *provider, int64_t size);
/* False unless the entry has a guest that can be paused. */
bool vk_space_inspect(const struct vk_entry *entry, struct vk_guest_disk *ret);

#endif
