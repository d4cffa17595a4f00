/* The accepted connections: their limits, a fiber for each, and their metrics. */
#ifndef OP_ACTIVATOR_CONNECTIONS_H
#define OP_ACTIVATOR_CONNECTIONS_H

#include "activator/access.h"
#include "activator/options.h"
#include "activator/target.h"
#include "kube/event_recorder.h"

struct op_connections;
/* options, access and events are borrowed. Declares its metrics. */
struct op_connections *op_connections_new(struct cc_loop *loop, const struct op_activator_options *options,
                                          struct op_access *access, struct cc_event_recorder *events,
                                          struct cc_metrics *metrics);
/* Takes the socket, which came for that port of the set's Service, and holds and relays it. It is reset at once when
 * target is NULL, when access is denied (also later), or beyond a limit; spare_fds is how many descriptors all
 * connections may use. Does not yield. */
void op_connections_add(struct op_connections *connections, int take_fd, struct op_target *target, int32_t port,
                        size_t spare_fds);
/* Waits until there is none. 0, TIMEOUT or CANCELED. */
CC_YIELDS CC_MUST_USE int op_connections_drain(struct op_connections *connections, struct cc_err *err);
/* Resets those that are left. NULL is fine. */
CC_YIELDS void op_connections_free(struct op_connections *connections);

#endif
