/* One reconcile pass: what its steps share, and the writes they make. Nothing outlives the pass but what is stored in
 * the API server and the registry. contract/03 parts A.5, A.6 and B.
 *
 * The server's answer to each write replaces the in-memory object; replaced versions stay alive until the pass ends, so
 * texts borrowed from them never dangle. All functions that write skip the call when nothing would change. */
#ifndef OP_COCOONSET_PASS_H
#define OP_COCOONSET_PASS_H

#include <stdbool.h>
#include <stddef.h>

#include "aio/sync.h"
#include "api/cocoonset.h"
#include "api/pod.h"
#include "base/arena.h"
#include "base/attributes.h"
#include "base/error.h"
#include "cocoonset/classify.h"
#include "cocoonset/controller.h"
#include "cocoonset/events.h"
#include "cocoonset/guests.h"
#include "cocoonset/notes.h"
#include "meta/records.h"
#include "pods/progress.h"
#include "pods/reclaim.h"
#include "pods/tags.h"
#include "store/slots.h"
#include "store/fence.h"
#include "guest/record.h"

#define OP_REASON_REGISTRY_REQUIRED "RegistryRequired" /* of condition Progressing */
#define OP_REQUEUE_WRITE_MS 1000                       /* after a write: finalizer, create, delete */
#define OP_REQUEUE_WAIT_MS 5000                        /* waiting for the main, a drain, a hibernation */

struct op_cocoonset {
    struct cc_loop *loop;
    struct op_cocoonset_options options;
    struct op_cocoonset_metrics metrics;
    struct op_failures *failures;
    struct cc_work_queue *queue;
    size_t pods_by_set; /* index of the pod cache: "namespace/set" of the name label */
    size_t hibernations_by_namespace;
    size_t pods_by_vm, recording_sets;         /* indexes of ownership.c */
    size_t snapshots_by_set, sets_by_snapshot; /* indexes of snapshots.c */
    unsigned dropped_status_members;           /* enum op_status_member: the CRD of the server lacks them (F28) */
    struct op_slots copies, conversions;
    struct op_notes notes;
    struct op_progress progress;
};

struct op_pass {
    struct op_cocoonset *controller;
    struct cc_arena arena;
    const struct cc_cocoonset *set; /* the newest version known */
    int64_t generation;             /* of the set when the pass began */
    bool was_suspended;             /* cc_cocoonset_is_suspended then */
    struct op_fence fence;          /* behind op_pass_registry; unset without a registry */
    struct op_pods pods;
    struct cc_reclaim_record record; /* of the set's annotation, with this pass's changes */
    struct cc_mutex record_lock;     /* for writes of the record from concurrent creates (decision 11) */
    struct op_record memories;       /* with this reconcile's changes; cocoonset/memory.h */
    const char *stored_memories;     /* the annotation that they were read from or written to */
    /* What the spec asks for and cannot have without a registry (decision 52); NULL = nothing. Shown by the status. */
    const char *refusal;
    /* What else the set waits for, as a reason and message of condition Progressing; NULL = nothing. */
    const char *wait_reason, *wait_message;
    /* Why the set's reconciles fail; NULL = they do not. Shown by the status. A reconcile begins with what the status
     * says, so that its writes do not clear the message only for its end to write it again. */
    const char *failure;
    const char *written_phase; /* of the last op_pass_write_status; NULL = there was none */
    bool status_write_failed;
    const char *refused_version;       /* of the set, when op_pass_write_fields got a 409 for it; else NULL */
    bool deleted_pod;                  /* pods no longer shows what there is */
    bool has_started_suspend;          /* suspending-since is of this reconcile */
    bool main_needs_v3;                /* by the snapshot that op_settle_main_snapshot found */
    bool is_past_wake;                 /* neither a migration nor a wake has claimed this reconcile */
    struct op_guests guests;           /* with this reconcile's changes; items NULL = not loaded */
    struct cc_loss_status *new_losses; /* found by this reconcile and not stored yet; in the arena */
    size_t new_loss_count;
    bool hibernations_listed;
    struct cc_object_list hibernations; /* of the namespace; see op_pass_hibernations */
    struct cc_object_list snapshots;    /* of the set; see snapshots.h */
    struct cc_strlist postponed_pods;   /* not to be created yet: their guests may resume from a checkpoint */
    struct cc_strlist unsaved_tags;     /* VMs whose :hibernate tag stays until a checkpoint has it */
    struct cc_strmap kept_as;           /* by pod name: the CocoonSnapshot that has its discarded guest */
    const struct cc_object **retired;   /* replaced versions, released at the end */
    size_t retired_count, retired_capacity;
    const struct cc_cocoonset *rebuilds_of; /* the version whose history is in `rebuilds` (rebuild.c) */
    struct cc_rebuild_history rebuilds;
};

/* take_set: a reference. */
void op_pass_init(struct op_pass *pass, struct op_cocoonset *controller, const struct cc_cocoonset *take_set);
void op_pass_done(struct op_pass *pass);

/* Short forms. */
const char *op_pass_namespace(const struct op_pass *pass);
const char *op_pass_set_name(const struct op_pass *pass);
const char *op_pass_set_annotation(const struct op_pass *pass, const char *key); /* "" when absent */
const struct cc_registry *op_pass_registry(const struct op_pass *pass);          /* NULL = registry-less */
bool op_pass_phase_is(const struct op_pass *pass, const char *phase);

/* Fills pass->pods from the cache; with_terminating as op_classify. May be called again: the old list is released. */
void op_pass_list_pods(struct op_pass *pass, bool with_terminating);
/* The same into a list of the caller's, terminating pods included; op_pods_done releases it. */
void op_pass_all_pods(struct op_pass *pass, struct op_pods *ret);
/* The set as the owner of snapshots; strings are valid until the pass ends. */
struct cc_snapshot_owner op_pass_owner(struct op_pass *pass);
/* The CocoonHibernations of the namespace, from the cache, listed at most once a pass. */
const struct cc_object_list *op_pass_hibernations(struct op_pass *pass);

/* Takes over a newer version of the set from JSON (an answer of the server). Reads no record. */
CC_MUST_USE int op_pass_replace_set(struct op_pass *pass, const json_t *json, struct cc_err *err);
/* Such an answer has brought another spec, or begins or ends a suspend. The write that it answered is done, and yet
 * ends the pass with CONFLICT: a pass that chose its way by one spec must not walk it by another. */
bool op_pass_is_overtaken(const struct op_pass *pass);

/* The VM of a pod that is to be created. One that sleeps keeps the name that its snapshot has, also when that is the
 * name of an older operator (contract/02 10.4): the record knows it. */
const char *op_pass_vm_name(struct op_pass *pass, const char *pod_name);

/* One annotation of the set; value NULL removes the key. */
CC_YIELDS CC_MUST_USE int op_pass_annotate_set(struct op_pass *pass, const char *key, const char *value,
                                               struct cc_err *err);
/* Several of them in one write. */
CC_YIELDS CC_MUST_USE int op_pass_annotate_set_with(struct op_pass *pass, const struct cc_pair *annotations,
                                                    size_t count, struct cc_err *err);
/* One annotation of a pod, under its uid (decision 53). A pod that is gone or replaced fails the pass (contract/03
 * A.5). */
CC_YIELDS CC_MUST_USE int op_pass_annotate_pod(struct op_pass *pass, struct op_owned_pod *owned, const char *key,
                                               const char *value, struct cc_err *err);
/* The same with any merge patch, which names the pod's uid. `what` is for the error. */
CC_YIELDS CC_MUST_USE int op_pass_patch_pod(struct op_pass *pass, struct op_owned_pod *owned, const json_t *patch,
                                            const char *what, struct cc_err *err);
/* Writes the set's generation onto a pod that has an older one. Each annotation above does that too. */
CC_YIELDS CC_MUST_USE int op_pass_stamp_pod(struct op_pass *pass, struct op_owned_pod *owned, struct cc_err *err);
/* Sets or clears the hibernate request. That of a set which is suspended for idleness holds only for an idle guest. */
CC_YIELDS CC_MUST_USE int op_pass_hibernate_pod(struct op_pass *pass, struct op_owned_pod *owned, bool want,
                                                struct cc_err *err);
/* Sets it on the very version that was looked at: CONFLICT when that has changed since. */
CC_YIELDS CC_MUST_USE int op_pass_hibernate_pod_unchanged(struct op_pass *pass, struct op_owned_pod *owned,
                                                          struct cc_err *err);
/* Reads the pod past the cache (decision 41) and takes its newest version over. *ret_present false: it is gone, or
 * another incarnation has its name. */
CC_YIELDS CC_MUST_USE int op_pass_read_pod(struct op_pass *pass, struct op_owned_pod *owned, bool *ret_present,
                                           struct cc_err *err);
/* As op_pass_delete_pod, but only the very version that was looked at: CONFLICT when it changed since. */
CC_YIELDS CC_MUST_USE int op_pass_delete_pod_unchanged(struct op_pass *pass, const struct cc_pod *pod,
                                                       struct cc_err *err);
/* DELETE under the pod's uid. Absent, or another incarnation: success. */
CC_YIELDS CC_MUST_USE int op_pass_delete_pod(struct op_pass *pass, const struct cc_pod *pod, struct cc_err *err);
/* The keep-snapshot flag: best effort, since a pod that is deleted without it costs a pull from the registry only. Its
 * failure is logged. CANCELED is the only result but 0. */
CC_YIELDS CC_MUST_USE int op_pass_keep_snapshot(struct op_pass *pass, struct op_owned_pod *owned, struct cc_err *err);
/* Deletes a tag that was found to be the set's, with a Warning where the registry cannot free its storage. */
CC_YIELDS CC_MUST_USE int op_pass_delete_tag(struct op_pass *pass, const char *vm_name, const char *tag,
                                             struct cc_err *err);
/* The same for a tag that may be absent or another owner's; both are success. */
CC_YIELDS CC_MUST_USE int op_pass_drop_own_tag(struct op_pass *pass, const char *vm_name, const char *tag,
                                               struct cc_err *err);
/* Drops the hibernate tag of a pod whose VM runs again, once the server confirms that it does. *ret_gone: there is no
 * tag of the set's any more; false = the pod is not awake after all, nothing was dropped. */
CC_YIELDS CC_MUST_USE int op_pass_drop_tag_of_woken(struct op_pass *pass, const struct cc_pod *pod, bool *ret_gone,
                                                    struct cc_err *err);
/* Adds VM names, and those of the record, to delete-vm-names. The stash only ever grows. */
CC_YIELDS CC_MUST_USE int op_pass_stash(struct op_pass *pass, const struct cc_strlist *vm_names, struct cc_err *err);

/* op_reclaim_apply on the record of this reconcile, in memory. */
bool op_pass_record(struct op_pass *pass, const char *vm_name, enum op_vm_change change);
/* Writes the record when its text differs from the annotation. */
CC_YIELDS CC_MUST_USE int op_pass_write_record(struct op_pass *pass, struct cc_err *err);
/* Writes the annotation of pass->memories, on the version of the set that is known: else CONFLICT. NULL removes it. */
CC_YIELDS CC_MUST_USE int op_pass_write_memories(struct op_pass *pass, const char *text, struct cc_err *err);
/* Forget of contract/03 A.4: drops the VMs from the record and writes it; no call when none was in it. Safe from
 * concurrent creates. */
CC_YIELDS CC_MUST_USE int op_pass_forget(struct op_pass *pass, const struct cc_strlist *vm_names, struct cc_err *err);

/* Reads the set past the cache: CONFLICT when it is another one by now, or newer than what this pass goes by. What the
 * older spec condemned may be wanted again, and a record that the leader before wrote may say where a guest sleeps.
 * Asked before a guest or a snapshot goes for what the set says (decision 41). Safe from concurrent creates. */
CC_YIELDS CC_MUST_USE int op_pass_confirm_set(struct op_pass *pass, struct cc_err *err);

/* Computes the status and writes what changed; nothing when the spec was edited meanwhile. phase NULL = derived. */
CC_YIELDS CC_MUST_USE int op_pass_write_status(struct op_pass *pass, const char *phase, struct cc_err *err);

/* Where the set's guests and losses are: its status, or memory while an older CRD prunes them. Valid until the pass
 * ends. */
const struct cc_cocoonset_status *op_pass_history(struct op_pass *pass);
/* Writes pass->guests and these losses, and no other field. CONFLICT when the set has changed since it was read: what a
 * stale cache shows is no ground for a report. Does not end the pass over a new spec. */
CC_YIELDS CC_MUST_USE int op_pass_write_history(struct op_pass *pass, struct cc_loss_status *losses, size_t count,
                                                struct cc_err *err);

/* Merges take_value into status.<field>, which must be one that op_pass_write_status leaves alone. CONFLICT when the
 * set has changed since it was read. The caller ends the reconcile if op_pass_is_overtaken afterwards. */
CC_YIELDS CC_MUST_USE int op_pass_write_field(struct op_pass *pass, const char *field, json_t *take_value,
                                              struct cc_err *err);
/* The same for an object of several fields. */
CC_YIELDS CC_MUST_USE int op_pass_write_fields(struct op_pass *pass, json_t *take_fields, struct cc_err *err);
/* After such a CONFLICT: true when the cache has another version of the set, which is read from the API server unless
 * the watch has delivered it. A reconcile that starts now does not repeat the conflict. */
CC_YIELDS bool op_pass_refresh_after_conflict(struct op_pass *pass);
/* Before long work at the registry: frees this reconcile's worker, then op_slot_acquire. */
CC_YIELDS CC_MUST_USE int op_pass_begin_transfer(struct op_pass *pass, struct op_slots *slots, struct op_slot *ret,
                                                 struct cc_err *err);
/* Another reconcile after that time at the latest, whatever this one returns. */
void op_pass_recheck_after(struct op_pass *pass, int64_t delay_ms);

/* Names what the set waits for in its status, unless something else is named already. */
void op_pass_wait_for(struct op_pass *pass, const char *reason, const char *format, ...) CC_PRINTF(3, 4);
/* An event on the set. */
void op_pass_event(struct op_pass *pass, enum cc_event_type type, const char *reason, const char *format, ...)
    CC_PRINTF(4, 5);
/* Label values (namespace, set) of the per-set families. */
void op_pass_count(struct op_pass *pass, struct cc_metric *family);

#endif
