/* The local captures of this host (meta/local_capture.h). Each may be the only copy of the state that forks wait for,
 * so it is in a journal before the Node lists it, and neither a restart nor a lack of space removes it. */
#ifndef VK_PROVIDER_HOST_FORK_CAPTURES_H
#define VK_PROVIDER_HOST_FORK_CAPTURES_H

#include "provider/state/context.h"
#include "snapshots/local_store.h"

#define VK_FORK_CAPTURES_MAX 64
#define VK_FORK_CAPTURES_OF_NAMESPACE_MAX 16
#define VK_FORK_CAPTURE_ERROR_BYTES 400

/* What the journal has of a capture. No string is NULL. */
struct vk_fork_subject {
    const char *namespace, *object, *tag; /* of its CocoonSnapshot */
    const char *id;                       /* of the local snapshot; "" until it is saved */
    const char *vm_name, *image, *mode;   /* of the source's pod */
    const char *size;                     /* meta/guest_size.h */
    const char *key_name;                 /* the namespace's key at the time of the save; "" = not encrypted */
    struct cc_strmap annotations;         /* for its manifest */
};

struct vk_fork_capture {
    struct vk_fork_capture *next;
    struct vk_provider *provider;
    struct cc_arena arena;
    struct vk_fork_subject of;
    const char *name; /* of the local snapshot */
    struct vk_snapshot_lease lease;
    bool may_have_written; /* its manifest; in the journal too */
    bool is_lost, is_uploaded, lacks_space;
    json_t *heritage; /* monitor/heritage.h; NULL = unknown */
    char *error;      /* of the last upload, or why it is lost; NULL = none */
    /* These belong to recovery/fork_capture_review.c. */
    struct cc_mono known_since, next_review, next_upload;
    struct cc_mono durable_since; /* its CocoonSnapshot is ready; 0 = it is not */
    struct cc_fiber *upload;      /* NULL = none is under way */
    int64_t retry_delay_ms;
};

void vk_fork_captures_load(struct vk_provider *provider);
void vk_fork_captures_free(struct vk_provider *provider);

/* NULL = none. Once it is saved, the review may free it during any yield of the caller. */
struct vk_fork_capture *vk_fork_capture_find(const struct vk_provider *provider, const char *namespace,
                                             const char *tag);
/* Before the save. Copies the three strings. LIMIT: the node or the namespace has too many. UNSUPPORTED: no journal. */
CC_MUST_USE int vk_fork_capture_begin(struct vk_provider *provider, const char *namespace, const char *object,
                                      const char *tag, struct vk_fork_capture **ret, struct cc_err *err);
/* After the save: copies the rest of the subject, and stores the journal. After an error the caller removes it. */
CC_YIELDS CC_MUST_USE int vk_fork_capture_commit(struct vk_fork_capture *capture, const struct vk_fork_subject *subject,
                                                 struct cc_err *err);
/* Frees it. A local snapshot that cannot be removed now is left to the snapshot GC. */
CC_YIELDS void vk_fork_capture_remove(struct vk_fork_capture *capture);

/* Before each use. *ret: the record of its local snapshot, which the caller frees. NOT_FOUND: there is no such capture,
 * or it is lost with its snapshot or its key, which the Node then shows. The strings must stay valid across yields. */
CC_YIELDS CC_MUST_USE int vk_fork_capture_verify(struct vk_provider *provider, const char *namespace, const char *tag,
                                                 struct vk_snapshot_record **ret, struct cc_err *err);
/* Sets error, which may be NULL, cut to VK_FORK_CAPTURE_ERROR_BYTES. */
void vk_fork_capture_set_error(struct vk_fork_capture *capture, const char *error);
/* Some capture is not in the registry. */
bool vk_fork_captures_have_only_copy(const struct vk_provider *provider);

CC_YIELDS CC_MUST_USE int vk_fork_captures_store(struct vk_provider *provider, struct cc_err *err);
/* Lists them on the Node, together with CC_KEY_ONLY_COPY, which the node controller removes. A failure is logged, and
 * leaves fork_captures.is_unlisted set. */
CC_YIELDS void vk_fork_captures_list(struct vk_provider *provider);

#endif
