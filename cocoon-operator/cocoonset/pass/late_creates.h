/* A create of a pod that got no response may still take effect, within late_write_ms. If another pod of that name had
 * come and gone by then, the late one would start the guest from outdated memory, or from none. So the process that
 * sent the request waits before it repeats it. The next leader knows of no request: it creates the pod at once, and
 * keeps the name taken instead. No function yields. */
#ifndef OP_COCOONSET_PASS_LATE_CREATES_H
#define OP_COCOONSET_PASS_LATE_CREATES_H

#include "cocoonset/pass/pass.h"

#define OP_KEY_MAY_BE_REPEATED "cocoonset.cocoonstack.io/create-may-be-repeated"

/* Before a set gets its finalizer: no earlier leader has created a pod for it. */
void op_late_create_note_new_set(struct op_pass *pass);
/* A request of an earlier leader for this set may still arrive. */
bool op_is_in_takeover(const struct op_pass *pass);
void op_late_create_note_timeout(struct op_pass *pass, const char *vm_name);
/* True: the pod must not be created yet, and the status says so. */
bool op_late_create_is_pending(struct op_pass *pass, const char *pod_name, const char *vm_name);
/* Whether a create that this process has sent for the set may still take effect. If so, another reconcile is scheduled.
 * A deleted set keeps its finalizer meanwhile, or a late pod would take the place of the next set's. */
bool op_late_create_is_on_its_way(struct op_pass *pass);
/* The same for a create that an earlier leader may have sent. */
bool op_late_create_may_come_from_old_leader(struct op_pass *pass);
/* For the annotations of each new pod with a VM. */
void op_late_create_annotate(struct op_pass *pass, json_t *annotations);
/* Before a pod goes whose guest is saved, or is about to be. True: it must stay, and another reconcile is scheduled. */
bool op_late_create_keeps_pod(struct op_pass *pass, const struct cc_pod *pod);

#endif
