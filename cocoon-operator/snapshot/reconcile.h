/* One reconcile of a CocoonSnapshot: what its steps share, and the requests that they make. */
#ifndef OP_SNAPSHOT_RECONCILE_H
#define OP_SNAPSHOT_RECONCILE_H

#include "api/cocoonsnapshot.h"
#include "snapshot/options.h"
#include "api/pod.h"
#include "oci/late_write.h"

/* Reason SourceNotFound (CocoonSnapshot, Pending or Failed): The source is missing. It fails if the source is `Latest`,
 * and that set has left no such tag in this namespace. */
#define OP_REASON_SOURCE_NOT_FOUND "SourceNotFound"
/* Reason SourceNotReady (CocoonSnapshot, Pending): A guest is neither ready nor hibernated. */
#define OP_REASON_SOURCE_NOT_READY "SourceNotReady"

/* A pod that changes causes a reconcile sooner. */
#define OP_SNAPSHOT_POLL_MS 10000

struct op_snapshot_reconcile {
    const struct op_snapshot_options *options;
    struct cc_arena arena;
    const struct cc_cocoonsnapshot *first;    /* as the reconcile began, which status borrows from; a reference */
    const struct cc_cocoonsnapshot *snapshot; /* the newest version; a reference */
    struct cc_cocoonsnapshot_status status;   /* with this reconcile's changes; its members may be changed */
    json_t *set_spec;                         /* for status.setSpec in the next write; NULL = leave it */
    bool had_claim_variables;                 /* written with it */
    json_t *fork_template;                    /* likewise; may be NULL */
    struct cc_work_queue *queue;              /* these two are the controller's */
    struct op_slots *read_backs;
    int64_t requeue_after_ms;
    struct cc_mono began;
    struct cc_mono quiet_at;     /* until then an abandoned write may still reach a tag; 0 = there was none */
    struct cc_mono absent_since; /* its Node has not listed the local capture since then; 0 = it does */
    bool is_awaited_in_registry; /* by a set that cannot use a local capture */
    bool awaits_repair;          /* its error is damage that a node was asked to repair */
};

/* The wait for a write that may only just have begun. A node reads its pod right before it writes a manifest. */
static inline int64_t op_open_write_ms(const struct op_snapshot_reconcile *reconcile) {
    return CC_REGISTRY_CALL_MS + reconcile->options->late_write_ms;
}

/* take_snapshot: a reference. */
void op_snapshot_begin(struct op_snapshot_reconcile *reconcile, const struct op_snapshot_options *options,
                       const struct cc_cocoonsnapshot *take_snapshot);
void op_snapshot_end(struct op_snapshot_reconcile *reconcile);
const char *op_snapshot_namespace(const struct op_snapshot_reconcile *reconcile);
bool op_snapshot_is_older_than(const struct op_snapshot_reconcile *reconcile, int64_t seconds);
/* A user's snapshot with CC_KEY_FOR_FORK. The mark has no effect on a checkpoint. */
bool op_snapshot_is_for_fork(const struct op_snapshot_reconcile *reconcile);

/* DENIED unless op_is_vm_of_pod. pod: the member's, or NULL. */
CC_MUST_USE int op_snapshot_check_member(const struct op_snapshot_reconcile *reconcile,
                                         const struct cc_snapshot_member *member, const struct cc_pod *pod,
                                         struct cc_err *err);
/* Sets the phase and the conditions, in memory. The phases Ready and Failed are final. */
void op_snapshot_conclude(struct op_snapshot_reconcile *reconcile, const char *phase, const char *reason,
                          const char *format, ...) CC_PRINTF(4, 5);
/* Writes the status if it has changed. CONFLICT when the object has changed since it was read. */
CC_YIELDS CC_MUST_USE int op_snapshot_write(struct op_snapshot_reconcile *reconcile, struct cc_err *err);
/* CONFLICT if the cache's version is outdated. Reads it live unless this reconcile has written it. */
CC_YIELDS CC_MUST_USE int op_snapshot_confirm(struct op_snapshot_reconcile *reconcile, struct cc_err *err);
/* A merge patch of the object itself; NULL sends nothing. */
CC_YIELDS CC_MUST_USE int op_snapshot_patch(struct op_snapshot_reconcile *reconcile, json_t *take_patch,
                                            struct cc_err *err);
/* Adds or removes the request on the member's pod. A pod that is gone or replaced is no error. A request holds only for
 * pod_version, so that it cannot arrive after its withdrawal; NULL withdraws it. */
CC_YIELDS CC_MUST_USE int op_snapshot_request(struct op_snapshot_reconcile *reconcile,
                                              const struct cc_snapshot_member *member, const char *pod_version,
                                              struct cc_err *err);
/* The same for a local capture, unless `pod` has that request. op_snapshot_request removes it. */
CC_YIELDS CC_MUST_USE int op_snapshot_request_local(struct op_snapshot_reconcile *reconcile,
                                                    const struct cc_snapshot_member *member, const struct cc_pod *pod,
                                                    struct cc_err *err);
/* Gives up the member's open request or copy, which may still write its tag within late_ms. The member is Pending again
 * and status.withdrawalTime is set, in memory; that tells the next leader to wait too. */
CC_YIELDS CC_MUST_USE int op_snapshot_abandon(struct op_snapshot_reconcile *reconcile,
                                              struct cc_snapshot_member *member, int64_t late_ms, struct cc_err *err);
/* Every abandoned write had ended when this reconcile began, so what it has read of the tags holds. */
bool op_snapshot_is_quiet(const struct op_snapshot_reconcile *reconcile);
/* Abandons every open request, copy and upload. */
CC_YIELDS CC_MUST_USE int op_snapshot_withdraw(struct op_snapshot_reconcile *reconcile, struct cc_err *err);
void op_snapshot_event(struct op_snapshot_reconcile *reconcile, enum cc_event_type type, const char *reason,
                       const char *message);

#endif
