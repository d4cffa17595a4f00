/* `vm hibernate` stops a guest at the instant of its snapshot; `vm restore` resumes it in place. */
#ifndef CQ_CLI_VM_HIBERNATE_H
#define CQ_CLI_VM_HIBERNATE_H

#include <jansson.h>

#include "cli/arguments.h"

verb_fn vm_hibernate, vm_restore;
/* Like vm_hibernate, but first calls `prepare`, unless it is NULL, with the locked VM. */
int vm_hibernate_after(struct arguments *arguments, void (*prepare)(const json_t *vm));

#endif
