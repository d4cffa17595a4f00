/* Copies bytes between two connected sockets.
 *
 * The Service's clients and the activator's pods need a route to the guests' addresses. A relayed connection is
 * reset when its VM is hibernated or removed, and within the hold timeout when the guest stops acknowledging data.
 * Before the activator sends a byte, it checks at the API server that the pod still has that VM and address. So
 * while the API server is unreachable, connections stay held. Connections that go straight to a guest have the
 * guarantees of any Service: after a crash or an eviction, a node sends them to the old address until its kube-proxy
 * has seen the change. */
#ifndef OP_ACTIVATOR_RELAY_H
#define OP_ACTIVATOR_RELAY_H

#include "base/attributes.h"
#include "base/error.h"

#define OP_RELAY_BUFFER_BYTES 16384 /* for each direction */

/* Runs until both directions have ended; the end of one is passed on as a half-close. The sockets are non-blocking and
 * stay the caller's. on_first_byte (may be NULL) is called once, when the client has been sent its first byte.
 * UNAVAILABLE when a peer has reset its connection; CANCELED; TIMEOUT. */
CC_YIELDS CC_MUST_USE int op_relay(int client, int guest, CC_NO_YIELD void (*on_first_byte)(void *ctx), void *ctx,
                                   struct cc_err *err);

#endif
