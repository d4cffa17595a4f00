/* The annotations of the deferred read-back (docs/internals/snapshots.md). */
#ifndef CC_META_DEFERRED_CHECK_H
#define CC_META_DEFERRED_CHECK_H

#include "meta/keys.h"

/* Of a CocoonSnapshot, set to "true" by its user: it is deleted once its forks run, so it need not outlive the host. */
#define CC_KEY_FOR_FORK "client.cocoonstack.io/for-fork"
/* Followed by a tag: the operator's copy of that mark, beside the pod's capture request. */
#define CC_KEY_FORK_CAPTURE_PREFIX CC_KEY_CAPTURE_PREFIX "fork-"
/* Of a virtual Node, set by its agent: the host may have the only intact copy of a snapshot. */
#define CC_KEY_PENDING_CHECKS "cocoonstack.io/pending-checks"
/* Of a virtual Node, set by the operator: the CC_ANNOTATION_DEFERRED_CHECK of each manifest whose check is due at once,
 * the newest first and separated by spaces. An item stays after its check has ended, and then has no effect. */
#define CC_KEY_URGENT_CHECKS "cocoonstack.io/urgent-checks"
#define CC_URGENT_CHECKS_MAX 16
/* Of a manifest whose push has skipped the read-back of some packs: the digest of its local snapshot's id. */
#define CC_ANNOTATION_DEFERRED_CHECK "cocoonstack.snapshot.deferred-check"
/* The agent's journal in COCOON_ROOT_DIR: a JSON object with a field for each pending check. */
#define CC_CHECK_JOURNAL "vk-cocoon.checks"

#endif
