/* Listens on the holding port of every cached set, and passes what it accepts to the connections. */
#ifndef OP_ACTIVATOR_LISTENERS_H
#define OP_ACTIVATOR_LISTENERS_H

#include "activator/connections.h"

struct op_listeners;
/* Everything is borrowed. Adds handlers to the view's caches, so they must not have been started, and have to be freed
 * first. Raises the soft RLIMIT_NOFILE to the hard one. Errors of cc_err_errno. */
CC_MUST_USE int op_listeners_new(struct cc_loop *loop, const struct op_cluster_view *view,
                                 const struct op_activator_options *options, struct op_connections *connections,
                                 struct op_listeners **ret, struct cc_err *err);
/* Accepts until the fiber is cancelled, and then closes every port for good. The caches must be synced. */
CC_YIELDS int op_listeners_run(struct op_listeners *listeners, struct cc_err *err);
void op_listeners_free(struct op_listeners *listeners); /* NULL is fine */

#endif
