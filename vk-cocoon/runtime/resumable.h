/* Whether a snapshot can become a running VM again. */
#ifndef VK_RUNTIME_RESUMABLE_H
#define VK_RUNTIME_RESUMABLE_H

#include "runtime/runtime.h"

/* False if a clone of the VM's snapshot would run out of PCI slots. A restore in place needs no further slot, and still
 * works. True for NULL, and for a record that lists no disks. */
bool vk_vm_is_resumable(const struct vk_vm *vm);
/* The same as CC_UNSUPPORTED, with cause and remedy. */
CC_MUST_USE int vk_vm_check_resumable(const struct vk_vm *vm, struct cc_err *err);

/* A snapshot on this host. All is borrowed. */
struct vk_resume_source {
    const struct vk_snapshot_record *record; /* may be NULL */
    const char *snapshot, *directory;        /* one of them is "" */
    const char *name;                        /* for messages */
};
/* CC_UNSUPPORTED if this host lacks the snapshot's platform. *ret_needed is then a platform that excludes this host, in
 * the arena. Whatever is unknown is left to the clone. */
CC_YIELDS CC_MUST_USE int vk_platform_check(const struct vk_runtime *runtime, const struct vk_resume_source *source,
                                            struct cc_arena *arena, const char **ret_needed, struct cc_err *err);
/* Adds the platform of a snapshot that was taken on this host to the annotations of its manifest, if it is known. */
CC_YIELDS void vk_platform_annotate(const struct vk_runtime *runtime, const char *snapshot,
                                    struct cc_strmap *annotations, struct cc_arena *arena);

#endif
