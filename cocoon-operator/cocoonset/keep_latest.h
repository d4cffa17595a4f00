/* Keeps the snapshot of a hibernated VM as `:latest` when its set is deleted (decision 87). */
#ifndef OP_COCOONSET_KEEP_LATEST_H
#define OP_COCOONSET_KEEP_LATEST_H

#include "oci/registry.h"

/* Puts the manifest of `<vm_name>:hibernate` under `:latest`, byte for byte, and reads the tag back. Writes nothing
 * when
 * `:hibernate` is absent, or when `:latest` is the same manifest or was pushed later. After 0, `:hibernate` may be
 * deleted; after an error it must stay. Idempotent. */
CC_YIELDS CC_MUST_USE int op_keep_as_latest(const struct cc_registry *registry, const char *vm_name,
                                            struct cc_err *err);

#endif
