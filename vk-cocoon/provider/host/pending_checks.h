/* The snapshots whose push has skipped the read-back of some packs. Until its check has ended, the local copy may be
 * the only intact one. So each check is in a journal, and announced on the Node, before its manifest is written. */
#ifndef VK_PROVIDER_HOST_PENDING_CHECKS_H
#define VK_PROVIDER_HOST_PENDING_CHECKS_H

#include "provider/state/context.h"

#define VK_CHECKS_MAX 1024

/* What the journal has of a check. No string is NULL. */
struct vk_check_subject {
    const char *snapshot, *snapshot_id; /* the local copy */
    const char *vm_name, *vm_id, *tag;
    const char *namespace, *pod_name, *pod_uid;
};

struct vk_check {
    struct vk_check *next;
    struct cc_arena arena;
    struct vk_check_subject of;
    char mark[CC_DIGEST_BYTES]; /* the CC_ANNOTATION_DEFERRED_CHECK of its manifests */
    bool is_pushing, has_ended;
    struct cc_mono due;
    struct cc_mono quiet_at; /* until then a write of its manifest may still arrive */
    /* These belong to recovery/deferred_check.c. */
    struct cc_mono retry_at;
    int64_t retry_delay_ms;
    char damaged[CC_DIGEST_BYTES]; /* the last manifest that failed the check; "" = none */
};

/* Reads the journal. Its checks are due at once. */
void vk_checks_load(struct vk_provider *provider);
void vk_checks_free(struct vk_provider *provider);

/* Before the push. The subject is copied, and *ret is borrowed until vk_check_pushed. After an error the push has to
 * read all packs. */
CC_YIELDS CC_MUST_USE int vk_check_begin(struct vk_provider *provider, const struct vk_check_subject *subject,
                                         struct vk_check **ret, struct cc_err *err);
/* A push that has failed may have written its manifest all the same, so its check stays. */
void vk_check_pushed(struct vk_provider *provider, struct vk_check *check, bool has_failed);
/* Ends the checks of that local snapshot, whose manifests no guest needs any more. */
void vk_check_cancel(struct vk_provider *provider, const char *snapshot);
bool vk_check_is_pending(const struct vk_provider *provider, const char *snapshot);
/* True: the local snapshot must stay for now, and its check has become due. Every removal asks this. */
bool vk_check_retains(struct vk_provider *provider, const char *snapshot);
/* Before a resume reads the guest's tag: waits while the manifest of a repair may still arrive. That takes the next
 * epoch, so the pod has to see it, or its own next save would get the same one. Fails only when it is interrupted. */
CC_YIELDS CC_MUST_USE int vk_check_await_repair(struct vk_provider *provider, const char *vm_name, struct cc_err *err);

/* For the one fiber that runs the checks. Frees those that have ended, updates the journal and the Node, and makes the
 * urgent checks due, or all if the Node is cordoned. Failures are logged. False: nothing is left to do until
 * checks.changed is set. */
CC_YIELDS bool vk_checks_sync(struct vk_provider *provider);

#endif
