/* What is done next for one guest. cocoonset/act/ carries it out. */
#ifndef OP_PLAN_DECISION_H
#define OP_PLAN_DECISION_H

#include "guest/reclaim.h"
#include "plan/budget.h"

enum op_action {
    OP_DO_NOTHING,
    OP_DO_READ_TAG, /* add that fact, and ask again */
    OP_DO_CREATE,
    OP_DO_RESUME,
    OP_DO_COLLECT,     /* delete the snapshot of a guest that runs */
    OP_DO_FORGET_NODE, /* where the main was hibernated */
    OP_DO_HIBERNATE,
    OP_DO_ANNOTATE,
    OP_DO_ALLOW_EVICTION,
    OP_DO_RELEASE, /* delete the pod of a hibernated guest */
    OP_DO_DELETE,  /* a pod that has no VM */
    OP_DO_REBUILD, /* delete or park the pod, as `rebuild` says */
    OP_DO_REMOVE,  /* the pod has left the spec */
};

/* Caches may lag, so an action that could lose state is guarded. */
enum op_guard {
    OP_IF_POD_AGREES = 1 << 0,    /* it is decided again on the API server's version of the pod */
    OP_IF_POD_UNCHANGED = 1 << 1, /* the write has its resourceVersion as a precondition */
    OP_IF_SET_UNCHANGED = 1 << 2, /* the API server has no newer version of the set */
    OP_IF_PHASE_STORED = 1 << 3,
};

enum op_notice {
    OP_NOTICE_NONE,
    OP_NOTICE_MAIN_FAILED,
    OP_NOTICE_NO_CAPACITY,
    OP_NOTICE_WOKEN,
    OP_NOTICE_RESTORE_FAILED,
    OP_NOTICE_DISCARD_IGNORED,
    OP_NOTICE_EVICTING,
    OP_NOTICE_REPLACING_POD,
    OP_NOTICE_EDIT_WAITS, /* for the registry to be closed */
};

/* All zero: the guest is as the spec wants it. Strings are static. */
struct op_decision {
    enum op_action action;
    unsigned guards;           /* of enum op_guard */
    enum op_vm_change record;  /* stored before the action; with OP_DO_COLLECT, after it */
    struct cc_pair annotation; /* of OP_DO_ANNOTATE; a value of NULL removes it */
    struct op_rebuild_decision rebuild;
    bool is_outdated;  /* it is rebuilt for an edit, not for a failure */
    const char *phase; /* of the set, for its main; NULL = derived. With OP_DO_CREATE: if the pod has a snapshot */
    int64_t wait_ms;   /* until the next reconcile; 0 = until something changes */
    enum op_notice notice;
};

#endif
