/* What the decisions about a set's guests rest on. Everything is borrowed. Pure. */
#ifndef OP_PLAN_VIEW_H
#define OP_PLAN_VIEW_H

#include "guest/guests.h"
#include "guest/reboot.h"
#include "guest/state.h"
#include "kube/watch_cache.h"

#define OP_REQUEUE_WRITE_MS 1000 /* after a write: finalizer, create, delete */
#define OP_REQUEUE_WAIT_MS 5000  /* waiting for the main, a drain, a hibernation */

struct op_view {
    const struct cc_cocoonset *set;
    const struct cc_reclaim_record *record;
    const struct op_guests *guests;
    const char *last_node; /* of the hibernated main; "" = none */
    struct cc_wall now;
    bool has_registry;
    bool refuses_new_guests; /* the registry is open */
    bool is_main_ready;      /* the other guests fork from it and follow it, so their pods change only then */
    bool has_main_failed;    /* then no snapshot of the set is deleted */
    bool is_saved;           /* the set is suspended, and every snapshot is confirmed */
    struct op_reboot reboot;
};

/* What the CocoonHibernations of a pod say. */
struct op_hold {
    bool hibernates;    /* the pod's hibernate request is not the set's to clear */
    bool is_unfinished; /* that, or a wake that is not Active yet */
    bool has_snapshot, may_have_snapshot, is_waking;
};
struct op_hold op_hold_of(const struct cc_object_list *hibernations, const char *pod_name);

struct op_guest {
    const char *pod_name, *vm_name;
    struct op_owned_pod *owned; /* its pod is NULL when absent */
    bool is_misplaced;          /* its slot is unknown, invalid or another pod's: it is only hibernated and resumed */
    bool keeps_snapshot;        /* a CocoonSnapshot is still to copy it, or its deletion is put off */
    enum { OP_UNREAD, OP_ABSENT, OP_PRESENT } tag;
    struct op_hold hold;
    const struct cc_rebuild_entry *rebuilds; /* NULL = none */
};

bool op_view_phase_is(const struct op_view *view, const char *phase);
/* The set asks for hibernatePolicy release, and has the registry for it. */
bool op_view_releases(const struct op_view *view);
/* A rollback is writing the tags. It cannot be cancelled, so it must not wait for a pod that may never find a node. */
bool op_view_is_replacing(const struct op_view *view);
/* The main runs on another node than the spec's. */
bool op_is_off_target(const struct cc_cocoonset *set, const struct cc_pod *main);
/* It has no node yet, and its required affinity is not (any more) the one that the spec asks for. */
bool op_is_pinned_elsewhere(const struct cc_cocoonset *set, const struct cc_pod *main);
/* True only on evidence: the scheduler has found no node for the pod, or its node failed to fetch the image or clone
 * source; and neither the pod nor the set has a trace of an earlier guest. The caller has yet to make sure that the
 * registry has no snapshot of it. */
bool op_vm_was_never_created(const struct op_view *view, const struct cc_pod *pod);
bool op_has_trace_of_guest(const struct op_view *view, const struct cc_pod *pod);
/* For the present suspend. */
enum op_save_state op_save_state_of(const struct op_view *view, const struct cc_pod *pod);

#endif
