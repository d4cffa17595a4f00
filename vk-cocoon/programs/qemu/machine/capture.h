/* guest_capture and guest_rebase of cli/backend.h. The memory and the disk are each saved flat, or as a link to the
 * guest's base and all changes since that. A save changes nothing that the next one depends on, so it can be repeated.
 * If the guest keeps running, a large flat file is written before the guest stops (machine/drafts.h). */
#ifndef CQ_MACHINE_CAPTURE_H
#define CQ_MACHINE_CAPTURE_H

/* Lets the relay run again, if a capture of this process still holds it. */
void capture_release_relay(void);

#endif
