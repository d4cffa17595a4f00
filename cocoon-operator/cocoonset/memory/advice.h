/* The command that brings a kept guest back, as the clause "to get it back, ..." of a message. Results are in the
 * pass's arena. Nothing here yields. */
#ifndef OP_COCOONSET_MEMORY_ADVICE_H
#define OP_COCOONSET_MEMORY_ADVICE_H

#include "api/cocoonsnapshot.h"
#include "cocoonset/pass/pass.h"
#include "meta/guest_size.h"
#include "store/copies.h"

/* The spec gives that pod this size, which is as in status.guests. No host may be able to take one that it never had.
 */
bool op_advice_fits_size(struct op_pass *pass, const char *pod_name, const char *size);
/* For the guest that is that member of the CocoonSnapshot: a rollback if the set's spec still fits the guest, and else
 * a fork. size is the guest's; NULL = a pod of the set cannot be relied on to hold it. If an edit that was
 * undone has displaced it, the clause also brings back the guest from before that edit. */
const char *op_advice_for_snapshot(struct op_pass *pass, const char *snapshot_name,
                                   const struct cc_snapshot_member *member, const struct cc_guest_size *size);
/* For a guest of that pod which has only a tag in its repository. stored is the manifest under the tag. */
const char *op_advice_for_tag(struct op_pass *pass, const char *pod_name, const char *tag,
                              const struct op_stored *stored);

#endif
