/* Connects each VM host's own Node with the virtual Nodes that name it (cc_node_host): a cordon of the host reaches
 * them, a drain of the host evicts their pods and waits for them, and autoscalers leave the host alone. */
#ifndef OP_HOSTS_CONTROLLER_H
#define OP_HOSTS_CONTROLLER_H

#include "hosts/host.h"

struct op_hosts;
/* Adds a handler and an index to options->pods, so call it before that cache starts. The options are copied. */
struct op_hosts *op_hosts_new(struct cc_loop *loop, const struct op_hosts_options *options);
/* Borrowed. Others may add handlers before op_hosts_sync starts it. */
struct cc_cache *op_hosts_virtual_nodes(const struct op_hosts *hosts);
/* The same for the hosts' own Nodes. */
struct cc_cache *op_hosts_nodes(const struct op_hosts *hosts);
/* Starts its own caches, and waits for their first lists. Call it once. */
CC_YIELDS CC_MUST_USE int op_hosts_sync(struct op_hosts *hosts, struct cc_err *err);
/* Reconciles until the calling fiber is cancelled. Call it once, after op_hosts_sync. */
CC_YIELDS int op_hosts_run(struct op_hosts *hosts, struct cc_err *err);
/* After options->pods has been freed. NULL is fine. */
CC_YIELDS void op_hosts_free(struct op_hosts *hosts);

#endif
