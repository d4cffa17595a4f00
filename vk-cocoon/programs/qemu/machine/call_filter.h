/* A seccomp filter for the parts of the kernel that a jail's namespaces do not separate from the host: vsock, and the
 * keyrings of the caller. Only Unix sockets can be created. io_uring is refused too, since it can create any socket. */
#ifndef CQ_MACHINE_CALL_FILTER_H
#define CQ_MACHINE_CALL_FILTER_H

#include <stdbool.h>

/* Applies to the calling thread, which has set no_new_privs, and to all that it starts. False, with errno, if the
 * kernel refuses it. */
bool call_filter_install(void);

#endif
