/* Applies the rule of meta/space_reserve.h to one operation, and counts those in progress. Free space is measured for
 * each decision, so a hard-linked file counts once, and a removal counts for what it has really freed. Without
 * options.disk_space, or while the space is unknown, everything fits. Sizes are in bytes.
 *
 * The rule does not cover guests whose memory together exceeds half of the file system, downloads of images, or a
 * directory of `clone-from-dir`. A suspend leaves the space for its resume, but does not hold it. Nor is space held
 * for a guest that still awaits its restore after a reboot. With a registry on loopback, a suspend and its resume
 * together can leave a host short by what was pushed. A registry on the same file system with another address counts
 * as another program. The cocoon CLI does not report what it will write. So a save needs only the guest's memory in
 * the spool, a download only its disk and 192 MiB, and a fork only the servers' 1 GiB. */
#ifndef VK_PROVIDER_HOST_SPACE_RULE_H
#define VK_PROVIDER_HOST_SPACE_RULE_H

#include "provider/state/entry.h"

/* cocoon-qemu ends a copy that would leave less than 128 MiB. The rest is for records, logs and the spool. */
#define VK_SPACE_FLOOR_BYTES (INT64_C(192) << 20)

/* What an operation does to the host. It fits if both of these hold:
 * - While it runs, what it writes leaves the floor, or the servers' part if it spares them.
 * - Afterwards a shutdown can save the guests that then run, or at least lacks no more space than it does now. */
struct vk_space_demand {
    int64_t bytes, push_bytes; /* that it writes, locally and to the registry */
    int64_t floor_bytes;
    bool spares_servers;
    int64_t lasting_bytes; /* that stay on this disk afterwards; negative if it frees space */
    int64_t memory_bytes;  /* of a guest that it starts; negative if it stops one */
    bool is_optional;      /* it must leave the whole reserve afterwards */
    /* The operation resumes a guest whose hibernate left pause_spare bytes beyond the reserve (host/space_pauses.h). It
     * is exempt from the second condition while the host has more than that to spare. */
    bool undoes_pause;
    int64_t pause_spare;
};

struct vk_space_balance {
    int64_t needed, kept; /* the second is part of the first */
    int64_t missing;      /* negative if there is more than enough */
};
/* With counts_claims, the operations in progress count as having used all that they have claimed. */
struct vk_space_balance vk_space_weigh(const struct vk_provider *provider, const struct vk_space_demand *demand,
                                       bool counts_claims);

/* What an admitted operation may still use. In the holder's memory, which must not move. Zeroed = none. */
struct vk_space_claim {
    struct vk_provider *provider;
    struct vk_space_claim *next;
    int64_t bytes;
    int64_t push_bytes;   /* the part that is left after the save */
    int64_t memory_bytes; /* of a guest that it starts */
    bool is_temporary;    /* it frees what it has written when it ends, and a shutdown ends it */
    bool allows_base;     /* its save may write a new base, which stays */
};
/* The claim must not be held. */
void vk_space_grant(struct vk_provider *provider, const struct vk_space_demand *demand, struct vk_space_claim *claim);
void vk_space_release(struct vk_space_claim *claim); /* one that is not held is fine */
void vk_space_note_saved(struct vk_space_claim *claim);
bool vk_space_has_temporary_claim(const struct vk_provider *provider);

/* The reserve on a file system of that size, for the guests that can be paused. */
int64_t vk_space_reserve(const struct vk_provider *provider, int64_t size);
/* The free space beyond the reserve, which is negative on a host that is short. INT64_MAX when unknown. */
int64_t vk_space_spare(const struct vk_provider *provider);
/* Both are false unless there is a guest that can be paused. vm may be NULL. */
bool vk_space_describe(const struct vk_provider *provider, const struct vk_vm *vm, struct vk_guest_disk *ret);
bool vk_space_inspect(const struct vk_entry *entry, struct vk_guest_disk *ret);

#endif
