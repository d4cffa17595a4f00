/* How a guest's mounts (api/mounts.h) reach its node. */
#ifndef CC_META_MOUNTS_H
#define CC_META_MOUNTS_H

#include "api/mounts.h"

/* Of a pod, for cc_mounts_parse: what its guest mounts when it boots. It never changes, and is absent without mounts.
 * A guest that resumes has the mounts of its snapshot. */
#define CC_KEY_MOUNTS "vm.cocoonstack.io/mounts"
/* Of a pod with CC_KEY_BOOT_FROM whose reboot applies an edit: the guest's new mounts, or "[]". Without it, the guest
 * keeps those of its snapshot. */
#define CC_KEY_BOOT_MOUNTS "vm.cocoonstack.io/boot-mounts"
/* Of a pod, written by its node together with the VM's id: the VM's mounts with `prepared`, or "[]". It is absent if
 * the guest or its host cannot mount. */
#define CC_KEY_MOUNTED "vm.cocoonstack.io/mounted"

/* A boolean that `cocoon-qemu host describe` prints: it has the flag --mounts. */
#define CC_QEMU_MOUNTS "mounts"
/* The trait of hosts that attach mounts, and its label (meta/platform.h). Snapshots with mounts need it. */
#define CC_TRAIT_MOUNTS "mounts-images"
#define CC_KEY_MOUNTS_IMAGES "platform.cocoonstack.io/" CC_TRAIT_MOUNTS

#endif
