/* Whether a VM with a process executes. `vm pause` lasts until `vm unpause` or a cold boot: a save, a restore in place
 * and `vm start` leave the guest paused, or each of them would let a guest that fills the disk write some more.
 *
 * After an error of the host's disk, vk-cocoon retries the request every 10 seconds. QEMU reports only the kind of
 * its first error. A guest that has once lacked space shows `DiskFull` for later errors too, until its next resume
 * or cold boot. After a failed `fdatasync`, Linux may have dropped written data, so QEMU fails every later flush. */
#ifndef CQ_MACHINE_PAUSE_H
#define CQ_MACHINE_PAUSE_H

#include <stdbool.h>

#include "cli/arguments.h"

verb_fn vm_pause, vm_unpause;
/* Must precede each `cont` of a locked VM. Lifts the limit of an older release (machine/guard.h), completes or undoes
 * an interrupted rebase, and removes each snapshot that shares the guest's disk. False: monitor_error(). */
bool prepare_to_run(int monitor, const char *directory);
/* Does that, and lets the guest run. A paused guest keeps the snapshots that share its disk. */
bool resume_unless_paused(int monitor, const char *directory);
void pause_forget(const char *directory);

#endif
