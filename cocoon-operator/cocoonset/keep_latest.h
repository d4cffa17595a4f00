/* Keeps the snapshot of a hibernated VM as `:latest` when its set is deleted (decision 87). */
#ifndef OP_COCOONSET_KEEP_LATEST_H
#define OP_COCOONSET_KEEP_LATEST_H

#include "base/time.h"
#include "oci/registry.h"

#define OP_CLOCK_MARGIN_MS 300000 /* by which the clocks of nodes and API server may differ */

/* Puts the manifest of `<vm_name>:hibernate` under `:latest`, byte for byte, and reads the tag back. Writes nothing
 * when
 * `:hibernate` is absent, or when `:latest` is the same manifest or clearly a later save made for this deletion.
 * deleted: the set's deletionTimestamp. After 0, `:hibernate` may be deleted; after an error it must stay. Idempotent.
 */
CC_YIELDS CC_MUST_USE int op_keep_as_latest(const struct cc_registry *registry, const char *vm_name,
                                            struct cc_wall deleted, struct cc_err *err);

#endif
