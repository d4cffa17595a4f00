/* The operator's part of the commit protocol (docs/internals/snapshot-record.md): it numbers the pods, records what
 * their nodes commit, and keeps :hibernate on the recorded snapshot. */
#ifndef OP_COCOONSET_MEMORY_MEMORY_H
#define OP_COCOONSET_MEMORY_MEMORY_H

#include "cocoonset/pass/pass.h"
#include "guest/source.h"

/* Records what the pods show, also those that have just gone. So it runs before op_losses_observe. */
CC_YIELDS CC_MUST_USE int op_memory_observe(struct op_pass *pass, struct cc_err *err);

/* Pins the snapshots that nodes have committed. A failure is logged and retried. */
CC_YIELDS void op_memory_pin(struct op_pass *pass);
/* op_guest_source for a guest without a VM; the facts of the records are filled in here. Changes nothing. */
CC_YIELDS CC_MUST_USE int op_memory_look_up(struct op_pass *pass, const char *pod_name, const char *vm_name,
                                            struct op_source_facts facts, struct op_choice *ret, struct cc_err *err);
/* The same, and it repairs a tag that a late write has moved, then records and pins it. Safe from concurrent creates.
 */
CC_YIELDS CC_MUST_USE int op_memory_choose(struct op_pass *pass, const char *pod_name, const char *vm_name,
                                           struct op_source_facts facts, struct op_choice *ret, struct cc_err *err);
/* The same for a caller that only asks whether there is a tag. An older one does not count if a release would then
 * give up the only copy. */
CC_YIELDS CC_MUST_USE int op_memory_has_tag(struct op_pass *pass, const char *pod_name, const char *vm_name, bool *ret,
                                            struct cc_err *err);

/* Of the slot's next pod. */
int32_t op_memory_next_number(struct op_pass *pass, const char *pod_name);
/* Add the number and the snapshot to the metadata of a pod to be created, after op_memory_choose; or of a patch. */
void op_memory_annotate_new(struct op_pass *pass, const char *pod_name, const struct op_tag *snapshot,
                            json_t *metadata);
void op_memory_annotate(struct op_pass *pass, const struct cc_pod *pod, json_t *metadata);

#endif
