/* Guards the host against a faulty or compromised QEMU. One that has allocated far too much (meta/qemu_excess.h) is
 * *frozen* with SIGSTOP, and its jail keeps it from undoing that (machine/call_filter.h). A frozen QEMU keeps its
 * guest's state, and is thawed when the excess has gone. A hibernate thaws it too, unless the excess is extreme. */
#ifndef CQ_MACHINE_GUARD_H
#define CQ_MACHINE_GUARD_H

#include <jansson.h>

#include "cli/arguments.h"

/* Lifts the file size limit (see guard_lift_limit), freezes or thaws QEMU, and prints what keeps the guest from running
 * (meta/qemu_layout.h). It does not lock the VM and depends on no write, so it also works while the host's disk
 * fails. */
verb_fn vm_check;
/* Thaws the QEMU of a locked VM, or dies if its excess is extreme. Until this process ends, only an extreme excess
 * freezes that QEMU again. */
void guard_thaw_for_hibernate(const json_t *vm);
/* Releases up to 0.6.0 limited the length of QEMU's files, which an aged overlay exceeds. QEMU then cannot flush it, so
 * the guest cannot be saved. Lifting that limit needs CAP_SYS_RESOURCE; a failure is a warning. */
void guard_lift_limit(const char *directory);

#endif
