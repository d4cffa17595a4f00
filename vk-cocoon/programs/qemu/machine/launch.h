/* Starts the QEMU of a VM. */
#ifndef CQ_MACHINE_LAUNCH_H
#define CQ_MACHINE_LAUNCH_H

#include <jansson.h>

#define PORT_DEVICE "port" /* QEMU's name for the host's end of the agent's port */

/* The VM is locked, has its disk and has no process. files: a checked snapshot to resume, or NULL for a cold boot.
 * Records the VM as running. If the caller is killed earlier, the record names the process and has another state. */
void launch(json_t *vm, const char *files);

#endif
