/* What spec.snapshotPolicy keeps of a VM that its node cannot save: the snapshot of a hibernated one as `:latest`
 * (decision 87), and the newest checkpoint of one that was lost. */
#ifndef OP_COCOONSET_MEMORY_KEEP_LATEST_H
#define OP_COCOONSET_MEMORY_KEEP_LATEST_H

#include "api/cocoonsnapshot.h"
#include "cocoonset/pass/pass.h"

#define OP_CLOCK_MARGIN_MS 300000 /* by which the clocks of nodes and API server may differ */

/* Puts the manifest of `<vm_name>:hibernate` under `:latest`, and reads the tag back. Writes nothing when `:hibernate`
 * is absent or an incomplete copy, or when `:latest` has it already or is clearly a later save made for this deletion.
 *
 * After 0, `:hibernate` may be deleted while it names *ret_digest, which is in the pass's arena; after an error it must
 * stay. CONFLICT: the set changed while the snapshot was read back. Idempotent. */
CC_YIELDS CC_MUST_USE int op_keep_as_latest(struct op_pass *pass, const char *vm_name, const char **ret_digest,
                                            struct cc_err *err);
/* For the newest ready checkpoint of a VM whose pod has gone for good. Unless `:latest` or `:hibernate` is at least as
 * new, makes it an ordinary CocoonSnapshot and says so in a Warning. After 0 without *ret_is_kept it may be deleted. */
CC_YIELDS CC_MUST_USE int op_keep_unsaved_checkpoint(struct op_pass *pass, const struct cc_cocoonsnapshot *checkpoint,
                                                     bool *ret_is_kept, struct cc_err *err);

#endif
