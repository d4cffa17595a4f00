/* A seccomp filter for the parts of the kernel that a jail's namespaces do not separate from the host: vsock, and the
 * keyrings of the caller. Only Unix sockets can be created. io_uring is refused too, since it can create any socket.
 * A userfaultfd gets only the faults of user mode, or QEMU could block a save that reads its memory for ever.
 *
 * It also refuses the requests to a tap that QEMU does not need. Linux asks for no capability to change a tap's MAC,
 * which could take a neighbour's entry from the bridge, or to let the tap outlive its VM. And it refuses each way to
 * send or schedule SIGCONT, with which a frozen process would thaw itself (machine/guard.h). */
#ifndef CQ_MACHINE_CALL_FILTER_H
#define CQ_MACHINE_CALL_FILTER_H

#include <stdbool.h>

/* Applies to the calling thread, which has set no_new_privs, and to all that it starts. False, with errno, if the
 * kernel refuses it. */
bool call_filter_install(void);

#endif
