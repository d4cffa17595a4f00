/* A guest that is kept, whether a CocoonSnapshot or only a tag holds it, and the rule for when it may go. Pure. */
#ifndef CC_META_KEPT_H
#define CC_META_KEPT_H

#include "api/cocoonsnapshot.h"

#define CC_KEPT_REBOOTS_MAX 3
/* "true" on a deleted set's CocoonSnapshot if a running guest was not saved, as on a dead host. It then lacks that
 * guest, or has an earlier one in its place. Only messages depend on it. */
#define CC_KEY_GUEST_UNSAVED "cocoonset.cocoonstack.io/guest-unsaved"
/* On a CocoonSet, followed by a tag that has no CocoonSnapshot: "<the set's UID>/<VM name>". Likewise for messages. */
#define CC_KEY_KEPT_TAG_PREFIX "kept-tag.cocoonstack.io/"

/* Strings are borrowed. */
struct cc_kept {
    const char *owner;     /* the UID of its set; NULL or "" = none */
    const char *reason;    /* a CC_KIND_*; NULL or "" = a user has asked for it */
    struct cc_wall expiry; /* not set = it has none, or its time has not begun */
    bool is_for_good;      /* a CocoonSnapshot without a time to live */
    bool is_needed;        /* a set or a pool starts from it */
    size_t later_reboots;  /* of its set, if a completed reboot has left it */
};
/* Leaves is_needed and later_reboots zero, since other objects decide them. */
struct cc_kept cc_kept_of_snapshot(const struct cc_cocoonsnapshot *snapshot);

enum cc_set_event { CC_SET_STAYS, CC_SET_REBOOTED, CC_SET_DELETED_SAVED, CC_SET_DELETED_UNSAVED };
/* All zero = nothing has happened. */
struct cc_kept_event {
    struct cc_wall now;  /* that time has come */
    const char *set_uid; /* of the set to which the following has happened */
    enum cc_set_event set;
};
bool cc_kept_may_go(const struct cc_kept *kept, struct cc_kept_event event);

#endif
