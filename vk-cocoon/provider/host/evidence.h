/* Whether a hibernated guest exists under a VM name, and what that means for a new pod. */
#ifndef VK_PROVIDER_HOST_EVIDENCE_H
#define VK_PROVIDER_HOST_EVIDENCE_H

#include "meta/epoch.h"
#include "meta/snapshot_owner.h"
#include "provider/state/context.h"

enum vk_evidence_kind { VK_EVIDENCE_NONE, VK_EVIDENCE_FOUND, VK_EVIDENCE_UNAVAILABLE };
struct vk_evidence {
    enum vk_evidence_kind kind;
    const char *image;              /* recorded with the snapshot, in the arena; "" = not recorded */
    struct cc_snapshot_owner owner; /* in the arena; all "" = not recorded */
    struct cc_memory_id id;         /* of the manifest; zero without a registry */
    bool lacks_agent, is_new;       /* state/guest_facts.h */
    struct cc_err error;            /* of UNAVAILABLE */
};
/* Asks the registry, or the host when there is none. */
CC_YIELDS void vk_evidence_lookup(struct vk_provider *provider, const char *vm_name, struct cc_arena *arena,
                                  struct vk_evidence *ret);
/* Updates a result of vk_evidence_lookup from the manifest of that tag or digest. */
CC_YIELDS void vk_evidence_read(const struct cc_registry *registry, const char *vm_name, const char *reference,
                                struct cc_arena *arena, struct vk_evidence *ret);

enum vk_verdict {
    VK_VERDICT_FRESH,
    VK_VERDICT_RESTORE_MARKED,
    VK_VERDICT_RESTORE_FOUND,
    VK_VERDICT_UNAVAILABLE,
    VK_VERDICT_SOURCE_CONFLICT,
    VK_VERDICT_IMAGE_CONFLICT,
};
/* Pure. */
enum vk_verdict vk_evidence_judge(bool is_marked, enum vk_evidence_kind kind, bool has_explicit_source,
                                  const char *recorded_image, const char *pod_image);

#endif
