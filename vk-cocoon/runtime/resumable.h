/* Whether a snapshot can become a running VM again. Nothing here yields. */
#ifndef VK_RUNTIME_RESUMABLE_H
#define VK_RUNTIME_RESUMABLE_H

#include "runtime/runtime.h"

/* False if a clone of the VM's snapshot would run out of PCI slots. A restore in place needs no further slot, and still
 * works. True for NULL, and for a record that lists no disks. */
bool vk_vm_is_resumable(const struct vk_vm *vm);
/* The same as CC_UNSUPPORTED, with cause and remedy. */
CC_MUST_USE int vk_vm_check_resumable(const struct vk_vm *vm, struct cc_err *err);

/* CC_UNSUPPORTED if this host lacks the snapshot's runtime or accelerator. If the record (may be NULL) or the host does
 * not name one, the clone decides. name: of the snapshot, for the message. */
CC_MUST_USE int vk_snapshot_check_runtime(const struct vk_runtime *runtime, const struct vk_snapshot_record *record,
                                          const char *name, struct cc_err *err);

#endif
