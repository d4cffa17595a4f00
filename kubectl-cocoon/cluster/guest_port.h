/* Joins one local connection to a port of a pod's guest, on a port-forward stream of its own. */
#ifndef KC_CLUSTER_GUEST_PORT_H
#define KC_CLUSTER_GUEST_PORT_H

#include "cluster/context.h"

/* A close looks like a half-close. After either, the relay ends when the guest has been silent for so long. */
#define KC_PORT_LINGER_MS 60000
#define KC_PORT_UNTOLD_LINGER_MS 2000 /* with a node of 0.8.0, which cannot tell the guest */

/* fd: a non-blocking socket, borrowed. Returns 0 when the guest has closed the connection, and all its data has been
 * written. GONE if the local client has left first; UNAVAILABLE if the guest refuses or the stream breaks; else the
 * errors of cc_channels_open. */
CC_YIELDS CC_MUST_USE int kc_guest_port_relay(struct kc_app *app, const char *pod, int port, int fd,
                                              struct cc_err *err);

#endif
