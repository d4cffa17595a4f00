/* The CocoonSnapshots that users took of a lost VM, as sources for its failover. They are only read. The copy in
 * :hibernate is a manifest of its own, which their deletion does not affect. */
#ifndef OP_COCOONSET_MEMORY_USER_CAPTURES_H
#define OP_COCOONSET_MEMORY_USER_CAPTURES_H

#include "api/cocoonsnapshot.h"
#include "cocoonset/pass/pass.h"
#include "meta/position.h"

/* The copy's copied-from is "<id of the lost VM>/<UID of the snapshot>/", followed by this. */
#define OP_MARK_USER_CAPTURE "user-capture"
/* The value of status.guests[].snapshot once a user or an edit has deleted the pod. */
#define OP_SNAPSHOT_GIVEN_UP "given-up"

/* The pointers are valid until the reconcile ends. */
struct op_user_capture {
    const struct cc_cocoonsnapshot *snapshot;
    const struct cc_snapshot_member *member;
    struct cc_position position;
    struct op_user_capture *older;
};

/* Lists the captures of the guest's VM, and sets *ret to the newest, or NULL. Makes no request unless the guest was
 * lost with its host. After an error it is unknown whether there are any. */
CC_YIELDS CC_MUST_USE int op_user_captures_read(struct op_pass *pass, const struct cc_guest_status *guest,
                                                struct op_user_capture **ret, struct cc_err *err);
/* Whether the capture is newer than another snapshot of the guest, which has that member and position. */
bool op_user_capture_is_newer(const struct op_user_capture *capture, const struct cc_snapshot_member *member,
                              const struct cc_position *position);
/* As op_recorded_base_resume. *ret_is_usable: false if the registry has lost or damaged it. */
CC_YIELDS CC_MUST_USE int op_user_capture_resume(struct op_pass *pass, struct cc_guest_status *guest,
                                                 const struct op_user_capture *capture, bool *ret_is_usable,
                                                 struct cc_err *err);

#endif
