/* Deletes the recorded tags whose time is up and that nothing needs. Unknown means keep.
 *
 * A deleted set's tag is in use while its set exists again, a pod has its VM name, its repository has a `:hibernate`,
 * or it is the image of a set, a pod or a CocoonSnapshot of this cluster. A tag stays for ever if it has been
 * overwritten since, or names no owner or another one, as after a push by hand. So does that of a set that was deleted
 * before the limit was set, with `--cascade=orphan`, or by removing its finalizer. The set's kept tags expire in the
 * same way with any `snapshotPolicy`, if the registry lists tags. */
#ifndef OP_RETENTION_COLLECTOR_H
#define OP_RETENTION_COLLECTOR_H

#include "retention/record.h"

#define OP_COLLECT_INTERVAL_S 3600 /* or a retention, if that is shorter */
#define OP_COLLECT_TAGS_MAX 4096   /* in one collection */

/* Pointers are borrowed. */
struct op_collector {
    struct op_retention_policy policy; /* with a namespace */
    const struct cc_kube *kube;
    const struct cc_registry *registry;
    int32_t discard_retention_s;
};

/* One collection. A tag that fails is logged and keeps its record. Errors are those of a list, or CANCELED. */
CC_YIELDS CC_MUST_USE int op_collect(const struct op_collector *collector, struct cc_err *err);
/* Collects until the fiber is cancelled. */
CC_YIELDS int op_collector_run(const struct op_collector *collector, struct cc_err *err);

#endif
