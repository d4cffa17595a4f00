/* Where sessions come from. A session can act as root, so no command in the guest may be able to open one.
 * Functions return a close-on-exec descriptor, or -1. Listeners do not block; connections do. */
#ifndef CG_AGENT_LISTENER_H
#define CG_AGENT_LISTENER_H

#include <stdbool.h>
#include <sys/socket.h>

int cg_vsock_listen(void);
/* Closes a connection whose peer is not the host. */
int cg_vsock_accept(int listener);
bool cg_peer_is_host(const struct sockaddr_storage *peer);

/* For the serial transport: connections are passed through the two ends of a datagram socket pair, which has no name.
 */
int cg_pair_connect(int end);
int cg_pair_accept(int other_end);

#endif
