/* The verbs that read, start and remove a VM. */
#ifndef CQ_CLI_VM_H
#define CQ_CLI_VM_H

#include <jansson.h>
#include <stdint.h>

#include "cli/arguments.h"

#define CONSOLE_LOG "console.log"

verb_fn vm_inspect, vm_list, vm_start, vm_remove, vm_reclaim, vm_status;
/* Prints the last lines of the VM's CONSOLE_LOG. Returns the exit status. */
int print_console_log(const json_t *vm, int64_t tail);
/* Reads the --env flags of `vm exec` into a new object, and leaves "VM -- COMMAND...". */
json_t *take_exec_environment(struct arguments *arguments);

#endif
