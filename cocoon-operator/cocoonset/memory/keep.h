/* Keeps guests that are displaced: as a CocoonSnapshot or, if a quota or a policy refuses that, under a tag. A refusal
 * neither stops the set nor costs a guest. meta/kept.h says when they may go. */
#ifndef OP_COCOONSET_MEMORY_KEEP_H
#define OP_COCOONSET_MEMORY_KEEP_H

#include "cocoonset/pass/pass.h"
#include "meta/guest_size.h"
#include "store/copies.h"

/* Event SnapshotKept (Normal, CocoonSet): A guest that is discarded, for example by an image edit, was kept as a
 * CocoonSnapshot; or a replaced `:latest` has got a kept tag. */
#define OP_EVENT_SNAPSHOT_KEPT "SnapshotKept"
/* Event SnapshotNotKept (Warning, CocoonSet): A discarded guest, an old VM or a resumed snapshot could not be kept
 * intact. A guest is discarded all the same, although a kept tag may have it. An old VM keeps its tag, and the operator
 * retries unless its namespace was deleted. */
#define OP_EVENT_SNAPSHOT_NOT_KEPT "SnapshotNotKept"

/* The first three have one member, and fall back on a `discarded-` tag that expires. */
enum op_keep_reason {
    OP_KEEP_REMOVED,   /* a running guest, which has that tag already. So nothing is pending */
    OP_KEEP_DISCARDED, /* a hibernated guest. Its :hibernate stays meanwhile, so its node can repair it */
    OP_KEEP_DISPLACED, /* a pin */
    OP_KEEP_REBOOTED,  /* a guest that runs on, and is captured. The reboot's own save is its fallback */
    OP_KEEP_EARLIER,   /* an earlier set's :latest. It falls back on `previous-` tags, which do not expire */
    OP_KEEP_DELETED,   /* the set's own :latest, which stays */
    OP_KEEP_REPLACED,  /* the guests before a rollback, which fails without the CocoonSnapshot */
    OP_KEEP_TRIAL,     /* a dry run of that */
};
/* Everything is borrowed. */
struct op_keep {
    enum op_keep_reason reason;
    const struct cc_snapshot_member *members; /* each with its source_digest, unless it is captured */
    size_t count;
    const struct cc_guest_size *size; /* for op_advice_for_snapshot */
    const char *remark;               /* precedes the advice; NULL = none */
    const char *name;                 /* of the CocoonSnapshot of a capture */
    bool lacks_guest;                 /* CC_KEY_GUEST_UNSAVED */
};
/* Valid until the reconcile ends. */
struct op_kept {
    enum { OP_KEPT_PENDING, OP_KEPT, OP_KEPT_REFUSED, OP_KEPT_FAILED } state;
    const char *name;                         /* of the CocoonSnapshot, also if it is refused */
    const struct cc_cocoonsnapshot *snapshot; /* NULL = the cache lacks it */
    int32_t ttl_s;
    const char *cause;          /* of a refusal or a failure */
    const char *place, *advice; /* of a discarded guest that is kept: where it is, and how to get it back */
};
/* Idempotent. While it is pending, a reconcile follows the end of the copy. Events name each guest that is kept as a
 * discarded one or under a tag. */
CC_YIELDS CC_MUST_USE int op_keep(struct op_pass *pass, struct op_keep request, struct op_kept *ret,
                                  struct cc_err *err);
/* The name of the CocoonSnapshot for that hibernated guest, in the arena. It is "<pod>-<the tag that stands in>". */
const char *op_keep_name(struct op_pass *pass, const char *pod_name, const char *digest);
/* Copies *stored to a kept tag, without an expiry. A `discarded-` tag goes with a set that keeps no :latest. *stored
 * then describes the copy. It is empty if it was before, or if the registry has lost a blob, which *err then says. */
CC_YIELDS CC_MUST_USE int op_keep_as_tag(struct op_pass *pass, const char *vm_name, const char *tag,
                                         struct op_stored *stored, struct cc_err *err);
/* The same with CC_ANNOTATION_KEPT_FOR, so that the tag expires unless that member's CocoonSnapshot has it. */
CC_YIELDS CC_MUST_USE int op_keep_as_undo(struct op_pass *pass, const struct cc_snapshot_member *member,
                                          const char *tag, struct op_stored *stored, struct cc_err *err);
/* cc_snapshot_keep for a :latest that is replaced, with an event. */
CC_YIELDS CC_MUST_USE int op_keep_as_previous(struct op_pass *pass, const char *vm_name, const char *digest,
                                              bool *ret_is_kept, struct cc_err *err);

#endif
