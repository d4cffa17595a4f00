/* The activator's TCP sockets: IPv4, non-blocking, with keepalive and without Nagle's delay. The caller closes them. */
#ifndef OP_ACTIVATOR_SOCKETS_H
#define OP_ACTIVATOR_SOCKETS_H

#include <stdint.h>

#include "base/attributes.h"
#include "base/error.h"

/* receive_bytes: the kernel's buffer for each accepted connection. INVALID for a malformed address, otherwise the
 * errors of cc_err_errno. */
CC_MUST_USE int op_socket_listen(const char *address, int32_t port, int32_t receive_bytes, int *ret,
                                 struct cc_err *err);
/* Errors as above; CANCELED; TIMEOUT at the scope's deadline. */
CC_YIELDS CC_MUST_USE int op_socket_connect(const char *address, int32_t port, int *ret, struct cc_err *err);
/* The kernel is retransmitting to the peer, which has acknowledged nothing for so long. False for a peer that only
 * reads slowly. */
bool op_socket_is_unanswered(int fd, int64_t ms);
/* In host byte order; 0 when the socket is no longer connected. */
uint32_t op_socket_peer_address(int fd);
uint32_t op_socket_local_address(int fd);
/* Closes it so that the peer sees an error, not an empty response. */
void op_socket_reset(int fd);
/* Whether the SYN of an accepted connection lacks the mark of policy/holding_ports.h. False if that is unknown, as
 * after a SYN cookie, and from the second call on. */
bool op_socket_is_unmarked(int fd);

#endif
