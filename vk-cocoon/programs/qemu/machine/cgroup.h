/* The cgroup of a VM's QEMU, where the cocoon CLI has it: COCOON_CGROUP_PARENT/vm-ID.scope, in cgroup v2. It limits
 * the CPU. Memory is only counted, since a limit could kill the guest. Each start and end also updates the parent's
 * weight (meta/guest_slice.h); vk-cocoon does so periodically, which repairs an interrupted update.
 *
 * With cgroup v2's memory controller, a guest's own memory is charged to its cgroup, also after a resume or fork.
 * The pages of a base are charged to whichever process first wrote or read them. */
#ifndef CQ_MACHINE_CGROUP_H
#define CQ_MACHINE_CGROUP_H

#include <jansson.h>
#include <stdbool.h>
#include <sys/types.h>

#include "cli/arguments.h"

/* Changes nothing. */
bool cgroup_can_limit_cpu(void);
/* Moves the --cpu-* flags into a VM's configuration. */
void cgroup_take_flags(json_t *config, struct arguments *arguments);
/* Charges the memory that the caller allocates from now on to the VM, if it can. It sets no CPU limit. */
void cgroup_charge_caller(const json_t *vm);
/* A failure is only a warning on stderr: it must not keep a guest from resuming. */
void cgroup_enter(const json_t *vm, pid_t pid);
/* For a VM whose process has ended. The parent goes with its last VM. */
void cgroup_remove(const json_t *vm);

#endif
