/* Who is who among the pods of a set. Pure, no I/O. */
#ifndef OP_GUEST_CLASSIFY_H
#define OP_GUEST_CLASSIFY_H

#include "meta/drift.h"

enum op_pod_kind { OP_POD_OTHER, OP_POD_MAIN, OP_POD_SUB_AGENT, OP_POD_TOOLBOX };

struct op_owned_pod {
    const struct cc_pod *pod; /* a reference of the list that holds it */
    enum op_pod_kind kind;
    int32_t slot;           /* sub-agents: >= 1 */
    const char *toolbox;    /* toolboxes: the name, borrowed from the first version of the pod */
    bool is_on_silent_node; /* and no failover has begun; op_classify leaves it false. Only for messages */
    const char *node_uid;   /* of its Node in the cache, or NULL, as op_classify leaves it */
};

/* Arrays live in the arena given to op_classify; `items` is in ascending pod name, the others point into it. */
struct op_pods {
    struct op_owned_pod *items;
    size_t count;
    struct op_owned_pod *main;        /* NULL when missing */
    struct op_owned_pod **sub_agents; /* ascending slot, one a slot */
    size_t sub_agent_count;
    struct op_owned_pod **toolboxes; /* ascending name, one a name */
    size_t toolbox_count;
};

/* True when the set controls the pod (by UID, never by label alone). */
bool op_pod_is_owned(const struct cc_cocoonset *set, const struct cc_pod *pod);

/* Sorts the owned pods of `listed` (pods, in any order) into ret. with_terminating: also pods that are being deleted,
 * which normal passes do not see. Takes a reference on each; op_pods_done releases them. A pod with an unknown role or
 * a bad slot is an item of kind OTHER: still stamped, suspended and deleted with its set. */
void op_classify(const struct cc_cocoonset *set, const struct cc_object *const *listed, size_t count,
                 bool with_terminating, struct cc_arena *arena, struct op_pods *ret);
void op_pods_done(struct op_pods *pods);

/* Whether the spec has the pod's slot. *ret_toolbox: its entry, NULL for an agent. */
bool op_is_in_spec(const struct cc_cocoonset *set, const struct op_owned_pod *owned,
                   const struct cc_toolbox_spec **ret_toolbox);
/* cc_pod_drift; none for a pod that the spec does not have. */
enum cc_drift op_drift_of(const struct cc_cocoonset *set, const struct op_owned_pod *owned, const char **ret_reason);
/* The kind and slot that the pod's labels give it, whoever owns it. The pod is borrowed. */
struct op_owned_pod op_classify_one(const struct cc_pod *pod);

/* NULL when absent. */
struct op_owned_pod *op_pods_find(const struct op_pods *pods, const char *pod_name);
struct op_owned_pod *op_pods_find_vm(const struct op_pods *pods, const char *vm_name);
struct op_owned_pod *op_pods_toolbox(const struct op_pods *pods, const char *name);

/* op_pods_find_vm for a loop over many names. Valid until one of the pods is replaced; in the arena. */
struct op_pods_by_vm {
    struct op_owned_pod **items;
    size_t count;
};
struct op_pods_by_vm op_pods_sort_by_vm(const struct op_pods *pods, struct cc_arena *arena);
struct op_owned_pod *op_pods_by_vm_find(const struct op_pods_by_vm *sorted, const char *vm_name);
/* Names are unique and none of them reads as a number, which an agent pod would have. Pure. */
CC_MUST_USE int op_toolboxes_check(const struct cc_cocoonset *set, struct cc_err *err);

#endif
