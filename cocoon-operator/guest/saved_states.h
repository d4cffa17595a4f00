/* Which saved states a failover may resume, and in which order (docs/internals/snapshot-record.md). Pure; strings are
 * borrowed. */
#ifndef OP_GUEST_SAVED_STATES_H
#define OP_GUEST_SAVED_STATES_H

#include "api/cocoonset.h"
#include "api/cocoonsnapshot.h"
#include "meta/position.h"

/* The value of status.guests[].snapshot once only the guest's checkpoints count. */
#define OP_SNAPSHOT_GIVEN_UP "given-up"
/* The same after a deletion of its pod. The earlier value follows, so that the guest's base can be found and kept. */
#define OP_SNAPSHOT_DELETED OP_SNAPSHOT_GIVEN_UP " "

/* Of two states that are equally new, the later kind comes first. */
enum op_state_kind { OP_STATE_BASE, OP_STATE_USER_SNAPSHOT, OP_STATE_CHECKPOINT };

/* How near a state is to the moment of the loss. */
enum op_state_age {
    OP_STATE_FOREIGN,       /* nothing shows that it is this guest's */
    OP_STATE_OF_EARLIER_VM, /* a checkpoint from before the guest's last resume */
    OP_STATE_ORIGIN,        /* the lost VM started from it */
    OP_STATE_OF_LOST_VM,    /* it was saved from the lost VM */
};

struct op_saved_state {
    enum op_state_kind kind;
    const char *tag;             /* of its CocoonSnapshot; for a base, that of the capture which wrote it, or "" */
    const char *digest;          /* of its manifest as a snapshot */
    const char *vm_id;           /* of the VM that was saved; "" = not recorded */
    bool is_copy;                /* the operator has made it from another snapshot */
    struct cc_wall saved;        /* by the clock of that VM's host; may be unset */
    int64_t number;              /* of a checkpoint */
    struct cc_position position; /* of a base */
    const char *base_tag;        /* under which a base was read */
    const struct cc_cocoonsnapshot *snapshot; /* these two are NULL for a base */
    const struct cc_snapshot_member *member;

    /* Results: */
    enum op_state_age age;
    bool is_last_upload; /* it is in :base, which every upload of the VM replaces */
};

/* Whether the base and users' CocoonSnapshots count: the guest was lost with its host, and was not given up before. */
bool op_guest_may_resume_any_state(const struct cc_guest_status *guest);
/* Moves the states that the guest may resume to the front, the newest first, and returns their number. The checkpoints
 * must be the guest's own, and must precede the other states. A base that a listed capture has written is left out. */
size_t op_saved_states_sort(const struct cc_guest_status *guest, struct op_saved_state *states, size_t count);

/* Its `snapshot` is one of the two values above. */
bool op_guest_is_given_up(const struct cc_guest_status *guest);
bool op_guest_is_deleted(const struct cc_guest_status *guest);
/* The entry of a running guest as it would be had its host been lost instead of its pod being deleted. */
struct cc_guest_status op_guest_as_lost(const struct cc_guest_status *guest);

#endif
