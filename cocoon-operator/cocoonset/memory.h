/* The operator's part of the commit protocol (docs/contract/11-snapshot-record.md): it numbers the pods, records what
 * their nodes commit, and keeps :hibernate on the recorded snapshot. */
#ifndef OP_COCOONSET_MEMORY_H
#define OP_COCOONSET_MEMORY_H

#include "cocoonset/pass.h"
#include "pods/lookup.h"

/* A recorded digest is checked against the manifest's owner, and manifests have one only with a cluster id. Without
 * that or without a registry, nothing is recorded and the tags alone count. */
bool op_memory_is_on(const struct op_pass *pass);
/* The record is that of another set, from whose backup this one was created. cocoonset/recovery.h ends that. */
bool op_memory_is_restored(const struct op_pass *pass);

/* Records what the pods show, also those that have just gone. So it runs before op_losses_observe. */
CC_YIELDS CC_MUST_USE int op_memory_observe(struct op_pass *pass, struct cc_err *err);
/* True for a pod that has gone without a VM after this reconcile observed it. The next one must still see its last
 * version, or it would report the resume as lost. */
bool op_memory_needs_departed(struct op_pass *pass, const struct cc_pod *pod);
/* Writes pass->memories if they have changed. CONFLICT when the set has. */
CC_YIELDS CC_MUST_USE int op_memory_store(struct op_pass *pass, struct cc_err *err);

/* These are for a guest without a VM. The first changes nothing. */
CC_YIELDS CC_MUST_USE int op_memory_look_up(struct op_pass *pass, const char *pod_name, const char *vm_name,
                                            struct op_lookup *ret, struct cc_err *err);
/* Reads :hibernate, repairs it if a late write has moved it, and notes it in pass->memories. Safe from concurrent
 * creates. */
CC_YIELDS CC_MUST_USE int op_memory_read_tag(struct op_pass *pass, const char *pod_name, const char *vm_name,
                                             struct op_tag *ret, struct cc_err *err);
/* The same for a caller that only asks whether there is a tag. */
CC_YIELDS CC_MUST_USE int op_memory_has_tag(struct op_pass *pass, const char *pod_name, const char *vm_name, bool *ret,
                                            struct cc_err *err);
/* The same before the tag is copied, or after it was replaced. No request without an entry. */
CC_YIELDS CC_MUST_USE int op_memory_repair_tag(struct op_pass *pass, const char *pod_name, const char *vm_name,
                                               struct cc_err *err);

/* Add the number and the snapshot to the metadata of a pod to be created, after op_memory_read_tag; or of a patch. */
void op_memory_annotate_new(struct op_pass *pass, const char *pod_name, bool has_snapshot, json_t *metadata);
void op_memory_annotate(struct op_pass *pass, const struct cc_pod *pod, json_t *metadata);

/* LIMIT, with the remedy, when pass->record does not fit into the set's annotations. */
CC_MUST_USE int op_memory_check_space(struct op_pass *pass, struct cc_err *err);

#endif
