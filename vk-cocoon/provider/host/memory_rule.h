/* When a host counts as short of memory, and which guests it may still start. Sizes are in bytes.
 *
 * A host is overfilled if its guests, at their full sizes, exceed its share for guests. The scheduler allows that only
 * for requests below the sizes, or with VK_NODE_MEM. On any other host a shortage is not the guests' doing, and changes
 * nothing.
 *
 * A guest's use is the anonymous and shared memory of its hypervisor, up to the guest's size. The page cache and the
 * bases that forks share do not count, since the kernel can reclaim them. A resume on a host that has evicted the
 * guest needs at least what the guest used then, so that it does not return to a host that it would fill again. A
 * memory limit on a cgroup that contains the guests is not taken into account. A save needs little memory beyond the
 * page cache, unless `COCOON_ROOT_DIR` or `VK_STAGING_DIR` is on a tmpfs. */
#ifndef VK_PROVIDER_HOST_MEMORY_RULE_H
#define VK_PROVIDER_HOST_MEMORY_RULE_H

#include "provider/state/entry.h"

/* An admitted guest's memory counts as taken for this long, because a resumed guest allocates it only on first use. */
#define VK_MEMORY_PROMISE_MS 60000
#define VK_MEMORY_EVICTED_MAX 4096 /* the node remembers this many evicted guests, and forgets the oldest first */

struct vk_memory_balance {
    int64_t total, available;
    int64_t reserve; /* for what guests allocate before they are paused, and for their saves */
    int64_t margin;  /* a shortage ends once this much is available above the reserve */
    int64_t excess;  /* the guests' sizes minus their share; positive on a host that is overfilled */
    int64_t guests;
};
/* Measures the host's memory. Returns false without options.memory, or while that memory is unknown. */
bool vk_memory_weigh(const struct vk_provider *provider, struct vk_memory_balance *ret);
/* Whether the entry has a VM of this host that should have a process. */
bool vk_memory_counts(const struct vk_entry *entry);

/* Records the memory use of a guest that is evicted for lack of memory. If it would overfill this host again, it is
 * started here only when that much is available. */
void vk_memory_note_evicted(const struct vk_entry *entry);

/* Both return LIMIT, with the missing amount, if the new guest would overfill the host and does not fit. They do not
 * yield. `size` is that of the guest's memory, `source` is NULL if unknown, and `directory` is as for
 * vk_space_admit_clone. */
CC_MUST_USE int vk_memory_admit_boot(struct vk_entry *entry, int64_t size, struct cc_err *err);
CC_MUST_USE int vk_memory_admit_clone(struct vk_entry *entry, const struct vk_snapshot_record *source,
                                      const char *directory, bool is_fork, struct cc_err *err);
bool vk_memory_is_refusal(const struct cc_err *err);

#endif
