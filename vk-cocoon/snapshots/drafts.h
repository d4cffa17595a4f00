/* A draft is the base of a guest that is moving to this node, imported while the guest still runs elsewhere. Its resume
 * then pulls only the pages that differ. A draft is never the only copy of anything, so every doubt removes it.
 *
 * Only this process knows which pages a draft has. After a restart the snapshot GC removes it. */
#ifndef VK_SNAPSHOTS_DRAFTS_H
#define VK_SNAPSHOTS_DRAFTS_H

#include "api/pod.h"
#include "snapshots/local_store.h"
#include "snapshots/snapshots.h"

/* How long a draft stays after the API server last showed its pod moving here. */
#define VK_DRAFT_WAIT_MS 600000

struct vk_draft {
    struct vk_draft *next;
    const struct cc_pod *pod; /* a reference to the pod on the source, which names the set and the VM */
    char *name, *id;          /* of the local snapshot */
    char *key_name;           /* NULL = its base is not encrypted */
    struct cc_page_table *pages;
    struct vk_snapshot_lease lease;
    struct cc_mono expires;
    bool is_spent; /* the draft is of no further use, and awaits its removal */
};
struct vk_drafts {
    struct vk_draft *first; /* the drafts that are not being imported, patched or removed */
    struct cc_event is_due; /* set while the list has drafts to review */
};
struct vk_drafts *vk_snapshots_drafts(struct vk_snapshots *snapshots);
/* Whether this host's runtime has drafts. */
bool vk_drafts_are_supported(const struct vk_snapshots *snapshots);
/* Whether the pod's set owns the manifest, and the manifest's key, if it has one, belongs to the pod's namespace. */
bool vk_manifest_belongs_to(const struct cc_manifest *manifest, const struct cc_pod *pod);

/* Imports a base that belongs to the pod, in place of any earlier draft of its VM. The caller has found that the pod
 * may come to this node. LIMIT if the host cannot spare the space. */
CC_YIELDS CC_MUST_USE int vk_draft_create(struct vk_snapshots *snapshots, const struct cc_pod *pod,
                                          const struct cc_manifest *base, struct cc_err *err);
bool vk_draft_exists(struct vk_snapshots *snapshots, const char *namespace, const char *vm_name);
/* Takes the VM's draft off the list; NULL if there is none. The caller passes it to vk_draft_spend. */
struct vk_draft *vk_draft_take(struct vk_snapshots *snapshots, const char *namespace, const char *vm_name);
/* CONFLICT unless the snapshot is of the draft's set, and has the same key. */
CC_MUST_USE int vk_draft_check(const struct vk_draft *draft, const struct cc_manifest *snapshot, struct cc_err *err);
void vk_draft_spend(struct vk_snapshots *snapshots, struct vk_draft *draft);

/* Removes the drafts that are spent, and returns whether there was one. A failure leaves the draft to the next call. */
CC_YIELDS bool vk_drafts_remove_spent(struct vk_snapshots *snapshots);
/* Marks all drafts on the list as spent, and then acts like vk_drafts_remove_spent. */
CC_YIELDS bool vk_drafts_clear(struct vk_snapshots *snapshots);
/* Frees the list. The drafts' files stay, and the next process removes them. */
void vk_drafts_free(struct vk_snapshots *snapshots);

#endif
