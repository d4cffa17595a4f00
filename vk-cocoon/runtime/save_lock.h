/* Tells whether a save, hibernate or restore of a VM is running, whichever vk-cocoon process started it.
 *
 * The child itself holds a POSIX record lock on one byte of one file; the byte's offset is a hash of the VM id. Such a
 * lock belongs to a process: it survives exec, a hypervisor that the child starts does not inherit it, and the kernel
 * drops it when the child ends. It does not depend on namespaces, and the file stays empty, so a full disk is no
 * obstacle once it exists. */
#ifndef VK_RUNTIME_SAVE_LOCK_H
#define VK_RUNTIME_SAVE_LOCK_H

#include <stdbool.h>
#include <stdint.h>

#include "base/attributes.h"
#include "base/error.h"

#define VK_SAVE_LOCK_NAME "vk-cocoon.saves" /* in COCOON_ROOT_DIR */

struct vk_save_lock {
    const char *path; /* borrowed */
    int64_t offset;
};
struct vk_save_lock vk_save_lock_of(const char *path, const char *vm_id);

/* Creates the file when it is absent. *ret: some process holds the lock. Every failure is CC_IO. */
CC_MUST_USE int vk_save_lock_is_held(const struct vk_save_lock *lock, bool *ret, struct cc_err *err);

/* For a child between fork and exec; async-signal-safe. The file becomes its standard input, which it must keep open.
 * Non-zero with errno set on failure. */
int vk_save_lock_take(const struct vk_save_lock *lock);

#endif
