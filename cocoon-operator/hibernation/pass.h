/* One pass over a CocoonHibernation: what its steps share, and the writes they make. */
#ifndef OP_HIBERNATION_PASS_H
#define OP_HIBERNATION_PASS_H

#include "aio/sync.h"
#include "hibernation/decide.h"
#include "hibernation/options.h"
#include "pods/progress.h"

#define OP_HIBERNATION_POLL_MS 5000
/* Event RetryRequested (Normal, CocoonHibernation): A new attempt begins after `Failed`. */
#define OP_EVENT_RETRY_REQUESTED "RetryRequested"

struct op_hibernation {
    struct cc_loop *loop;
    struct op_hibernation_options options;
    struct cc_metric *hibernate_seconds, *wake_seconds; /* result; may be NULL */
    struct cc_work_queue *queue;
    size_t by_namespace;  /* index of the CocoonHibernations */
    json_t *announced;    /* by UID, the last announced lastTransitionTime in nanoseconds */
    json_t *marked_since; /* by UID, when a reconcile first began with its mark, in monotonic nanoseconds */
    struct op_failures *failures;
    struct op_progress progress;
};

struct op_hibernation_pass {
    struct op_hibernation *controller;
    struct cc_arena arena;
    const struct cc_cocoonhibernation *hibernation; /* as read; the newest version after a write */
    const struct cc_pod *pod;                       /* NULL until it was found; as the last patch answered */
    bool status_write_failed;
    struct cc_mutex *vm_lock; /* held; NULL = none */
};

/* Releases the references to both objects, and the lock. */
void op_hibernation_pass_done(struct op_hibernation_pass *pass);

const char *op_hibernation_namespace(const struct op_hibernation_pass *pass);
/* NULL = registry-less. */
const struct cc_registry *op_hibernation_registry(const struct op_hibernation_pass *pass);

/* op_is_vm_of_pod. Asked before every use of the registry. */
bool op_hibernation_owns_vm(const struct op_hibernation_pass *pass, const char *pod_name, const struct cc_pod *pod,
                            const char *vm_name);

/* Takes the lock of that VM name until the pass is done. It guards registry calls: a CR that drops a tag and one that
 * probes it never overlap, and no set asks the VM to sleep meanwhile. *ret_waited: it was held by somebody, so what was
 * read before may be old. */
CC_YIELDS CC_MUST_USE int op_hibernation_lock_vm(struct op_hibernation_pass *pass, const char *vm_name,
                                                 bool *ret_waited, struct cc_err *err);

/* The pod that the CR names, into pass->pod (NULL: there is none): from the cache, or from the server, since the cache
 * dropped the pod when it came before its CR did. */
CC_YIELDS CC_MUST_USE int op_hibernation_find_pod(struct op_hibernation_pass *pass, struct cc_err *err);
enum op_pod_set { OP_POD_SET_ALLOWS_WAKE, OP_POD_SET_SUSPENDED, OP_POD_SET_GONE };
/* The state of the set that controls pass->pod, if any. Asks the API server when the cache lacks that set. */
CC_YIELDS CC_MUST_USE int op_hibernation_find_set(struct op_hibernation_pass *pass, enum op_pod_set *ret,
                                                  struct cc_err *err);

/* Milliseconds by which the node's reports of progress put the hibernate deadline off; 0 = not at all. */
int64_t op_hibernation_progress_left_ms(const struct op_hibernation_pass *pass);

/* Sets or clears the hibernate request of the pod, under its uid; no call when it reads as wanted. */
CC_YIELDS CC_MUST_USE int op_hibernation_request(struct op_hibernation_pass *pass, bool want, struct cc_err *err);

/* Status writes of A7: each sends nothing when nothing would change. */
CC_YIELDS CC_MUST_USE int op_hibernation_set_phase(struct op_hibernation_pass *pass, const char *phase,
                                                   struct cc_err *err);
CC_YIELDS CC_MUST_USE int op_hibernation_mark_pending(struct op_hibernation_pass *pass, const char *message,
                                                      struct cc_err *err);
CC_YIELDS CC_MUST_USE int op_hibernation_mark_failed(struct op_hibernation_pass *pass, const char *reason,
                                                     const char *message, struct cc_err *err);
/* Only the condition: phase and observedGeneration stay, so that nothing reads as settled. */
CC_YIELDS CC_MUST_USE int op_hibernation_mark_waiting(struct op_hibernation_pass *pass, const char *reason,
                                                      const char *message, struct cc_err *err);

/* An event on the CR. */
void op_hibernation_event(struct op_hibernation_pass *pass, enum cc_event_type type, const char *reason,
                          const char *format, ...) CC_PRINTF(4, 5);
/* RetryRequested when the phase read is Failed. word: the direction of the path. */
void op_hibernation_note_retry(struct op_hibernation_pass *pass, const char *word);

#endif
