/* What the controller of CocoonHibernations works with. */
#ifndef OP_HIBERNATION_OPTIONS_H
#define OP_HIBERNATION_OPTIONS_H

#include "aio/loop.h"
#include "base/attributes.h"
#include "base/error.h"
#include "kube/client.h"
#include "kube/event_recorder.h"
#include "kube/watch_cache.h"
#include "kube/work_queue.h"
#include "obs/metrics.h"
#include "oci/registry.h"
#include "pods/vm_locks.h"

struct op_hibernation_options {
    const struct cc_kube *kube;
    struct cc_cache *sets, *pods, *hibernations; /* handlers are added here: create before cc_cache_start */
    size_t hibernations_by_pod;                  /* index of that cache with op_hibernation_index_by_pod */
    const struct cc_registry *registry;          /* NULL = registry-less */
    struct op_vm_locks *vm_locks;                /* one for both controllers */
    struct cc_event_recorder *events;
    struct cc_metrics *metrics;
    size_t workers;                       /* >= 1 */
    const char *cluster_id;               /* as in op_cocoonset_options */
    int64_t late_write_ms;                /* likewise */
    const struct cc_cache *virtual_nodes; /* pods/node_support.h */
    const struct cc_cache *namespaces;    /* store/namespaces.h */
};

#endif
