/* What the host does about a QEMU from outside. One that has allocated far too much (meta/qemu_excess.h) is *frozen*
 * with SIGSTOP, which its jail keeps it from undoing (machine/call_filter.h). It keeps its guest's state, and is thawed
 * when the excess has gone. A hibernate thaws it too, unless the excess is extreme. */
#ifndef CQ_MACHINE_GUARD_H
#define CQ_MACHINE_GUARD_H

#include <jansson.h>

#include "cli/arguments.h"

/* Lifts the limit, freezes or thaws QEMU, and prints what keeps the guest from running (meta/qemu_layout.h). It takes
 * no lock of the VM and needs no write to succeed, so it also works while the host's disk fails. */
verb_fn vm_check;
/* For a locked VM. Until this process ends, only an extreme excess freezes its QEMU. Dies if it has one already. */
void guard_thaw_for_hibernate(const json_t *vm);
/* Releases up to 0.6.0 limited the length of QEMU's files, which an aged overlay exceeds. QEMU then cannot flush it, so
 * the guest cannot be saved. Lifting that limit needs CAP_SYS_RESOURCE; a failure is a warning. */
void guard_lift_limit(const char *directory);

#endif
