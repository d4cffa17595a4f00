/* Why a pod is in its lifecycle state, as a value to decide on. The lifecycle message is for people. Pure. */
#ifndef CC_META_POD_REASON_H
#define CC_META_POD_REASON_H

#include "meta/vm_spec.h"

enum cc_pod_reason {
    CC_POD_REASON_NONE,
    CC_POD_REASON_PROGRESSING,        /* a transfer or the push queue moves, for as long as the message changes */
    CC_POD_REASON_ERROR,              /* a failure that has no value below, or one of a later release */
    CC_POD_REASON_BOOT_DEFERRED,      /* CC_KEY_DEFER_BOOT: the node has created no VM */
    CC_POD_REASON_SOURCE_UNAVAILABLE, /* the node found neither VM nor snapshot, and cannot get the image or template */
    CC_POD_REASON_SOURCE_CONFLICT,    /* the node has created no VM: the pod asks for a fork, and has a snapshot */
    CC_POD_REASON_SNAPSHOT_UNKNOWN,   /* the node cannot tell whether the guest has a snapshot */
    CC_POD_REASON_VM_UNKNOWN,         /* the node cannot tell whether the VM runs */
    CC_POD_REASON_NO_LEASE,           /* the VM runs and has no address */
    CC_POD_REASON_IMAGE_CONFLICT,     /* the node has created no VM: the snapshot is of another image */
    CC_POD_REASON_OTHER_PLATFORM,     /* the node has created no VM: the snapshot needs another kind of host */
    CC_POD_REASON_DISK_FULL,          /* the node has created no VM: its download or clone does not fit */
    CC_POD_REASON_NOT_LOADED,         /* the node has no VM: its hypervisor did not load the snapshot */
    CC_POD_REASON_MEMORY_PRESSURE,    /* the node has created no VM: the host is short of memory */
    CC_POD_REASON_NOT_BOOTED,         /* the node has no VM: the disk of CC_KEY_BOOT_FROM did not boot; it is final */
    CC_POD_REASON_COUNT,
};

/* While a failed create is retried, the state is `creating` and the reason is that of the last attempt. For a node that
 * reports no reason (Go, 0.1.0, 0.2.0), it is derived from the message. */
enum cc_pod_reason cc_pod_reason(const struct cc_pod *pod);

/* The value of CC_KEY_LIFECYCLE_REASON, in the arena; NULL for NONE. It is the name, a space and a checksum of the
 * lifecycle: after a downgrade, a node replaces the lifecycle and leaves this annotation, which then no longer counts.
 */
const char *cc_pod_reason_encode(enum cc_pod_reason reason, const struct cc_lifecycle *lifecycle,
                                 struct cc_arena *arena);

#endif
