/* Evicts the pods whose nodes ask for that because they are short of memory (meta/memory_pressure.h). A node can ask
 * only on the pods that are bound to it, and only while it reports MemoryPressure itself. It may delete
 * those pods anyway, so a false request gives it nothing more. Tenants can write neither condition. */
#ifndef OP_HOSTS_MEMORY_EVICTIONS_H
#define OP_HOSTS_MEMORY_EVICTIONS_H

#include "hosts/host.h"

struct op_memory_evictions;
/* The options are copied; it uses kube, pods and events. Call it before the cache of pods starts. */
struct op_memory_evictions *op_memory_evictions_new(struct cc_loop *loop, const struct op_hosts_options *options);
/* Takes a struct op_memory_evictions, and runs until cancelled. */
CC_YIELDS void op_memory_evictions_run(void *arg);
void op_memory_evictions_free(struct op_memory_evictions *evictions); /* NULL is fine */

#endif
