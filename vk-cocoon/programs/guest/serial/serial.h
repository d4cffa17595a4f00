/* The guest's end of cocoon-qemu's exec transport, a virtio serial port. Needs /proc and /dev. */
#ifndef CG_SERIAL_SERIAL_H
#define CG_SERIAL_SERIAL_H

#include <stdbool.h>

/* On the kernel's command line. The port itself appears some time after its driver is loaded. */
#define CG_SERIAL_PARAMETER "cocoon.serial=1"

bool cg_serial_is_present(void);
/* Waits for the port and serves it. open_session returns a connected stream socket to the agent, or -1. Exits only
 * without memory. It may be killed and started again at any time, which ends the open sessions. */
_Noreturn void cg_serial_serve(int (*open_session)(void));

#endif
