/* The writes of a set's metadata. Its records change in memory, and each write stores all pending changes in one patch;
 * none is sent when nothing would change. CONFLICT: the set has changed, and the reconcile must end. */
#ifndef OP_COCOONSET_PASS_SET_WRITES_H
#define OP_COCOONSET_PASS_SET_WRITES_H

#include "cocoonset/pass/pass.h"
#include "guest/reclaim.h"

/* op_reclaim_apply. True when the state changed. */
bool op_pass_record(struct op_pass *pass, const char *vm_name, enum op_vm_change change);
/* Snapshots stay until their VMs run at the present generation. ends_suspend: no VM is suspended any more. */
void op_pass_record_resume(struct op_pass *pass, bool ends_suspend);
/* LIMIT, with the remedy, when pass->record does not fit into the set's annotations. */
CC_MUST_USE int op_memory_check_space(struct op_pass *pass, struct cc_err *err);

CC_YIELDS CC_MUST_USE int op_pass_store(struct op_pass *pass, struct cc_err *err);
/* With one more annotation; a value of NULL removes it. */
CC_YIELDS CC_MUST_USE int op_pass_annotate_set(struct op_pass *pass, const char *key, const char *value,
                                               struct cc_err *err);
/* Adds VM names, and those of the record, to delete-vm-names, which only ever grows. */
CC_YIELDS CC_MUST_USE int op_pass_stash(struct op_pass *pass, const struct cc_strlist *vm_names, struct cc_err *err);
/* Stores that change for a guest that has a pod. Without a registry, a main that is to return gets its node stored too.
 */
CC_YIELDS CC_MUST_USE int op_pass_store_guest(struct op_pass *pass, const struct op_owned_pod *owned,
                                              enum op_vm_change change, struct cc_err *err);
/* Any merge patch, and nothing else. subresource may be NULL. */
CC_YIELDS CC_MUST_USE int op_pass_patch_set(struct op_pass *pass, const char *subresource, const json_t *patch,
                                            struct cc_err *err);

/* *ret: the set of that name at the API server, or NULL. It is valid until the reconcile ends, and the cache gets it.
 */
CC_YIELDS CC_MUST_USE int op_pass_read_set(struct op_pass *pass, const struct cc_cocoonset **ret, struct cc_err *err);
/* Continues with that version, and with the records as they were. */
void op_pass_replace_set(struct op_pass *pass, const struct cc_cocoonset *newer);
/* Reads the set past the cache: CONFLICT when it is another one by now, or newer than what this pass goes by. What the
 * older spec condemned may be wanted again, and a record that the leader before wrote may say where a guest sleeps.
 * Asked before a guest or a snapshot goes for what the set says (decision 41). Safe from concurrent creates. */
CC_YIELDS CC_MUST_USE int op_pass_confirm_set(struct op_pass *pass, struct cc_err *err);
/* After a CONFLICT: true when the cache has another version of the set, which is read from the API server unless
 * the watch has delivered it. A reconcile that starts now does not repeat the conflict. */
CC_YIELDS bool op_pass_refresh_after_conflict(struct op_pass *pass);

#endif
