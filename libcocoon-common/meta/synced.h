/* The evidence that a snapshot's disk has each write that its guest has completed (meta/reboot.h). */
#ifndef CC_META_SYNCED_H
#define CC_META_SYNCED_H

/* Of the record that cocoon-qemu keeps of a hibernate's snapshot: true if the guest's file system was frozen when the
 * VM stopped. It is read from the saved disk, so it depends on no clock. */
#define CC_QEMU_DISK_FROZEN "disk_frozen"
/* Of a manifest, the id of a reboot: the guest has synced for it, and was frozen when it stopped. */
#define CC_ANNOTATION_SYNCED_FOR "cocoonstack.snapshot.synced-for"

#endif
