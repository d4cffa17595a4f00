/* What the parts of one reconcile share. The response to each write replaces the object in memory. Replaced versions
 * stay alive until the reconcile ends, so strings that are borrowed from them never dangle. Nothing here yields, unless
 * it says so. */
#ifndef OP_COCOONSET_PASS_PASS_H
#define OP_COCOONSET_PASS_PASS_H

#include "aio/aio_internal.h"
#include "cocoonset/pass/events.h"
#include "cocoonset/pass/notes.h"
#include "guest/record.h"
#include "kube/event_recorder.h"
#include "meta/snapshot_owner.h"
#include "plan/view.h"
#include "pods/progress.h"
#include "pods/resource_rules.h"
#include "pods/vm_locks.h"
#include "retention/record.h"
#include "store/fence.h"
#include "store/gate.h"
#include "store/slots.h"

/* Reason RegistryRequired (Restored): There is no registry. `Progressing` can have this reason too. */
#define OP_REASON_REGISTRY_REQUIRED "RegistryRequired"

struct op_cocoonset_options {
    const struct cc_kube *kube;
    struct cc_cache *sets, *pods, *hibernations; /* handlers are added here: create before cc_cache_start */
    struct cc_cache *snapshots;                  /* likewise */
    struct cc_cache *namespaces;                 /* likewise; store/namespaces.h */
    struct cc_cache *virtual_nodes;              /* likewise; NULL = no host is lost or unsupported */
    int32_t discard_retention_s;                 /* for which a discarded snapshot is kept; 0 = it is not */
    int64_t endpoints_delay_s;                   /* from the change of an idle set's endpoints to its hibernate */
    int64_t late_write_ms;                       /* for which a request that has timed out may still take effect */
    const struct cc_registry *registry;          /* NULL = registry-less */
    struct op_gate *gate;                        /* NULL = new guests always start */
    struct op_vm_locks *vm_locks;                /* one for both controllers */
    struct op_retention_policy retention;
    bool requires_encryption;
    bool requires_firewall; /* of the node of every new pod, since a policy may select it at any time */
    struct cc_event_recorder *events;
    struct cc_metrics *metrics;
    size_t workers; /* >= 1 */
    const char
        *cluster_id; /* borrowed; names this cluster as the owner of snapshots. NULL = unknown: none is recorded */
};

struct op_cocoonset {
    struct cc_loop *loop;
    struct op_cocoonset_options options;
    struct op_cocoonset_metrics metrics;
    struct op_failures *failures;
    struct cc_work_queue *queue;
    size_t pods_by_set; /* index of the pod cache: "namespace/set" of the name label */
    size_t hibernations_by_namespace;
    size_t pods_by_vm, recording_sets;         /* indexes of ownership.c */
    size_t new_sets_by_namespace;              /* the index of new_sets.c */
    size_t snapshots_by_set, sets_by_snapshot; /* indexes of snapshots.c */
    struct op_slots copies, failovers, failover_reads;
    struct op_notes notes;
    struct op_progress progress;
    enum op_pod_resources pod_resources;
    bool cannot_pin; /* the registry deletes no tags or no manifests, so pins would pile up */
    /* Its keys: UIDs of sets that the watch has shown with the finalizer of `--cascade=orphan`. The garbage collector
     * may remove that finalizer before a reconcile reads the set. This memory only ever prevents a deletion. */
    json_t *orphaned_sets;
    json_t *failover_checks;    /* by UID of the set and pod name: what the read-back of a failover's copy found */
    size_t marked_hibernations; /* index with op_index_marked_by_namespace */
    /* By VM name: until when a create of its pod that has timed out can arrive, in monotonic ns. */
    json_t *late_creates;
    struct cc_mono takeover_ends; /* until when a request of an earlier leader can arrive */
};

struct op_pass {
    struct op_cocoonset *controller;
    struct cc_arena arena;
    int64_t generation;    /* of the set when the reconcile began */
    bool was_suspended;    /* cc_cocoonset_is_suspended then */
    struct op_fence fence; /* behind op_pass_registry; unset without a registry */

    /* What was observed. */
    const struct cc_cocoonset *set; /* the newest version known */
    struct op_pods pods;
    struct cc_object_list snapshots;    /* of the set; see snapshots.h */
    struct cc_object_list hibernations; /* of the namespace, once they are needed */
    bool hibernations_listed;
    struct op_limit_ranges limit_ranges; /* likewise */
    struct cc_object_list retired;       /* replaced versions */
    struct cc_strlist postponed_pods;    /* not to be created yet: their guests may fail over, or are being kept */
    struct cc_strmap discard_notes;      /* by pod name: how to get its last guest back (memory/discards.h) */
    struct cc_err discard_failure;       /* of keeping such a guest: the reconcile goes on, and then fails with it */

    /* The set's records, with the changes that are not stored yet. */
    struct cc_reclaim_record record;
    struct op_record memories;
    struct cc_rebuild_history rebuilds;
    struct op_reboot reboot;
    struct op_guests guests; /* items NULL = not loaded */
    struct cc_loss_status *new_losses;
    size_t new_loss_count;

    /* For the status; NULL = nothing. */
    const char *refusal; /* what the spec asks for and cannot have without a registry */
    const char *wait_reason, *wait_message;
    /* Why the set's reconciles fail. One begins with what the status says, so that its writes do not clear the message
     * only for its end to write it again. */
    const char *failure;
    bool is_past_wake; /* the main is known to be neither migrating nor waking */

    bool has_collector_read_set; /* see struct op_collection */
    bool has_confirmed_gate;     /* this and the lock are for new_guests.c */
    struct cc_mutex gate_lock;
    struct op_slot failover_turn, failover_read_turn; /* for memory/failover_turns.c */

    /* What was written. Only the modules *_writes.c change it. */
    struct {
        const char *record, *memories; /* the annotations, as last read or written */
        bool is_record_pending, has_store_failed, has_status_failed, has_deleted_pod, has_marked_set;
        const char *phase;           /* of the last op_pass_write_status; NULL = there was none */
        const char *refused_version; /* of the set, when a write got a 409 for it */
    } written;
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

/* Such an answer has brought another spec, or begins or ends a suspend. The write that it answered is done, and yet
 * ends the pass with CONFLICT: a pass that chose its way by one spec must not walk it by another. */
bool op_pass_is_overtaken(const struct op_pass *pass);

/* The VM of a pod that is to be created. One that sleeps keeps the name that its snapshot has, also when that is the
 * name of an older operator: the record knows it. */
const char *op_pass_vm_name(struct op_pass *pass, const char *pod_name);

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
/* Releases the object when the reconcile ends. */
void op_pass_retire(struct op_pass *pass, const struct cc_object *take_object);
/* Valid until the next write of the set. */
struct op_view op_pass_view(const struct op_pass *pass);
struct op_hold op_pass_hold(struct op_pass *pass, const char *pod_name);
/* In the set's namespace. */
struct cc_kube_ref op_pass_ref(const struct op_pass *pass, const struct cc_kube_resource *resource, const char *name);
/* *ret: the pod of that name, whoever owns it, or NULL; valid until the reconcile ends. The API server is asked, unless
 * from_cache is set and the cache has one. */
CC_YIELDS CC_MUST_USE int op_pass_find_pod(struct op_pass *pass, const char *name, bool from_cache,
                                           const struct cc_pod **ret, struct cc_err *err);
bool op_pass_is_pod_terminating(const struct op_pass *pass, const char *name); /* by the cache */
/* A recorded digest is checked against the manifest's owner, and manifests have one only with a cluster id. Without
 * that or without a registry, nothing is recorded and the tags alone count. */
bool op_memory_is_on(const struct op_pass *pass);
/* The record is that of another set, from whose backup this one was created. recovery.h ends that. */
bool op_memory_is_restored(const struct op_pass *pass);

#endif
