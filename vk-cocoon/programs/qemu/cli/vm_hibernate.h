/* `vm hibernate` stops a guest at the instant of its snapshot; `vm restore` resumes it in place. */
#ifndef CQ_CLI_VM_HIBERNATE_H
#define CQ_CLI_VM_HIBERNATE_H

#include "cli/arguments.h"

verb_fn vm_hibernate, vm_restore;

#endif
